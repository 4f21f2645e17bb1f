//! What is known about a file before its first byte is read: its name and the user's options.

use std::path::Path;

use bytes::Bytes;

use super::error::InputError;
use crate::cli::{ImportFormat, ReadingArgs, TextEncoding, Treatment, TreeFormat};

/// Options for reading a file.
#[derive(Clone, Debug, Default)]
pub(super) struct ReadOptions {
    pub(super) given: ReadingArgs,
    /// The format that the file's name stands for; `None` without an extension.
    pub(super) format_by_name: Option<ImportFormat>,
    /// The input is read only once, and its pairs are written before its end is known.
    pub(super) is_pipe: bool,
    /// It is put before each key.
    pub(super) prefix: Bytes,
}

impl ReadOptions {
    /// The format that the user gave; `--delimiter` means CSV.
    pub(super) fn format(&self) -> Option<ImportFormat> {
        let by_delimiter = self.given.delimiter.map(|_| ImportFormat::Csv);
        self.given.format.or(by_delimiter)
    }

    pub(super) fn key_name(&self) -> &str {
        self.given.key_column.as_deref().unwrap_or("key")
    }

    pub(super) fn value_name(&self) -> &str {
        self.given.value_column.as_deref().unwrap_or("value")
    }

    pub(super) fn names_columns(&self) -> bool {
        self.given.key_column.is_some() || self.given.value_column.is_some()
    }

    /// What becomes of a carriage return at the end of a line of TSV, if the user said so.
    pub(super) fn carriage_returns(&self) -> Option<Treatment> {
        let by_raw =
            self.given.raw && self.format().or(self.format_by_name) != Some(ImportFormat::Env);
        let by_raw = by_raw.then_some(Treatment::Keep);
        self.given.carriage_returns.or(by_raw)
    }

    /// Whether lines may have bytes that are not UTF-8.
    pub(super) fn takes_any_bytes(&self) -> bool {
        match self.given.encoding {
            Some(encoding) => encoding == TextEncoding::Bytes,
            None => self.given.raw,
        }
    }

    /// Refuses one column for both keys and values, as `--key-column value` alone gives.
    pub(super) fn check_columns(&self) -> Result<(), InputError> {
        let name = self.key_name();
        if is_named(name.as_bytes(), self.value_name()) {
            let why = format!("keys and values would both come from the column {name}");
            let help = "--key-column and --value-column name two different columns";
            return Err(InputError::new(why).with_help(help));
        }
        Ok(())
    }

    /// Refuses an option that has no meaning in this format.
    pub(super) fn check(&self, format: ImportFormat) -> Result<(), InputError> {
        use ImportFormat::{Csv, Env, Json, Jsonl, Tsv};
        let given = &self.given;
        let records = &[Tsv, Csv, Json, Jsonl];
        let options: [(&str, bool, &[ImportFormat]); 10] = [
            ("--base64", given.base64, &[Json, Jsonl]),
            ("--raw", given.raw, &[Tsv, Env, Json, Jsonl]),
            ("--delimiter", given.delimiter.is_some(), &[Csv]),
            ("--key-column", given.key_column.is_some(), records),
            ("--value-column", given.value_column.is_some(), records),
            ("--header", given.header, &[Tsv, Csv]),
            ("--no-header", given.no_header, &[Tsv, Csv]),
            ("--spaces", given.spaces.is_some(), &[Tsv, Csv]),
            (
                "--carriage-returns",
                given.carriage_returns.is_some(),
                &[Tsv],
            ),
            ("--apostrophes", given.apostrophes.is_some(), &[Csv]),
        ];
        for (option, is_given, formats) in options {
            if is_given && !formats.contains(&format) {
                let names: Vec<&str> = formats.iter().map(|format| format.name()).collect();
                let (names, format) = (names.join(" or "), format.name());
                let why = format!("{option} is for {names}, and the file is read as {format}");
                return Err(InputError::new(why));
            }
        }
        Ok(())
    }
}

/// The format that the name of a file stands for.
pub(super) fn format_by_name(file: &Path) -> Option<ImportFormat> {
    let name = file.file_name()?.to_string_lossy().to_ascii_lowercase();
    let (_, extension) = name.rsplit_once('.')?;
    Some(match extension {
        "csv" => ImportFormat::Csv,
        "json" => ImportFormat::Json,
        "jsonl" | "ndjson" => ImportFormat::Jsonl,
        _ if TreeFormat::of_name(Path::new(&name)) == Some(TreeFormat::Env) => ImportFormat::Env,
        _ => ImportFormat::Tsv,
    })
}

/// Whether a column or field has this name. Case and the spaces around it do not count.
pub(super) fn is_named(text: &[u8], name: &str) -> bool {
    fn lower(text: &str) -> impl Iterator<Item = char> {
        text.trim().chars().flat_map(char::to_lowercase)
    }
    text == name.as_bytes() || str::from_utf8(text).is_ok_and(|text| lower(text).eq(lower(name)))
}
