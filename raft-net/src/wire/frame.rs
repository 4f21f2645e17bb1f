//! The frame codec: a little-endian `u32` length, then that many bytes. This code is pure.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::limits::{READ_BYTES, SPARE_BYTES_MIN};

/// Bytes before each frame.
pub const PREFIX_BYTES: usize = 4;

/// Why no further frame can be read from or written to a stream.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The other side declared a frame above the limit, or the application asked to send one.
    #[error("frame of {bytes} bytes, limit {limit}")]
    TooLarge {
        /// Declared length.
        bytes: u64,
        /// The limit on this stream.
        limit: u64,
    },
    /// The stream ended inside a frame.
    #[error("stream ended {missing} bytes before the end of a frame")]
    Truncated {
        /// Number of missing bytes.
        missing: u64,
    },
    /// The connection ended.
    #[error("connection closed: {reason}")]
    Closed {
        /// Close code, if the application at the other side closed the connection.
        code: Option<u64>,
        /// The reason that the other side gave, or that the transport found.
        reason: String,
    },
    /// The underlying reader or writer failed.
    #[error("{reason}")]
    Io {
        /// Kind of the error.
        kind: std::io::ErrorKind,
        /// Its text.
        reason: String,
    },
}

/// Splits received bytes into frames.
///
/// Memory is allocated as bytes arrive, not because a client has declared a length. A prefix of
/// 4 GiB is an error, and one of the allowed maximum costs nothing until the bytes are there.
#[derive(Debug)]
pub struct FrameBuffer {
    bytes: BytesMut,
    limit: usize,
}

impl FrameBuffer {
    /// Creates a buffer for frames of at most `limit` bytes.
    #[must_use]
    pub fn new(limit: usize) -> FrameBuffer {
        FrameBuffer {
            bytes: BytesMut::new(),
            limit,
        }
    }

    /// The buffer to which received bytes are appended. It has room, but may have little while
    /// frames still use the memory behind it: with new memory for each small read, every small
    /// frame would keep a whole block alive.
    pub fn space(&mut self) -> &mut BytesMut {
        if self.bytes.capacity() - self.bytes.len() < SPARE_BYTES_MIN {
            let have = self.bytes.len();
            self.bytes.reserve(READ_BYTES.max(self.missing().min(have)));
        }
        &mut self.bytes
    }

    /// Number of bytes that the first frame lacks, as far as its prefix has arrived.
    fn missing(&self) -> usize {
        match self.bytes.first_chunk::<PREFIX_BYTES>() {
            Some(prefix) => (u32::from_le_bytes(*prefix) as usize)
                .saturating_add(PREFIX_BYTES)
                .saturating_sub(self.bytes.len()),
            None => PREFIX_BYTES - self.bytes.len(),
        }
    }

    /// The length of the next frame, once its prefix has arrived.
    pub(crate) fn next_length(&self) -> Result<Option<usize>, FrameError> {
        let Some(prefix) = self.bytes.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let declared = u32::from_le_bytes(*prefix);
        if declared as usize > self.limit {
            return Err(FrameError::TooLarge {
                bytes: u64::from(declared),
                limit: self.limit as u64,
            });
        }
        Ok(Some(declared as usize))
    }

    /// Moves a short rest to memory of its own.
    pub(crate) fn shrink(&mut self) {
        if self.bytes.len() <= READ_BYTES {
            self.bytes = BytesMut::from(&self.bytes[..]);
        }
    }

    /// Gives a long frame that has begun all its memory at once. Only peers are trusted with that.
    pub(crate) fn fit_long_frame(&mut self) -> Result<(), FrameError> {
        let room = self.len() + self.missing() + SPARE_BYTES_MIN;
        if self.next_length()? > Some(READ_BYTES) && self.bytes.capacity() < room {
            let begun = std::mem::replace(&mut self.bytes, BytesMut::with_capacity(room));
            self.bytes.extend_from_slice(&begun);
        }
        Ok(())
    }

    /// Leaves the memory of a long frame to that frame.
    pub(crate) fn shrink_after(&mut self, frame: &Bytes) {
        if frame.len() > READ_BYTES {
            self.shrink();
        }
    }

    /// Takes the next complete frame, if there is one.
    ///
    /// The frame shares its memory with others: copy it if you keep it for long.
    ///
    /// # Errors
    ///
    /// If the declared length is above the limit. The stream cannot be used any more then.
    pub fn next_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(length) = self.next_length()? else {
            return Ok(None);
        };
        if self.bytes.len() - PREFIX_BYTES < length {
            return Ok(None);
        }
        self.bytes.advance(PREFIX_BYTES);
        Ok(Some(self.bytes.split_to(length).freeze()))
    }

    /// Checks that the stream ended between two frames. Call it at the end of the stream.
    ///
    /// # Errors
    ///
    /// If the end cuts a frame.
    pub fn check_end(&self) -> Result<(), FrameError> {
        if self.bytes.is_empty() {
            return Ok(());
        }
        Err(FrameError::Truncated {
            missing: self.missing() as u64,
        })
    }

    /// Number of bytes that were received and not taken.
    #[must_use]
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Whether no byte waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }
}

/// The prefix of a frame made of `parts`.
///
/// # Errors
///
/// If together they exceed `limit`, or the largest length that a prefix can hold.
pub(crate) fn prefix_of(parts: &[Bytes], limit: usize) -> Result<[u8; PREFIX_BYTES], FrameError> {
    prefix(parts.iter().map(Bytes::len).sum(), limit)
}

