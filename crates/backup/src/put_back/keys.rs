//! Many keys in one allocation.

use std::ops::Index;

/// The room in bytes that is reserved for each key. Unused room takes no memory, but a buffer that moves leaves a gap.
const RESERVED: usize = 96;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Span {
    start: usize,
    length: u32,
    row: u32,
}

impl Span {
    fn of(self, bytes: &[u8]) -> &[u8] {
        &bytes[self.start..][..self.length as usize]
    }
}

/// Keys, each with the number of its row in other lists. The place of a key is its position after sorting.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Keys {
    bytes: Vec<u8>,
    spans: Vec<Span>,
}

impl Keys {
    pub fn with_capacity(keys: usize) -> Self {
        Self { bytes: Vec::with_capacity(keys * RESERVED), spans: Vec::with_capacity(keys) }
    }

    pub fn push(&mut self, key: &[u8], row: u32) {
        self.spans.push(Span { start: self.bytes.len(), length: key.len() as u32, row });
        self.bytes.extend_from_slice(key);
    }

    pub fn sort(&mut self) {
        self.spans.sort_unstable_by(|one, other| one.of(&self.bytes).cmp(other.of(&self.bytes)));
    }

    pub fn count(&self) -> usize {
        self.spans.len()
    }

    /// The keys have to be sorted.
    pub fn place(&self, key: &[u8]) -> Option<usize> {
        self.spans.binary_search_by(|span| span.of(&self.bytes).cmp(key)).ok()
    }

    pub fn row(&self, place: usize) -> usize {
        self.spans[place].row as usize
    }
}

impl Index<usize> for Keys {
    type Output = [u8];

    fn index(&self, place: usize) -> &[u8] {
        self.spans[place].of(&self.bytes)
    }
}
