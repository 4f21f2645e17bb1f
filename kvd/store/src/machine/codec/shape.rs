//! Encodes a value, and notes what it tells the serializer, to compare values without `PartialEq`.
//!
//! Both happen in one pass, because a value that drains an iterator can be serialized only once.

use std::any::TypeId;
use std::hash::{BuildHasher as _, Hash};

use postcard::ser_flavors::Flavor;
use rustc_hash::{FxBuildHasher, FxHashMap};
use serde::ser::{self, Serialize};

use super::LEVELS_MAX;
use super::outline::{Group, Outline};

/// The name of a newtype that checks its own content, whose text may differ between equal values.
pub(crate) const OPAQUE: &str = "$kvd::Opaque";

/// An encoded value, with a hash of its names, types and contents. The order in a sequence or map
/// does not count, because that of a `HashSet` differs from one instance to the next.
#[derive(Debug, Default)]
pub(crate) struct Shape {
    hash: u64,
    /// A hash in which the order in tuples and arrays counts too. Each part begins it anew.
    order: u64,
    /// A hash of the order in the tuples of each type, wherever they are.
    tuple_orders: FxHashMap<TypeId, u64>,
    /// That of a tuple that has just ended, until its part notes the type.
    tuple_order: Option<u64>,
    pub(crate) bytes: Vec<u8>,
    /// Whether postcard has refused a sequence or map. The hash is still valid.
    pub(crate) lacks_length: bool,
    /// The first by name of the fields that were left out.
    pub(crate) skipped: Option<&'static str>,
    pub(crate) outline: Option<Outline>,
    /// The deepest nesting. A part that begins at the same byte as its parent adds no level.
    pub(crate) levels: usize,
    /// The level and the first byte of the part that is being written.
    part: (usize, usize),
    /// Whether a struct begins with its own name, as `#[serde(tag)]` writes it.
    pub(crate) has_tag: bool,
}

/// The message of a `Serialize` implementation.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Failed(String);

type Outcome<T = u64> = Result<T, Failed>;

/// A struct, variant or collection whose parts are being written.
pub(crate) struct Compound<'a> {
    shape: &'a mut Shape,
    hash: u64,
    start: usize,
    group: Option<Group>,
    fields: Vec<&'static str>,
    /// The hash of the last key of a map.
    key: u64,
    /// The hash of the order before that key.
    order_before: u64,
    /// A hash of the order of a tuple's own elements.
    tuple_order: Option<u64>,
}

struct Output<'a>(&'a mut Vec<u8>);

impl Shape {
    /// An outline takes time and memory, so it is made only on request.
    pub(crate) fn of<T: Serialize + ?Sized>(value: &T, needs_outline: bool) -> Outcome<Shape> {
        let mut shape = Shape {
            outline: needs_outline.then(Outline::default),
            ..Shape::default()
        };
        shape.hash = shape.part("", value)?;
        if let Some(outline) = &mut shape.outline {
            outline.fields.sort();
        }
        Ok(shape)
    }

    /// Whether `read` gives this value. The order in a type of tuple does not count if it differs
    /// from one reading to the next, as that of a `HashSet` does.
    pub(crate) fn is_given_by<T: Serialize>(&self, read: impl Fn() -> Option<T>) -> bool {
        /// The chance that a set of two has the same order in all readings is about 2^-64.
        const READINGS: usize = 64;
        let shape_of = |value: T| Shape::of(&value, false).ok();
        let has_same_parts = |it: &Shape| (it.hash, it.skipped) == (self.hash, self.skipped);
        let Some(first) = read().and_then(shape_of).filter(has_same_parts) else {
            return false;
        };
        if first.order == self.order {
            return true;
        }
        let mut reordered = first.tuple_orders.clone();
        reordered.retain(|of, order| self.tuple_orders.get(of).is_some_and(|it| it != order));
        // Bytes are much quicker to compare than shapes.
        let has_other_bytes = |it: &T| super::encode(it).is_ok_and(|it| it != first.bytes);
        (0..READINGS)
            .filter_map(|_| read().filter(has_other_bytes).and_then(shape_of))
            .any(|other| {
                reordered.retain(|of, order| other.tuple_orders.get(of) == Some(order));
                reordered.is_empty() && other.order != first.order
            })
    }

