//! Splits a stream into messages that start with their length, and reads their fields.

/// A [`Framer`] keeps this much of a message. It is enough for any message of DNS.
pub(super) const KEPT_BYTES_MAX: usize = 2 + (64 << 10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Framer {
    kept: Vec<u8>,
    /// The bytes after the header that have not arrived. `None` while the header is incomplete.
    missing: Option<usize>,
}

impl Framer {
    /// Takes bytes from `input`. Returns the next message with its header, as soon as it is complete.
    /// `body_bytes` reads the length of the rest from a header.
    pub(crate) fn next<const HEADER_BYTES: usize>(
        &mut self,
        input: &mut &[u8],
        body_bytes: impl FnOnce([u8; HEADER_BYTES]) -> usize,
    ) -> Option<Vec<u8>> {
        let mut take = |count: usize| input.split_off(..count.min(input.len())).unwrap_or_default();
        if self.missing.is_none() {
            self.kept.extend(take(HEADER_BYTES.saturating_sub(self.kept.len())));
            self.missing = Some(body_bytes(*self.kept.first_chunk()?));
        }
        let part = take(self.missing?);
        self.kept.extend(&part[..part.len().min(KEPT_BYTES_MAX - self.kept.len())]);
        self.missing = Some(self.missing? - part.len()).filter(|&missing| missing > 0);
        self.missing.is_none().then(|| std::mem::take(&mut self.kept))
    }
}

/// The fields of a message that were not read yet. A method returns `None` at its end.
#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(pub(super) &'a [u8]);

impl<'a> Fields<'a> {
    pub(super) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    /// Returns fewer bytes if the message was cut.
    pub(super) fn up_to(&mut self, count: usize) -> &'a [u8] {
        self.bytes(count.min(self.0.len())).unwrap_or_default()
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    pub(super) fn byte(&mut self) -> Option<u8> {
        self.array().map(|[byte]| byte)
    }

    /// Returns the bytes before the next zero.
    pub(super) fn string(&mut self) -> &'a [u8] {
        let string = self.up_to(self.0.iter().position(|&byte| byte == 0).unwrap_or(usize::MAX));
        self.byte();
        string
    }
}
