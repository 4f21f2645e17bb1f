//! A self-describing encoding for single values.

use serde::de::{self, DeserializeOwned};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

use super::codec::shape::{OPAQUE, Shape};

/// Replicas compare this message, so it has no text of the library.
const ALTERED: &str = "JSON would not give it back as it is; look for NaN, an infinite number, \
    Some(None), Some(()), a map whose keys are no text, 128 bits in a tagged enum, \
    deserialize_with, or more than 127 levels";

/// Encodes its content as JSON, with the names of its fields.
///
/// Use it for a command, a value or a part of one that has `#[serde(tag)]`, `untagged`, `flatten`,
/// `skip_serializing_if` or a `serde_json::Value`. A later version may add fields with
/// `#[serde(default, skip_serializing_if = "Option::is_none")]`, so that old commands store the
/// same bytes as before. `Json<T>` cannot read what was written as a plain `T`.
///
/// ```
/// use kvd_store::machine::{Json, Key, State};
///
/// const SETTINGS: Key<Json<serde_json::Value>> = Key::new("settings");
///
/// fn reset(state: &mut State<'_>) {
///     state.write(&SETTINGS, &Json(serde_json::json!({ "retries": 3 })));
/// }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Json<T>(pub T);

fn faithful_text<T: Serialize + DeserializeOwned>(value: &T) -> Option<String> {
    let text = serde_json::to_string(value).ok()?;
    let read = || serde_json::from_str::<T>(&text).ok();
    Shape::of(value, false)
        .ok()?
        .is_given_by(read)
        .then_some(text)
}

impl<T: Serialize + DeserializeOwned> Serialize for Json<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = faithful_text(&self.0).ok_or_else(|| ser::Error::custom(ALTERED))?;
        serializer.serialize_newtype_struct(OPAQUE, &text)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Json<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        serde_json::from_str(&String::deserialize(deserializer)?)
            .map(Json)
            .map_err(de::Error::custom)
    }
}
