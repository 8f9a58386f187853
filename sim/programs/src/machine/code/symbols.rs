//! Names the functions on a stack, in each language that a process contains. It only reads.

use super::go::goroutines::{self, GoRuntime};
use super::hotspot::Jvm;
use super::named::{FRAMES_MAX, Named, Origin, Stack};
use super::peek::Peek;
use super::python::Python;
use super::unwind::{Position, Unwinder, is_in_vdso};
use super::{AddressSpace, Module, native};
use crate::machine::trace::sys::Registers;
use crate::machine::trace::tracee::Memory;
use splitbrain::system::{Frame, ThreadName, ThreadStack, ThreadState};
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// The starts of the names of the libraries that belong to a language, wherever they are installed.
const RUNTIME_LIBRARIES: [&str; 15] = [
    "ld-",
    "libc.",
    "libc-",
    "libm.",
    "libpthread",
    "librt.",
    "libdl.",
    "libgcc_s",
    "libstdc++",
    "libc++",
    "libstd-",
    "libpython",
    "libjvm.",
    "libjli.",
    "libjava.",
];

/// Parts of the paths of other libraries that the user has not written.
const LIBRARY_FOLDERS: [&str; 5] =
    ["/usr/lib/", "/usr/lib64/", "/lib/x86_64-linux-gnu/", "/lib-dynload/", "/site-packages/"];

/// Returns the frames of a stopped thread, the innermost one first.
#[cfg(test)]
pub(crate) fn frames(space: &AddressSpace, memory: Memory, registers: &Registers) -> Vec<Frame> {
    let stack = Reader::new(space, &Peek::new(memory)).stack(registers);
    stack.frames.into_iter().map(|frame| frame.into_frame(Origin::Own)).collect()
}

/// Returns the innermost frame of the program's own code, or else that of a library, or else the
/// innermost one with a name.
pub(crate) fn own_frame(space: &AddressSpace, memory: Memory, registers: &Registers) -> Frame {
    let stack = Reader::new(space, &Peek::new(memory)).stack(registers);
    let distance = |it: &Named| (it.origin, it.origin == Origin::Runtime && it.is_anonymous);
    let closest = stack.frames.into_iter().min_by_key(distance);
    closest.map(|frame| frame.into_frame(Origin::Own)).unwrap_or_default()
}

/// A stopped thread, as the kernel sees it.
pub(crate) struct StoppedThread<'a> {
    pub(crate) name: ThreadName,
    pub(crate) state: ThreadState,
    pub(crate) registers: &'a Registers,
}

/// Returns the stacks of the threads of a process. Goroutines replace the threads of Go's runtime.
pub(crate) fn stacks(
    process: &str,
    space: &AddressSpace,
    memory: Memory,
    threads: Vec<StoppedThread<'_>>,
) -> Vec<ThreadStack> {
    let peek = Peek::new(memory);
    let reader = Reader::new(space, &peek);
    let go = reader.go().and_then(|go| Some((go, go.goroutines()?)));
    let (mut all, mut running) = (Vec::new(), BTreeMap::new());
    for StoppedThread { name, state, registers } in threads {
        let stack = reader.stack(registers);
        match go.as_ref().and_then(|(go, _)| Some(go.goroutine_of(go.thread(registers)?))) {
            Some(Some(goroutine)) => drop(running.insert(goroutine, (state, stack))),
            Some(None) if state != ThreadState::Spins => {}
            _ => all.push((name, state, stack)),
        }
    }
    if let Some((go, goroutines)) = go {
        for goroutine in goroutines {
            let (state, mut stack) = running.remove(&goroutine.address).unwrap_or_else(|| {
                let frames = go.position(goroutine.address).map(|at| reader.name(&reader.walk(at)));
                let frames = frames.unwrap_or_default();
                let state = goroutine.waits_for.map_or(ThreadState::Runs, ThreadState::Waits);
                (state, Stack { takes_lock: goroutines::takes_lock(&frames), frames })
            });
            stack.frames.truncate(FRAMES_MAX);
            // The goroutine for finalizers also runs functions of the program.
            let is_idle = goroutine.is_of_runtime
                && state != ThreadState::Spins
                && stack.frames.iter().all(|frame| frame.origin == Origin::Runtime);
            if !is_idle {
                let name = ThreadName { name: "goroutine".to_owned(), id: goroutine.id };
                all.push((name, state, stack));
            }
        }
    }
    let origins = all.iter().flat_map(|(_, _, stack)| &stack.frames).map(|frame| frame.origin);
    let own = origins.min().unwrap_or(Origin::Own).min(Origin::Library);
    let finish = |(thread, state, stack): (ThreadName, ThreadState, Stack)| ThreadStack {
        process: process.to_owned(),
        thread,
        state: match state {
            ThreadState::Waits(_) if stack.takes_lock => ThreadState::WaitsForLock,
            other => other,
        },
        frames: stack.frames.into_iter().map(|frame| frame.into_frame(own)).collect(),
    };
    all.into_iter().map(finish).collect()
}

