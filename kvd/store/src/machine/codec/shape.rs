//! Compares values without `PartialEq`, by what they tell a serializer.

use std::hash::{DefaultHasher, Hash, Hasher as _};

use serde::ser::{self, Serialize};

use super::outline::{Group, Outline};

/// The name of a newtype that checks its own content, whose text may differ between equal values.
pub(crate) const OPAQUE: &str = "$kvd::Opaque";

/// A hash of the names, types and contents of a value. The order of elements does not count,
/// because that of a `HashSet` differs from one instance to the next.
#[derive(Debug)]
pub(crate) struct Shape {
    hash: u64,
    /// The first by name of the fields that were left out.
    pub(crate) skipped: Option<&'static str>,
    pub(crate) outline: Outline,
    /// The fields that are being added.
    open: Group,
}

/// The message of a `Serialize` implementation.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Failed(String);

type Outcome<T = Shape> = Result<T, Failed>;

struct Shaper;

impl Shape {
    pub(crate) fn of<T: Serialize + ?Sized>(value: &T) -> Outcome {
        value.serialize(Shaper)
    }

    fn new(content: impl Hash) -> Shape {
        let mut hasher = DefaultHasher::new();
        content.hash(&mut hasher);
        Shape {
            hash: hasher.finish(),
            skipped: None,
            outline: Outline::default(),
            open: Group::default(),
        }
    }

    fn in_variant(mut self, variant: &'static str) -> Shape {
        self.outline.variants.insert(0, variant);
        self
    }

    fn closed(mut self) -> Shape {
        self.outline.groups.extend(self.open.if_named());
        self
    }

    fn around<T: Serialize + ?Sized>(name: &str, value: &T) -> Outcome {
        let inner = Shape::of(value)?;
        Ok(Shape {
            hash: Shape::new((name, inner.hash)).hash,
            ..inner
        })
    }

    fn add<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Outcome<()> {
        let part = Shape::around(name, value)?;
        self.hash = self.hash.wrapping_add(part.hash);
        self.skip(part.skipped);
        self.outline.variants.extend(part.outline.variants);
        self.outline.groups.extend(part.outline.groups);
        self.open.fields += 1;
        Ok(())
    }

    fn skip(&mut self, field: Option<&'static str>) {
        self.skipped = self.skipped.into_iter().chain(field).min();
    }
}

impl PartialEq for Shape {
    fn eq(&self, other: &Shape) -> bool {
        (self.hash, self.skipped) == (other.hash, other.skipped)
    }
}

impl ser::Error for Failed {
    fn custom<T: std::fmt::Display>(message: T) -> Failed {
        Failed(message.to_string())
    }
}

/// Methods whose name and arguments are the whole shape, or its beginning.
macro_rules! hashed {
    ($($method:ident($($argument:ident: $type:ty),*);)*) => {$(
        fn $method(self, $($argument: $type),*) -> Outcome {
            Ok(Shape::new((stringify!($method), $($argument),*)))
        }
    )*};
}

macro_rules! structs {
    ($($method:ident),*) => {$(
        fn $method(self, name: &'static str, len: usize) -> Outcome {
            let open = Group::new(name, None);
            Ok(Shape { open, ..Shape::new((stringify!($method), name, len)) })
        }
    )*};
}

macro_rules! variants {
    ($($method:ident($($len:ident)?);)*) => {$(
        fn $method(
            self, name: &'static str, index: u32, variant: &'static str, $($len: usize)?
        ) -> Outcome {
            let shape = Shape::new((stringify!($method), name, index, variant, $($len)?));
            Ok(Shape { open: Group::new(name, Some(index)), ..shape.in_variant(variant) })
        }
    )*};
}

impl ser::Serializer for Shaper {
    type Ok = Shape;
    type Error = Failed;
    type SerializeSeq = Shape;
    type SerializeTuple = Shape;
    type SerializeTupleStruct = Shape;
    type SerializeTupleVariant = Shape;
    type SerializeMap = Shape;
    type SerializeStruct = Shape;
    type SerializeStructVariant = Shape;

    hashed! {
        serialize_bool(value: bool);
        serialize_i8(value: i8);
        serialize_i16(value: i16);
        serialize_i32(value: i32);
        serialize_i64(value: i64);
        serialize_i128(value: i128);
        serialize_u8(value: u8);
        serialize_u16(value: u16);
        serialize_u32(value: u32);
        serialize_u64(value: u64);
        serialize_u128(value: u128);
        serialize_char(value: char);
        serialize_str(value: &str);
        serialize_bytes(value: &[u8]);
        serialize_none();
        serialize_unit();
        serialize_unit_struct(name: &'static str);
        serialize_seq(len: Option<usize>);
        serialize_map(len: Option<usize>);
        serialize_tuple(len: usize);
    }

    structs!(serialize_struct, serialize_tuple_struct);

    variants! {
        serialize_unit_variant();
        serialize_tuple_variant(len);
        serialize_struct_variant(len);
    }

    fn serialize_f32(self, value: f32) -> Outcome {
        Ok(Shape::new(("f32", value.to_bits())))
    }

    fn serialize_f64(self, value: f64) -> Outcome {
        Ok(Shape::new(("f64", value.to_bits())))
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Outcome {
        Shape::around("Some", value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Outcome {
        if name == OPAQUE {
            Ok(Shape::new(name))
        } else {
            Shape::around(name, value)
        }
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Outcome {
        Ok(Shape::around(variant, value)?.in_variant(variant))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! elements {
    ($($compound:ident: $($method:ident),*;)*) => {$(
        impl ser::$compound for Shape {
            type Ok = Shape;
            type Error = Failed;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Outcome<()> {
                self.add(stringify!($method), value)
            })*

            fn end(self) -> Outcome {
                Ok(self.closed())
            }
        }
    )*};
}

elements! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeTupleStruct: serialize_field;
    SerializeTupleVariant: serialize_field;
    SerializeMap: serialize_key, serialize_value;
}

macro_rules! fields {
    ($($compound:ident),*) => {$(
        impl ser::$compound for Shape {
            type Ok = Shape;
            type Error = Failed;

            fn serialize_field<T>(&mut self, name: &'static str, value: &T) -> Outcome<()>
            where
                T: Serialize + ?Sized,
            {
                self.add(name, value)
            }

            fn skip_field(&mut self, name: &'static str) -> Outcome<()> {
                self.skip(Some(name));
                Ok(())
            }

            fn end(self) -> Outcome {
                Ok(self.closed())
            }
        }
    )*};
}

fields!(SerializeStruct, SerializeStructVariant);
