//! Reads and edits the text of the contexts file. An edit changes only the necessary values, and
//! keeps comments, unknown keys and the order.

use std::path::PathBuf;

use serde::de::DeserializeOwned;
use toml_edit::{Array, DocumentMut, Item, Table, TableLike, Value};

use super::{Context, Contexts};

/// The key of the learned addresses. Older programs ignore it.
const MEMBERS: &str = "members";

/// Parses the text as [`Contexts`] or [`KnownContexts`](super::KnownContexts).
pub(super) fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error| error.message().to_owned())
}

/// Changes the contexts in a text from `before` to `after`. The learned members of a changed
/// context are removed, because it may now lead to another cluster.
pub(super) fn edit(text: &str, before: &Contexts, after: &Contexts) -> Result<String, String> {
    let mut document: DocumentMut = parse(text)?;
    if before.default != after.default {
        match &after.default {
            Some(name) => put(document.as_table_mut(), "default", name.as_str()),
            None => drop(document.remove("default")),
        }
    }
    let contexts = table_of(document.as_table_mut(), "contexts", true)?;
    for name in before.contexts.keys() {
        if !after.contexts.contains_key(name) {
            contexts.remove(name);
        }
    }
    for (name, context) in &after.contexts {
        if before.contexts.get(name) != Some(context) {
            let table = table_of(contexts, name, false)?;
            table.remove(MEMBERS);
            put_context(table, before.contexts.get(name), context)?;
        }
    }
    Ok(document.to_string())
}

/// Sets the learned members of an existing context.
pub(super) fn edit_members(text: &str, name: &str, members: &[String]) -> Result<String, String> {
    let mut document = parse(text)?;
    let contexts = table_of(document.as_table_mut(), "contexts", true)?;
    put(table_of(contexts, name, false)?, MEMBERS, list(members));
    Ok(document.to_string())
}

fn parse(text: &str) -> Result<DocumentMut, String> {
    let parsed = text.parse::<DocumentMut>();
    parsed.map_err(|error| error.message().to_owned())
}

/// Writes the fields that differ from `before`.
fn put_context(
    table: &mut dyn TableLike,
    before: Option<&Context>,
    after: &Context,
) -> Result<(), String> {
    if before.map(|context| &context.endpoints) != Some(&after.endpoints) {
        put(table, "endpoints", list(&after.endpoints));
    }
    let files = |context: &Context| {
        let Context { ca, cert, key, .. } = context.clone();
        [("ca", ca), ("cert", cert), ("key", key)]
    };
    let before = before.map(files);
    for (key, file) in files(after) {
        let is_new = |old: [(&str, PathBuf); 3]| !old.contains(&(key, file.clone()));
        if before.clone().is_none_or(is_new) {
            let text = file.to_str();
            let text = text.ok_or_else(|| format!("the path of {key} is not UTF-8"))?;
            put(table, key, text);
        }
    }
    Ok(())
}

/// Finds a table in its parent, or creates it.
fn table_of<'a>(
    parent: &'a mut dyn TableLike,
    key: &str,
    implicit: bool,
) -> Result<&'a mut dyn TableLike, String> {
    if !parent.contains_key(key) {
        let mut table = Table::new();
        // An implicit table has no header of its own while it contains only tables.
        table.set_implicit(implicit);
        parent.insert(key, Item::Table(table));
    }
    let item = parent.get_mut(key);
    item.and_then(Item::as_table_like_mut)
        .ok_or_else(|| format!("{key} is not a table"))
}

/// Sets a value, and keeps the comment of the old one.
fn put(table: &mut dyn TableLike, key: &str, value: impl Into<Value>) {
    let mut value = value.into();
    let old = table.get_mut(key).and_then(Item::as_value_mut);
    match old {
        Some(old) => {
            *value.decor_mut() = old.decor().clone();
            *old = value;
        }
        None => drop(table.insert(key, Item::Value(value))),
    }
}

