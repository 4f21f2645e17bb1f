//! Declares messages and enumerations with both of their encodings.

/// Declares structs. A field is `tag name: kind,`, or `tag name as "JSON name": kind,`.
///
/// A kind is a scalar of protobuf, a message, `Box<Message>`, `enum(Enumeration)`, or a list such
/// as `[bytes]`.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident { $($fields:tt)* })*) => {
        $(fields!([$(#[$doc])* $name] [] $($fields)*);)*
    };
}

/// Turns one field after the other into `{ name "JSON name" (type) (form) attribute of prost }`.
macro_rules! fields {
    ($head:tt $done:tt $tag:tt $field:ident: $($rest:tt)*) => {
        kind!($head $done $tag $field (stringify!($field)) $($rest)*);
    };
    ($head:tt $done:tt $tag:tt $field:ident as $json:literal: $($rest:tt)*) => {
        kind!($head $done $tag $field ($json) $($rest)*);
    };
    (
        [$(#[$doc:meta])* $name:ident]
        [$({ $field:ident ($json:expr) ($type:ty) ($form:ty) $($prost:tt)* })*]
    ) => {
        $(#[$doc])*
        #[allow(missing_docs, reason = "etcd's API defines the fields")]
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $name {
            $(#[prost($($prost)*)] pub $field: $type,)*
        }

        #[allow(unused_variables, unused_mut, reason = "some messages have no fields")]
        impl $crate::json::Json for $name {
            fn write(&self, out: &mut Vec<u8>) {
                let mut object = $crate::json::ObjectWriter::begin(out);
                $(object.field::<$form, _>($json, &self.$field);)*
                object.end();
            }

            fn read(value: &serde_json::Value) -> Result<Self, $crate::json::Error> {
                let object = $crate::json::ObjectReader::new(value)?;
                Ok($name {
                    $($field: object.field::<$form, _>($json)?,)*
                })
            }
        }
    };
}

/// Gives a field its type, and goes on with the next one.
macro_rules! kind {
    (@add $head:tt [$($done:tt)*] $tag:tt $field:ident $json:tt $type:tt $form:tt
        [$($prost:tt)*] $($rest:tt)*) => {
        fields!($head [$($done)* { $field $json $type $form $($prost)*, tag = $tag }] $($rest)*);
    };
    (@plain $h:tt $d:tt $t:tt $f:ident $j:tt $type:tt $($rest:tt)*) => {
        kind!(@add $h $d $t $f $j $type ($crate::json::Plain) $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt bytes, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (bytes::Bytes) [bytes = "bytes"] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt [bytes], $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (Vec<bytes::Bytes>) [bytes = "bytes", repeated] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt string, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (String) [string] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt [string], $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (Vec<String>) [string, repeated] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt bool, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (bool) [bool] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt int64, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (i64) [int64] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt uint64, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (u64) [uint64] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt uint32, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (u32) [uint32] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt enum($of:ident), $($rest:tt)*) => {
        kind!(@add $h $d $t $f $j (i32) ($of) [int32] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt [enum($of:ident)], $($rest:tt)*) => {
        kind!(@add $h $d $t $f $j (Vec<i32>) ($crate::json::Each<$of>) [int32, repeated] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt Box<$of:ident>, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (Option<Box<$of>>) [message, optional, boxed] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt [$of:ident], $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (Vec<$of>) [message, repeated] $($rest)*);
    };
    ($h:tt $d:tt $t:tt $f:ident $j:tt $of:ident, $($rest:tt)*) => {
        kind!(@plain $h $d $t $f $j (Option<$of>) [message, optional] $($rest)*);
    };
}

/// Declares enumerations. Fields hold their numbers, because a client may send any number.
macro_rules! enumerations {
    ($($(#[$doc:meta])* $name:ident { $($number:literal $variant:ident $json:literal,)* })*) => {$(
        $(#[$doc])*
        #[allow(missing_docs, reason = "etcd's API defines the variants")]
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $name {
            $($variant = $number,)*
        }

        impl $name {
            /// The variant with this number.
            pub fn of(number: i32) -> Option<$name> {
                match number {
                    $($number => Some($name::$variant),)*
                    _ => None,
                }
            }
        }

        impl $crate::json::Named for $name {
            const NAMES: &'static [(i32, &'static str)] = &[$(($number, $json),)*];
        }
    )*};
}
