//! Finds a value that is loaded as another type than it was stored as.

use std::collections::{BTreeMap, BTreeSet};

use kvd_store::machine::{Access, Outline, TypeUse};

/// The types as which each key has been given each value.
#[derive(Debug, Default)]
pub(super) struct Types {
    stored: BTreeMap<[Vec<u8>; 2], BTreeMap<&'static str, Option<Outline>>>,
    /// Stored and loaded types that the user has called the same.
    pub(super) same: BTreeSet<[&'static str; 2]>,
}

impl Types {
    /// Returns what is wrong with a use.
    pub(super) fn note(&mut self, used: TypeUse<'_>) -> Option<String> {
        let (place, loaded) = ([used.key, used.value].map(Vec::from), used.type_name);
        let misreads = match used.access {
            Access::Load { misreads } => misreads,
            Access::Store { outline } => {
                let writers = self.stored.entry(place).or_default();
                writers.insert(used.type_name, outline.cloned());
                return None;
            }
        };
        let all = self.stored.get(&place)?;
        if all.keys().any(|it| self.same.contains(&[it, loaded])) {
            return None;
        }
        let (key, stored) = (used.key.escape_ascii(), all.keys().next()?);
        if !all.keys().any(|it| words(it).eq(words(loaded))) {
            return Some(format!(
                "\"{key}\" was stored as {stored}, and is loaded as {loaded}; use a typed Key, or \
                 Simulation::same_type if both have one encoding"
            ));
        }
        let differs = |it: &Option<Outline>| it.as_ref().is_some_and(|it| misreads(it, used.value));
        all.values().all(differs).then(|| {
            format!(
                "\"{key}\" is loaded as {loaded} with other variants, fields or signs than it was \
                 stored with as {stored}; look for #[serde(skip)] on a variant, skip_serializing, \
                 skip_deserializing or a changed order, or use Simulation::same_type if only names \
                 differ"
            )
        })
    }
}

/// The name of a type, without its modules and without what the encoding does not show.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let pieces = name
        .split_inclusive('[')
        .flat_map(|it| it.split(['<', '>', '(', ')', ']', ',', ';', '&', ' ']));
    let names = pieces.filter_map(|path| path.rsplit("::").next());
    let names = names.flat_map(|name| match name {
        "Bytes" | "ByteBuf" => ["Vec", "u8"],
        other => [other, ""],
    });
    names.filter_map(|name| match name {
        "" | "mut" | "'_" | "Box" | "Rc" | "Arc" | "Cow" => None,
        "String" | "Path" | "PathBuf" => Some("str"),
        "Vec" | "VecDeque" | "BTreeSet" | "HashSet" => Some("["),
        "HashMap" => Some("BTreeMap"),
        "u16" | "u32" | "u128" | "usize" => Some("u64"),
        "i16" | "i32" | "i128" | "isize" => Some("i64"),
        other => Some(other),
    })
}

#[cfg(test)]
mod tests {
    use std::any::type_name;

    use super::words;

    fn is_same<A: ?Sized, B>() -> bool {
        words(type_name::<A>()).eq(words(type_name::<B>()))
    }

    #[test]
    fn types_are_the_same_if_their_encodings_are() {
        assert!(is_same::<[(&str, u32)], Vec<(String, usize)>>());
        assert!(
            is_same::<std::path::Path, std::path::PathBuf>() && is_same::<bytes::Bytes, Vec<u8>>()
        );
        assert!(!is_same::<u32, i32>() && !is_same::<u8, u64>() && !is_same::<[u8; 2], Vec<u8>>());
    }
}
