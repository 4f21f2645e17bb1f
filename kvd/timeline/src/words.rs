//! Times, lengths and lists as words.

use std::time::{Duration, UNIX_EPOCH};

use kvd_api::wording::{agreeing, counted};

use crate::clocks::TIME_MAX_US;

/// The time of day in UTC, such as `18:49:45`.
#[must_use]
pub fn clock(at_us: i64) -> String {
    let seconds = at_us.max(0) / 1_000_000;
    let (hour, minute) = (seconds / 3_600 % 24, seconds / 60 % 60);
    format!("{hour:02}:{minute:02}:{:02}", seconds % 60)
}

/// The time of day, with its date if it lies more than half a day before `now_us`.
pub(crate) fn moment(at_us: i64, now_us: i64) -> String {
    const HALF_A_DAY_US: i64 = 12 * 3_600 * 1_000_000;
    if now_us - at_us <= HALF_A_DAY_US {
        return clock(at_us);
    }
    let since = Duration::from_micros(at_us.clamp(0, TIME_MAX_US).unsigned_abs());
    humantime::format_rfc3339_seconds(UNIX_EPOCH + since).to_string()
}

/// A length of time for people, such as `540 ms`, `2.4 s` or `3 min 5 s`.
#[must_use]
pub fn rounded(time: Duration) -> String {
    length(i64::try_from(time.as_micros()).unwrap_or(i64::MAX))
}

/// As [`rounded`], for microseconds.
pub(crate) fn length(us: i64) -> String {
    let ms = us.max(0).unsigned_abs().div_ceil(1_000);
    let seconds = ms / 1_000;
    match seconds {
        0 => format!("{ms} ms"),
        1..60 => format!("{seconds}.{} s", ms % 1_000 / 100),
        60..3_600 if seconds.is_multiple_of(60) => format!("{} min", seconds / 60),
        60..3_600 => format!("{} min {} s", seconds / 60, seconds % 60),
        172_800.. => counted(seconds / 86_400, "day"),
        _ if seconds % 3_600 < 60 => format!("{} h", seconds / 3_600),
        _ => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
    }
}

/// Items joined as in a sentence: `n1, n2 and n3`.
pub(crate) fn list(items: &[impl AsRef<str>], last_joint: &str) -> String {
    let items: Vec<&str> = items.iter().map(AsRef::as_ref).collect();
    match items.split_last() {
        None => String::new(),
        Some((only, [])) => (*only).to_owned(),
        Some((last, others)) => format!("{} {last_joint} {last}", others.join(", ")),
    }
}

/// Names with the form of a verb that fits their number; `None` without names.
pub(crate) fn clause(names: &[&str], of_one: &str, of_several: &str) -> Option<String> {
    let verb = agreeing(names.len(), of_one, of_several);
    (!names.is_empty()).then(|| format!("{} {verb}", list(names, "and")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_lengths() {
        let at_us = 1_797_000_000_900_000;
        assert_eq!(moment(at_us, at_us), "14:40:00");
        assert_eq!(moment(at_us, i64::MAX), "2026-12-11T14:40:00Z");
        assert_eq!(length(3 * 86_400_000_000), "3 days");
        let lengths = [1, 540_000, 2_460_000, 185_000_000, 7_260_000_000].map(length);
        assert_eq!(
            lengths,
            ["1 ms", "540 ms", "2.4 s", "3 min 5 s", "2 h 1 min"]
        );
    }
}
