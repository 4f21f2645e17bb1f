//! Writes trees from sorted keys, with one node of each level in memory.

use std::io::{self, Write};

use bytes::BufMut as _;

use super::{
    BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEADER_BYTES, LEAF, MAGIC, META, META_PAGES, VERSION,
    checksum,
};

const PAGE_BYTES: usize = 4096;
/// bbolt finds the free pages itself.
const NO_FREE_LIST: u64 = u64::MAX;
/// The flag of a value that is a bucket.
const IS_BUCKET: u32 = 1;

/// A key and its value. In a branch, the value is the page of the child.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

/// Writes all that follows the meta pages.
pub(crate) struct Writer<'a> {
    out: &'a mut dyn Write,
    pages: u64,
    buckets: Vec<Row>,
}

/// The length of a file. Its last page is the top bucket.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pages: u64,
}

/// The rows of one level that wait for their node.
#[derive(Default)]
struct Level {
    rows: Vec<Row>,
    bytes: usize,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> Writer<'a> {
        Writer {
            out,
            pages: META_PAGES,
            buckets: Vec::new(),
        }
    }

    pub(crate) fn bucket(
        &mut self,
        name: &str,
        rows: impl IntoIterator<Item = Row>,
    ) -> io::Result<()> {
        let mut levels = Vec::new();
        for row in rows {
            self.push(&mut levels, 0, row)?;
        }
        let mut bucket = vec![0; BUCKET_BYTES];
        if levels.is_empty() {
            bucket.extend(header(0, LEAF, 0, 0));
        }
        let mut height = 0;
        while let Some(level) = levels.get_mut(height) {
            let (key, page) = self.node(height, 0, std::mem::take(&mut level.rows))?;
            height += 1;
            if height < levels.len() {
                self.push(&mut levels, height, (key, page))?
            } else {
                bucket[..page.len()].copy_from_slice(&page)
            }
        }
        self.buckets.push((name.into(), bucket));
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<Layout> {
        let mut buckets = std::mem::take(&mut self.buckets);
        buckets.sort();
        self.node(0, IS_BUCKET, buckets)?;
        Ok(Layout { pages: self.pages })
    }

    fn push(&mut self, levels: &mut Vec<Level>, height: usize, row: Row) -> io::Result<()> {
        if height == levels.len() {
            levels.push(Level::default());
        }
        let level = &mut levels[height];
        level.bytes += size(&row);
        level.rows.push(row);
        // Two rows stay for the next node: bbolt cannot rebalance a branch with one child.
        let count = level.rows.len();
        if count < 4 || HEADER_BYTES + level.bytes - size(&level.rows[count - 1]) <= PAGE_BYTES {
            return Ok(());
        }
        let full = level.rows.drain(..count - 2).collect();
        level.bytes = level.rows.iter().map(size).sum();
        let parent = self.node(height, 0, full)?;
        self.push(levels, height + 1, parent)
    }

    /// Returns the row for its parent.
    fn node(&mut self, height: usize, flags: u32, mut rows: Vec<Row>) -> io::Result<Row> {
        let kind = if height == 0 { LEAF } else { BRANCH };
        let (mut elements, mut content) = (Vec::new(), Vec::<u8>::new());
        for (key, value) in &rows {
            let distance = (rows.len() * ELEMENT_BYTES - elements.len() + content.len()) as u32;
            content.extend_from_slice(key);
            if kind == LEAF {
                elements.extend(
                    [flags, distance, key.len() as u32, value.len() as u32]
                        .map(u32::to_le_bytes)
                        .as_flattened(),
                );
                content.extend_from_slice(value);
            } else {
                elements.put_u32_le(distance);
                elements.put_u32_le(key.len() as u32);
                elements.extend_from_slice(value);
            }
        }
        let bytes = HEADER_BYTES + elements.len() + content.len();
        let (page, pages) = (self.pages, bytes.div_ceil(PAGE_BYTES));
        let header = header(page, kind, rows.len() as u16, pages as u32 - 1);
        for part in [
            &header,
            &elements,
            &content,
            &[0; PAGE_BYTES][..pages * PAGE_BYTES - bytes],
        ] {
            self.out.write_all(part)?;
        }
        self.pages += pages as u64;
        Ok((rows.swap_remove(0).0, page.to_le_bytes().into()))
    }
}

impl Layout {
    pub(crate) fn bytes(self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }

    pub(crate) fn write_meta(self, out: &mut dyn Write) -> io::Result<()> {
        for number in 0..META_PAGES {
            let mut page = header(number, META, 0, 0);
            for field in [MAGIC, VERSION, PAGE_BYTES as u32, 0] {
                page.put_u32_le(field);
            }
            for field in [self.pages - 1, 0, NO_FREE_LIST, self.pages, number] {
                page.put_u64_le(field);
            }
            page.put_u64_le(checksum(&page[HEADER_BYTES..]));
            page.resize(PAGE_BYTES, 0);
            out.write_all(&page)?;
        }
        Ok(())
    }
}

fn size((key, value): &Row) -> usize {
    ELEMENT_BYTES + key.len() + value.len()
}

fn header(page: u64, kind: u16, elements: u16, further_pages: u32) -> Vec<u8> {
    let mut header = Vec::new();
    header.put_u64_le(page);
    header.put_u16_le(kind);
    header.put_u16_le(elements);
    header.put_u32_le(further_pages);
    header
}
