//! The names and lines of Java methods.

use super::Jvm;
use crate::machine::code::named::{Named, Origin};
use crate::machine::code::peek::Peek;

const JDK_PACKAGES: [&str; 5] = ["java.", "javax.", "jdk.", "sun.", "com.sun."];
const LANGUAGE_PACKAGES: [&str; 4] = ["kotlin.", "kotlinx.", "scala.", "clojure.lang."];

const HAS_LINES: u64 = 1;

/// A method has at most this many bytes of code, and so at most this many lines.
const LINES_MAX: usize = 0x1_0000;

/// Reads the compressed numbers of HotSpot. A number ends with a byte below 192, or after 5 bytes.
pub(super) struct Numbers<'j> {
    peek: &'j Peek,
    at: u64,
    /// Since JDK 20, each byte is larger by 1.
    excess: u64,
}

impl<'j> Numbers<'j> {
    pub(super) fn at(jvm: &Jvm<'j>, at: u64) -> Option<Numbers<'j>> {
        let version = jvm.peek.u32(jvm.variable("Abstract_VM_Version", "_vm_major_version")?)?;
        Some(Numbers { peek: jvm.peek, at, excess: u64::from(version >= 20) })
    }

    fn byte(&mut self) -> Option<u64> {
        self.at += 1;
        self.peek.u8(self.at - 1).map(u64::from)
    }

    pub(super) fn unsigned(&mut self) -> Option<u64> {
        let mut sum = 0;
        for index in 0..5 {
            let byte = self.byte()?;
            sum += byte.checked_sub(self.excess)? << (6 * index);
            if byte < 192 {
                break;
            }
        }
        Some(sum)
    }

    fn signed(&mut self) -> Option<i64> {
        self.unsigned().map(|number| (number >> 1) as i64 ^ -((number & 1) as i64))
    }
}

pub(super) struct Method<'j> {
    jvm: &'j Jvm<'j>,
    pub(super) address: u64,
    /// Its `ConstMethod`. The bytecodes follow it, and then the lines.
    constant: u64,
    bytecodes: std::ops::Range<u64>,
}

impl<'j> Method<'j> {
    pub(super) fn at(jvm: &'j Jvm<'j>, address: u64) -> Option<Method<'j>> {
        let constant = jvm.pointer(address, "Method", "_constMethod")?;
        let start = constant + jvm.layout.size("ConstMethod")?;
        let bytecodes = start..start + jvm.short(constant, "ConstMethod", "_code_size")?;
        Some(Method { jvm, address, constant, bytecodes })
    }

    pub(super) fn index_of(&self, bytecode: u64) -> Option<u64> {
        self.bytecodes.contains(&bytecode).then(|| bytecode - self.bytecodes.start)
    }

    /// The interpreter moves on to the next bytecode before it enters a monitor. That one belongs to
    /// the first line of the block. Compilers write `astore` and `monitorenter`.
    pub(super) fn before_monitor(&self, index: u64) -> u64 {
        let before =
            index.checked_sub(3).and_then(|it| self.jvm.peek.bytes(self.bytecodes.start + it, 3));
        match before.as_deref() {
            Some([_, 0x4b..=0x4e, 0xc2] | [0x3a, _, 0xc2]) => index - 1,
            _ => index,
        }
    }

    pub(super) fn name(&self, index: Option<u64>) -> Option<Named> {
        let jvm = self.jvm;
        let text = |symbol| {
            jvm.peek
                .text(jvm.at(symbol, "Symbol", "_body")?, jvm.short(symbol, "Symbol", "_length")?)
        };
        let pool = jvm.pointer(self.constant, "ConstMethod", "_constants")?;
        let entry = |index: u64| {
            text(jvm.peek.pointer(pool + jvm.layout.size("ConstantPool")? + 8 * index)?)
        };
        let holder = jvm.pointer(pool, "ConstantPool", "_pool_holder")?;
        let class = text(jvm.pointer(holder, "Klass", "_name")?)?.replace('/', ".");
        let method = entry(jvm.short(self.constant, "ConstMethod", "_name_index")?)?;
        let file = jvm.short(pool, "ConstantPool", "_source_file_name_index");
        let file = file.filter(|&index| index != 0).and_then(entry);
        let is_in = |packages: &[&str]| packages.iter().any(|it| class.starts_with(it));
        let is_runtime = is_in(&JDK_PACKAGES) || is_in(&LANGUAGE_PACKAGES);
        let origin = if is_runtime { Origin::Runtime } else { Origin::Own };
        let line = index.and_then(|index| self.line(index));
        Some(Named::new(&format!("{class}.{method}"), file.as_deref(), line, origin))
    }

    /// The table has the changes of the index and of the line. Small ones share a byte.
    fn line(&self, wanted: u64) -> Option<u32> {
        let flags = |name| self.jvm.short(self.constant, "ConstMethod", name);
        flags("_flags").or_else(|| flags("_flags._flags")).filter(|it| it & HAS_LINES != 0)?;
        let mut numbers = Numbers::at(self.jvm, self.bytecodes.end)?;
        let (mut index, mut line, mut best) = (0, 0, None);
        for _ in 0..LINES_MAX {
            let (bytes, lines) = match numbers.byte()? {
                0 => break,
                0xff => (numbers.signed()?, numbers.signed()?),
                both => (both as i64 >> 3, both as i64 & 7),
            };
            (index, line) = (index + bytes, line + lines);
            if index <= wanted as i64 && best.is_none_or(|(best, _)| best <= index) {
                best = Some((index, line));
            }
        }
        best?.1.try_into().ok()
    }
}

/// Java's own stack traces also leave out the classes that it generates for lambdas.
pub(super) fn is_hidden(frame: &Named) -> bool {
    frame.function.contains("$$Lambda")
        || frame.function.starts_with("java.lang.invoke.LambdaForm$")
}