/// As [`prefix_of`], for a frame of this many bytes.
pub(super) fn prefix(bytes: usize, limit: usize) -> Result<[u8; PREFIX_BYTES], FrameError> {
    match u32::try_from(bytes) {
        Ok(length) if bytes <= limit => Ok(length.to_le_bytes()),
        _ => Err(FrameError::TooLarge {
            bytes: bytes as u64,
            limit: limit as u64,
        }),
    }
}

/// Appends each of `frames`, after its prefix, to `out`.
///
/// # Errors
///
/// If one of them exceeds `limit`. Nothing was appended then.
pub fn encode_frames(frames: &[Bytes], limit: usize, out: &mut BytesMut) -> Result<(), FrameError> {
    for frame in frames {
        prefix_of(std::slice::from_ref(frame), limit)?;
    }
    out.reserve(frames.iter().map(|frame| frame.len() + PREFIX_BYTES).sum());
    for frame in frames {
        out.put_slice(&prefix_of(std::slice::from_ref(frame), limit)?);
        out.put_slice(frame);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const LIMIT: usize = 1000;

    fn decode(bytes: &[u8], step: usize) -> Result<Vec<Bytes>, FrameError> {
        let (mut buffer, mut frames) = (FrameBuffer::new(LIMIT), Vec::new());
        for piece in bytes.chunks(step) {
            buffer.space().extend_from_slice(piece);
            while let Some(frame) = buffer.next_frame()? {
                frames.push(frame);
            }
        }
        buffer.check_end()?;
        Ok(frames)
    }

    #[test]
    fn long_frame_of_a_peer_has_its_memory_to_itself() {
        let frames = [vec![1; 4 * READ_BYTES].into(), "next".into()];
        let mut sent = BytesMut::new();
        encode_frames(&frames, usize::MAX, &mut sent).unwrap();
        let mut buffer = FrameBuffer::new(usize::MAX);
        for piece in sent.chunks(1_000) {
            buffer.fit_long_frame().unwrap();
            buffer.space().extend_from_slice(piece);
        }
        assert!(buffer.bytes.capacity() <= sent.len() + SPARE_BYTES_MIN);
        let long = buffer.next_frame().unwrap().unwrap();
        buffer.shrink_after(&long);
        assert!(long.is_unique());
        assert_eq!([long, buffer.next_frame().unwrap().unwrap()], frames);
    }

    #[test]
    fn frames_have_these_bytes_forever() {
        let mut out = BytesMut::new();
        encode_frames(&[Bytes::from_static(b"ab"), Bytes::new()], LIMIT, &mut out).unwrap();
        assert_eq!(&out[..], b"\x02\0\0\0ab\0\0\0\0");
    }

    /// Case 61: a declared length of 2^32-1 is refused before memory is taken.
    #[test]
    fn declared_length_beyond_the_limit_is_refused_before_memory_is_taken() {
        let mut buffer = FrameBuffer::new(LIMIT);
        buffer.space().extend_from_slice(&u32::MAX.to_le_bytes());
        let capacity = buffer.bytes.capacity();
        assert_eq!(
            buffer.next_frame(),
            Err(FrameError::TooLarge {
                bytes: u64::from(u32::MAX),
                limit: 1000
            })
        );
        assert_eq!(buffer.bytes.capacity(), capacity);
    }

    #[test]
    fn frame_of_exactly_the_limit_passes_and_one_more_byte_does_not() {
        let mut out = BytesMut::new();
        encode_frames(&[Bytes::from(vec![7; LIMIT])], LIMIT, &mut out).unwrap();
        assert_eq!(decode(&out, 100).unwrap().len(), 1);
        let error = encode_frames(&[Bytes::from(vec![7; LIMIT + 1])], LIMIT, &mut out).unwrap_err();
        assert_eq!(
            error,
            FrameError::TooLarge {
                bytes: 1001,
                limit: 1000
            }
        );
    }

    #[test]
    fn end_inside_a_prefix_or_a_frame_is_truncation() {
        assert_eq!(
            decode(b"\x02\0", 9),
            Err(FrameError::Truncated { missing: 2 })
        );
        assert_eq!(
            decode(b"\x02\0\0\0a", 9),
            Err(FrameError::Truncated { missing: 1 })
        );
        assert_eq!(decode(b"", 9), Ok(vec![]));
    }

    proptest! {
        #[test]
        fn frames_survive_any_cutting(
            frames in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..200), 0..20),
            step in 1_usize..300,
        ) {
            let frames: Vec<Bytes> = frames.into_iter().map(Bytes::from).collect();
            let mut out = BytesMut::new();
            encode_frames(&frames, LIMIT, &mut out).unwrap();
            prop_assert_eq!(decode(&out, step), Ok(frames));
        }

        /// Case 62: arbitrary bytes never panic and never make the buffer larger than the input
        /// allows.
        #[test]
        fn decoder_is_total_and_frugal(bytes in proptest::collection::vec(any::<u8>(), 0..2000), step in 1_usize..100) {
            let mut buffer = FrameBuffer::new(usize::MAX);
            for piece in bytes.chunks(step) {
                buffer.space().extend_from_slice(piece);
                while let Ok(Some(_)) = buffer.next_frame() {}
            }
            prop_assert!(buffer.bytes.capacity() <= 8 * bytes.len() + (64 << 10));
        }
    }
}
