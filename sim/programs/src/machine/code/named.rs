//! A frame with its names, and whose code it is.

use splitbrain::system::Frame;

const NAME_CHARACTERS_MAX: usize = 200;

/// The order is that of the distance from the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Own,
    /// A package of somebody else. A server that was installed as a package has nothing closer.
    Library,
    /// A part of the language or of the system.
    Runtime,
}

#[derive(Clone, Debug)]
pub(super) struct Named {
    pub(super) function: String,
    pub(super) file: Option<String>,
    pub(super) line: Option<u32>,
    pub(super) origin: Origin,
    /// Whether `function` is only an address.
    pub(super) is_anonymous: bool,
}

impl Named {
    pub(super) fn new(
        function: &str,
        path: Option<&str>,
        line: Option<u32>,
        origin: Origin,
    ) -> Named {
        let cut = |text: &str| text.chars().take(NAME_CHARACTERS_MAX).collect::<String>();
        let file = path.and_then(|it| it.rsplit('/').next()).filter(|it| !it.is_empty()).map(cut);
        // Compilers give the line 0 to code that belongs to no line.
        let line = line.filter(|&line| line != 0 && file.is_some());
        Named { function: cut(function), file, line, origin, is_anonymous: function.is_empty() }
    }

    /// Code up to the distance `own` counts as that of the program.
    pub(super) fn into_frame(self, own: Origin) -> Frame {
        let Named { function, file, line, origin, .. } = self;
        Frame { function, file, line, is_runtime: origin > own }
    }
}

/// The frames of a thread, the innermost one first.
#[derive(Default)]
pub(super) struct Stack {
    pub(super) frames: Vec<Named>,
    /// Whether the thread is about to take a lock. If it also waits, it waits for that lock.
    pub(super) takes_lock: bool,
}

/// Deeper frames are left out.
pub(super) const FRAMES_MAX: usize = 100;
