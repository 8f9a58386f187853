//! The tables in which HotSpot describes its own structs to debuggers.

use crate::machine::code::Module;
use crate::machine::code::peek::Peek;
use std::collections::BTreeMap;

const ENTRIES_MAX: u64 = 5_000;

/// The same for all processes of one `libjvm.so`.
#[derive(Default)]
pub(crate) struct JvmLayout {
    /// By type and name: the offset of a field, or the address of a static one in the file.
    fields: BTreeMap<String, BTreeMap<String, u64>>,
    sizes: BTreeMap<String, u64>,
}

impl JvmLayout {
    pub(super) fn read(peek: &Peek, module: &Module) -> Option<JvmLayout> {
        let number = |name: &str| peek.u32(module.export(&format!("gHotSpotVM{name}"))?);
        // Each table ends with an entry without a type.
        let entries = |kind: &str| {
            let first = peek.pointer(module.export(&format!("gHotSpotVM{kind}s"))?)?;
            let stride = number(&format!("{kind}EntryArrayStride"))?;
            let name = number(&format!("{kind}EntryTypeNameOffset"))?;
            let all = (0..ENTRIES_MAX).map(move |index| first + index * stride);
            Some(all.map_while(move |entry| Some((entry, peek.c_text_at(entry + name)?))))
        };
        let column = |name: &str| number(&format!("StructEntry{name}Offset"));
        let (name, is_static) = (column("FieldName")?, column("IsStatic")?);
        let (offset, address) = (column("Offset")?, column("Address")?);
        let mut layout = JvmLayout::default();
        for (entry, owner) in entries("Struct")? {
            let value = match peek.u32(entry + is_static)? {
                0 => peek.u32(entry + offset)?,
                _ => module.in_file(peek.u64(entry + address)?),
            };
            // This keeps sums with addresses from overflowing.
            if u32::try_from(value).is_ok() {
                layout
                    .fields
                    .entry(owner)
                    .or_default()
                    .insert(peek.c_text_at(entry + name)?, value);
            }
        }
        let size = number("TypeEntrySizeOffset")?;
        for (entry, owner) in entries("Type")? {
            layout.sizes.insert(owner, peek.u32(entry + size)?);
        }
        // Constructors fill the tables. They have all run if the machine can call Java code.
        let started = layout.field("StubRoutines", "_call_stub_return_address")?;
        peek.pointer(started.wrapping_add(module.bias)).map(|_| layout)
    }

    /// Fields have moved between a class and its base class in the course of the versions.
    pub(super) fn field(&self, owner: &str, name: &str) -> Option<u64> {
        let own = self.fields.get(owner).and_then(|fields| fields.get(name)).copied();
        own.or_else(|| match owner {
            "JavaThread" => self.field("Thread", name),
            "nmethod" => self.field("CompiledMethod", name),
            _ => None,
        })
    }

    pub(super) fn size(&self, owner: &str) -> Option<u64> {
        self.sizes.get(owner).copied()
    }
}
