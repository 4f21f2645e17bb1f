//! Numbers in sentences for users.

use std::fmt::Display;

/// A number with its noun: "1 key", "2 keys", "0 damaged entries". `noun` is the singular. Its
/// plural must end with `s`, or with `ies` in place of a `y` that follows a consonant.
#[must_use]
pub fn counted(count: impl Display, noun: &str) -> String {
    let plural = match noun.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        Some(_) | None => format!("{noun}s"),
    };
    format!("{count} {}", agreeing(&count, noun, &plural))
}

/// The form of a word that agrees with a number: `agreeing(voters, "is", "are")`.
#[must_use]
pub fn agreeing<'a>(count: impl Display, of_one: &'a str, of_several: &'a str) -> &'a str {
    if count.to_string() == "1" {
        of_one
    } else {
        of_several
    }
}

/// A size in whole KiB or MiB.
#[must_use]
pub fn rounded_bytes(bytes: u64) -> String {
    match bytes.div_ceil(1024) {
        kib @ ..1024 => format!("{kib} KiB"),
        kib => format!("{} MiB", (kib + 512) / 1024),
    }
}

/// Milliseconds in words, without rounding: "2 days 1 hour".
pub(crate) fn spelled_time(mut ms: u64) -> String {
    let mut parts = Vec::new();
    for (unit, unit_ms) in [
        ("day", 86_400_000),
        ("hour", 3_600_000),
        ("minute", 60_000),
        ("second", 1_000),
    ] {
        if ms >= unit_ms {
            parts.push(counted(ms / unit_ms, unit));
            ms %= unit_ms;
        }
    }
    if ms > 0 || parts.is_empty() {
        parts.push(counted(ms, "millisecond"));
    }
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::RepairProgress;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(counted(1, "entry"), "1 entry");
        assert_eq!(counted(0, "damaged entry"), "0 damaged entries");
        assert_eq!(counted(11, "key"), "11 keys");
        assert_eq!(counted(2, "voter"), "2 voters");
        let verbs = [0, 1, 2].map(|count| agreeing(count, "is", "are"));
        assert_eq!(verbs, ["are", "is", "are"]);
        let repair = RepairProgress {
            damaged: 1,
            ..RepairProgress::default()
        };
        assert!(repair.to_string().starts_with("1 damaged entry, "));
    }
}
