//! Looks at encoded commands without decoding them. Only this file knows the positions of variants.

use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::{Command, Compare, Op, TXN_LIST_CEILING};
use crate::codec;
use crate::feature::Feature;
use crate::transaction::{Condition, Step};

/// How the frequent commands begin that change one key: a put, an increment, the deletion of a
/// key, and a nested transaction that is one put.
const OF_ONE_KEY: [&[u8]; 4] = [&[1, 0, 0], &[1, 0, 3], &[1, 0, 1, 0], &[6, 11, 0, 1, 0]];

/// A [`Command::Op`] with an [`Op::Put`], borrowed from its encoding.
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

/// The first variant of [`Op`].
#[derive(Deserialize)]
enum FirstOp<'a> {
    Put(#[serde(borrow)] PutRef<'a>),
}

impl Command {
    /// The put, if [`Command::decode`] decodes these bytes as a single put. Allocates nothing.
    pub fn peek_put(bytes: &[u8]) -> Option<PutRef<'_>> {
        let FirstCommand::Op(FirstOp::Put(put)) =
            codec::decode(Feature::BASE.command, bytes).ok()?;
        Some(put)
    }

    /// Whether these bytes begin like one of the frequent commands that change a single key.
    #[doc(hidden)]
    pub fn peek_one_key(bytes: &[u8]) -> bool {
        OF_ONE_KEY.iter().any(|start| bytes.starts_with(start))
    }

    /// The length of a list for which a transaction cannot be decoded.
    pub(crate) fn peek_long_list(bytes: &[u8]) -> Option<usize> {
        match bytes {
            [_, 1, lists @ ..] => long_list::<Compare, Op>(lists),
            [_, 7 | 10, lists @ ..] => long_list::<Condition, Step>(lists),
            _ => None,
        }
    }
}

/// The length of the first of the three lists of a transaction that is beyond the ceiling.
fn long_list<C: DeserializeOwned, S: DeserializeOwned>(mut rest: &[u8]) -> Option<usize> {
    for list in 0..3 {
        let length;
        (length, rest) = postcard::take_from_bytes::<usize>(rest).ok()?;
        if length > TXN_LIST_CEILING {
            return Some(length);
        }
        for _ in 0..length {
            rest = match list {
                0 => postcard::take_from_bytes::<C>(rest).ok()?.1,
                _ => postcard::take_from_bytes::<S>(rest).ok()?.1,
            };
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::access::needs;
    use crate::command::KeyRange;
    use crate::limits::{self, CommandLimits};
    use crate::nested::{Action, NestedTxn};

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

    #[test]
    fn commands_of_one_key_are_known_by_their_first_bytes() {
        let (key, value, want_previous) = (Bytes::from("k"), Bytes::from("v"), false);
        let nested = NestedTxn::of(vec![Action::Put {
            key: key.clone(),
            value: Some(value.clone()),
            lease: None,
            want_previous,
        }]);
        let commands = [
            Command::from(Op::Put {
                key: key.clone(),
                value,
                want_previous,
            }),
            Command::from(Op::Increment {
                key: key.clone(),
                by: 1,
            }),
            Command::from(Op::Delete {
                range: KeyRange::Key(key),
                want_previous,
            }),
            Command::from(nested),
        ];
        for (command, start) in commands.iter().zip(OF_ONE_KEY) {
            assert!(command.encode().starts_with(start), "{command:?}");
        }
    }
}
