//! Parses and formats sizes like `64MiB` and durations like `50ms`.

pub use kvd_client::text::duration::{format_duration, parse_duration};
pub use kvd_client::text::size::{format_bytes, parse_bytes};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_with_and_without_units() {
        assert_eq!(parse_bytes("64MiB"), Ok(64 << 20));
        assert_eq!(parse_bytes("1536 KiB"), Ok(1536 << 10));
        assert_eq!(parse_bytes("1_000"), Ok(1000));
        assert_eq!(parse_bytes("5mb"), Ok(5_000_000));
        assert_eq!(parse_bytes("512Mi"), Ok(512 << 20));
        assert_eq!(parse_bytes("7B"), Ok(7));
        assert!(parse_bytes("").is_err());
        assert!(parse_bytes("-1").is_err());
        assert_eq!(parse_bytes("1.5Gi"), Ok(1536 << 20));
        assert!(parse_bytes("1.5").is_err() && parse_bytes("1.2.3MB").is_err());
        assert!(parse_bytes("12parsecs").is_err());
        assert!(parse_bytes("99999999TiB").is_err());
    }

    #[test]
    fn a_formatted_size_reads_back_as_itself() {
        for bytes in [
            0,
            1,
            1023,
            1024,
            1536,
            1 << 20,
            (1 << 20) + 1,
            3 << 30,
            u64::MAX,
        ] {
            assert_eq!(parse_bytes(&format_bytes(bytes)), Ok(bytes));
        }
        assert_eq!(format_bytes(1536 << 10), "1536KiB");
        assert_eq!(format_bytes(1 << 30), "1GiB");
    }
}
