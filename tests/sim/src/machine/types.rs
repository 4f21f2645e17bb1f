//! Finds a value that is loaded as another type than it was stored as.

use std::collections::{BTreeMap, BTreeSet};

use kvd_store::machine::{Access, Outline, TypeUse};

/// The types as which each key has been given each value.
#[derive(Debug, Default)]
pub(super) struct Types {
    stored: BTreeMap<[Vec<u8>; 2], BTreeMap<&'static str, Outline>>,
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
                writers.entry(used.type_name).or_insert_with(outline);
                return None;
            }
        };
        let all = self.stored.get(&place)?;
        let fits = |stored: &&'static str| {
            *stored == loaded
                || self.same.contains(&[stored, loaded])
                || words(stored).eq(words(loaded))
        };
        let (key, stored) = (used.key.escape_ascii(), all.keys().next()?);
        if all.values().all(|it| misreads(it, used.value)) {
            return Some(format!(
                "\"{key}\" is loaded as {loaded} with other variants or fields than it was stored \
                 with; look for #[serde(skip)] on a variant, skip_serializing, skip_deserializing, \
                 or variants that have changed places"
            ));
        }
        (!all.keys().any(fits)).then(|| {
            format!(
                "\"{key}\" was stored as {stored}, and is loaded as {loaded}; use a typed Key, or \
             Simulation::same_type if both have one encoding"
            )
        })
    }
}

/// The name of a type, without its modules and without what the encoding does not show.
fn words(name: &str) -> impl Iterator<Item = &str> {
    let pieces = name
        .split_inclusive('[')
        .flat_map(|it| it.split(['<', '>', '(', ')', ']', ',', ';', '&', ' ']));
    pieces.filter_map(|path| match path.rsplit("::").next()? {
        "" | "mut" | "'_" | "Box" | "Rc" | "Arc" | "Cow" => None,
        "String" => Some("str"),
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
        assert!(!is_same::<u32, i32>() && !is_same::<u8, u64>() && !is_same::<[u8; 2], Vec<u8>>());
    }
}
