//! Reads the source of `kvctl apply`: a file with nested names, or a directory.

mod directory;
mod json;
mod node;
#[cfg(test)]
mod tests;
mod toml;
mod yaml;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

use bytes::Bytes;
use kvd_api::nested::COMPARED_KEYS_MAX;

use self::node::{Node, Value};
use super::encoding::{Input, decode};
use super::error::{ENCODING_HELP, InputError, shown};
use super::lines::RECORD_BYTES_MAX;
use super::options::ReadOptions;
use super::pairs::Pairs;
use super::source::refusal;
use crate::cli::{ApplyArgs, ImportFormat, ReadingArgs, TreeFormat};
use crate::fault::Fault;
use crate::output::write_stderr;

/// The most bytes of a file, also with its aliases filled in.
const FILE_BYTES_MAX: usize = RECORD_BYTES_MAX;
/// The most bytes of all keys and values.
const TREE_BYTES_MAX: usize = 256 << 20;
/// A push compares all keys below its prefix, so no further push could follow one with more.
const KEYS_MAX: usize = COMPARED_KEYS_MAX as usize;
/// The most levels of names and lists in a file, and of directories.
const DEPTH_MAX: usize = 32;

/// The keys of a source, with their prefix.
pub(in crate::command::keys) struct Tree<'a> {
    args: &'a ApplyArgs,
    keys: BTreeMap<Bytes, (Bytes, Origin)>,
    bytes: usize,
}

/// Where a key comes from.
#[derive(Clone)]
struct Origin {
    file: Rc<Path>,
    /// `None` if the whole file is the value.
    line: Option<u64>,
}

impl Tree<'_> {
    /// The keys and their values.
    pub(in crate::command::keys) fn read(
        args: &ApplyArgs,
        prefix: &[u8],
    ) -> Result<BTreeMap<Bytes, Bytes>, Fault> {
        let mut tree = Tree {
            args,
            keys: BTreeMap::new(),
            bytes: 0,
        };
        let path = args.path.as_path();
        if args.format.is_none() && path != Path::new("-") && path.is_dir() {
            directory::read(&mut tree, prefix)?;
        } else {
            tree.add_source(path, prefix)
                .map_err(|error| fault(path, error))?;
        }
        Ok(tree
            .keys
            .into_iter()
            .map(|(key, (value, _))| (key, value))
            .collect())
    }

    fn add_source(&mut self, path: &Path, prefix: &[u8]) -> Result<(), InputError> {
        let input: Input = if path == Path::new("-") {
            Box::new(io::stdin())
        } else {
            Box::new(File::open(path)?)
        };
        let format = self.args.format.or(TreeFormat::of_name(path)).ok_or_else(|| {
            InputError::new("its name does not tell its format")
                .with_help("--format names it; kvctl import reads tables, and kvctl set --file stores a file as it is")
        })?;
        self.add_file(path, input, format, prefix)
    }

    /// Adds the keys of a file with names.
    fn add_file(
        &mut self,
        path: &Path,
        input: Input,
        format: TreeFormat,
        prefix: &[u8],
    ) -> Result<(), InputError> {
        let parse = match format {
            TreeFormat::Json => json::parse,
            TreeFormat::Yaml => yaml::parse,
            TreeFormat::Toml => toml::parse,
            TreeFormat::Env => return self.add_dotenv(path, input, prefix),
        };
        let (input, encoding) = decode(input, self.args.encoding)?;
        let bytes = read_whole(input)?;
        encoding.check(&bytes)?;
        let text = str::from_utf8(&bytes).map_err(|error| {
            let line = node::LineStarts::of(&bytes).line_at(error.valid_up_to());
            InputError::new("is not UTF-8")
                .with_help(ENCODING_HELP)
                .at(line)
        })?;
        let root = parse(text)?;
        root.check_root()?;
        self.add_node(
            &root,
            &mut prefix.to_vec(),
            &Origin {
                file: path.into(),
                line: None,
            },
        )
    }

    fn add_dotenv(&mut self, path: &Path, input: Input, prefix: &[u8]) -> Result<(), InputError> {
        let options = ReadOptions {
            given: ReadingArgs {
                format: Some(ImportFormat::Env),
                raw: self.args.raw,
                encoding: self.args.encoding,
                ..ReadingArgs::default()
            },
            prefix: Bytes::copy_from_slice(prefix),
            ..ReadOptions::default()
        };
        let file: Rc<Path> = path.into();
        let report = Pairs::begin(input, &options)?.for_each(|pair, _| {
            let (file, line) = (file.clone(), Some(pair.line));
            self.add(pair.key, pair.value, Origin { file, line })
        })?;
        for warning in report.warnings() {
            write_stderr(&format!("warning: {}: {warning}\n", path.display()));
        }
        Ok(())
    }

    /// `key` is that of the node. For a node with names it ends in the separator.
    fn add_node(
        &mut self,
        node: &Node,
        key: &mut Vec<u8>,
        origin: &Origin,
    ) -> Result<(), InputError> {
        let Value::Names(names) = &node.value else {
            return self.add(key.clone(), node.stored().into_bytes(), origin.clone());
        };
        let length = key.len();
        for named in names {
            if named.name.is_empty() {
                return Err(InputError::new("a name is empty").at(named.line));
            }
            key.truncate(length);
            key.extend_from_slice(named.name.as_bytes());
            key.extend(matches!(named.node.value, Value::Names(_)).then_some(b'/'));
            let (file, line) = (origin.file.clone(), Some(named.line));
            self.add_node(&named.node, key, &Origin { file, line })?;
        }
        Ok(())
    }

    fn add(&mut self, key: Vec<u8>, value: Vec<u8>, origin: Origin) -> Result<(), InputError> {
        self.bytes += key.len() + value.len();
        if self.bytes > TREE_BYTES_MAX || self.keys.len() == KEYS_MAX {
            let why = format!(
                "the source has more than {KEYS_MAX} keys or {} MiB",
                TREE_BYTES_MAX >> 20
            );
            return Err(InputError::new(why).with_help("kvctl import takes files of any size"));
        }
        match self.keys.entry(key.into()) {
            Entry::Vacant(place) => drop(place.insert((value.into(), origin))),
            Entry::Occupied(taken) => {
                let Origin { file, line } = &taken.get().1;
                let place: String = line.iter().map(|line| format!(", line {line}")).collect();
                let why = format!(
                    "the key {} also comes from {}{place}",
                    shown(taken.key()),
                    file.display()
                );
                return Err(InputError {
                    line: origin.line,
                    ..InputError::new(why)
                });
            }
        }
        Ok(())
    }
}

fn read_whole(input: impl Read) -> Result<Vec<u8>, InputError> {
    let mut bytes = Vec::new();
    input
        .take(FILE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(InputError::new(format!(
            "is larger than {} MiB",
            FILE_BYTES_MAX >> 20
        )));
    }
    Ok(bytes)
}

fn too_deep() -> InputError {
    InputError::new(format!("is nested deeper than {DEPTH_MAX} levels"))
}

fn fault(file: &Path, error: InputError) -> Fault {
    let mut fault = refusal(error);
    fault.what = format!("{}: {}", file.display(), fault.what);
    fault
}
