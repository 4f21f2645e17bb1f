//! Draws keys as a tree whose folders end with a slash.

use kvd_api::command::KeyValue;
use kvd_api::wording::counted;
use serde_json::Value;

use crate::document::Document as _;
use crate::document::keys::{KeyTree, TreeEntry};
use crate::escape::escape;

use crate::output::{View, record};

/// A folder or a key.
#[derive(Debug, PartialEq, Eq)]
struct Entry {
    /// The whole key, or the prefix of all keys in the folder.
    path: Vec<u8>,
    /// Length of the path of the folder around it.
    parent: usize,
    depth: usize,
    /// Number of keys in the folder; `None` for a key.
    keys: Option<u64>,
}

/// Keys and their folders, each folder before its content.
pub(super) struct Tree(Vec<Entry>);

impl Tree {
    /// The tree of ascending keys, all of which begin with `prefix`.
    pub(super) fn of(items: &[KeyValue], prefix: &[u8]) -> Tree {
        let mut entries: Vec<Entry> = Vec::new();
        // Places in `entries` of the folders around the present key.
        let mut open: Vec<usize> = Vec::new();
        // A prefix such as `user/` is not shown as a folder of its own.
        let root = prefix.iter().rposition(|byte| *byte == b'/');
        let root = root.map_or(0, |slash| slash + 1);
        for item in items {
            let key = &item.key[..];
            open.retain(|at| key.starts_with(&entries[*at].path));
            let mut parent = open.last().map_or(root, |at| entries[*at].path.len());
            while let Some(slash) = key[parent..].iter().position(|byte| *byte == b'/') {
                let end = parent + slash + 1;
                if end == key.len() {
                    break;
                }
                open.push(entries.len());
                entries.push(Entry {
                    path: key[..end].to_vec(),
                    parent,
                    depth: open.len() - 1,
                    keys: Some(0),
                });
                parent = end;
            }
            for at in &open {
                entries[*at].keys = entries[*at].keys.map(|keys| keys + 1);
            }
            entries.push(Entry {
                path: key.to_vec(),
                parent,
                depth: open.len(),
                keys: None,
            });
        }
        Tree(entries)
    }
}

impl View for Tree {
    fn human(&self) -> Vec<u8> {
        let line = |entry: &Entry| {
            let indent = "  ".repeat(entry.depth);
            let name = escape(&entry.path[entry.parent..]);
            match entry.keys {
                Some(keys) => format!("{indent}{name}  {}\n", counted(keys, "key")),
                None => format!("{indent}{name}\n"),
            }
        };
        self.0.iter().map(line).collect::<String>().into_bytes()
    }

    /// The path, and for a folder the number of its keys.
    fn plain(&self) -> Vec<u8> {
        let line = |entry: &Entry| match entry.keys {
            Some(keys) => record([&entry.path[..], keys.to_string().as_bytes()]),
            None => record([&entry.path[..]]),
        };
        self.0.iter().flat_map(line).collect()
    }

    fn json(&self) -> Value {
        let entry = |entry: &Entry| TreeEntry {
            path: entry.path[..].into(),
            depth: entry.depth,
            keys: entry.keys,
        };
        let entries = self.0.iter().map(entry).collect();
        KeyTree { entries }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("entries")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(keys: &[&str], prefix: &str) -> String {
        let item = |key: &&str| KeyValue {
            key: (*key).to_owned().into(),
            value: "".into(),
            create_revision: 1,
            mod_revision: 1,
            version: 1,
        };
        let items: Vec<KeyValue> = keys.iter().map(item).collect();
        String::from_utf8(Tree::of(&items, prefix.as_bytes()).human()).unwrap()
    }

    #[test]
    fn folders_hold_their_keys() {
        let keys = ["a", "u/", "u/1/mail", "u/1/name", "u/2", "u0", "v//x"];
        let expected = "\
a
u/
u/  3 keys
  1/  2 keys
    mail
    name
  2
u0
v/  1 key
  /  1 key
    x
";
        assert_eq!(drawn(&keys, ""), expected);
        assert_eq!(drawn(&keys[2..5], "u/"), "1/  2 keys\n  mail\n  name\n2\n");
        assert_eq!(drawn(&["u/10", "u/11"], "u/1"), "10\n11\n");
    }
}
