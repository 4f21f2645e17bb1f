//! Decodes a value, and reports the enums and structs that its type asks for.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::hash::Hash as _;

use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, IntoDeserializer, Visitor};

use super::outline::{Group, Names, Outline, Pass};
use super::source::Source;

/// Wraps each part of serde's protocol, to reach the types inside a value.
struct Traced<'a, X> {
    inner: X,
    at: Place<'a>,
}

/// The innermost struct, enum or collection.
#[derive(Clone, Copy)]
struct Place<'a> {
    outline: &'a Outline,
    pass: &'a RefCell<Pass>,
    offset: &'a Cell<usize>,
    /// A collection has an empty name.
    group: Group,
    known: Names,
    /// The fields that have taken bytes so far.
    fields: usize,
}

/// Returns whether the bytes can be decoded, and what was met on the way.
pub(super) fn decode<T: DeserializeOwned>(
    bytes: &[u8],
    outline: &Outline,
    pass: Pass,
) -> (bool, Pass) {
    let pass = RefCell::new(pass);
    let source = Source::new(bytes, usize::MAX);
    let at = Place {
        outline,
        offset: &source.offset,
        pass: &pass,
        group: Group::default(),
        known: &[],
        fields: 0,
    };
    let inner = &mut postcard::Deserializer::from_flavor(&source);
    let is_decoded = T::deserialize(Traced { inner, at }).is_ok();
    (is_decoded, pass.into_inner())
}

impl<'a, X> Traced<'a, X> {
    fn wrap<Y>(&self, inner: Y) -> Traced<'a, Y> {
        Traced { inner, at: self.at }
    }
}

/// Methods for values that take bytes and contain no other value.
macro_rules! leaves {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, X::Error> {
            self.at.pass.borrow_mut().numbers.note(stringify!($method));
            self.inner.$method(visitor)
        }
    )*};
}

macro_rules! containers {
    (
        $($method:ident($($argument:ident: $type:ty),*) knows $known:expr $(, as $name:expr)?;)*
    ) => {$(
        fn $method<V>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, X::Error>
        where
            V: Visitor<'de>,
        {
            let at = Place { $(group: ($name, None),)? known: $known, fields: 0, ..self.at };
            super::with_stack_for(1, || self.inner.$method($($argument,)* Traced { inner: visitor, at }))
        }
    )*};
}

impl<'de, X: Deserializer<'de>> Deserializer<'de> for Traced<'_, X> {
    type Error = X::Error;

    leaves! {
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_any deserialize_ignored_any deserialize_identifier
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_f32 deserialize_f64 deserialize_bool deserialize_char
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
    }

    containers! {
        deserialize_option() knows &[];
        deserialize_seq() knows &[], as "";
        deserialize_map() knows &[];
        deserialize_enum(name: &'static str, variants: Names) knows variants, as name;
        deserialize_unit() knows &[];
        deserialize_tuple(len: usize) knows &[], as "";
        deserialize_unit_struct(name: &'static str) knows &[];
        deserialize_newtype_struct(name: &'static str) knows &[];
        deserialize_tuple_struct(name: &'static str, len: usize) knows &[], as name;
        deserialize_struct(name: &'static str, fields: Names) knows fields, as name;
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
        let (start, mut access) = (self.at.offset.get(), self.wrap(access));
        let value = self.inner.visit_seq(&mut access)?;
        let at = access.at;
        at.pass
            .borrow_mut()
            .note_fields(at.outline, at.group, start, at.known, at.fields);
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
        let before = self.at.offset.get();
        let element = self.inner.next_element_seed(self.wrap(seed))?;
        self.at.fields += usize::from(self.at.offset.get() > before);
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
        let (number, inner) = self.inner.variant::<u32>()?;
        let group = (self.at.group.0, Some(number));
        let at = Place { group, ..self.at };
        let mut pass = at.pass.borrow_mut();
        let variant = match pass.note_variant(at.outline, group, at.offset.get(), at.known) {
            Some(name) if pass.by_name => seed
                .deserialize(name.into_deserializer())
                .inspect_err(|_| _ = pass.nameless.insert(group.0)),
            _ => seed.deserialize(IntoDeserializer::<X::Error>::into_deserializer(number)),
        }?;
        std::mem::discriminant(&variant).hash(&mut pass.chosen_variants);
        Ok((variant, Traced { inner, at }))
    }
}

impl<'de, X: de::VariantAccess<'de>> de::VariantAccess<'de> for Traced<'_, X> {
    type Error = X::Error;

    containers! {
        tuple_variant(len: usize) knows &[];
        struct_variant(fields: Names) knows fields;
    }

    fn unit_variant(self) -> Result<(), X::Error> {
        self.inner.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, X::Error> {
        let seed = self.wrap(seed);
        self.inner.newtype_variant_seed(seed)
    }
}
