//! Commands for users, roles and their rights.

mod admins;
pub(super) mod auth;
pub(super) mod http;
pub(super) mod known;
mod password;
pub(super) mod permission;
pub(super) mod role;
pub(super) mod table;
pub(super) mod user;
pub(super) mod whoami;

use serde_json::Value;

use crate::document::Document;
use crate::escape::escape;
use crate::output::View;

/// Output whose three forms are made beforehand.
struct Shown<T> {
    human: String,
    plain: Vec<u8>,
    facts: T,
    /// As [`View::list`].
    list: Option<&'static str>,
}

impl<T: Document> View for Shown<T> {
    fn human(&self) -> Vec<u8> {
        self.human.clone().into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        self.plain.clone()
    }

    fn json(&self) -> Value {
        self.facts.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        self.list
    }
}

/// The name of a user or a role, escaped for a message.
fn named(name: &str) -> String {
    escape(name.as_bytes())
}

/// Names for a sentence or a cell of a table. A long list is cut.
fn listed(names: &[String]) -> String {
    const SHOWN_MAX: usize = 20;
    let shown: Vec<String> = names.iter().take(SHOWN_MAX).map(|it| named(it)).collect();
    match names.len() - shown.len() {
        0 if shown.is_empty() => "-".to_owned(),
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}
