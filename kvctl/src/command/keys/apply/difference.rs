//! Compares a prefix with the files, and shows the difference.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::nested::COMPARED_KEYS_MAX;
use kvd_api::protocol::Consistency;
use kvd_api::wording::counted;
use kvd_client::client::Client;
use serde_json::Value;

use crate::command::keys::conditional::{Change, count, too_old};
use crate::command::shown;
use crate::document::Document as _;
use crate::document::files::Applied;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};
use crate::output::View;

#[derive(Default)]
pub(super) struct Difference {
    pub(super) prefix: Bytes,
    /// The revision that was compared. Each write of the push advances it.
    pub(super) revision: u64,
    /// The keys without a lease below the prefix, at that revision.
    pub(super) unleased: u64,
    /// In the order of their keys.
    pub(super) changes: Vec<Change>,
    unchanged: u64,
    /// The keys without a lease that the files lack, and that stay.
    extra: u64,
}

/// What `apply` prints.
pub(super) struct Report {
    pub(super) difference: Difference,
    /// Nothing was written.
    pub(super) is_plan: bool,
    /// It has each key that differs, and not only their numbers.
    pub(super) shows_values: bool,
}

impl Difference {
    /// Reads the cluster. A local read could hide a difference, so this one is always linearizable.
    pub(super) async fn read(
        client: &Client,
        prefix: Bytes,
        mut wanted: BTreeMap<Bytes, Bytes>,
        prunes: bool,
    ) -> Result<Difference, Fault> {
        let query = RangeQuery::new(KeyRange::Prefix(prefix.clone()));
        let mut pages = client
            .pages(query, Consistency::Linearizable, None)
            .with_leases();
        let mut found = Difference {
            prefix,
            ..Difference::default()
        };
        let mut listed = 0;
        while let Some(page) = pages.next().await? {
            found.revision = page.result.revision;
            let leases = pages.leases().ok_or_else(|| too_old("apply"))?;
            for (item, lease) in page.result.items.into_iter().zip(leases) {
                let (key, old) = (item.key, Some(item.value));
                let new = wanted.remove(&key);
                listed += 1;
                found.unleased += u64::from(*lease == 0);
                match new {
                    Some(_) if *lease != 0 => return Err(has_lease(&key, *lease)),
                    None if *lease != 0 => {}
                    None if !prunes => found.extra += 1,
                    new if new == old => found.unchanged += 1,
                    new => found.changes.push(Change { key, old, new }),
                }
            }
            if listed > COMPARED_KEYS_MAX {
                let what = format!(
                    "{} has more than {COMPARED_KEYS_MAX} keys",
                    shown(&found.prefix)
                );
                let fault = Fault::new(ExitCode::Refused, what).with_known(NOTHING_WRITTEN);
                return Err(
                    fault.with_help("a push compares them all; apply each part to a longer prefix")
                );
            }
        }
        found
            .changes
            .extend(wanted.into_iter().map(|(key, value)| Change {
                key,
                old: None,
                new: Some(value),
            }));
        found.changes.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(found)
    }

    fn facts(&self, dry_run: bool) -> Applied {
        let [created, changed, deleted] = count(&self.changes);
        Applied {
            dry_run,
            revision: self.revision,
            created,
            changed,
            deleted,
            unchanged: self.unchanged,
            extra: self.extra,
            differences: None,
        }
    }

    fn summary(&self, dry_run: bool) -> String {
        let Applied {
            revision,
            created,
            changed,
            deleted,
            unchanged,
            extra,
            ..
        } = self.facts(dry_run);
        let prefix = shown(&self.prefix);
        let mut text = if self.changes.is_empty() {
            format!("{prefix} is up to date: {}", counted(unchanged, "key"))
        } else if dry_run {
            format!(
                "{prefix}: {created} to create, {changed} to change, {deleted} to delete, {unchanged} unchanged"
            )
        } else {
            format!(
                "{prefix} at revision {revision}: {created} created, {changed} changed, {deleted} deleted, {unchanged} unchanged"
            )
        };
        if extra > 0 {
            text += &format!(
                "; --prune would delete {} that the files lack",
                counted(extra, "key")
            );
        }
        text + "\n"
    }
}

impl View for Report {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        let difference = &self.difference;
        let changes = difference.changes.iter().filter(|_| self.shows_values);
        let mut text: Vec<u8> = changes.flat_map(Change::lines).collect();
        text.extend(difference.summary(self.is_plan).into_bytes());
        text
    }

    fn json(&self) -> Value {
        let difference = &self.difference;
        let differences = difference.changes.iter().map(Change::document);
        Applied {
            differences: self.shows_values.then(|| differences.collect()),
            ..difference.facts(self.is_plan)
        }
        .to_json()
    }
}

fn has_lease(key: &[u8], lease: u64) -> Fault {
    let what = format!(
        "the files have the key {}, which belongs to the lease {lease}",
        shown(key)
    );
    Fault::new(ExitCode::Refused, what)
        .with_known(NOTHING_WRITTEN)
        .with_help("remove the key from the files, or stop the program that keeps it")
}
