//! Checks that a type reads the variants and fields that were written, without `Serialize`.
//!
//! The encoding holds the number of a variant. Serde counts a variant with `#[serde(skip)]` when it
//! writes, and not when it reads. So the bytes are decoded twice, by the numbers and by the names
//! that were written, and the type must choose the same variants both times.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, Visitor};

type Names = &'static [&'static str];

/// The enums and structs of a written value.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct Outline {
    /// In the order of the encoding.
    pub(super) variants: Vec<&'static str>,
    pub(super) groups: BTreeSet<Group>,
}

/// The fields of a struct or of a variant. Tuples and sequences have no name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Group {
    pub(super) name: &'static str,
    pub(super) variant: Option<u32>,
    pub(super) fields: usize,
}

/// One decoding of a value.
#[derive(Default)]
struct Pass {
    /// The names that replace the next numbers, from the last one.
    names: Vec<&'static str>,
    chosen: DefaultHasher,
    groups: BTreeSet<Group>,
}

/// Wraps each part of serde's protocol, to reach the types inside a value.
struct Traced<'a, X> {
    inner: X,
    pass: &'a RefCell<Pass>,
    group: Group,
    /// The variants of the innermost enum, with their aliases.
    known: Names,
}

impl Outline {
    /// Whether `T` decodes the bytes of this value as another one.
    pub(crate) fn is_misread<T: DeserializeOwned>(&self, bytes: &[u8]) -> bool {
        let Some(read) = Pass::over::<T>(bytes, &[]) else {
            return false;
        };
        // A type that cannot read names, as a hand-written one may, proves nothing.
        let differs = |by_name: Pass| by_name.chosen.finish() != read.chosen.finish();
        read.groups
            .difference(&self.groups)
            .any(|it| self.has_namesake(it))
            || !self.variants.is_empty()
                && Pass::over::<T>(bytes, &self.variants).is_some_and(differs)
    }

    fn has_namesake(&self, read: &Group) -> bool {
        self.groups
            .iter()
            .any(|it| (it.name, it.variant) == (read.name, read.variant))
    }
}

impl Group {
    pub(super) fn new(name: &'static str, variant: Option<u32>) -> Group {
        Group {
            name,
            variant,
            fields: 0,
        }
    }

    pub(super) fn if_named(self) -> Option<Group> {
        (!self.name.is_empty()).then_some(self)
    }
}

impl Pass {
    fn over<T: DeserializeOwned>(bytes: &[u8], names: &[&'static str]) -> Option<Pass> {
        let pass = RefCell::new(Pass {
            names: names.iter().rev().copied().collect(),
            ..Pass::default()
        });
        let traced = Traced {
            inner: &mut postcard::Deserializer::from_bytes(bytes),
            pass: &pass,
            group: Group::default(),
            known: &[],
        };
        T::deserialize(traced).ok()?;
        Some(pass.into_inner())
    }
}

impl<'a, X> Traced<'a, X> {
    fn wrap<Y>(&self, inner: Y) -> Traced<'a, Y> {
        Traced {
            inner,
            pass: self.pass,
            group: self.group,
            known: self.known,
        }
    }
}

/// Methods for values that cannot contain an enum.
macro_rules! leaves {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, X::Error> {
            self.inner.$method(visitor)
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($($argument:ident: $type:ty),*) $(as $name:expr)?;)*) => {$(
        fn $method<V>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, X::Error>
        where
            V: Visitor<'de>,
        {
            let visitor = self.wrap(visitor);
            $(let visitor = Traced { group: Group::new($name, None), ..visitor };)?
            self.inner.$method($($argument,)* visitor)
        }
    )*};
}

impl<'de, X: Deserializer<'de>> Deserializer<'de> for Traced<'_, X> {
    type Error = X::Error;

    leaves! {
        deserialize_any deserialize_ignored_any deserialize_identifier deserialize_unit
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64 deserialize_bool deserialize_char
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
    }

