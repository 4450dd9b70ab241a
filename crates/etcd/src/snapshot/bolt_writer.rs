//! Writes a new bbolt database from sorted entries. `bolt.rs` describes the format.

use super::bolt::{BRANCH_PAGE, BUCKET_ENTRY, HEADER, LEAF_PAGE, MAGIC, VERSION, fnv1a};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

const PAGE: usize = 4096;
const META_PAGE: u16 = 0x04;
/// With this in place of a list of free pages, bbolt finds them by itself.
const NO_FREE_LIST: u64 = u64::MAX;
/// So many revisions fit on a branch page.
const CHILDREN: usize = 100;

/// A key with its value or, on a branch page, with the number of its child.
type Element = (Vec<u8>, Vec<u8>);

pub(super) struct Writer {
    file: File,
    /// The number of the next page.
    next: u64,
    buckets: Vec<Element>,
    /// The written leaves of the present bucket, by their first keys.
    leaves: Vec<Element>,
    /// The entries of its next leaf, and their size in bytes.
    leaf: Vec<Element>,
    size: usize,
}

fn word(number: usize) -> io::Result<[u8; 4]> {
    Ok(u32::try_from(number).map_err(io::Error::other)?.to_le_bytes())
}

impl Writer {
    pub fn new(file: File) -> Self {
        Self { file, next: 2, buckets: Vec::new(), leaves: Vec::new(), leaf: Vec::new(), size: 0 }
    }

    /// Adds an entry to the present bucket.
    pub fn add(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let size = HEADER + key.len() + value.len();
        if self.leaf.len() >= 2 && HEADER + self.size + size > PAGE {
            self.end_leaf()?;
        }
        self.size += size;
        self.leaf.push((key.to_vec(), value.to_vec()));
        Ok(())
    }

    fn end_leaf(&mut self) -> io::Result<()> {
        let entries = std::mem::take(&mut self.leaf);
        let leaf = self.node(LEAF_PAGE, 0, &entries)?;
        self.leaves.push(leaf);
        self.size = 0;
        Ok(())
    }

    pub fn end_bucket(&mut self, name: &[u8]) -> io::Result<()> {
        self.end_leaf()?;
        let mut level = std::mem::take(&mut self.leaves);
        while level.len() > 1 {
            // Equal parts, since a branch needs at least two children.
            let (all, parts) = (level.len(), level.len().div_ceil(CHILDREN));
            let branch = |part: usize| self.node(BRANCH_PAGE, 0, &level[part * all / parts..(part + 1) * all / parts]);
            level = (0..parts).map(branch).collect::<io::Result<_>>()?;
        }
        self.buckets.extend(level.into_iter().map(|(_, root)| (name.to_vec(), [root, vec![0; 8]].concat())));
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<()> {
        let buckets = std::mem::take(&mut self.buckets);
        let (_, root) = self.node(LEAF_PAGE, BUCKET_ENTRY, &buckets)?;
        for page in 0..2 {
            let format = [MAGIC.to_le_bytes(), VERSION.to_le_bytes(), word(PAGE)?, [0; 4]].concat();
            // The page's number also serves as that of its transaction.
            let mut meta =
                [format, root.clone(), [0, NO_FREE_LIST, self.next, page].map(u64::to_le_bytes).concat()].concat();
            meta.extend(fnv1a(&meta).to_le_bytes());
            self.write(page, META_PAGE, 0, &meta)?;
        }
        Ok(())
    }

    /// Appends a page. Returns the element with which its parent refers to it.
    fn node(&mut self, kind: u16, flags: u32, elements: &[Element]) -> io::Result<Element> {
        let (mut heads, mut data) = (Vec::new(), Vec::<u8>::new());
        for (number, (key, value)) in elements.iter().enumerate() {
            let place = [word((elements.len() - number) * HEADER + data.len())?, word(key.len())?].concat();
            data.extend(key);
            if kind == LEAF_PAGE {
                heads.extend([&flags.to_le_bytes()[..], &place, &word(value.len())?].concat());
                data.extend(value);
            } else {
                heads.extend([&place[..], value].concat());
            }
        }
        let page = self.next;
        self.next += self.write(page, kind, elements.len(), &[heads, data].concat())?;
        Ok((elements.first().map(|(key, _)| key.clone()).unwrap_or_default(), page.to_le_bytes().to_vec()))
    }

    /// Returns the number of pages that it takes.
    fn write(&self, page: u64, kind: u16, count: usize, body: &[u8]) -> io::Result<u64> {
        let (pages, count) = ((HEADER + body.len()).div_ceil(PAGE), u16::try_from(count).map_err(io::Error::other)?);
        let mut bytes =
            [&page.to_le_bytes()[..], &kind.to_le_bytes(), &count.to_le_bytes(), &word(pages - 1)?, body].concat();
        bytes.resize(pages * PAGE, 0);
        self.file.write_all_at(&bytes, page * PAGE as u64).map(|()| pages as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::super::bolt::{Item, walk};
    use super::*;

    #[test]
    fn trees_of_any_depth_are_read_as_they_were_written() {
        for (count, size) in [(0_u32, 0), (1, 9000), (202, 3000), (20_002, 1400)] {
            let (file, mut read) = (tempfile::tempfile().unwrap(), 0_u32);
            let mut writer = Writer::new(file.try_clone().unwrap());
            writer.end_bucket(b"empty").unwrap();
            (0..count).for_each(|key| writer.add(&key.to_be_bytes(), &vec![key as u8; size]).unwrap());
            writer.end_bucket(b"key").unwrap();
            writer.finish().unwrap();
            let extent = walk(&file, file.metadata().unwrap().len(), |item| {
                if let Item::Entry(key, value, _) = item {
                    assert!(key == read.to_be_bytes() && value == vec![read as u8; size]);
                    read += 1;
                }
                Ok(())
            });
            assert_eq!((extent.unwrap().free, read), (0, count));
        }
    }
}
