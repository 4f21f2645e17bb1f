//! Names of scheduled backups, and which backups of a series are surplus.

use std::cmp::Reverse;
use std::time::{Duration, SystemTime};

use raft_net::ClusterId;

/// File extension of all backups.
const ENDING: &str = ".kvdbackup";

/// The backups that one node makes of its cluster, such as
/// `prod-n1-2026-12-18T04-55-00Z-c0ffee42.kvdbackup`.
///
/// Earlier releases wrote no id into the name, and a restored cluster keeps the names of its
/// original. So only the content of a file tells whose it is.
#[derive(Debug, Clone)]
pub(crate) struct Series {
    pub(crate) cluster: ClusterId,
    prefix: String,
    suffix: String,
}

/// A backup of a series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Backup {
    pub(crate) name: String,
    /// The time in its name, from a clock that may have been wrong.
    pub(crate) made: SystemTime,
    /// The last log entry that it includes.
    pub(crate) index: u64,
}

impl Series {
    pub(crate) fn new(cluster: ClusterId, cluster_name: &str, node: &str) -> Series {
        Series {
            cluster,
            prefix: format!("{cluster_name}-{node}-"),
            suffix: format!("-{cluster}"),
        }
    }

    /// The name of a backup made at this time. A clock that was set back repeats its times, so a
    /// name that is taken gives way to that of the next second.
    pub(crate) fn name(&self, mut now: SystemTime, taken: &[String]) -> String {
        loop {
            let time = humantime::format_rfc3339_seconds(now).to_string();
            let time = time.replace(':', "-");
            let name = format!("{}{time}{}{ENDING}", self.prefix, self.suffix);
            if !taken.contains(&name) {
                return name;
            }
            now += Duration::from_secs(1);
        }
    }

    /// The time in a name; `None` if a backup of this series cannot have that name.
    pub(crate) fn made(&self, name: &str) -> Option<SystemTime> {
        let time = name.strip_prefix(&self.prefix)?.strip_suffix(ENDING)?;
        let time = time.strip_suffix(&self.suffix).unwrap_or(time);
        let (date, clock) = time.split_once('T')?;
        let time = format!("{date}T{}", clock.replace('-', ":"));
        humantime::parse_rfc3339(&time).ok()
    }

    /// Whether a name has the id of this cluster.
    pub(crate) fn has_id(&self, name: &str) -> bool {
        let stem = name.strip_suffix(ENDING);
        stem.is_some_and(|stem| stem.ends_with(&self.suffix))
    }

    /// For `NAME.PROCESS.tmp`, which a killed node leaves, the name that the backup was to get.
    pub(crate) fn unfinished<'a>(&self, name: &'a str) -> Option<&'a str> {
        let (name, _process) = name.strip_suffix(".tmp")?.rsplit_once('.')?;
        self.made(name).map(|_| name)
    }
}

/// The names of those `good` backups that are older than the newest `keep` intervals need. `last`
/// is the backup that was made last, whether it is good or not.
///
/// Backups that are closer together than `every` count as one, so extra backups never shorten the
/// history.
pub(crate) fn surplus(
    mut good: Vec<&Backup>,
    last: &Backup,
    every: Duration,
    keep: usize,
) -> Vec<String> {
    // A backup that seems newer than the last one has its time from another clock, or its index
    // from a history that was given up. It was made before all that seem older.
    let is_ahead = |backup: &Backup| backup.made > last.made || backup.index > last.index;
    good.sort_by_key(|backup| Reverse((!is_ahead(backup), backup.index, backup.made)));
    // Names have whole seconds, and a backup begins a little late.
    let gap_min = every - every / 10;
    let mut counted: Vec<SystemTime> = Vec::new();
    let older = good.into_iter().skip_while(|backup| {
        let is_needed = counted.len() < keep;
        let is_apart = |newer: &SystemTime| distance(*newer, backup.made) >= gap_min;
        if counted.last().is_none_or(is_apart) {
            counted.push(backup.made);
        }
        is_needed
    });
    older.map(|backup| backup.name.clone()).collect()
}

fn distance(one: SystemTime, other: SystemTime) -> Duration {
    let since = one.duration_since(other);
    since.unwrap_or_else(|before| before.duration())
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn names_of_this_release_and_of_earlier_ones_are_read() {
        let series = Series::new(ClusterId(0xc0ff_ee42), "prod", "n1");
        let time = SystemTime::UNIX_EPOCH + 500_000 * HOUR;
        let name = series.name(time, &[]);
        assert_eq!(name, "prod-n1-2027-01-15T08-00-00Z-c0ffee42.kvdbackup");
        let released = "prod-n1-2027-01-15T08-00-00Z.kvdbackup";
        assert_eq!([&name, released].map(|it| series.made(it)), [Some(time); 2]);
        assert_eq!([&name, released].map(|it| series.has_id(it)), [true, false]);
        for other in [
            "prod-n12-2020-01-15T08-00-00Z.kvdbackup",
            "prod-n1-2027-01-15T08-00-00Z-0badcafe.kvdbackup",
            "prod-n1-x.kvdbackup",
            "notes",
        ] {
            assert_eq!(series.made(other), None, "{other}");
            assert_eq!(series.unfinished(&format!("{other}.17.tmp")), None);
        }
        assert_eq!(series.unfinished(&format!("{name}.17.tmp")), Some(&*name));
        assert_eq!(series.unfinished(&name), None);
        let next = series.name(time, &[name]);
        assert_eq!(series.made(&next), Some(time + Duration::from_secs(1)));
    }

    /// Backups by their minute and index; the last one was made last.
    fn surplus_of(made: &[(u32, u64)], keep: usize) -> Vec<String> {
        let backup = |&(minute, index): &(u32, u64)| Backup {
            name: minute.to_string(),
            made: SystemTime::UNIX_EPOCH + minute * HOUR / 60,
            index,
        };
        let all: Vec<Backup> = made.iter().map(backup).collect();
        surplus(all.iter().collect(), &all[all.len() - 1], HOUR, keep)
    }

    #[test]
    fn backups_within_one_interval_count_as_one() {
        let burst = [(0, 1), (60, 2), (120, 3), (178, 4), (179, 5), (180, 6)];
        assert_eq!(surplus_of(&burst, 3), ["0"]);
        assert_eq!(surplus_of(&burst, 4), [""; 0]);
    }

    #[test]
    fn last_backup_stays_although_others_seem_newer() {
        let clock_was_ahead = [(9000, 7), (9060, 7), (0, 7)];
        assert_eq!(surplus_of(&clock_was_ahead, 2), ["9000"]);
        let history_was_given_up = [(0, 9000), (60, 9001), (120, 7)];
        assert_eq!(surplus_of(&history_was_given_up, 1), ["60", "0"]);
    }

    #[test]
    fn index_orders_backups_that_a_late_clock_has_named() {
        let late = [(9000, 1), (0, 2), (9120, 3)];
        assert_eq!(surplus_of(&late, 2), ["9000"]);
    }
}
