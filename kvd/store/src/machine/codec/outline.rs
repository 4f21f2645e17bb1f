//! Checks that a type reads the variants and fields that were written, without `Serialize`.
//!
//! The encoding holds the number of a variant. Serde counts a variant with `#[serde(skip)]` when it
//! writes, and not when it reads. So the bytes are decoded twice, by the numbers and by the names
//! that were written, and the type must choose the same variants both times.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use serde::de::DeserializeOwned;

use super::traced;

/// The fields or variants that a type reads, in order and with their aliases.
pub(super) type Names = &'static [&'static str];

/// The enums and structs of a written value. Several types may have one name.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Outline {
    pub(super) variants: Occurrences<&'static str>,
    /// The names of the fields that wrote at least one byte. A tuple field has an empty name.
    pub(super) fields: Occurrences<Vec<&'static str>>,
    /// The structs that left a field out, with their offsets.
    pub(super) gaps: BTreeSet<(Group, usize)>,
    pub(super) numbers: Numbers,
}

/// The name of a struct, or that of an enum with the number of a variant.
pub(super) type Group = (&'static str, Option<u32>);

/// The forms that each group was written in, with their offsets in the bytes.
#[derive(Clone, Debug, Default)]
pub(super) struct Occurrences<F>(BTreeMap<Group, BTreeMap<F, Vec<u32>>>);

/// A hash of the encodings of the integers in a value, in their order.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Numbers(u64);

/// What one decoding of a value has met.
#[derive(Default)]
pub(super) struct Pass {
    /// Whether the type is given the written names of variants instead of their numbers.
    pub(super) by_name: bool,
    pub(super) chosen_variants: DefaultHasher,
    pub(super) numbers: Numbers,
    /// The enums that have refused a name, as a hand-written one may. They are given numbers.
    pub(super) nameless: BTreeSet<&'static str>,
    /// The structs with a gap that have read just the fields that they wrote.
    harmless_gaps: BTreeSet<(Group, usize)>,
    has_other_fields: bool,
    has_other_names: bool,
}

impl Outline {
    /// Whether `T` decodes the bytes of this value as another one.
    pub(crate) fn is_misread<T: DeserializeOwned>(&self, bytes: &[u8]) -> bool {
        self.pass::<T>(bytes, false)
            .is_some_and(|read| self.contradicts::<T>(bytes, &read))
    }

    /// Also compares names and signs. A sound type may differ in them, so no node asks this.
    pub(crate) fn seems_misread<T: DeserializeOwned>(&self, bytes: &[u8]) -> bool {
        self.pass::<T>(bytes, false).is_some_and(|read| {
            read.has_other_names
                || read.numbers != self.numbers
                || self.contradicts::<T>(bytes, &read)
        })
    }

    fn contradicts<T: DeserializeOwned>(&self, bytes: &[u8], read: &Pass) -> bool {
        let differs = |it: Pass| it.chosen_variants.finish() != read.chosen_variants.finish();
        read.has_other_fields
            || read.harmless_gaps != self.gaps
            || !self.variants.0.is_empty() && self.pass::<T>(bytes, true).is_some_and(differs)
    }

    fn pass<T: DeserializeOwned>(&self, bytes: &[u8], by_name: bool) -> Option<Pass> {
        let mut nameless = BTreeSet::new();
        loop {
            let count = nameless.len();
            let pass = Pass {
                by_name,
                nameless,
                ..Pass::default()
            };
            match traced::decode::<T>(bytes, self, pass) {
                (false, failed) if failed.nameless.len() > count => nameless = failed.nameless,
                (is_decoded, pass) => return is_decoded.then_some(pass),
            }
        }
    }
}

impl<F: Ord> Occurrences<F> {
    pub(super) fn note(&mut self, group: Group, offset: usize, form: F) {
        let forms = self.0.entry(group).or_default();
        forms.entry(form).or_default().push(offset as u32);
    }

    /// A struct is noted at its end, and so after those inside it.
    pub(super) fn sort(&mut self) {
        let all = self.0.values_mut().flat_map(BTreeMap::values_mut);
        all.for_each(|offsets| offsets.sort_unstable());
    }

    /// There are several if a struct begins with its namesake.
    fn at(&self, group: Group, offset: usize) -> impl Iterator<Item = &F> {
        let forms = self.0.get(&group).into_iter().flatten();
        forms.filter_map(move |(form, offsets)| {
            offsets
                .binary_search(&(offset as u32))
                .is_ok()
                .then_some(form)
        })
    }
}

impl Numbers {
    /// Takes the name of a method of serde. A `u8` does not count, because it may be part of bytes.
    #[inline]
    pub(super) fn note(&mut self, method: &str) {
        let encoding = match method.as_bytes() {
            [.., b'i', b'8'] => 1,
            [.., b'i', b'1'..=b'6', _] | [.., b'i', b'1', _, _] => 2,
            [.., b'u', b'1'..=b'6', _] | [.., b'u', b'1', _, _] => 3,
            _ => return,
        };
        self.0 = self.0.wrapping_mul(31).wrapping_add(encoding);
    }
}

impl Pass {
    /// Returns the name with which a variant was written, if the type knows it.
    pub(super) fn note_variant(
        &mut self,
        outline: &Outline,
        group: Group,
        offset: usize,
        known: Names,
    ) -> Option<&'static str> {
        let name = name_among(known, outline.variants.at(group, offset).next()?);
        self.has_other_names |= name.is_none();
        name.filter(|_| !self.nameless.contains(group.0))
    }

    pub(super) fn note_fields(
        &mut self,
        outline: &Outline,
        group: Group,
        offset: usize,
        known: Names,
        count: usize,
    ) {
        let written = || outline.fields.at(group, offset);
        if written().next().is_some() {
            self.has_other_fields |= written().all(|it| it.len() != count || have_moved(it, known));
            self.has_other_names |= !written().any(|it| are_in_order(it, known));
            if outline.gaps.contains(&(group, offset))
                && known.len() >= count
                && written().all(|it| it.len() == count && are_in_order(it, known))
            {
                self.harmless_gaps.insert((group, offset));
            }
        }
    }
}

/// Whether a field is only written, and another one is read at a different place because of that.
/// Without such a shift, the first may only have been renamed.
fn have_moved(written: &[&str], known: Names) -> bool {
    let aliases = known.len().saturating_sub(written.len());
    let places = written
        .iter()
        .map(|name| known.iter().position(|it| it == name));
    let has_moved = |(at, place): (usize, Option<usize>)| {
        place.is_some_and(|it| !(at..=at + aliases).contains(&it))
    };
    written != known && places.clone().any(|it| it.is_none()) && places.enumerate().any(has_moved)
}

fn are_in_order(written: &[&str], known: Names) -> bool {
    let mut rest = known.iter();
    let mut follows = |name| name_among(known, name).is_some_and(|name| rest.any(|it| *it == name));
    known.is_empty() || written.iter().all(|name| name.is_empty() || follows(name))
}

/// With `rename_all(serialize = ..)`, a name is written in another case than it is read.
fn name_among(known: Names, written: &str) -> Option<&'static str> {
    let letters = |name: &str| name.replace(['_', '-'], "").to_ascii_lowercase();
    let mut similar = known.iter().filter(|it| letters(it) == letters(written));
    let equal = known.iter().find(|it| **it == written);
    equal
        .or_else(|| similar.next().filter(|_| similar.next().is_none()))
        .copied()
}
