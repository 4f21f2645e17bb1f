//! A change as `watch` and `history` print it.

use std::ffi::OsString;

use kvd_api::history::{Authorship, KeyChange};
use kvd_client::client::Watch;
use kvd_client::text::documents::Change;
use serde_json::Value;

use crate::document::Document as _;
use crate::document::keys::AuthoredChange;
use crate::json::change_event;
use crate::moment::rfc_3339;
use crate::output::{View, record};

/// What is printed besides the key and its value.
#[derive(Clone, Copy)]
pub(super) struct Details {
    pub(super) previous: bool,
    pub(super) authors: bool,
}

pub(super) struct Shown {
    pub(super) change: KeyChange,
    /// `None` if it is not known.
    author: Option<Author>,
    details: Details,
}

/// Who has made a change, and when.
struct Author {
    name: String,
    kind: &'static str,
    time: String,
}

impl Details {
    pub(super) fn ask_for(self, mut watch: Watch) -> Watch {
        if self.previous {
            watch = watch.with_previous();
        }
        if self.authors {
            watch = watch.with_authors();
        }
        watch
    }

    pub(super) fn of(self, change: KeyChange, authorship: Option<&Authorship>) -> Shown {
        Shown {
            change,
            author: authorship.map(author),
            details: self,
        }
    }
}

fn author(authorship: &Authorship) -> Author {
    Author {
        name: authorship.author.user().to_owned(),
        kind: authorship.author.role.as_str(),
        time: rfc_3339(authorship.unix_ms),
    }
}

impl Shown {
    pub(super) fn document(&self) -> AuthoredChange {
        let asked = self.details.authors.then_some(self.author.as_ref());
        AuthoredChange {
            change: Change::new(&self.change, self.details.previous),
            author: asked.map(|known| known.map(|it| it.name.clone())),
            author_kind: asked.map(|known| known.map(|it| it.kind)),
            time: asked.map(|known| known.map(|it| it.time.clone())),
        }
    }

    /// The author for a command of `watch`. The variables are empty if it is not known.
    pub(super) fn variables(&self) -> impl Iterator<Item = (&'static str, OsString)> {
        let values = self.author_fields("").into_iter().flatten();
        let names = ["KVD_TIME", "KVD_AUTHOR_KIND", "KVD_AUTHOR"].into_iter();
        names.zip(values.map(OsString::from))
    }

    /// The time, the kind and the name, if they were asked for.
    fn author_fields(&self, unknown: &'static str) -> Option<[&str; 3]> {
        self.details.authors.then(|| match &self.author {
            Some(author) => [&author.time, author.kind, &author.name],
            None => [unknown; 3],
        })
    }
}

impl View for Shown {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    /// The author stands before the values, whose number varies.
    fn plain(&self) -> Vec<u8> {
        let change = &self.change;
        let revision = change.revision.to_string();
        let mut fields: Vec<&[u8]> = vec![revision.as_bytes()];
        fields.extend(
            self.author_fields("-")
                .into_iter()
                .flatten()
                .map(str::as_bytes),
        );
        fields.extend([change_event(change).as_bytes(), &change.key]);
        fields.extend(change.now.as_ref().map(|item| &item.value[..]));
        if self.details.previous {
            let previous = change.previous.as_ref();
            fields.extend(previous.map(|item| &item.value[..]));
        }
        record(fields)
    }

    fn json(&self) -> Value {
        self.document().to_json()
    }
}
