//! Parses and formats sizes like `64MiB`.

/// Suffixes of sizes. Larger ones come first, because formatting takes the first that divides the
/// number.
const SUFFIXES: [(&str, u64); 8] = [
    ("TiB", 1 << 40),
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("TB", 1_000_000_000_000),
    ("GB", 1_000_000_000),
    ("MB", 1_000_000),
    ("kB", 1_000),
];

/// Parses a size: a number, optionally with a suffix (`KiB MiB GiB TiB kB MB GB TB B`). A unit above
/// bytes may have a fraction, which is rounded down to bytes.
///
/// # Errors
/// A sentence without a subject, such as "is not a size like \"64MiB\"".
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let digits = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let suffix = text[digits.len()..].trim();
    let no_size = || "is not a size like \"64MiB\"".to_owned();
    let digits = digits.trim().replace('_', "");
    let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
    let number: u64 = [whole, fraction].concat().parse().map_err(|_| no_size())?;
    let divisor = 10_u128.checked_pow(fraction.len() as u32);
    let factor = factor_of(suffix).ok_or_else(|| {
        format!("has the unknown unit `{suffix}`; known are B, KiB, MiB, GiB, TiB, kB, MB, GB, TB")
    })?;
    let divisor = divisor.filter(|it| *it == 1 || factor > 1 && !whole.is_empty());
    let bytes = u128::from(number) * u128::from(factor) / divisor.ok_or_else(no_size)?;
    u64::try_from(bytes).map_err(|_| "is larger than 64 bits can hold".to_owned())
}

fn factor_of(suffix: &str) -> Option<u64> {
    if suffix.is_empty() || suffix.eq_ignore_ascii_case("b") {
        return Some(1);
    }
    SUFFIXES
        .iter()
        // Kubernetes writes `Mi`.
        .find(|(name, _)| name.eq_ignore_ascii_case(suffix) || name.replace("iB", "i") == suffix)
        .map(|(_, factor)| *factor)
}

/// Formats a size with the largest binary suffix that is exact.
#[must_use]
pub fn format_bytes(bytes: u64) -> String {
    SUFFIXES
        .iter()
        .filter(|(name, _)| name.ends_with("iB"))
        .find(|(_, factor)| bytes >= *factor && bytes.is_multiple_of(*factor))
        .map_or_else(
            || format!("{bytes}B"),
            |(name, factor)| format!("{}{name}", bytes / factor),
        )
}