    containers! {
        deserialize_option();
        deserialize_seq() as "";
        deserialize_map();
        deserialize_tuple(len: usize) as "";
        deserialize_unit_struct(name: &'static str);
        deserialize_newtype_struct(name: &'static str);
        deserialize_tuple_struct(name: &'static str, len: usize) as name;
        deserialize_struct(name: &'static str, fields: Names) as name;
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        known: Names,
        visitor: V,
    ) -> Result<V::Value, X::Error> {
        let visitor = Traced {
            known,
            group: Group::new(name, None),
            ..self.wrap(visitor)
        };
        self.inner.deserialize_enum(name, known, visitor)
    }

    fn is_human_readable(&self) -> bool {
        self.inner.is_human_readable()
    }
}

macro_rules! descents {
    ($($method:ident($access:ident);)*) => {$(
        fn $method<A: de::$access<'de>>(self, access: A) -> Result<X::Value, A::Error> {
            let access = self.wrap(access);
            self.inner.$method(access)
        }
    )*};
}

impl<'de, X: Visitor<'de>> Visitor<'de> for Traced<'_, X> {
    type Value = X::Value;

    descents! {
        visit_some(Deserializer);
        visit_newtype_struct(Deserializer);
        visit_map(MapAccess);
        visit_enum(EnumAccess);
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, access: A) -> Result<X::Value, A::Error> {
        let mut access = self.wrap(access);
        let value = self.inner.visit_seq(&mut access)?;
        self.pass
            .borrow_mut()
            .groups
            .extend(access.group.if_named());
        Ok(value)
    }

    fn visit_none<E: de::Error>(self) -> Result<X::Value, E> {
        self.inner.visit_none()
    }

    fn visit_unit<E: de::Error>(self) -> Result<X::Value, E> {
        self.inner.visit_unit()
    }

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }
}

impl<'de, X: DeserializeSeed<'de>> DeserializeSeed<'de> for Traced<'_, X> {
    type Value = X::Value;

    descents! { deserialize(Deserializer); }
}

impl<'de, X: de::SeqAccess<'de>> de::SeqAccess<'de> for Traced<'_, X> {
    type Error = X::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, X::Error> {
        let element = self.inner.next_element_seed(self.wrap(seed))?;
        self.group.fields += usize::from(element.is_some());
        Ok(element)
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'de, X: de::MapAccess<'de>> de::MapAccess<'de> for Traced<'_, X> {
    type Error = X::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, X::Error> {
        self.inner.next_key_seed(self.wrap(seed))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, X::Error> {
        self.inner.next_value_seed(self.wrap(seed))
    }

    fn size_hint(&self) -> Option<usize> {
        self.inner.size_hint()
    }
}

impl<'a, 'de, X: de::EnumAccess<'de>> de::EnumAccess<'de> for Traced<'a, X> {
    type Error = X::Error;
    type Variant = Traced<'a, X::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(
        self,
        seed: S,
    ) -> Result<(S::Value, Self::Variant), X::Error> {
        let Traced { pass, known, .. } = self;
        let (number, inner) = self.inner.variant::<u32>()?;
        let group = Group::new(self.group.name, Some(number));
        let name = pass.borrow_mut().names.pop();
        // A variant may have one name for writing and another for reading.
        let variant = match name.filter(|it| known.contains(it)) {
            Some(name) => seed.deserialize(name.into_deserializer()),
            None => seed.deserialize(IntoDeserializer::<X::Error>::into_deserializer(number)),
        }?;
        std::mem::discriminant(&variant).hash(&mut pass.borrow_mut().chosen);
        Ok((
            variant,
            Traced {
                inner,
                pass,
                group,
                known,
            },
        ))
    }
}

impl<'de, X: de::VariantAccess<'de>> de::VariantAccess<'de> for Traced<'_, X> {
    type Error = X::Error;

    containers! {
        tuple_variant(len: usize);
        struct_variant(fields: Names);
    }

    fn unit_variant(self) -> Result<(), X::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, X::Error> {
        let seed = self.wrap(seed);
        self.inner.newtype_variant_seed(seed)
    }
}
