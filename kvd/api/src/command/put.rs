//! A look at an encoded put that copies nothing. Most writes are puts.

use serde::Deserialize;

use super::{Command, FIRST_VERSION};
use crate::codec;

/// A [`Command::Op`] with an [`Op::Put`](super::Op::Put), borrowed from its encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PutRef<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The new value.
    pub value: &'a [u8],
    /// Return the previous value.
    pub want_previous: bool,
}

/// The first variant of [`Command`].
#[derive(Deserialize)]
enum FirstCommand<'a> {
    Op(#[serde(borrow)] FirstOp<'a>),
}

/// The first variant of [`Op`](super::Op).
#[derive(Deserialize)]
enum FirstOp<'a> {
    Put(#[serde(borrow)] PutRef<'a>),
}

impl Command {
    /// The put, if [`Command::decode`] decodes these bytes as a single put. Allocates nothing.
    pub fn peek_put(bytes: &[u8]) -> Option<PutRef<'_>> {
        let FirstCommand::Op(FirstOp::Put(put)) = codec::decode(FIRST_VERSION, bytes).ok()?;
        Some(put)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::needs;
    use crate::command::Op;
    use crate::limits::{self, CommandLimits};

    /// Returns whether the bytes are a put.
    fn compare_with_decode(bytes: &[u8]) -> bool {
        let (peeked, decoded) = (Command::peek_put(bytes), Command::decode(bytes));
        let Some(put) = peeked else {
            assert!(!matches!(decoded, Ok(Command::Op(Op::Put { .. }))));
            return false;
        };
        let command = Command::Op(Op::Put {
            key: put.key.to_vec().into(),
            value: put.value.to_vec().into(),
            want_previous: put.want_previous,
        });
        assert_eq!(decoded.as_ref(), Ok(&command));
        let small = CommandLimits {
            key_bytes: 1,
            value_bytes: 0,
            txn_ops: 1,
        };
        assert_eq!(
            limits::check_put(&small, put),
            limits::check(&small, &command)
        );
        assert_eq!(put.access().operation, command.access().operation);
        assert_eq!(needs(put.access()), needs(command.access()));
        true
    }

    #[test]
    fn a_peeked_put_is_the_decoded_one() {
        // With 0x80, numbers also have their longer encodings.
        let alphabet = [0, 1, 2, 0x80];
        let mut puts = 0;
        for len in 0..=8_usize {
            for number in 0..1_usize << (2 * len) {
                let letter = |place: usize| alphabet[(number >> (2 * place)) & 3];
                let bytes: Vec<u8> = (0..len).map(letter).collect();
                puts += usize::from(compare_with_decode(&bytes));
            }
        }
        assert!(puts > 100, "{puts}");
    }
}
