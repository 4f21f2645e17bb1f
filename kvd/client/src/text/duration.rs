//! Parses and formats lengths of time like `50ms` and `45 days 12h`.

use std::time::Duration;

use kvd_api::wording::counted;

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Parses a duration with its unit, such as `50ms`, `1s 500ms` or `2 days`.
///
/// # Errors
/// A sentence without a subject, such as "is not a duration like \"50ms\"".
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text.trim())
        .map_err(|_| "is not a duration like \"50ms\" or \"2s\"".to_owned())
}

/// Formats a duration exactly, and as [`parse_duration`] reads it: "1m 30s", "45 days 12h".
#[must_use]
pub fn format_duration(duration: Duration) -> String {
    let days = duration.as_secs() / DAY_SECONDS;
    let rest = Duration::new(duration.as_secs() % DAY_SECONDS, duration.subsec_nanos());
    let rest_text = humantime::format_duration(rest);
    match days {
        0 => rest_text.to_string(),
        _ if rest.is_zero() => counted(days, "day"),
        _ => format!("{} {rest_text}", counted(days, "day")),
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
            assert_eq!(parse_duration(text), Ok(duration));
        }
    }

    #[test]
    fn a_duration_needs_its_unit() {
        assert_eq!(parse_duration(" 50ms"), Ok(Duration::from_millis(50)));
        assert!(parse_duration("50").is_err());
        assert!(parse_duration("fast").is_err());
    }
}
