//! A read-only walk through a bbolt database (bbolt, `internal/common/{page,meta,bucket}.go`).
//!
//! The file consists of pages. The first two are meta pages; the valid one with the higher transaction ID counts. It
//! names the root page of a tree whose leaves contain the buckets. A bucket is another tree, or a page within its own
//! entry if it is small. All numbers are little-endian.
//!
//! A snapshot may come from a malicious member. So all offsets are checked, a page is visited only once, which bounds the
//! work by the size of the file, and the size of a page is limited.

use std::io::{self, Read, Seek, SeekFrom};

pub(super) const MAGIC: u32 = 0xED0C_DAED;
pub(super) const VERSION: u32 = 2;
/// The length in bytes of the header of a page, of an element and of a bucket.
pub(super) const HEADER: usize = 16;
/// The length of a meta page's content in bytes.
const META: usize = 64;
pub(super) const BRANCH_PAGE: u16 = 0x01;
pub(super) const LEAF_PAGE: u16 = 0x02;
pub(super) const BUCKET_ENTRY: u32 = 0x01;
/// The maximum size in bytes of a page with its overflow pages. bbolt keeps up to four values on a page, and etcd only
/// warns of requests above 10 MiB.
const MAX_PAGE: u64 = 512 << 20;
/// The two meta pages lie within this number of bytes.
pub(super) const META_PAGES_AT_MOST: u64 = 2 << 16;
/// The maximum depth of a tree. Even with one key per page, a deeper tree would have more than 2^32 keys.
const MAX_DEPTH: usize = 32;

/// An element of the database, in the order of the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Item<'a> {
    /// The name of a bucket. Its entries follow.
    Bucket(&'a [u8]),
    /// The key and the value of an entry, and the offset of the value in the file.
    Entry(&'a [u8], &'a [u8], u64),
}

/// The size of a database's pages in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Extent {
    pub all: u64,
    /// The pages that belong to no tree.
    pub free: u64,
}

/// Whether a file with these first bytes is a database, as far as they can tell.
pub(super) fn is_database(head: &[u8]) -> bool {
    u32_at(head, HEADER) == Some(MAGIC)
}

/// The size in bytes of all pages of a database that begins with `head`. `None` if both meta pages are invalid.
pub(super) fn read_size_of_pages(head: &[u8]) -> Option<u64> {
    let meta = newest_meta(&mut io::Cursor::new(head), head.len() as u64).ok()?;
    meta.pages.checked_mul(meta.page_size)
}

pub(super) fn invalid(problem: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem.into())
}

fn invalid_page(page: u64, problem: &str) -> io::Error {
    invalid(format!("page {page} {problem}"))
}

