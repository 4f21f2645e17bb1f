//! The list of `history --prefix`: each revision with its time, its author and what it did.

use bytes::Bytes;
use kvd_api::history::Authorship;
use kvd_api::wording::counted;
use kvd_client::client::Revision;
use serde_json::Value;

use crate::command::shown;
use crate::command::table::table;
use crate::document::Document as _;
use crate::document::past::{RevisionList, RevisionSummary};
use crate::moment::{local, rfc_3339};
use crate::output::View;

pub(super) struct Summary {
    revision: u64,
    authorship: Option<Authorship>,
    /// The numbers of created, changed and deleted keys.
    counts: [u64; 3],
    /// The key, if there is only one.
    key: Option<Bytes>,
}

pub(super) struct Revisions {
    pub(super) summaries: Vec<Summary>,
    pub(super) complete: bool,
}

impl Summary {
    pub(super) fn of(revision: Revision) -> Summary {
        let [mut created, mut changed, mut deleted] = [0; 3];
        for change in &revision.changes {
            match &change.now {
                Some(item) if item.version == 1 => created += 1,
                Some(_) => changed += 1,
                None => deleted += 1,
            }
        }
        let only = revision
            .changes
            .first()
            .filter(|_| revision.changes.len() == 1);
        Summary {
            revision: revision.revision,
            counts: [created, changed, deleted],
            key: only.map(|change| change.key.clone()),
            authorship: revision.authorship,
        }
    }

    /// The escaped columns, with the time in this form.
    fn cells(&self, time: fn(u64) -> String) -> Vec<String> {
        let author = self
            .authorship
            .as_ref()
            .map(|Authorship { author, unix_ms }| {
                [
                    time(*unix_ms),
                    author.role.as_str().to_owned(),
                    shown(author.user().as_bytes()),
                ]
            });
        let [time, kind, name] = author.unwrap_or_else(|| ["-"; 3].map(str::to_owned));
        let deeds = ["created", "changed", "deleted"]
            .into_iter()
            .zip(self.counts);
        let deeds = deeds.filter(|(_, count)| *count > 0).map(|(verb, count)| {
            let keys = self
                .key
                .as_deref()
                .map_or_else(|| counted(count, "key"), shown);
            format!("{verb} {keys}")
        });
        vec![
            self.revision.to_string(),
            time,
            kind,
            name,
            deeds.collect::<Vec<_>>().join(", "),
        ]
    }

    fn document(&self) -> RevisionSummary {
        let ([created, changed, deleted], authorship) = (self.counts, self.authorship.as_ref());
        RevisionSummary {
            revision: self.revision,
            time: authorship.map(|it| rfc_3339(it.unix_ms)),
            author: authorship.map(|it| it.author.user().to_owned()),
            author_kind: authorship.map(|it| it.author.role.as_str()),
            created,
            changed,
            deleted,
            key: self.key.as_deref().map(Into::into),
        }
    }
}

impl View for Revisions {
    fn human(&self) -> Vec<u8> {
        let rows: Vec<_> = self
            .summaries
            .iter()
            .map(|summary| summary.cells(local))
            .collect();
        table(&["REVISION", "TIME", "KIND", "AUTHOR", "CHANGE"], &rows).into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let line = |summary: &Summary| summary.cells(rfc_3339).join("\t") + "\n";
        self.summaries
            .iter()
            .map(line)
            .collect::<String>()
            .into_bytes()
    }

    fn json(&self) -> Value {
        RevisionList {
            revisions: self.summaries.iter().map(Summary::document).collect(),
            complete: self.complete,
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("revisions")
    }
}
