//! The content of a file with nested names, whatever its format.

use std::rc::Rc;

use serde::de::IgnoredAny;

use super::super::error::{InputError, shown};
use super::{DEPTH_MAX, too_deep};

/// A value and its extent. An alias of YAML shares the node of its anchor.
pub(super) struct Node {
    pub(super) value: Value,
    /// The levels of lists and names, its own too.
    depth: usize,
    /// About its size as text, with all aliases filled in.
    pub(super) bytes: usize,
}

pub(super) enum Value {
    /// A string, without its quotes and escapes.
    Text(String),
    /// Any other scalar, as it is written.
    Bare(String),
    List(Vec<Rc<Node>>),
    /// In a node they are sorted.
    Names(Vec<Named>),
}

#[derive(Clone)]
pub(super) struct Named {
    pub(super) name: String,
    pub(super) line: u64,
    pub(super) node: Rc<Node>,
}

/// The offsets of the lines after the first one.
pub(super) struct LineStarts(Vec<usize>);

impl Node {
    pub(super) fn new(mut value: Value) -> Result<Rc<Node>, InputError> {
        let (mut depth, mut bytes) = (0, 1);
        let mut add = |name: &str, node: &Node| {
            depth = depth.max(node.depth + 1);
            bytes += name.len() + node.bytes;
        };
        match &value {
            Value::Text(text) | Value::Bare(text) => bytes += text.len(),
            Value::List(nodes) => nodes.iter().for_each(|node| add("", node)),
            Value::Names(names) => names.iter().for_each(|named| add(&named.name, &named.node)),
        }
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        if let Value::Names(names) = &mut value {
            sort(names)?;
        }
        Ok(Rc::new(Node {
            value,
            depth,
            bytes,
        }))
    }

    /// Refuses a file without names. A dump would become one key, and `--prune` would delete all others.
    pub(super) fn check_root(&self) -> Result<(), InputError> {
        let help = "kvctl import reads a list of keys, such as an export or a dump";
        let Value::Names(names) = &self.value else {
            return Err(
                InputError::new("has a list or a single value, and no names").with_help(help),
            );
        };
        let value_of =
            |name: &str| Some(&names.iter().find(|named| named.name == name)?.node.value);
        let is_of_kvctl = matches!(value_of("v"), Some(Value::Bare(version)) if version == "1");
        let has_all = |wanted: &[&str]| wanted.iter().all(|name| value_of(name).is_some());
        let is_record =
            has_all(&["key", "value"]) && (is_of_kvctl || names.len() == 2 || has_all(&["flags"]));
        let is_export =
            is_record || is_of_kvctl && (has_all(&["items"]) || has_all(&["exit_code"]));
        let has_term = |header: &[Named]| header.iter().any(|named| named.name == "raft_term");
        if is_export || matches!(value_of("header"), Some(Value::Names(header)) if has_term(header))
        {
            return Err(
                InputError::new("is the output of kvctl, or a dump of etcd or Consul")
                    .with_help(help),
            );
        }
        Ok(())
    }

    /// The value of its key.
    pub(super) fn stored(&self) -> String {
        match &self.value {
            Value::Text(text) | Value::Bare(text) => text.clone(),
            Value::List(_) | Value::Names(_) => self.json(),
        }
    }

    /// Without spaces, so that the layout of a file changes no key.
    fn json(&self) -> String {
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        match &self.value {
            Value::Bare(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => text.clone(),
            Value::Text(text) | Value::Bare(text) => quoted(text),
            Value::List(nodes) => {
                let elements: Vec<String> = nodes.iter().map(|node| node.json()).collect();
                format!("[{}]", elements.join(","))
            }
            Value::Names(names) => {
                let member =
                    |named: &Named| format!("{}:{}", quoted(&named.name), named.node.json());
                let members: Vec<String> = names.iter().map(member).collect();
                format!("{{{}}}", members.join(","))
            }
        }
    }
}

/// Refuses a repeated name. Programs differ in whether its second value replaces the first.
fn sort(names: &mut [Named]) -> Result<(), InputError> {
    names.sort_by(|one, other| one.name.cmp(&other.name));
    let Some([earlier, later]) = names.windows(2).find(|pair| pair[0].name == pair[1].name) else {
        return Ok(());
    };
    let why = format!(
        "repeats the name {} of line {}",
        shown(later.name.as_bytes()),
        earlier.line
    );
    Err(InputError::new(why).at(later.line))
}

impl LineStarts {
    pub(super) fn of(text: &[u8]) -> LineStarts {
        LineStarts(
            (1..=text.len())
                .filter(|end| text[end - 1] == b'\n')
                .collect(),
        )
    }

    pub(super) fn line_at(&self, offset: usize) -> u64 {
        self.0.partition_point(|start| *start <= offset) as u64 + 1
    }
}
