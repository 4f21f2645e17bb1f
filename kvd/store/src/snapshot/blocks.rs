//! Splits the bytes of a snapshot into blocks, and checks each block. The bytes may arrive in
//! pieces of any size.

use serde::Deserialize;

use super::{
    BLOCK_BYTES_MAX, BLOCK_HEADER_BYTES, BlockKind, FIRST_VERSION, PRELUDE_BYTES, SNAPSHOT_MAGIC,
    SNAPSHOT_VERSION, SnapshotError,
};

/// The blocks of a snapshot as they arrive. It checks the checksum and position of each block, but
/// not its content.
///
/// It holds one block in memory. After an error it must not be used any more.
#[derive(Debug)]
pub(super) struct Blocks {
    /// The incomplete prelude or block.
    buffer: Vec<u8>,
    /// The start of the bytes in `buffer`.
    offset: u64,
    /// CRC of all bytes before `buffer`.
    crc: crc32fast::Hasher,
    /// The version in the prelude.
    version: u32,
    number: u32,
    /// The kind of the previous block.
    state: State,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Prelude,
    Block { last: Option<BlockKind> },
}

/// A block with a valid checksum in a valid position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Block<'a> {
    pub(super) kind: BlockKind,
    /// The start of the block.
    pub(super) offset: u64,
    /// CRC of all bytes before the block.
    pub(super) crc_before: u32,
    pub(super) content: &'a [u8],
}

impl<'a> Block<'a> {
    /// The error for an invalid content.
    pub(super) fn malformed(self) -> SnapshotError {
        SnapshotError::Malformed {
            offset: self.offset,
        }
    }

    /// The elements of the block.
    pub(super) fn elements<T: Deserialize<'a>>(
        self,
    ) -> impl Iterator<Item = Result<T, SnapshotError>> {
        let mut content = self.content;
        std::iter::from_fn(move || {
            if content.is_empty() {
                return None;
            }
            let element = postcard::take_from_bytes(content);
            Some(match element {
                Ok((element, rest)) => {
                    content = rest;
                    Ok(element)
                }
                Err(_) => Err(self.malformed()),
            })
        })
    }

    /// The single element of the block.
    pub(super) fn only<T: Deserialize<'a>>(self) -> Result<T, SnapshotError> {
        match postcard::take_from_bytes(self.content) {
            Ok((element, [])) => Ok(element),
            Ok(_) | Err(_) => Err(self.malformed()),
        }
    }

    /// Compares the CRC of all bytes before this block.
    pub(super) fn check_crc_before(self, expected: u32) -> Result<(), SnapshotError> {
        if expected == self.crc_before {
            return Ok(());
        }
        Err(SnapshotError::Checksum {
            offset: self.offset,
            expected,
            found: self.crc_before,
        })
    }
}

/// The header of a block.
#[derive(Debug, Clone, Copy)]
struct Head {
    kind: u32,
    bytes: u32,
    number: u32,
    crc: u32,
}

impl Head {
    fn parse(bytes: &[u8]) -> Option<Head> {
        let (words, _) = bytes.get(..BLOCK_HEADER_BYTES)?.as_chunks::<4>();
        let word = |at: usize| u32::from_le_bytes(words[at]);
        Some(Head {
            kind: word(0),
            bytes: word(1),
            number: word(2),
            crc: word(3),
        })
    }
}

impl Blocks {
    pub(super) fn new() -> Blocks {
        Blocks {
            buffer: Vec::new(),
            offset: 0,
            crc: crc32fast::Hasher::new(),
            version: FIRST_VERSION,
            number: 0,
            state: State::Prelude,
        }
    }

    /// Takes the next bytes, and passes each complete block to `take`.
    pub(super) fn push(
        &mut self,
        mut bytes: &[u8],
        mut take: impl FnMut(Block<'_>) -> Result<(), SnapshotError>,
    ) -> Result<(), SnapshotError> {
        while !bytes.is_empty() {
            if self.is_complete() {
                return Err(SnapshotError::TrailingBytes {
                    offset: self.offset,
                });
            }
            let wanted = self.piece_bytes()? - self.buffer.len();
            let (taken, rest) = bytes.split_at(wanted.min(bytes.len()));
            self.buffer.extend_from_slice(taken);
            bytes = rest;
            if self.buffer.len() == self.piece_bytes()? {
                self.take_piece(&mut take)?;
            }
        }
        Ok(())
    }

    /// Whether the last block has arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.state
            == State::Block {
                last: Some(BlockKind::End),
            }
    }