fn list(texts: &[String]) -> Array {
    texts.iter().map(String::as_str).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::contexts::KnownContexts;

    const BY_HAND: &str = r#"# My clusters.
default = "prod" # the one at work
colour = "blue"

# Behind the tunnel.
[contexts.prod]
endpoints = [
    "127.0.0.1:17400", # ssh -L
]
ca = "/c/ca.pem"
cert = "/c/admin.pem"
key = "/c/admin.key"
owner = "me"

[contexts.old]
endpoints = ["10.0.0.9:7400"]
ca = "/o/ca.pem"
cert = "/o/admin.pem"
key = "/o/admin.key"
"#;

    fn contexts(text: &str) -> Result<Contexts, String> {
        read(text)
    }

    fn members(text: &str, name: &str) -> Vec<String> {
        read::<KnownContexts>(text).unwrap().contexts[name]
            .members
            .clone()
    }

    fn texts(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    #[test]
    fn learnt_members_are_all_that_changes() {
        let learnt = texts(&["10.0.0.4:7400", "10.0.0.5:7400"]);
        let text = edit_members(BY_HAND, "prod", &learnt).unwrap();
        let line = "members = [\"10.0.0.4:7400\", \"10.0.0.5:7400\"]\n";
        assert_eq!(text.replace(line, ""), BY_HAND);
        assert_eq!(members(&text, "prod"), learnt);
        assert_eq!(contexts(&text).unwrap(), contexts(BY_HAND).unwrap());
        let fewer = edit_members(&text, "prod", &learnt[1..]).unwrap();
        assert_eq!(members(&fewer, "prod"), learnt[1..]);
    }

    #[test]
    fn comments_and_unknown_keys_survive_a_change_of_contexts() {
        let before = contexts(BY_HAND).unwrap();
        let mut after = before.clone();
        after.default = Some("old".to_owned());
        let context = after.contexts["prod"].clone();
        after.contexts.insert("new".to_owned(), context);
        let text = edit(BY_HAND, &before, &after).unwrap();
        assert_eq!(contexts(&text).unwrap(), after);
        for kept in BY_HAND.lines().filter(|line| !line.starts_with("default")) {
            assert!(text.contains(kept), "{kept} is not in\n{text}");
        }
        assert!(
            text.contains("default = \"old\" # the one at work"),
            "{text}"
        );
        after.contexts.remove("old");
        after.default = None;
        let text = edit(BY_HAND, &before, &after).unwrap();
        assert_eq!(contexts(&text).unwrap(), after);
        assert!(text.contains("# Behind the tunnel."), "{text}");
    }

    /// `kvctl init` reuses the name of an earlier cluster. The old members do not belong to the
    /// new cluster.
    #[test]
    fn a_changed_context_forgets_what_was_learnt_for_it() {
        let text = edit_members(BY_HAND, "prod", &texts(&["10.0.0.4:7400"])).unwrap();
        let before = contexts(&text).unwrap();
        let mut after = before.clone();
        if let Some(context) = after.contexts.get_mut("prod") {
            context.endpoints = texts(&["10.1.0.1:7400"]);
        }
        let text = edit(&text, &before, &after).unwrap();
        assert_eq!(contexts(&text).unwrap(), after);
        assert!(members(&text, "prod").is_empty());
    }

    #[test]
    fn the_first_context_makes_a_plain_file() {
        let mut after = Contexts::default();
        let context = contexts(BY_HAND).unwrap().contexts["old"].clone();
        after.contexts.insert("old".to_owned(), context);
        let text = edit("", &Contexts::default(), &after).unwrap();
        assert!(text.starts_with("[contexts.old]\nendpoints = ["), "{text}");
        assert_eq!(contexts(&text).unwrap(), after);
    }

    #[test]
    fn inline_tables_are_edited_too() {
        let text = "contexts = { a = { endpoints = [], ca = \"c\", cert = \"d\", key = \"e\" } }\n";
        let text = edit_members(text, "a", &texts(&["h:1"])).unwrap();
        assert_eq!(members(&text, "a"), ["h:1"]);
    }
}
