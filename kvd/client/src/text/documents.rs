//! The JSON objects for keys, changes and results of transactions.
//!
//! With the feature `schema`, the comments here are the descriptions in the JSON Schema.

use base64::Engine as _;
use kvd_api::command::{CommandResult, KeyValue, OpResult};
use kvd_api::history::KeyChange;
use serde::Serialize;

use super::json::BASE64;

/// A key or a value: a string if it is valid UTF-8, and `{"b64": "..."}` otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
#[non_exhaustive]
pub enum Text {
    /// Valid UTF-8.
    Utf8(String),
    /// Any other bytes.
    Binary {
        /// The bytes in base64, with padding.
        b64: String,
    },
}

impl From<&[u8]> for Text {
    fn from(bytes: &[u8]) -> Text {
        match std::str::from_utf8(bytes) {
            Ok(text) => Text::Utf8(text.to_owned()),
            Err(_) => Text::Binary {
                b64: BASE64.encode(bytes),
            },
        }
    }
}

/// A key with its version and revisions.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Key {
    /// The key.
    key: Text,
    /// How often the key was written since it was created.
    version: u64,
    /// The revision that created the key.
    create_revision: u64,
    /// The revision of the last write to the key.
    mod_revision: u64,
    /// Only from `get`: the id of the key's lease, or 0 if it has none. It is absent if a node of
    /// release 0.1.4 or older has answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<u64>,
}

impl Key {
    /// A key with its lease, if that is known.
    #[must_use]
    pub fn with_lease(item: &KeyValue, lease: Option<u64>) -> Key {
        Key {
            key: item.key[..].into(),
            version: item.version,
            create_revision: item.create_revision,
            mod_revision: item.mod_revision,
            lease,
        }
    }
}

impl From<&KeyValue> for Key {
    fn from(item: &KeyValue) -> Key {
        Key::with_lease(item, None)
    }
}

/// A key with its value, version and revisions.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Item {
    #[serde(flatten)]
    key: Key,
    /// The value.
    value: Text,
}

impl Item {
    /// A key with its value, and with its lease if that is known.
    #[must_use]
    pub fn with_lease(item: &KeyValue, lease: Option<u64>) -> Item {
        Item {
            key: Key::with_lease(item, lease),
            value: item.value[..].into(),
        }
    }
}

impl From<&KeyValue> for Item {
    fn from(item: &KeyValue) -> Item {
        Item::with_lease(item, None)
    }
}

/// A change of a key.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Change {
    /// The version of the format.
    v: u8,
    /// The revision of the change.
    revision: u64,
    #[serde(flatten)]
    event: ChangeEvent,
    /// Only if it was asked for: the key before the change, or null if it was absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    previous: Option<Option<Item>>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "event", rename_all = "snake_case")]
enum ChangeEvent {
    /// The key was written.
    Put {
        #[serde(flatten)]
        item: Item,
    },
    /// The key was deleted.
    Delete {
        /// The key.
        key: Text,
    },
}

impl Change {
    /// The change as a watcher receives it.
    #[must_use]
    pub fn new(change: &KeyChange, shows_previous: bool) -> Change {
        let event = match &change.now {
            Some(item) => ChangeEvent::Put { item: item.into() },
            None => ChangeEvent::Delete {
                key: change.key[..].into(),
            },
        };
        Change {
            v: 1,
            revision: change.revision,
            event,
            previous: shows_previous.then(|| change.previous.as_ref().map(Item::from)),
        }
    }
}

/// The result of a transaction.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TransactionResult {
    /// All conditions held. Otherwise the steps after `else` have run.
    succeeded: bool,
    /// The revision of the store after the transaction.
    revision: u64,
    /// One element for each step that has run; null for a step without a result.
    results: Vec<Option<StepResult>>,
}

impl From<&CommandResult> for TransactionResult {
    fn from(result: &CommandResult) -> TransactionResult {
        TransactionResult {
            succeeded: result.succeeded,
            revision: result.revision,
            results: result.results.iter().map(StepResult::of).collect(),
        }
    }
}

/// The result of a step: an object with one field, whose name is the kind of the step.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
enum StepResult {
    /// A key was written.
    Put {
        /// The new version of the key.
        version: u64,
    },
    /// Keys were deleted.
    Del {
        /// How many.
        count: u64,
    },
    /// A number was increased.
    Incr {
        /// The sum.
        value: i64,
        /// The sum as a string, for readers whose numbers are exact only up to 2^53.
        text: String,
    },
    /// Keys were read.
    Get {
        /// The keys, in ascending order.
        items: Vec<Item>,
        /// Further keys did not fit into the answer.
        more: bool,
    },
}

impl StepResult {
    fn of(result: &OpResult) -> Option<StepResult> {
        if let OpResult::Put { version, .. } = *result {
            Some(StepResult::Put { version })
        } else if let OpResult::Deleted { count, .. } = *result {
            Some(StepResult::Del { count })
        } else if let OpResult::Incremented { value, .. } = *result {
            let text = value.to_string();
            Some(StepResult::Incr { value, text })
        } else if let OpResult::Range(range) = result {
            let items = range.items.iter().map(Item::from).collect();
            let more = range.more;
            Some(StepResult::Get { items, more })
        } else {
            // No other step has a result of its own.
            None
        }
    }
}
