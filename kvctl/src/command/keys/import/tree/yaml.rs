//! Reads YAML into nodes. It takes the events of the parser, because a loader would turn `007` into 7,
//! and would copy aliases without a bound.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;
use std::str::Chars;

use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::TScalarStyle;

use super::super::error::InputError;
use super::node::{Named, Node, Value};
use super::{DEPTH_MAX, FILE_BYTES_MAX, too_deep};

struct File<'a> {
    parser: Parser<Chars<'a>>,
    /// The line of the last event.
    line: u64,
    anchors: HashMap<usize, Rc<Node>>,
    /// The size of the file, and of what its aliases so far stand for.
    bytes: usize,
}

pub(super) fn parse(text: &str) -> Result<Rc<Node>, InputError> {
    // The parser takes it for the end of the file.
    if text.contains('\0') {
        return Err(InputError::new("is not YAML: it has a zero byte"));
    }
    let last_line = text.lines().count() as u64;
    // At the very end of a file, the parser would give an empty block a line end.
    let text = format!("{}\n#", text.strip_suffix('\n').unwrap_or(text));
    let mut file = File {
        parser: Parser::new_from_str(&text),
        line: 1,
        anchors: HashMap::new(),
        bytes: text.len(),
    };
    file.root().map_err(|error| InputError {
        line: Some(error.line.unwrap_or(file.line).min(last_line)),
        ..error
    })
}

impl File<'_> {
    /// The one document that is not empty.
    fn root(&mut self) -> Result<Rc<Node>, InputError> {
        let mut root = None;
        while let Some(node) = self.node(0)? {
            let is_empty = matches!(&node.value, Value::Bare(text) if text.is_empty());
            if !is_empty && root.replace(node).is_some() {
                return Err(InputError::new("has a second document")
                    .with_help("give each document its own file"));
            }
        }
        root.map_or_else(|| Node::new(Value::Names(Vec::new())), Ok)
    }

    /// `None` at the end of a list, of names, or of the file.
    fn node(&mut self, depth: usize) -> Result<Option<Rc<Node>>, InputError> {
        if depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let (value, anchor) = loop {
            let (event, mark) = self.parser.next_token().map_err(|error| {
                InputError::new(format!("is not YAML: {}", error.info()))
                    .at(error.marker().line() as u64)
            })?;
            self.line = mark.line() as u64;
            match event {
                Event::Nothing | Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {
                }
                Event::StreamEnd | Event::SequenceEnd | Event::MappingEnd => return Ok(None),
                Event::Alias(anchor) => return self.alias(anchor).map(Some),
                Event::Scalar(text, TScalarStyle::Plain, anchor, None) => {
                    break (Value::Bare(text), anchor);
                }
                Event::Scalar(text, _, anchor, tag) => {
                    check(tag, "str")?;
                    break (Value::Text(text), anchor);
                }
                Event::SequenceStart(anchor, tag) => {
                    check(tag, "seq")?;
                    let nodes = std::iter::from_fn(|| self.node(depth + 1).transpose());
                    break (Value::List(nodes.collect::<Result<_, _>>()?), anchor);
                }
                Event::MappingStart(anchor, tag) => {
                    check(tag, "map")?;
                    break (Value::Names(self.names(depth + 1)?), anchor);
                }
            }
        };
        let node = Node::new(value)?;
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    fn alias(&mut self, anchor: usize) -> Result<Rc<Node>, InputError> {
        let node = self.anchors.get(&anchor);
        let node = node.ok_or_else(|| InputError::new("an alias stands within its own anchor"))?;
        self.bytes += node.bytes;
        if self.bytes > FILE_BYTES_MAX {
            let why = format!(
                "is larger than {} MiB when its aliases are filled in",
                FILE_BYTES_MAX >> 20
            );
            return Err(InputError::new(why));
        }
        Ok(node.clone())
    }

    /// `<<` adds the names of other nodes, unless they are taken.
    fn names(&mut self, depth: usize) -> Result<Vec<Named>, InputError> {
        let (mut names, mut merged) = (Vec::new(), Vec::new());
        while let Some(name) = self.node(depth)? {
            let line = self.line;
            let node = self
                .node(depth)?
                .expect("the parser gives each name a value");
            match (&name.value, &node.value) {
                (Value::Bare(name), Value::List(nodes)) if name == "<<" => {
                    merged.extend(nodes.clone())
                }
                (Value::Bare(name), _) if name == "<<" => merged.push(node),
                (Value::Bare(name) | Value::Text(name), _) => {
                    let name = name.clone();
                    names.push(Named { name, line, node });
                }
                _ => {
                    let help = "put a value that begins with {{ in quotes";
                    return Err(InputError::new("a name is not text")
                        .with_help(help)
                        .at(line));
                }
            }
        }
        if !merged.is_empty() {
            let mut taken: HashSet<String> = names.iter().map(|named| named.name.clone()).collect();
            for node in merged {
                let Value::Names(others) = &node.value else {
                    return Err(InputError::new("<< has a value without names"));
                };
                names.extend(
                    others
                        .iter()
                        .filter(|named| taken.insert(named.name.clone()))
                        .cloned(),
                );
            }
        }
        Ok(names)
    }
}

/// Any other tag, such as `!vault` or `!!binary`, asks for more than the text.
fn check(tag: Option<Tag>, plain: &str) -> Result<(), InputError> {
    match tag {
        Some(Tag { handle, suffix }) if handle != "tag:yaml.org,2002:" || suffix != plain => {
            let why = format!(
                "has the tag {}, which kvctl does not resolve",
                suffix.escape_debug()
            );
            Err(InputError::new(why)
                .with_help("remove the tag, or put a value that begins with ! in quotes"))
        }
        _ => Ok(()),
    }
}