    fn write(&mut self, call: impl FnOnce(&mut postcard::Serializer<Output<'_>>) -> bool) {
        let output = Output(&mut self.bytes);
        self.lacks_length |= !call(&mut postcard::Serializer { output });
    }

    fn part<T: Serialize + ?Sized>(&mut self, name: impl Hash, value: &T) -> Outcome {
        let parent @ (level, start) = self.part;
        let level = level + usize::from(self.bytes.len() > start);
        if level > LEVELS_MAX {
            return Err(Failed(format!(
                "it is nested deeper than {LEVELS_MAX} levels"
            )));
        }
        (self.part, self.levels) = ((level, self.bytes.len()), self.levels.max(level));
        let outer_order = std::mem::take(&mut self.order);
        let inner = super::with_stack_for(1, || value.serialize(&mut *self))?;
        self.part = parent;
        if let Some(order) = self.tuple_order.take() {
            let sum = self.tuple_orders.entry(typeid::of::<T>()).or_default();
            *sum = sum.wrapping_add(order);
        }
        let hash = hash_of((name, inner));
        self.order = outer_order.wrapping_add(hash_of((hash, self.order)));
        Ok(hash)
    }

    fn open(&mut self, hash: u64, group: Option<Group>) -> Compound<'_> {
        Compound {
            start: self.bytes.len(),
            shape: self,
            hash,
            group,
            fields: Vec::new(),
            key: 0,
            order_before: 0,
            tuple_order: None,
        }
    }
}

impl Compound<'_> {
    fn add_in_order<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Outcome<()> {
        self.hash = hash_of(self.hash);
        self.shape.order = hash_of(self.shape.order);
        self.add(name, value)
    }

    fn add_to_tuple<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Outcome<()> {
        self.shape.order = hash_of(self.shape.order);
        self.add(name, value)?;
        self.tuple_order = Some(hash_of((self.tuple_order, self.hash)));
        Ok(())
    }

    fn add<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Outcome<()> {
        let before = self.shape.bytes.len();
        self.hash = self.hash.wrapping_add(self.shape.part(name, value)?);
        if let Some((own_name, _)) = self.group
            && self.shape.bytes.len() > before
        {
            // No derived field is a plain `str`. The first byte is its length.
            self.shape.has_tag |= before == self.start
                && typeid::of::<T>() == typeid::of::<str>()
                && self.shape.bytes[before + 1..] == *own_name.as_bytes();
            if self.shape.outline.is_some() {
                self.fields.push(name);
            }
        }
        Ok(())
    }

    fn close(self) -> u64 {
        self.shape.tuple_order = self.tuple_order;
        if let Some((outline, group)) = self.shape.outline.as_mut().zip(self.group) {
            outline.fields.note(group, self.start, self.fields);
        }
        self.hash
    }
}

#[inline]
fn hash_of(content: impl Hash) -> u64 {
    // This hasher is nearly linear, so without the shifts 1 and 4 would add up like 2 and 3.
    let mix = |hash: u64| FxBuildHasher.hash_one(hash ^ (hash >> 29));
    mix(mix(FxBuildHasher.hash_one(content)))
}

impl ser::Error for Failed {
    fn custom<T: std::fmt::Display>(message: T) -> Failed {
        Failed(message.to_string())
    }
}

impl Flavor for Output<'_> {
    type Output = ();

    #[inline]
    fn try_push(&mut self, byte: u8) -> postcard::Result<()> {
        self.try_extend(&[byte])
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> postcard::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> postcard::Result<()> {
        Ok(())
    }
}

macro_rules! leaves {
    ($($method:ident($($value:ident: $type:ty $(as $bits:ident)?)?);)*) => {$(
        #[inline]
        fn $method(self, $($value: $type)?) -> Outcome {
            self.write(|it| it.$method($($value)?).is_ok());
            if let Some(outline) = &mut self.outline {
                outline.numbers.note(stringify!($method));
            }
            Ok(hash_of((stringify!($method), $($value$(.$bits())?)?)))
        }
    )*};
}

