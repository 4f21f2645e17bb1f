//! Walks through the trees of a file, with one node of each level in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use bytes::{Buf as _, Bytes};

use super::{
    BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEADER_BYTES, LEAF, MAGIC, META_BYTES, META_PAGES,
    VERSION, checksum,
};
use crate::{Result, damaged, require};

/// For all nodes from a root to a leaf. A leaf has only a few values if they are large.
const PATH_BYTES_MAX: u64 = 64 << 20;
const DEPTH_MAX: usize = 32;

/// A file that can be read at any position.
pub trait Source {
    /// Its length in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Fills the buffer with the bytes from an offset on.
    fn fill(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
}

pub(crate) struct Reader<'a> {
    source: &'a dyn Source,
    meta: Meta,
}

struct Meta {
    page_bytes: u64,
    top: Bytes,
    pages: u64,
    transaction: u64,
}

struct Walk<'a> {
    reader: &'a Reader<'a>,
    visit: &'a mut dyn FnMut(Bytes, Bytes) -> Result<()>,
    /// Keys ascend, and are not empty.
    last_key: Vec<u8>,
    /// A tree has each page once. This ends a walk through shared nodes.
    pages_left: u64,
}

impl<'a> Reader<'a> {
    pub(crate) fn open(source: &'a dyn Source) -> Result<Reader<'a>> {
        // Both must be whole: the other one may describe an older state.
        let first = Meta::read(source, 0)?;
        let second = Meta::read(source, first.page_bytes)?;
        let meta = std::cmp::max_by_key(first, second, |it| it.transaction);
        require(
            meta.pages <= source.size()? / meta.page_bytes,
            "its end is missing",
        )?;
        Ok(Reader { source, meta })
    }

    /// The bucket whose values are all others.
    pub(crate) fn top(&self) -> &Bytes {
        &self.meta.top
    }

    /// Visits the keys of a bucket with their values, in order.
    pub(crate) fn walk(
        &self,
        bucket: &Bytes,
        visit: &mut dyn FnMut(Bytes, Bytes) -> Result<()>,
    ) -> Result<()> {
        require(bucket.len() >= BUCKET_BYTES, "a bucket is cut")?;
        let mut walk = Walk {
            reader: self,
            visit,
            last_key: Vec::new(),
            pages_left: self.meta.pages,
        };
        match (&bucket[..]).get_u64_le() {
            0 => walk.node(&bucket.slice(BUCKET_BYTES..), 0, PATH_BYTES_MAX),
            root => walk.page(root, 0, PATH_BYTES_MAX),
        }
    }
}

impl Meta {
    fn read(source: &dyn Source, offset: u64) -> Result<Meta> {
        let mut page = [0; HEADER_BYTES + META_BYTES + 8];
        require(
            offset + page.len() as u64 <= source.size()?,
            "its end is missing",
        )?;
        source.fill(&mut page, offset)?;
        let (mut fields, mut sum) = page[HEADER_BYTES..].split_at(META_BYTES);
        require(
            checksum(fields) == sum.get_u64_le(),
            "a meta page does not match its checksum",
        )?;
        let [magic, version, page_bytes, _flags] = [(); 4].map(|()| fields.get_u32_le());
        require(
            (magic, version) == (MAGIC, VERSION) && (512..=1 << 20).contains(&page_bytes),
            "it has an unknown format",
        )?;
        let top = fields.copy_to_bytes(BUCKET_BYTES);
        let [_free_list, pages, transaction] = [(); 3].map(|()| fields.get_u64_le());
        Ok(Meta {
            page_bytes: page_bytes.into(),
            top,
            pages,
            transaction,
        })
    }
}

impl Walk<'_> {
    /// `room` is the memory for this node and those below it, in bytes.
    fn page(&mut self, page: u64, depth: usize, room: u64) -> Result<()> {
        let Reader { source, meta } = self.reader;
        let invalid = || damaged(format!("page {page} is invalid"));
        if !(META_PAGES..meta.pages).contains(&page) || depth > DEPTH_MAX {
            return Err(invalid());
        }
        let mut node = vec![0; meta.page_bytes as usize];
        source.fill(&mut node, page * meta.page_bytes)?;
        let pages = u64::from((&node[12..]).get_u32_le()) + 1;
        let bytes = pages * meta.page_bytes;
        if (&node[..]).get_u64_le() != page
            || pages > self.pages_left.min(meta.pages - page)
            || bytes > room
        {
            return Err(invalid());
        }
        self.pages_left -= pages;
        node.resize(bytes as usize, 0);
        source.fill(
            &mut node[meta.page_bytes as usize..],
            (page + 1) * meta.page_bytes,
        )?;
        self.node(&node.into(), depth, room - bytes)
    }

    fn node(&mut self, node: &Bytes, depth: usize, room: u64) -> Result<()> {
        let mut header = node
            .get(8..HEADER_BYTES)
            .ok_or_else(|| damaged("a node is cut"))?;
        let (kind, count) = (header.get_u16_le(), usize::from(header.get_u16_le()));
        let elements = HEADER_BYTES..HEADER_BYTES + count * ELEMENT_BYTES;
        require(
            [BRANCH, LEAF].contains(&kind) && elements.end <= node.len(),
            "a node has an invalid header",
        )?;
        // An empty bucket lies in its parent, and is only a header.
        require(
            count > 0 || node.len() == HEADER_BYTES,
            "a page has no keys",
        )?;
        let mut rest = node.slice(elements.end..);
        for at in elements.step_by(ELEMENT_BYTES) {
            let mut element = &node[at + if kind == LEAF { 4 } else { 0 }..];
            let distance = element.get_u32_le() as usize;
            require(
                distance == node.len() - rest.len() - at,
                "the keys of a node do not follow each other",
            )?;
            let key = take(&mut rest, element.get_u32_le())?;
            require(key > self.last_key, "keys are out of order")?;
            if kind == BRANCH {
                self.page(element.get_u64_le(), depth + 1, room)?;
                require(key <= self.last_key, "a branch leads to other keys")?;
            } else {
                key[..].clone_into(&mut self.last_key);
                (self.visit)(key, take(&mut rest, element.get_u32_le())?)?;
            }
        }
        Ok(())
    }
}

fn take(rest: &mut Bytes, bytes: u32) -> Result<Bytes> {
    require(
        bytes as usize <= rest.len(),
        "an element ends outside its node",
    )?;
    Ok(rest.split_to(bytes as usize))
}

impl Source for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn fill(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(buffer, offset)
    }
}
