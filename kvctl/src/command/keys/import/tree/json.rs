//! Reads JSON into nodes. Each level is parsed by itself, so that numbers stay as they are written.

use std::fmt;
use std::rc::Rc;

use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::Deserializer;
use serde_json::value::RawValue;

use super::super::error::{InputError, empty_json, not_json};
use super::node::{LineStarts, Named, Node, Value};
use super::{DEPTH_MAX, too_deep};

struct File<'a> {
    text: &'a str,
    lines: LineStarts,
}

/// Reads the members of an object. A map would hide a repeated name.
struct Members;

pub(super) fn parse(text: &str) -> Result<Rc<Node>, InputError> {
    if text.trim().is_empty() {
        return Err(empty_json());
    }
    let root =
        serde_json::from_str(text).map_err(|error| not_json(&error).at(error.line() as u64))?;
    let lines = LineStarts::of(text.as_bytes());
    File { text, lines }.node(root, 0)
}

impl File<'_> {
    fn line_of(&self, part: &RawValue) -> u64 {
        self.lines
            .line_at(part.get().as_ptr().addr() - self.text.as_ptr().addr())
    }

    fn node(&self, part: &RawValue, depth: usize) -> Result<Rc<Node>, InputError> {
        if depth > DEPTH_MAX {
            return Err(too_deep().at(self.line_of(part)));
        }
        let text = part.get();
        let invalid = |error| not_json(&error).at(self.line_of(part));
        Node::new(if text.starts_with('{') {
            let members = Deserializer::from_str(text).deserialize_map(Members);
            let named = members.map_err(invalid)?.into_iter().map(|(name, part)| {
                let (line, node) = (self.line_of(part), self.node(part, depth + 1)?);
                Ok(Named { name, line, node })
            });
            Value::Names(named.collect::<Result<_, InputError>>()?)
        } else if text.starts_with('[') {
            let parts: Vec<&RawValue> = serde_json::from_str(text).map_err(invalid)?;
            let nodes = parts.into_iter().map(|part| self.node(part, depth + 1));
            Value::List(nodes.collect::<Result<_, _>>()?)
        } else if text.starts_with('"') {
            Value::Text(serde_json::from_str(text).map_err(invalid)?)
        } else {
            Value::Bare(text.to_owned())
        })
    }
}

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}