/// Calls `visit` for all buckets and entries of the database in the first `size` bytes of `source`.
///
/// # Errors
/// [`io::ErrorKind::InvalidData`] if the database is damaged, and all errors of `source` and `visit`.
pub(super) fn walk<R: Read + Seek>(
    source: R,
    size: u64,
    visit: impl FnMut(Item<'_>) -> io::Result<()>,
) -> io::Result<Extent> {
    walk_some(source, size, |_| true, visit)
}

/// The same for the buckets with the names that `is_wanted` accepts. The pages of the others count as free.
pub(super) fn walk_some<R: Read + Seek>(
    source: R,
    size: u64,
    is_wanted: impl Fn(&[u8]) -> bool,
    visit: impl FnMut(Item<'_>) -> io::Result<()>,
) -> io::Result<Extent> {
    walk_leaves(source, size, |bucket| is_wanted(bucket).then_some(Leaves::All), visit)
}

/// Which pages with entries a walk reads in a bucket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaves {
    All,
    /// The one with the highest keys.
    Last,
}

/// The same for the leaves that `choose_leaves` returns for a bucket's name.
pub(super) fn walk_leaves<R: Read + Seek>(
    mut source: R,
    size: u64,
    choose_leaves: impl Fn(&[u8]) -> Option<Leaves>,
    mut visit: impl FnMut(Item<'_>) -> io::Result<()>,
) -> io::Result<Extent> {
    let meta = newest_meta(&mut source, size)?;
    let pages = size / meta.page_size;
    if meta.pages > pages {
        return Err(invalid(format!("it is truncated: it has {pages} of {} pages", meta.pages)));
    }
    let visited = vec![false; usize::try_from(meta.pages).map_err(invalid_size)?];
    let mut pages = Pages { source, page_size: meta.page_size, visited };
    pages.tree(meta.root, 0, Leaves::All, &mut Vec::new(), &mut |pages, page, entry| {
        if entry.flags & BUCKET_ENTRY == 0 {
            return Err(invalid_page(page, "has an entry outside of all buckets"));
        }
        let Some(leaves) = choose_leaves(entry.key) else { return Ok(()) };
        visit(Item::Bucket(entry.key))?;
        let root = u64_at(entry.value, 0).ok_or_else(|| invalid_page(page, "has a truncated bucket"))?;
        let mut visit_entry = |_: &mut Pages<R>, page, entry: Entry<'_>| {
            if entry.flags & BUCKET_ENTRY != 0 {
                return Err(invalid_page(page, "has a bucket within a bucket"));
            }
            visit(Item::Entry(entry.key, entry.value, entry.offset))
        };
        let previous = &mut Vec::new();
        match root {
            0 => {
                let inline = entry.value.get(HEADER..).unwrap_or_default();
                pages.leaf(page, entry.offset + HEADER as u64, inline, previous, &mut visit_entry)
            }
            root => pages.tree(root, 0, leaves, previous, &mut visit_entry),
        }
    })?;
    // The first two are meta pages.
    let free = pages.visited.iter().skip(2).filter(|visited| !**visited).count() as u64;
    Ok(Extent { all: meta.pages * meta.page_size, free: free * meta.page_size })
}

fn invalid_size(_: std::num::TryFromIntError) -> io::Error {
    invalid("it is too large")
}

struct Meta {
    page_size: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

fn newest_meta<R: Read + Seek>(source: &mut R, size: u64) -> io::Result<Meta> {
    let first = meta_at(source, 0, size)?;
    // The second meta page begins after one page. If the first one is damaged, all page sizes have to be tried.
    let sizes = first.as_ref().map_or_else(|| (10..=16).map(|bits| 1 << bits).collect(), |meta| vec![meta.page_size]);
    let mut newest = first;
    for page_size in sizes {
        if let Some(second) = meta_at(source, page_size, size)?
            && second.page_size == page_size
            && newest.as_ref().is_none_or(|newest| newest.transaction < second.transaction)
        {
            newest = Some(second);
        }
    }
    newest.ok_or_else(|| invalid("it is not a bbolt database: both meta pages are invalid"))
}

/// The meta page at this offset, if it is valid.
fn meta_at<R: Read + Seek>(source: &mut R, offset: u64, size: u64) -> io::Result<Option<Meta>> {
    if offset + (HEADER + META) as u64 > size {
        return Ok(None);
    }
    let mut bytes = [0; HEADER + META];
    source.seek(SeekFrom::Start(offset))?;
    source.read_exact(&mut bytes)?;
    let meta = &bytes[HEADER..];
    let number = |offset| u64_at(meta, offset).unwrap_or_default();
    let page_size = u32_at(meta, 8).unwrap_or_default();
    let is_valid = u32_at(meta, 0) == Some(MAGIC)
        && u32_at(meta, 4) == Some(VERSION)
        && number(META - 8) == fnv1a(&meta[..META - 8])
        && page_size.is_power_of_two()
        && (1 << 10..=1 << 16).contains(&page_size);
    let meta = Meta { page_size: page_size.into(), root: number(16), pages: number(40), transaction: number(48) };
    Ok(is_valid.then_some(meta))
}

struct Pages<R> {
    source: R,
    page_size: u64,
    /// Whether each page was visited.
    visited: Vec<bool>,
}

struct Entry<'a> {
    flags: u32,
    key: &'a [u8],
    value: &'a [u8],
    /// The offset of the value in the file.
    offset: u64,
}

/// Receives the number of a page and one of its entries.
type Visit<'v, R> = &'v mut dyn FnMut(&mut Pages<R>, u64, Entry<'_>) -> io::Result<()>;

impl<R: Read + Seek> Pages<R> {
    /// Visits the leaves below a page. `previous` is the last key that was visited.
    fn tree(
        &mut self,
        page: u64,
        depth: usize,
        leaves: Leaves,
        previous: &mut Vec<u8>,
        visit: Visit<'_, R>,
    ) -> io::Result<()> {
        let bytes = self.read(page)?;
        match u16_at(&bytes, 8) {
            Some(LEAF_PAGE) => self.leaf(page, page * self.page_size, &bytes, previous, visit),
            Some(BRANCH_PAGE) if depth < MAX_DEPTH => {
                let count = usize::from(u16_at(&bytes, 10).unwrap_or_default());
                let child = |index| u64_at(&bytes, HEADER + HEADER * index + 8);
                let first = if leaves == Leaves::Last { count.saturating_sub(1) } else { 0 };
                let children: Option<Vec<u64>> = (first..count).map(child).collect();
                // Free the page before its children are read.
                drop(bytes);
                let mut children = children.ok_or_else(|| invalid_page(page, "is truncated"))?.into_iter();
                children.try_for_each(|child| self.tree(child, depth + 1, leaves, previous, visit))
            }
            Some(BRANCH_PAGE) => Err(invalid_page(page, "is too deep in its tree")),
            _ => Err(invalid_page(page, "is neither a branch nor a leaf")),
        }
    }

    /// Visits all entries of a leaf, which begins at `offset` in the file.
    fn leaf(
        &mut self,
        page: u64,
        offset: u64,
        bytes: &[u8],
        previous: &mut Vec<u8>,
        visit: Visit<'_, R>,
    ) -> io::Result<()> {
        let invalid = |problem| invalid_page(page, problem);
        if u16_at(bytes, 8) != Some(LEAF_PAGE) {
            return Err(invalid("has a bucket that is not a leaf"));
        }
        // Entries do not overlap. Without this limit, a small page could cause endless work.
        let mut space = bytes.len();
        for index in 0..usize::from(u16_at(bytes, 10).unwrap_or_default()) {
            let entry = entry(bytes, offset, index).ok_or_else(|| invalid("is truncated"))?;
            let length = entry.key.len() + entry.value.len();
            space = space.checked_sub(length).ok_or_else(|| invalid("has overlapping entries"))?;
            if entry.key <= previous.as_slice() {
                return Err(invalid("is not sorted"));
            }
            previous.clear();
            previous.extend_from_slice(entry.key);
            visit(self, page, entry)?;
        }
        Ok(())
    }

    /// Reads a page with its overflow pages.
    fn read(&mut self, page: u64) -> io::Result<Vec<u8>> {
        let invalid = |problem| invalid_page(page, problem);
        let count = self.visited.len() as u64;
        // The first two are meta pages.
        if !(2..count).contains(&page) {
            return Err(invalid("is outside of the file"));
        }
        let mut header = [0; HEADER];
        self.source.seek(SeekFrom::Start(page * self.page_size))?;
        self.source.read_exact(&mut header)?;
        if u64_at(&header, 0) != Some(page) {
            return Err(invalid("has the number of another page"));
        }
        let length = u64::from(u32_at(&header, 12).unwrap_or_default()) + 1;
        if length > count - page {
            return Err(invalid("is outside of the file"));
        }
        let size = length * self.page_size;
        if size > MAX_PAGE {
            return Err(invalid("is larger than 512 MiB"));
        }
        let range =
            usize::try_from(page).map_err(invalid_size)?..usize::try_from(page + length).map_err(invalid_size)?;
        for visited in &mut self.visited[range] {
            if std::mem::replace(visited, true) {
                return Err(invalid("is used twice"));
            }
        }
        let mut bytes = vec![0; usize::try_from(size).map_err(invalid_size)?];
        bytes[..HEADER].copy_from_slice(&header);
        self.source.read_exact(&mut bytes[HEADER..])?;
        Ok(bytes)
    }
}

/// The entry of a leaf with this index.
fn entry(bytes: &[u8], leaf_offset: u64, index: usize) -> Option<Entry<'_>> {
    let start = HEADER + HEADER * index;
    let number = |offset| u32_at(bytes, start + offset);
    let length = |offset| usize::try_from(number(offset)?).ok();
    let key = start.checked_add(length(4)?)?;
    let value = key.checked_add(length(8)?)?;
    let end = value.checked_add(length(12)?)?;
    Some(Entry {
        flags: number(0)?,
        key: bytes.get(key..value)?,
        value: bytes.get(value..end)?,
        offset: leaf_offset + value as u64,
    })
}

fn array<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset.checked_add(N)?)?.try_into().ok()
}

fn u16_at(bytes: &[u8], offset: usize) -> Option<u16> {
    array(bytes, offset).map(u16::from_le_bytes)
}

fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    array(bytes, offset).map(u32::from_le_bytes)
}

fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    array(bytes, offset).map(u64::from_le_bytes)
}

/// FNV-1a with 64 bits, the checksum of a meta page.
pub(super) fn fnv1a(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
