//! Decides which problems are worth a line in the log: a new one is, further attempts that meet the
//! same problem are not.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// A lasting problem is logged again after this time: the earlier line may have been rotated away.
const REMIND_AFTER: Duration = Duration::from_secs(3600);
/// Problems that are remembered. Unknown peers can cause any number of them; a forgotten problem is
/// logged again.
const PROBLEMS_MAX: usize = 1024;

/// The last logged reason of each problem. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownProblems(Arc<Mutex<BTreeMap<String, Logged>>>);

#[derive(Debug)]
struct Logged {
    reason: String,
    at: Instant,
}

impl KnownProblems {
    /// Whether to log this problem: it has just begun, or its reason has changed.
    pub(super) fn is_new(&self, problem: &str, reason: &str) -> bool {
        self.is_new_at(Instant::now(), problem, reason)
    }

    fn is_new_at(&self, now: Instant, problem: &str, reason: &str) -> bool {
        let reason = words(reason);
        let mut logged = self.0.lock();
        let last = logged.get(problem);
        if last.is_some_and(|it| it.reason == reason && now < it.at + REMIND_AFTER) {
            return false;
        }
        if last.is_none() && logged.len() >= PROBLEMS_MAX {
            logged.clear();
        }
        logged.insert(problem.to_owned(), Logged { reason, at: now });
        true
    }

    /// Ends a problem, so that its next occurrence is new. Returns whether it was known.
    pub(super) fn end(&self, problem: &str) -> bool {
        let mut logged = self.0.lock();
        logged.remove(problem).is_some()
    }
}

/// A reason without its numbers: times, positions and ports differ each time. Names such as n2
/// stay.
pub(super) fn words(reason: &str) -> String {
    let words = reason.split(|letter: char| !letter.is_alphanumeric());
    let is_number = |word: &&str| word.chars().all(|letter| letter.is_ascii_digit());
    let words: Vec<&str> = words.filter(|word| !is_number(word)).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_the_same_with_other_numbers() {
        let expired = |ago| format!("certificate of n2 expired ({ago} seconds ago)");
        assert_eq!(words(&expired(7)), "certificate of n2 expired seconds ago");
        let (problems, now) = (KnownProblems::default(), Instant::now());
        assert!(problems.is_new_at(now, "link", &expired(7)));
        assert!(!problems.is_new_at(now, "link", &expired(12)));
    }

    #[test]
    fn a_problem_is_new_when_it_begins_changes_or_has_lasted_for_long() {
        let (problems, now) = (KnownProblems::default(), Instant::now());
        assert!(problems.is_new_at(now, "snapshot", "no space"));
        assert!(!problems.is_new_at(now, "snapshot", "no space"));
        assert!(problems.is_new_at(now, "link to n2", "no space"));
        assert!(problems.is_new_at(now, "snapshot", "damaged"));
        assert!(problems.end("snapshot"));
        assert!(!problems.end("snapshot"));
        assert!(problems.is_new_at(now, "snapshot", "damaged"));
        assert!(!problems.is_new_at(now, "snapshot", "damaged"));
        assert!(problems.is_new_at(now + REMIND_AFTER, "snapshot", "damaged"));
    }

    #[test]
    fn unknown_peers_cannot_fill_the_memory() {
        let problems = KnownProblems::default();
        for peer in 0..3 * PROBLEMS_MAX {
            assert!(problems.is_new(&peer.to_string(), "unknown"));
        }
        assert!(problems.0.lock().len() <= PROBLEMS_MAX);
    }
}
