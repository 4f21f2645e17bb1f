//! Lengths of time in sentences for users.

use std::time::Duration;

use kvd_api::wording::counted;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// A length of time, exactly and as options take it: "1m 30s", "1 day", "45 days 12h".
pub(crate) fn format_duration(duration: Duration) -> String {
    let days = duration.as_secs() / DAY_SECONDS;
    let rest = Duration::new(duration.as_secs() % DAY_SECONDS, duration.subsec_nanos());
    let rest_text = humantime::format_duration(rest);
    match days {
        0 => rest_text.to_string(),
        _ if rest.is_zero() => counted(days, "day"),
        _ => format!("{} {rest_text}", counted(days, "day")),
    }
}

/// A measured time: in milliseconds, or in whole seconds from ten seconds on.
pub(crate) fn format_elapsed(elapsed: Duration) -> String {
    match elapsed.as_secs() {
        ..10 => format!("{}ms", elapsed.as_millis().max(1)),
        seconds => format_duration(Duration::from_secs(seconds)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_readable_and_can_be_read_back() {
        for (seconds, text) in [
            (90, "1m 30s"),
            (86_400, "1 day"),
            (3_931_200, "45 days 12h"),
        ] {
            let duration = Duration::from_secs(seconds);
            assert_eq!(format_duration(duration), text);
            assert_eq!(humantime::parse_duration(text), Ok(duration));
        }
        assert_eq!(format_elapsed(Duration::from_micros(12_345)), "12ms");
        assert_eq!(format_elapsed(Duration::from_millis(61_500)), "1m 1s");
    }
}
