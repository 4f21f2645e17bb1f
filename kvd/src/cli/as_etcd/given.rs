//! The values of etcd's flags, read as Go reads them.

use std::collections::BTreeMap;
use std::env::VarError;
use std::ffi::OsString;
use std::fmt::Display;
use std::time::Duration;

use kvd_etcd::profile::Password;

use super::flags::{self, Treatment};
use super::refusal;
use crate::exit::{ExitCode, Failure};

/// An empty value means the default. For these flags etcd admits nobody instead.
const NEVER_EMPTY: [&str; 4] = [
    "host-whitelist",
    "listen-client-urls",
    "client-cert-allowed-hostname",
    "auth-token",
];

#[derive(Default)]
pub(super) struct Given {
    values: BTreeMap<&'static str, Value>,
    pub(super) root_password: Option<Password>,
    /// They wait for the log, which the flags configure.
    pub(super) warnings: Vec<String>,
}

struct Value {
    text: String,
    /// The flag, variable or key as the user wrote it.
    origin: String,
}

impl Given {
    pub(super) fn of_words(words: &[OsString]) -> Result<Given, Failure> {
        let usage = |what: String| {
            Failure::new(ExitCode::Usage, what).with_help("kvd etcd --help lists the flags")
        };
        let mut words = words.iter().map(|it| {
            it.to_str()
                .ok_or_else(|| usage(format!("{it:?} is not UTF-8")))
        });
        let mut given = Given::default();
        while let Some(word) = words.next().transpose()? {
            let (spelling, value) = word
                .split_once('=')
                .map_or((word, None), |(it, value)| (it, Some(value)));
            let name = spelling.strip_prefix("--").or(spelling.strip_prefix('-'));
            let flag = name
                .and_then(flags::find)
                .ok_or_else(|| usage(format!("{spelling:?} is not a flag of etcd")))?;
            let text = match value {
                Some(text) => text,
                None if flag.is_switch => "true",
                None => words
                    .next()
                    .ok_or_else(|| usage(format!("{spelling} needs a value")))??,
            };
            given.set(flag.name, text, spelling);
        }
        Ok(given)
    }

    /// `reads_files`: `NAME_FILE` stands for `NAME`, as in Bitnami's image.
    pub(super) fn add_variables(&mut self, reads_files: bool) -> Result<(), Failure> {
        let read = if reads_files {
            variable_or_file
        } else {
            variable
        };
        for flag in flags::all() {
            for prefix in ["ETCD", "ETCD_EXPERIMENTAL"] {
                let name = format!("{prefix}_{}", flag.name.to_uppercase().replace('-', "_"));
                let Some(text) = read(&name)? else { continue };
                if let Some(other) = self.values.get(flag.name) {
                    return Err(refusal(format!(
                        "{name} and {} are both set; remove one",
                        other.origin
                    )));
                }
                self.set(flag.name, &text, &name);
            }
        }
        Ok(())
    }

    pub(super) fn set(&mut self, name: &'static str, text: &str, origin: &str) {
        let (text, origin) = (text.to_owned(), origin.to_owned());
        self.values.insert(name, Value { text, origin });
    }

    /// The name of this member.
    pub(super) fn name(&self) -> &str {
        self.text("name").unwrap_or("default")
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    pub(super) fn check_refused(&self) -> Result<(), Failure> {
        for flag in flags::all().filter(|it| it.treatment == Treatment::Refused) {
            let is_used = match flag.is_switch {
                true => self.is_on(flag.name)?,
                false => self
                    .text(flag.name)
                    .is_some_and(|it| !matches!(it, "off" | "false")),
            };
            if is_used {
                return Err(self
                    .wrong(flag.name, "is not supported")
                    .with_help(flag.note));
            }
        }
        match NEVER_EMPTY
            .iter()
            .find(|it| self.has(it) && self.list(it).is_empty())
        {
            Some(name) => Err(self.wrong(name, "is empty; give it a value, or remove it")),
            None => Ok(()),
        }
    }

    pub(super) fn log_notes(&self) {
        for flag in flags::all()
            .filter(|it| it.treatment == Treatment::Ignored && self.text(it.name).is_some())
        {
            tracing::info!("{} is ignored. {}", self.origin(flag.name), flag.note);
        }
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }

    pub(super) fn origin(&self, name: &str) -> String {
        self.values
            .get(name)
            .map_or_else(|| format!("--{name}"), |it| it.origin.clone())
    }

    /// `why` is a sentence without its subject.
    pub(super) fn wrong(&self, name: &str, why: impl Display) -> Failure {
        refusal(format!("{} {why}", self.origin(name)))
    }

    /// `None` if it is missing or empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        debug_assert!(flags::find(name).is_some(), "{name}");
        Some(self.values.get(name)?.text.as_str()).filter(|it| !it.is_empty())
    }

    pub(super) fn list(&self, name: &str) -> Vec<String> {
        let parts = self
            .text(name)
            .unwrap_or_default()
            .split(',')
            .map(str::trim);
        parts
            .filter(|it| !it.is_empty())
            .map(str::to_owned)
            .collect()
    }

    pub(super) fn is_on(&self, name: &str) -> Result<bool, Failure> {
        match self
            .values
            .get(name)
            .map(|it| it.text.to_lowercase())
            .as_deref()
        {
            Some("1" | "t" | "true") => Ok(true),
            Some("0" | "f" | "false") | None => Ok(false),
            Some(other) => Err(self.wrong(name, format!("must be true or false, not {other:?}"))),
        }
    }

    pub(super) fn parse<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Failure> {
        let parse = |text| {
            parse(text).ok_or_else(|| self.wrong(name, format!("must be {expected}, not {text:?}")))
        };
        self.text(name).map(parse).transpose()
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, Failure> {
        self.parse(name, "a whole number", |text| text.parse().ok())
    }

    pub(super) fn one_of(
        &self,
        name: &str,
        choices: &[&'static str],
    ) -> Result<Option<&'static str>, Failure> {
        self.parse(name, &choices.join(" or "), |text| {
            choices
                .iter()
                .copied()
                .find(|it| it.eq_ignore_ascii_case(text))
        })
    }
}

/// A duration such as `1h30m`, within the range that Go has.
pub(super) fn duration(text: &str) -> Option<Duration> {
    humantime::parse_duration(text)
        .ok()
        .filter(|it| i64::try_from(it.as_nanos()).is_ok())
}

/// `None` if it is missing or empty.
pub(super) fn variable(name: &str) -> Result<Option<String>, Failure> {
    match std::env::var(name) {
        Err(VarError::NotUnicode(_)) => Err(refusal(format!("{name} is not UTF-8"))),
        found => Ok(found.ok().filter(|it| !it.is_empty())),
    }
}

/// The content of the file in `NAME_FILE` without its final newlines, or else the variable.
pub(super) fn variable_or_file(name: &str) -> Result<Option<String>, Failure> {
    let Some(file) = variable(&format!("{name}_FILE"))? else {
        return variable(name);
    };
    let text = std::fs::read_to_string(file)
        .map_err(|error| refusal(format!("{name}_FILE cannot be read: {error}")))?;
    match text.trim_end_matches('\n') {
        "" => Err(refusal(format!("{name}_FILE names an empty file"))),
        text => Ok(Some(text.to_owned())),
    }
}
