//! Changes single blocks of a PEM text. A file may hold a key together with its certificate.

use std::ops::Range;

use crate::chain::is_leaf;
use crate::pem::Kind;
use crate::pem::sections::{Section, pem_blocks, sections};

/// The text with `certificate` in the place of that of its owner. `None` if it has none.
/// Intermediate CAs that follow `certificate` are added unless the text has them.
#[must_use]
pub fn replace_certificate(text: &str, certificate: &str) -> Option<String> {
    let present = pem_blocks(text).concat();
    let mut blocks = pem_blocks(certificate).into_iter();
    let mut new = blocks.next()?;
    new.extend(blocks.filter(|block| !present.contains(block)));
    let is_authority = |it: &Section<'_>| !it.der().is_some_and(|der| is_leaf(&der));
    let own = of_kind(text, Kind::Certificate).min_by_key(is_authority)?;
    Some(replace(text, own.range, &new))
}

/// The text with `key` in the place of its first key. `None` if it has none.
#[must_use]
pub fn replace_key(text: &str, key: &str) -> Option<String> {
    Some(replace(text, first_key(text)?, key))
}

/// The text with `key` in a further block, before its first key.
#[must_use]
pub fn add_key(text: &str, key: &str) -> String {
    let at = first_key(text).map_or(0, |block| block.start);
    [&text[..at], key.trim_end(), "\n", &text[at..]].concat()
}

/// The text without those keys for which `goes` is true.
#[must_use]
pub fn remove_key(text: &str, goes: impl Fn(&str) -> bool) -> String {
    let (mut kept, mut rest) = (String::new(), text);
    while let Some(Range { start, end }) = first_key(rest) {
        if goes(&rest[start..end]) {
            kept.push_str(&rest[..start]);
            rest = rest[end..].trim_start();
        } else {
            kept.push_str(&rest[..end]);
            rest = &rest[end..];
        }
    }
    kept + rest
}

fn replace(text: &str, old: Range<usize>, block: &str) -> String {
    [&text[..old.start], block.trim_end(), &text[old.end..]].concat()
}

fn first_key(text: &str) -> Option<Range<usize>> {
    Some(of_kind(text, Kind::Key).next()?.range)
}

pub(super) fn of_kind(text: &str, kind: Kind) -> impl Iterator<Item = Section<'_>> {
    sections(text).filter(move |it| it.kind() == kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "-----BEGIN PRIVATE KEY-----\r\nkey\r\n-----END PRIVATE KEY-----\r\n";

    fn certificate(body: &str) -> String {
        format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n")
    }

    #[test]
    fn everything_but_the_first_certificate_stays() {
        let text = |own| format!("# app\n{KEY}{}{}end", certificate(own), certificate("ca"));
        let replaced = replace_certificate(&text("old"), &certificate("new"));
        assert_eq!(replaced, Some(text("new")));
        assert_eq!(replace_certificate(KEY, &certificate("new")), None);
    }

    #[test]
    fn added_key_takes_the_place_of_the_one_that_is_dropped() {
        let new = KEY.replace("key", "new").replace('\r', "");
        let both = add_key(&format!("# app\n{KEY}{}", certificate("own")), &new);
        let kept = remove_key(&both, |key| !key.contains("new"));
        assert_eq!(kept, format!("# app\n{new}{}", certificate("own")));
    }

    #[test]
    fn block_without_an_end_is_passed_over() {
        let text = |own| format!("-----BEGIN CERTIFICATE-----\nha\n{KEY}{}", certificate(own));
        let replaced = replace_certificate(&text("old"), &certificate("new"));
        assert_eq!(replaced, Some(text("new")));
    }
}