macro_rules! compounds {
    ($($method:ident($($argument:ident: $type:ty),*) as $group:expr;)*) => {$(
        fn $method(self, $($argument: $type),*) -> Outcome<Compound<'a>> {
            self.write(|it| it.$method($($argument),*).is_ok());
            Ok(self.open(hash_of((stringify!($method), $($argument),*)), $group))
        }
    )*};
}

macro_rules! variants {
    ($($method:ident),*) => {$(
        fn $method(
            self, name: &'static str, index: u32, variant: &'static str, _: usize
        ) -> Outcome<Compound<'a>> {
            let hash = self.serialize_unit_variant(name, index, variant)?;
            Ok(self.open(hash, Some((name, Some(index)))))
        }
    )*};
}

impl<'a> ser::Serializer for &'a mut Shape {
    type Ok = u64;
    type Error = Failed;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    leaves! {
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_bool(value: bool);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_f32(value: f32 as to_bits);
        serialize_f64(value: f64 as to_bits);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: &'static str);
    }

    compounds! {
        serialize_seq(len: Option<usize>) as None;
        serialize_map(len: Option<usize>) as None;
        serialize_tuple(len: usize) as None;
        serialize_struct(name: &'static str, len: usize) as Some((name, None));
        serialize_tuple_struct(name: &'static str, len: usize) as Some((name, None));
    }

    variants!(serialize_tuple_variant, serialize_struct_variant);

    /// Every kind of variant begins like this one.
    fn serialize_unit_variant(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
    ) -> Outcome {
        self.write(|it| it.serialize_unit_variant(name, index, variant).is_ok());
        if let Some(outline) = &mut self.outline {
            outline
                .variants
                .note((name, Some(index)), self.bytes.len(), variant);
        }
        Ok(hash_of((name, index, variant)))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Outcome {
        self.write(|it| it.serialize_some(&()).is_ok());
        self.part("Some", value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Outcome {
        let hash = self.part(name, value)?;
        if name == OPAQUE {
            self.order = 0;
            return Ok(hash_of(name));
        }
        Ok(hash)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Outcome {
        self.serialize_unit_variant(name, index, variant)?;
        self.part(variant, value)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! elements {
    ($($compound:ident: $method:ident by $add:ident;)*) => {$(
        impl ser::$compound for Compound<'_> {
            type Ok = u64;
            type Error = Failed;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Outcome<()> {
                self.$add("", value)
            }

            fn end(self) -> Outcome {
                Ok(self.close())
            }
        }
    )*};
}

elements! {
    SerializeSeq: serialize_element by add;
    SerializeTuple: serialize_element by add_to_tuple;
    SerializeTupleStruct: serialize_field by add_in_order;
    SerializeTupleVariant: serialize_field by add_in_order;
}

impl ser::SerializeMap for Compound<'_> {
    type Ok = u64;
    type Error = Failed;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Outcome<()> {
        self.order_before = std::mem::take(&mut self.shape.order);
        self.key = self.shape.part("key", key)?;
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Outcome<()> {
        let pair = self.shape.part(self.key, value)?;
        self.hash = self.hash.wrapping_add(pair);
        self.shape.order = self.order_before.wrapping_add(hash_of(self.shape.order));
        Ok(())
    }

    fn end(self) -> Outcome {
        Ok(self.close())
    }
}

macro_rules! fields {
    ($($compound:ident),*) => {$(
        impl ser::$compound for Compound<'_> {
            type Ok = u64;
            type Error = Failed;

            fn serialize_field<T>(&mut self, name: &'static str, value: &T) -> Outcome<()>
            where
                T: Serialize + ?Sized,
            {
                self.add(name, value)
            }

            fn skip_field(&mut self, name: &'static str) -> Outcome<()> {
                self.shape.skipped = self.shape.skipped.into_iter().chain([name]).min();
                if let Some(outline) = &mut self.shape.outline {
                    outline.gaps.extend(self.group.map(|it| (it, self.start)));
                }
                Ok(())
            }

            fn end(self) -> Outcome {
                Ok(self.close())
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);
