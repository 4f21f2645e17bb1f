//! The JSON objects that commands print, as types.
//!
//! `docs/schema.json` is generated from them, and their comments are its descriptions. A released
//! field keeps its name and type. Paths are strings, because a `PathBuf` that is not UTF-8 cannot
//! be serialized.

pub(crate) mod access;
pub(crate) mod bench;
pub(crate) mod checks;
pub(crate) mod cluster;
pub(crate) mod failure;
pub(crate) mod files;
pub(crate) mod from_etcd;
pub(crate) mod keys;
pub(crate) mod leases;
pub(crate) mod members;
pub(crate) mod past;
pub(crate) mod records;
pub(crate) mod rights;
pub(crate) mod schema;
pub(crate) mod trust;

use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

/// The field `v` of each printed object.
pub(crate) const FORMAT_VERSION: u8 = 1;

/// A type that can be printed, and described in the schema.
pub(crate) trait Document: Serialize + JsonSchema {
    fn to_json(&self) -> Value {
        serde_json::to_value(self).expect("all keys and paths of a document are text")
    }
}

impl<T: Serialize + JsonSchema> Document for T {}
