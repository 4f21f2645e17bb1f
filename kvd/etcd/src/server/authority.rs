//! Overwrites the value of each `:authority` in a connection with HTTP/2.
//!
//! Clients of gRPC put URLs and lists of addresses there. gRPC's servers ignore them, but `h2`
//! refuses the call. The value becomes letters, as many as it has bytes on the wire, so no frame
//! changes its length. A compressed value then takes less room in the table of headers than the
//! client counts. That only keeps old entries for longer: indexes begin at the newest (RFC 7541, 2.3.3).

/// The name without and with compression, each after its length.
const PLAIN_NAME: &[u8] = b"\x0a:authority";
const PACKED_NAME: &[u8] = b"\x88\xb8\x3b\x53\x39\xec\x32\x7d\x7f";

/// The index of the name in the static table.
const NAME_INDEX: u8 = 1;

/// Marks a compressed text, or a number with a further byte.
const HIGH_BIT: u8 = 0x80;

/// What the next byte of a header is (RFC 7541, 6).
#[derive(Clone, Copy)]
pub(super) enum Field {
    First,
    Index {
        has_value: bool,
    },
    Length(Text),
    LongLength {
        text: Text,
        length: usize,
        shift: u32,
    },
    Bytes {
        text: Text,
        left: usize,
    },
}

#[derive(Clone, Copy)]
pub(super) enum Text {
    /// With the bytes that must follow if it is `:authority`.
    Name(Option<&'static [u8]>),
    Authority,
    OtherValue,
}

impl Field {
    pub(super) fn take(self, byte: &mut u8) -> Field {
        let (is_high, low) = (*byte & HIGH_BIT != 0, usize::from(*byte & !HIGH_BIT));
        match self {
            Field::First => Field::after_first(*byte),
            Field::Index { .. } if is_high => self,
            Field::Index { has_value: true } => Field::Length(Text::OtherValue),
            Field::Index { has_value: false } => Field::First,
            Field::Length(text) => match text.take_length(byte) {
                text if low == 0x7f => Field::LongLength {
                    text,
                    length: low,
                    shift: 0,
                },
                text => text.with(low),
            },
            Field::LongLength {
                text,
                length,
                shift,
            } => {
                // `h2` closes the connection at a number that overflows.
                let length = length.saturating_add(low.unbounded_shl(shift));
                match is_high {
                    true => Field::LongLength {
                        text,
                        length,
                        shift: shift.saturating_add(7),
                    },
                    false => text.with(length),
                }
            }
            Field::Bytes { text, left } => text.take(byte).with(left - 1),
        }
    }

    fn after_first(byte: u8) -> Field {
        let (mask, has_value) = match byte {
            0x80.. => (0x7f, false),
            0x40.. => (0x3f, true),
            0x20.. => (0x1f, false),
            _ => (0x0f, true),
        };
        match byte & mask {
            index if index == mask => Field::Index { has_value },
            _ if !has_value => Field::First,
            0 => Field::Length(Text::Name(None)),
            NAME_INDEX => Field::Length(Text::Authority),
            _ => Field::Length(Text::OtherValue),
        }
    }
}

impl Text {
    fn take_length(self, byte: &mut u8) -> Text {
        match self {
            Text::Name(_) => {
                return Text::Name(
                    [PLAIN_NAME, PACKED_NAME]
                        .iter()
                        .find_map(|it| it.strip_prefix(&[*byte])),
                );
            }
            Text::Authority => *byte &= !HIGH_BIT,
            Text::OtherValue => {}
        }
        self
    }

    fn take(self, byte: &mut u8) -> Text {
        match self {
            Text::Name(rest) => return Text::Name(rest.and_then(|it| it.strip_prefix(&[*byte]))),
            Text::Authority => *byte = b'x',
            Text::OtherValue => {}
        }
        self
    }

    fn with(self, left: usize) -> Field {
        match (self, left) {
            (text, 1..) => Field::Bytes { text, left },
            (Text::Name(Some(_)), 0) => Field::Length(Text::Authority),
            (Text::Name(None), 0) => Field::Length(Text::OtherValue),
            (_, 0) => Field::First,
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::server::filtered::Filtered;
    use crate::server::frames::PREFACE;

    /// It looks like the header, and stands wherever no header can be.
    const DECOY: &[u8] = b"\x41\x02##";

    fn frame(kind: u8, flags: u8, parts: &[&[u8]]) -> Vec<u8> {
        let payload = parts.concat();
        let length = [0, (payload.len() >> 8) as u8, payload.len() as u8];
        [&length[..], &[kind, flags, 0, 0, 0, 1], &payload].concat()
    }

    fn conversation(name: &[u8], value: &[u8]) -> Vec<u8> {
        let others = [
            b"\x3f\xe1\x01\x83\x0f\x10\x04",
            DECOY,
            b"\x40\x0a:authoritz\x04",
            DECOY,
        ]
        .concat();
        let block = [&others, name, value, &others].concat();
        let (first, second) = block.split_at(block.len() / 2);
        [
            PREFACE.to_vec(),
            frame(0, 0, &[DECOY]),
            frame(1, 0x28, &[b"\x04", DECOY, b"\x01", first, DECOY]),
            frame(9, 4, &[second]),
            frame(4, 1, &[]),
            frame(1, 4, &[&block]),
            frame(0, 1, &[DECOY]),
        ]
        .concat()
    }

    async fn filtered(bytes: &[u8], read_bytes: usize) -> Vec<u8> {
        let (mut stream, mut result) = (Filtered::new(bytes), vec![0; bytes.len()]);
        for part in result.chunks_mut(read_bytes) {
            stream.read_exact(part).await.unwrap();
        }
        result
    }

    #[tokio::test]
    async fn only_the_value_changes_however_it_is_written_and_split() {
        let long = |first, letter| [&[first, 0x80, 1][..], &[letter; 255]].concat();
        let values = [
            (b"\x03a,b".to_vec(), b"\x03xxx".to_vec()),
            (long(0xff, b'#'), long(0x7f, b'x')),
        ];
        let names = [
            vec![0x41],
            vec![0x01],
            vec![0x11],
            [b"\x40", PLAIN_NAME].concat(),
            [b"\0", PACKED_NAME].concat(),
        ];
        for name in names {
            for (sent, wanted) in &values {
                for read_bytes in [1, 2, 7, 4096] {
                    assert_eq!(
                        filtered(&conversation(&name, sent), read_bytes).await,
                        conversation(&name, wanted)
                    );
                }
            }
        }
    }

    #[tokio::test]
    async fn another_protocol_stays_as_it_is() {
        let mut bytes = conversation(b"\x41", b"\x01#");
        bytes[1] = b'O';
        assert_eq!(filtered(&bytes, 5).await, bytes);
    }
}
