//! Reads a revision or a time as users type it, and writes times for them.

use std::str::FromStr;

use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::AmbiguousOffset::{Fold, Gap};
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, Zoned};

const FORMS: &str = "expected a revision, or a time like 10:00, \"2027-01-08 10:00\", \"2 hours ago\" \
                     or 2027-01-08T09:00:00Z";

/// A point in the history of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    Revision(u64),
    /// In milliseconds since 1970.
    Time(u64),
    /// Milliseconds before the present. The cluster's clock counts, because it has dated the changes.
    Ago(u64),
}

impl Moment {
    pub(crate) fn unix_ms(self) -> Option<u64> {
        match self {
            Moment::Revision(_) | Moment::Ago(_) => None,
            Moment::Time(unix_ms) => Some(unix_ms),
        }
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Moment, String> {
        if let Ok(revision) = text.trim().parse() {
            return Ok(Moment::Revision(revision));
        }
        let now = Zoned::now();
        // A misspelt zone must not mean UTC.
        if now.time_zone().is_unknown() && std::env::var_os("TZ").is_some() {
            return Err("the variable TZ names no time zone that this machine knows".to_owned());
        }
        parse_time(text.trim(), &now)
    }
}

fn parse_time(text: &str, now: &Zoned) -> Result<Moment, String> {
    let absolute = |time: Timestamp| Moment::Time(time.as_millisecond().max(0).cast_unsigned());
    if let Ok(time) = text
        .parse()
        .or_else(|_| text.parse::<Zoned>().map(|time| time.timestamp()))
    {
        return Ok(absolute(time));
    }
    // `local` writes a zone or an offset after the time.
    let zone_of = |name| DateTimeParser::new().parse_time_zone(name).ok();
    let named = text
        .rsplit_once(' ')
        .and_then(|(time, name)| Some((time, zone_of(name)?)));
    let (local, zone) = named.unwrap_or_else(|| (text, now.time_zone().clone()));
    let today = now.with_time_zone(zone.clone()).date();
    let of_today = |format| Some(today.to_datetime(Time::strptime(format, local).ok()?));
    // The parser of local times passes over a zone in brackets.
    let dated = local
        .parse::<DateTime>()
        .ok()
        .filter(|_| !local.contains('['));
    if let Some(local) = ["%H:%M", "%H:%M:%S%.f"]
        .into_iter()
        .find_map(of_today)
        .or(dated)
    {
        let time = zone.to_ambiguous_timestamp(local);
        if let Fold { before, after } | Gap { before, after } = time.offset() {
            let [before, after] = [before, after].map(|offset| {
                let time = local.to_zoned(offset.to_time_zone());
                time.map_or_else(
                    |error| error.to_string(),
                    |time| time.strftime("%FT%T%:z").to_string(),
                )
            });
            return Err(format!(
                "clocks were changed around then; write {before} or {after}"
            ));
        }
        return time
            .unambiguous()
            .map(absolute)
            .map_err(|error| error.to_string());
    }
    let span = text.parse::<Span>().ok().filter(|_| !text.contains(':'));
    let time = span
        .and_then(|span| now.checked_sub(span.abs()).ok())
        .ok_or(FORMS)?;
    Ok(Moment::Ago(
        now.timestamp()
            .as_millisecond()
            .abs_diff(time.timestamp().as_millisecond()),
    ))
}

fn timestamp(unix_ms: u64) -> Timestamp {
    let time = i64::try_from(unix_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.unwrap_or(Timestamp::MAX)
}

/// A time for people, with the time zone of this machine.
pub(crate) fn local(unix_ms: u64) -> String {
    let time = timestamp(unix_ms).to_zoned(TimeZone::system());
    time.strftime("%F %T %:Q").to_string()
}

/// A time for programs: RFC 3339 in UTC, with milliseconds.
pub(crate) fn rfc_3339(unix_ms: u64) -> String {
    format!("{:.3}", timestamp(unix_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str, now: &str) -> Result<String, String> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = now.parse::<Timestamp>().unwrap().to_zoned(zone);
        parse_time(text, &now).map(|moment| match moment {
            Moment::Time(unix_ms) => timestamp(unix_ms).to_string(),
            other => format!("{other:?}"),
        })
    }

    #[test]
    fn times_are_local_unless_they_have_an_offset() {
        for (text, expected) in [
            ("10:00", "2027-01-08T09:00:00Z"),
            ("9:05:30", "2027-01-08T08:05:30Z"),
            ("2 hours ago", "Ago(7200000)"),
            ("10m", "Ago(600000)"),
            ("1 day ago", "Ago(86400000)"),
            ("10:00 UTC", "2027-01-08T10:00:00Z"),
            ("2027-01-07 10:00:00 +05:30", "2027-01-07T04:30:00Z"),
            ("2026-07-01", "2026-06-30T22:00:00Z"),
            ("2027-01-07 10:00", "2027-01-07T09:00:00Z"),
            ("2027-01-07T10:00:00.5-02:00", "2027-01-07T12:00:00.5Z"),
        ] {
            assert_eq!(
                parsed(text, "2027-01-08T12:00Z").as_deref(),
                Ok(expected),
                "{text}"
            );
        }
    }

    #[test]
    fn what_could_mean_two_times_or_none_is_refused() {
        let texts = [
            "",
            "soon",
            "25:00",
            "25:00:00",
            "10:00 Mars/Base",
            "01/02/2027",
            "2027-01-07T10:00[Mars/Base]",
        ];
        for text in texts {
            assert_eq!(
                parsed(text, "2027-01-08T12:00Z"),
                Err(FORMS.to_owned()),
                "{text}"
            );
        }
        for now in ["2026-10-25T12:00Z", "2027-03-28T12:00Z"] {
            let refusal = parsed("2:30", now).unwrap_err();
            assert!(
                refusal.contains(":30:00+01:00") && refusal.contains(":30:00+02:00"),
                "{refusal}"
            );
        }
    }
}