/// The frames of machine code. Generated code has no module.
type Walk<'a> = Vec<(Position, Option<&'a Module>)>;

/// Reads the stacks of one process.
struct Reader<'a> {
    space: &'a AddressSpace,
    peek: &'a Peek,
    go: OnceCell<Option<GoRuntime<'a>>>,
    jvm: Option<Jvm<'a>>,
    python: Option<Python<'a>>,
}

impl<'a> Reader<'a> {
    fn new(space: &'a AddressSpace, peek: &'a Peek) -> Reader<'a> {
        let (jvm, python) = (Jvm::find(space, peek), Python::find(space, peek));
        Reader { space, peek, go: OnceCell::new(), jvm, python }
    }

    fn go(&self) -> Option<&GoRuntime<'a>> {
        self.go.get_or_init(|| GoRuntime::find(self.space, self.peek)).as_ref()
    }

    fn walk(&self, start: Position) -> Walk<'a> {
        Unwinder::new(self.space, self.peek.memory, start).take(FRAMES_MAX).collect()
    }

    fn name(&self, walk: &[(Position, Option<&Module>)]) -> Vec<Named> {
        let mut frames = Vec::new();
        for &(Position { code, .. }, module) in walk {
            let Some(module) = module else {
                let name = if is_in_vdso(code) { "vdso".to_owned() } else { format!("{code:#x}") };
                frames
                    .push(Named { function: name, ..Named::new("", None, None, Origin::Runtime) });
                continue;
            };
            let (address, origin) = (module.in_file(code), self.origin(module));
            for mut frame in module.binary.names(address, origin == Origin::Own) {
                if frame.is_anonymous {
                    frame.function = format!("{}+{address:#x}", module.name);
                }
                frames.push(Named { origin: frame.origin.max(origin), ..frame });
            }
        }
        frames
    }

    fn origin(&self, module: &Module) -> Origin {
        let path = module.binary.path().to_string_lossy();
        if module.is_program {
            let is_launcher = self.jvm.is_some() && &*module.name == "java";
            let is_interpreter = module.name.starts_with("python") && self.python.is_some();
            if is_launcher || is_interpreter { Origin::Runtime } else { Origin::Own }
        } else if RUNTIME_LIBRARIES.iter().any(|it| module.name.starts_with(it)) {
            Origin::Runtime
        } else if LIBRARY_FOLDERS.iter().any(|it| path.contains(it)) {
            Origin::Library
        } else {
            Origin::Own
        }
    }

    fn stack(&self, registers: &Registers) -> Stack {
        let mut walk = self.walk(Position::of(registers));
        let mut stack = if let Some((runtime, stack)) = self.interpreted(registers, &walk) {
            // The frames of an interpreter say nothing. Those of the libraries that it calls do.
            let is_called = |module: &Module| module.bias != runtime.bias;
            let called = walk.iter().take_while(|(_, module)| module.is_some_and(is_called));
            let mut frames = self.name(&walk[..called.count()]);
            let takes_lock = frames.iter().any(|frame| native::takes_lock(&frame.function));
            for frame in &mut frames {
                frame.origin = Origin::Runtime;
            }
            frames.extend(stack.frames);
            Stack { frames, takes_lock: takes_lock || stack.takes_lock }
        } else {
            walk.extend(self.rest_of_goroutine(registers, &walk).unwrap_or_default());
            let frames = self.name(&walk);
            Stack { takes_lock: frames.iter().any(|it| native::takes_lock(&it.function)), frames }
        };
        stack.frames.truncate(FRAMES_MAX);
        stack
    }

    /// Returns the module of the runtime, and the frames in Java or Python.
    fn interpreted(&self, registers: &Registers, walk: &Walk<'a>) -> Option<(&'a Module, Stack)> {
        let generated = walk.last().filter(|(_, module)| module.is_none()).map(|(at, _)| *at);
        let of_java =
            self.jvm.as_ref().and_then(|it| Some((it.module, it.stack(registers, generated)?)));
        let of_python =
            || self.python.as_ref().and_then(|it| Some((it.module, it.stack(registers)?)));
        of_java.or_else(of_python).filter(|(_, stack)| !stack.frames.is_empty())
    }

    /// The runtime of Go and C code run on the stack of the thread, and not on that of a goroutine.
    fn rest_of_goroutine(&self, registers: &Registers, walk: &Walk<'a>) -> Option<Walk<'a>> {
        let &(last, module) = walk.last()?;
        let function = module.and_then(|it| it.binary.go()?.function_at(it.in_file(last.code)));
        if walk.len() == FRAMES_MAX || function.is_some_and(|it| it.name() == "runtime.goexit") {
            return None;
        }
        let go = self.go()?;
        Some(self.walk(go.position(go.goroutine_of(go.thread(registers)?)?)?))
    }
}
