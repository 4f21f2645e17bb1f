//! `?authors`: who has made each change, and when.

use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

use kvd_api::history::{Authorship, KeyChange};
use kvd_client::text::json::change_json;
use serde_json::{Value, json};

/// The end of the year 9999. RFC 3339 has no later time, but a wrong clock may.
const UNIX_MS_MAX: u64 = 253_402_300_799_999;

/// The authors of some revisions, or nothing if the client has not asked for them.
#[derive(Debug, Default)]
pub(super) struct Authors(Option<BTreeMap<u64, Authorship>>);

impl Authors {
    /// `authors` has one for each change.
    pub(super) fn of(changes: &[KeyChange], authors: Vec<Option<Authorship>>) -> Authors {
        let pairs = changes.iter().zip(authors);
        let known = pairs.filter_map(|(change, author)| Some((change.revision, author?)));
        Authors(Some(known.collect()))
    }

    /// A change in JSON, with `author` if that was asked for.
    pub(super) fn change_json(&self, change: &KeyChange, shows_previous: bool) -> Value {
        let mut json = change_json(change, shows_previous);
        if let Some(authors) = &self.0 {
            json["author"] = json!(authors.get(&change.revision).map(author_json));
        }
        json
    }
}

fn author_json(authorship: &Authorship) -> Value {
    let time = UNIX_EPOCH + Duration::from_millis(authorship.unix_ms.min(UNIX_MS_MAX));
    json!({
        "name": authorship.author.user(),
        "kind": authorship.author.role.as_str(),
        "time": humantime::format_rfc3339_millis(time).to_string(),
    })
}
