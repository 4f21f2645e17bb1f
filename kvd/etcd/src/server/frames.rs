//! Finds the compressed headers in the bytes that a client sends (RFC 9113, 4.1 and 6.2).

use bytes::Buf as _;

pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const HEAD_BYTES: usize = 9;
const PRIORITY_BYTES: usize = 5;

/// Types of frames.
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;

/// Flags of [`HEADERS`].
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;

/// A position in a connection. It checks nothing: `h2` closes the connection at a wrong frame.
pub(super) struct Frames {
    /// What is missing of the preface. `None` for another protocol.
    preface: Option<&'static [u8]>,
    head: [u8; HEAD_BYTES],
    /// The bytes of this frame that have passed.
    at: usize,
    padding: usize,
}

impl Frames {
    pub(super) fn is_http2(&self) -> bool {
        self.preface.is_some_and(<[u8]>::is_empty)
    }

    /// Moves on by these bytes, and visits each one that belongs to a header.
    pub(super) fn visit_headers(&mut self, mut bytes: &mut [u8], mut visit: impl FnMut(&mut u8)) {
        while let Some(preface) = self.preface
            && let Some(first) = bytes.first()
        {
            let mut taken = 1;
            if !preface.is_empty() {
                self.preface = preface.strip_prefix(&[*first]);
            } else if self.at < HEAD_BYTES {
                self.head[self.at] = *first;
                self.at += 1;
            } else {
                taken = self.take_payload(bytes, &mut visit);
            }
            bytes = &mut bytes[taken..];
        }
    }

    /// Returns how many of the bytes belong to this frame.
    fn take_payload(&mut self, bytes: &mut [u8], visit: impl FnMut(&mut u8)) -> usize {
        let [_, _, _, kind, flags, ..] = self.head;
        let length = self.head.as_slice().get_uint(3) as usize;
        let passed = self.at - HEAD_BYTES;
        let taken = bytes.len().min(length - passed);
        if matches!(kind, HEADERS | CONTINUATION) {
            let has = |flag| kind == HEADERS && flags & flag != 0;
            if passed == 0 {
                self.padding = if has(PADDED) { bytes[0].into() } else { 0 };
            }
            let start = usize::from(has(PADDED)) + if has(PRIORITY) { PRIORITY_BYTES } else { 0 };
            let left = length.saturating_sub(self.padding + passed);
            bytes
                .iter_mut()
                .take(left)
                .skip(start.saturating_sub(passed))
                .for_each(visit);
        }
        self.at = if passed + taken == length {
            0
        } else {
            self.at + taken
        };
        taken
    }
}

impl Default for Frames {
    fn default() -> Frames {
        Frames {
            preface: Some(PREFACE),
            head: [0; HEAD_BYTES],
            at: 0,
            padding: 0,
        }
    }
}
