//! Decides which changes of a configuration a running node takes.

use std::path::Path;

use kvd_api::control::Reloaded;

use super::key::{KEYS, Key};
use super::show::value_text;
use super::{Loaded, check};

/// The keys that change without a restart. Those of one group are checked against each other, so
/// they change together.
const LIVE: [&[&str]; 7] = [
    &["tls.dir"],
    &["snapshot.every_bytes"],
    &["limits.memory_bytes"],
    &["limits.key_bytes", "limits.value_bytes"],
    &["limits.clients", "limits.clients_per_identity"],
    &["limits.txn_ops", "limits.watchers", "limits.leases"],
    &["backup.dir", "backup.every", "backup.keep", "backup.hook"],
];

impl Key {
    /// Whether a reload changes this key. All others need a restart.
    #[must_use]
    pub fn is_reloaded(&self) -> bool {
        LIVE.concat().contains(&self.path().as_str())
    }
}

impl Loaded {
    /// The configuration of a node that runs with this one and reloads `new`, and what changed.
    ///
    /// A value also needs a restart if it is valid only with another value that does: a longer
    /// `limits.value_bytes` may not fit into the requests and segments of the running node.
    #[must_use]
    pub fn reloaded(&self, new: &Loaded) -> (Loaded, Reloaded) {
        let take = |next: Loaded, group: &&[&str]| next.with_keys_of(new, group).unwrap_or(next);
        let next = LIVE.iter().fold(self.clone(), take);
        let changes = Reloaded {
            applied: self.differences(&next),
            need_restart: next.differences(new),
        };
        (next, changes)
    }

    /// This configuration with some values of another one, if the result is valid.
    fn with_keys_of(&self, other: &Loaded, keys: &[&str]) -> Option<Loaded> {
        let mut mixed = self.clone();
        let taken = keys
            .iter()
            .map(|key| ((*key).to_owned(), other.settings[*key].clone()));
        mixed.settings.extend(taken);
        let mut problems = Vec::new();
        let base = self.file.as_deref().and_then(Path::parent);
        mixed.config = check::understand(
            &mixed.settings,
            base,
            self.config.as_etcd.as_ref(),
            &mut problems,
        )?;
        problems.is_empty().then_some(mixed)
    }

    fn differences(&self, other: &Loaded) -> Vec<String> {
        let value = |of: &Loaded, key: &String| of.settings.get(key).map(value_text);
        let keys = KEYS.iter().map(Key::path);
        keys.filter(|key| value(self, key) != value(other, key))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Sources};

    fn load(more: &str) -> Loaded {
        let text = format!("cluster = {{ id = 'c0ffee42', name = 'a' }}\nnode.name = 'n1'\n{more}");
        Config::load_text(&Sources::default(), text).unwrap()
    }

    #[test]
    fn change_that_needs_a_restart_is_named_at_every_reload() {
        let (old, new) = (load(""), load("limits.leases = 5\nraft.heartbeat = '20ms'"));
        let (next, changes) = old.reloaded(&new);
        assert_eq!(
            (next.config.leases, &next.config.raft),
            (5, &old.config.raft)
        );
        assert_eq!(changes.applied, ["limits.leases"]);
        assert_eq!(changes.need_restart, ["raft.heartbeat"]);
        let (_, again) = next.reloaded(&new);
        assert!(again.applied.is_empty());
        assert_eq!(again.need_restart, ["raft.heartbeat"]);
    }

    #[test]
    fn value_that_depends_on_a_restart_waits_for_it() {
        let old = load("limits.value_bytes = '1KiB'\nlimits.request_bytes = '64KiB'");
        let (next, changes) = old.reloaded(&load(""));
        assert_eq!(next.config, old.config);
        assert_eq!(
            changes.need_restart,
            ["limits.value_bytes", "limits.request_bytes"]
        );
    }
}