    /// Checks that the last block has arrived.
    pub(super) fn check_complete(&self) -> Result<(), SnapshotError> {
        if self.is_complete() {
            return Ok(());
        }
        let offset = self.offset + self.buffer.len() as u64;
        Err(SnapshotError::Truncated { offset })
    }

    /// The version of the format, once the prelude has arrived.
    pub(super) fn version(&self) -> u32 {
        self.version
    }

    /// The size of the present prelude or block, as far as it is known.
    fn piece_bytes(&self) -> Result<usize, SnapshotError> {
        if self.state == State::Prelude {
            return Ok(PRELUDE_BYTES);
        }
        let Some(head) = Head::parse(&self.buffer) else {
            return Ok(BLOCK_HEADER_BYTES);
        };
        if head.bytes as usize > BLOCK_BYTES_MAX {
            let bytes = u64::from(head.bytes);
            let limit = BLOCK_BYTES_MAX as u64;
            return Err(SnapshotError::BlockTooLarge {
                offset: self.offset,
                bytes,
                limit,
            });
        }
        Ok(BLOCK_HEADER_BYTES + head.bytes as usize)
    }

    fn take_piece(
        &mut self,
        take: &mut impl FnMut(Block<'_>) -> Result<(), SnapshotError>,
    ) -> Result<(), SnapshotError> {
        let piece = std::mem::take(&mut self.buffer);
        match self.state {
            State::Prelude => {
                self.version = check_prelude(&piece)?;
                self.state = State::Block { last: None };
            }
            State::Block { last } => {
                let block = self.check_block(&piece, last)?;
                take(block)?;
                self.number += 1;
                self.state = State::Block {
                    last: Some(block.kind),
                };
            }
        }
        self.crc.update(&piece);
        self.offset += piece.len() as u64;
        self.buffer = piece;
        self.buffer.clear();
        Ok(())
    }

    fn check_block<'a>(
        &self,
        piece: &'a [u8],
        last: Option<BlockKind>,
    ) -> Result<Block<'a>, SnapshotError> {
        let head = Head::parse(piece).ok_or(SnapshotError::Truncated {
            offset: self.offset,
        })?;
        let content = &piece[BLOCK_HEADER_BYTES..];
        let found = super::block_crc(
            &super::block_head(head.kind, head.bytes, head.number),
            content,
        );
        if found != head.crc {
            return Err(SnapshotError::Checksum {
                offset: self.offset,
                expected: head.crc,
                found,
            });
        }
        let kind = BlockKind::from_number(head.kind)
            .filter(|&kind| head.number == self.number && may_follow(last, kind))
            .filter(|&kind| kind.since() <= self.version)
            .ok_or(SnapshotError::UnexpectedBlock {
                offset: self.offset,
                kind: head.kind,
                number: head.number,
            })?;
        Ok(Block {
            kind,
            offset: self.offset,
            crc_before: self.crc.clone().finalize(),
            content,
        })
    }
}

fn may_follow(last: Option<BlockKind>, kind: BlockKind) -> bool {
    match last {
        None => kind == BlockKind::Header,
        Some(BlockKind::Header) => kind.rank() > BlockKind::Header.rank(),
        Some(BlockKind::End) => false,
        Some(last) => kind.rank() >= last.rank(),
    }
}

/// Checks the magic, then the checksum, then the version, so that a damaged version is not reported
/// as a newer one.
fn check_prelude(piece: &[u8]) -> Result<u32, SnapshotError> {
    let (words, _) = piece.as_chunks::<4>();
    let [first, second, version, expected] = words else {
        return Err(SnapshotError::Truncated { offset: 0 });
    };
    let mut found = [0; 8];
    found[..4].copy_from_slice(first);
    found[4..].copy_from_slice(second);
    if found != SNAPSHOT_MAGIC {
        return Err(SnapshotError::NotASnapshot { found });
    }
    let expected = u32::from_le_bytes(*expected);
    let computed = crc32fast::hash(&piece[..12]);
    if expected != computed {
        return Err(SnapshotError::Checksum {
            offset: 0,
            expected,
            found: computed,
        });
    }
    match u32::from_le_bytes(*version) {
        version @ FIRST_VERSION..=SNAPSHOT_VERSION => Ok(version),
        found if found > SNAPSHOT_VERSION => Err(SnapshotError::NewerVersion {
            found,
            known: SNAPSHOT_VERSION,
        }),
        _ => Err(SnapshotError::Malformed { offset: 0 }),
    }
}
