//! Checks that a type reads the variants and fields that were written, without `Serialize`.
//!
//! The encoding holds the number of a variant. Serde counts a variant with `#[serde(skip)]` when it
//! writes, and not when it reads. So the bytes are decoded twice, by the numbers and by the names
//! that were written, and the type must choose the same variants both times.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};

use serde::de::DeserializeOwned;

use super::traced;

/// Tracing takes more stack than decoding, so a deeper value is only decoded.
const DEPTH_MAX: usize = 256;

/// The fields or variants that a type reads, in order and with their aliases.
pub(super) type Names = &'static [&'static str];

/// The enums and structs of a written value. Several types may have one name, hence the sets.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct Outline {
    pub(super) variants: BTreeMap<Group, BTreeSet<&'static str>>,
    /// Only fields that take bytes. Those of a tuple have empty names.
    pub(super) fields: BTreeMap<Group, BTreeSet<Vec<&'static str>>>,
    pub(super) signed_numbers: usize,
    pub(super) depth: usize,
}

/// The name of a struct, or that of an enum with the number of a variant.
pub(super) type Group = (&'static str, Option<u32>);

/// What one decoding of a value has met.
#[derive(Default)]
pub(super) struct Pass {
    /// Whether the type is given the written names of variants instead of their numbers.
    pub(super) by_name: bool,
    pub(super) chosen_variants: DefaultHasher,
    /// The calls that have taken bytes.
    pub(super) reads: usize,
    pub(super) signed_numbers: usize,
    has_other_fields: bool,
    has_other_names: bool,
}

impl Outline {
    /// Whether `T` decodes the bytes of this value as another one.
    pub(crate) fn is_misread<T: DeserializeOwned>(&self, bytes: &[u8]) -> bool {
        self.pass::<T>(bytes, false).is_some_and(|read| {
            // A type that cannot read names, as a hand-written one may, proves nothing.
            let differs = |it: Pass| it.chosen_variants.finish() != read.chosen_variants.finish();
            read.has_other_fields
                || !self.variants.is_empty() && self.pass::<T>(bytes, true).is_some_and(differs)
        })
    }

    /// Also compares names and signs. A sound type may differ in them, so no node asks this.
    pub(crate) fn seems_misread<T: DeserializeOwned>(&self, bytes: &[u8]) -> bool {
        let differs = |it: Pass| it.has_other_names || it.signed_numbers != self.signed_numbers;
        self.is_misread::<T>(bytes) || self.pass::<T>(bytes, false).is_some_and(differs)
    }

    fn pass<T: DeserializeOwned>(&self, bytes: &[u8], by_name: bool) -> Option<Pass> {
        let pass = Pass {
            by_name,
            ..Pass::default()
        };
        (self.depth <= DEPTH_MAX).then(|| traced::decode::<T>(bytes, self, pass))?
    }
}

impl Pass {
    /// Returns the name with which a variant was written, if the type might read it as another one.
    pub(super) fn note_variant(
        &mut self,
        outline: &Outline,
        group: Group,
        known: Names,
    ) -> Option<&'static str> {
        let written = outline.variants.get(&group)?;
        let mut shared = written.iter().filter(|it| known.contains(it));
        let name = shared.next();
        self.has_other_names |= name.is_none();
        let is_in_place = name == known.get(group.1? as usize);
        name.copied()
            .filter(|_| !is_in_place && shared.next().is_none())
    }

    pub(super) fn note_fields(
        &mut self,
        outline: &Outline,
        group: Group,
        known: Names,
        count: usize,
    ) {
        let Some(written) = outline.fields.get(&group) else {
            return;
        };
        self.has_other_fields |= written.iter().all(|it| it.len() != count);
        self.has_other_names |= !written.iter().any(|it| are_in_order(it, known));
    }
}

fn are_in_order(written: &[&str], known: Names) -> bool {
    let mut rest = known.iter();
    known.is_empty()
        || written
            .iter()
            .all(|name| name.is_empty() || rest.any(|it| it == name))
}
