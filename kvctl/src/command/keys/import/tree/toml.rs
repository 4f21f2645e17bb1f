//! Reads TOML into nodes.

use std::rc::Rc;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::super::error::InputError;
use super::node::{LineStarts, Named, Node, Value};

struct File<'a> {
    text: &'a str,
    lines: LineStarts,
}

pub(super) fn parse(text: &str) -> Result<Rc<Node>, InputError> {
    // The parser would keep the line ends of Windows in a string of several lines.
    let text = &text.replace("\r\n", "\n");
    let lines = LineStarts::of(text.as_bytes());
    // The parser bounds the depth.
    let root = DeTable::parse(text).map_err(|error| InputError {
        line: error.span().map(|span| lines.line_at(span.start)),
        ..InputError::new(format!("is not TOML: {}", error.message()))
    })?;
    File { text, lines }.table(root.get_ref())
}

impl File<'_> {
    fn table(&self, table: &DeTable<'_>) -> Result<Rc<Node>, InputError> {
        let named = table.iter().map(|(name, value)| {
            Ok(Named {
                name: name.get_ref().to_string(),
                line: self.lines.line_at(name.span().start),
                node: self.node(value)?,
            })
        });
        Node::new(Value::Names(named.collect::<Result<_, InputError>>()?))
    }

    fn node(&self, value: &Spanned<DeValue<'_>>) -> Result<Rc<Node>, InputError> {
        match value.get_ref() {
            DeValue::Table(table) => self.table(table),
            DeValue::Array(values) => {
                let nodes = values.iter().map(|value| self.node(value));
                Node::new(Value::List(nodes.collect::<Result<_, _>>()?))
            }
            DeValue::String(text) => Node::new(Value::Text(text.to_string())),
            _ => Node::new(Value::Bare(self.text[value.span()].to_owned())),
        }
    }
}
