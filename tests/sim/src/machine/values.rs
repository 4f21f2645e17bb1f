//! Compares the states of a machine, and shows keys and values in few characters.

use std::cmp::Ordering;

use bytes::Bytes;
use kvd::kv::command::KeyRange;
use kvd::machine::View;
use kvd_store::map::CowMap;

/// A text of the user is cut after this number of characters.
const TEXT_CHARS_MAX: usize = 200;
/// Bytes that are shown of a key or a value.
const SHOWN_BYTES_MAX: usize = 32;
/// Equal bytes that are shown before the first one that differs.
const CONTEXT_BYTES: usize = 8;

/// The keys and values of a machine. Copies share what they have in common.
pub(super) type Contents = CowMap<Bytes, Bytes>;

/// A key with different values in two states. `None` means that a state lacks the key.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub(super) key: Bytes,
    pub(super) values: [Option<Bytes>; 2],
}

/// The keys in which two states differ, in order.
pub(super) fn differences(one: &Contents, other: &View<'_>) -> Vec<Difference> {
    let (mut one, mut other) = (
        one.iter().peekable(),
        other.range(&KeyRange::All).peekable(),
    );
    let mut found = Vec::new();
    loop {
        let order = match (one.peek(), other.peek()) {
            (None, None) => return found,
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (Some((left, _)), Some((right, _))) => left[..].cmp(right),
        };
        let left = one
            .next_if(|_| order.is_le())
            .map(|(key, value)| (&key[..], value));
        let right = other.next_if(|_| order.is_ge());
        if left != right
            && let Some((key, _)) = left.or(right)
        {
            found.push(Difference {
                key: Bytes::copy_from_slice(key),
                values: [left, right].map(|item| item.map(|(_, value)| value.clone())),
            });
        }
    }
}

impl Difference {
    /// Whether both values have the same bytes, in another order.
    pub(super) fn is_reordered(&self) -> bool {
        let [Some(mut one), Some(mut other)] = self.values.clone().map(|it| it.map(Vec::from))
        else {
            return false;
        };
        one.sort_unstable();
        other.sort_unstable();
        one == other
    }

    /// Both values, from shortly before the first byte that differs.
    pub(super) fn shown_values(&self) -> [String; 2] {
        let from = match &self.values {
            [Some(one), Some(other)] if one.len().max(other.len()) > SHOWN_BYTES_MAX => {
                let equal = one.iter().zip(other).take_while(|(a, b)| a == b).count();
                equal.saturating_sub(CONTEXT_BYTES)
            }
            _ => 0,
        };
        self.values.each_ref().map(|value| match value {
            None => "absent".to_owned(),
            Some(value) if from == 0 => shown(value),
            Some(value) => format!("from byte {from}: {}", shown(&value[from..])),
        })
    }
}

/// Bytes as text if most of them are printable, else in hexadecimal.
pub(super) fn shown(bytes: &[u8]) -> String {
    let head = &bytes[..bytes.len().min(SHOWN_BYTES_MAX)];
    let more = if head.len() < bytes.len() { "..." } else { "" };
    let printable = head.iter().filter(|it| (b' '..=b'~').contains(it)).count();
    // A single byte is more often a small number than a letter.
    if head.len() > 1 && 2 * printable > head.len() {
        return format!("\"{}\"{more}", head.escape_ascii());
    }
    let hex: Vec<String> = head.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("[{}]{more}", hex.join(" "))
}

/// The beginning of a text of the user.
pub(super) fn short(text: String) -> String {
    cut(text, TEXT_CHARS_MAX)
}

/// At most `chars` characters of a text, with a mark if there were more.
pub(super) fn cut(mut text: String, chars: usize) -> String {
    if let Some((end, _)) = text.char_indices().nth(chars) {
        text.truncate(end);
        text.push_str("...");
    }
    text
}
