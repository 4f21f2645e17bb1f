//! The values of etcd's flags, read as Go reads them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::env::VarError;
use std::ffi::OsString;
use std::fmt::Display;
use std::io::ErrorKind;
use std::time::Duration;

use kvd_client::text::escape::printable;
use kvd_etcd::profile::Password;

use super::flags::{self, Treatment};
use super::refusal;
use crate::exit::{ExitCode, Failure};

/// An empty value means the default. For these flags etcd admits nobody instead.
const NEVER_EMPTY: [&str; 6] = [
    "host-whitelist",
    "listen-client-urls",
    "client-cert-allowed-hostname",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "auth-token",
];

#[derive(Default)]
pub(super) struct Given {
    values: BTreeMap<&'static str, Value>,
    pub(super) root_password: Option<Password>,
    /// The common names that clients may have. Only a file can give them.
    pub(super) client_names: Vec<String>,
    pub(super) is_of_file: bool,
    pub(super) is_dry_run: bool,
    /// What refuses a first start. See `mistakes.rs`.
    pub(super) mistakes: Vec<Failure>,
    /// They wait for the log, which the flags configure, or for the report of a dry run.
    warnings: RefCell<Vec<String>>,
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
        // Whoever sets it expects that nothing changes.
        if variable("ETCD_DRY_RUN")?.is_some_and(|text| !says_no(&text)) {
            return Err(refusal(
                "ETCD_DRY_RUN is set, but only the flag --dry-run exists",
            ));
        }
        let mut given = Given::default();
        while let Some(word) = words.next().transpose()? {
            let (spelling, value) = word
                .split_once('=')
                .map_or((word, None), |(it, value)| (it, Some(value)));
            let name = spelling.strip_prefix("--").or(spelling.strip_prefix('-'));
            if name == Some("dry-run") {
                let is_on = value.map_or(Some(true), switch);
                given.is_dry_run =
                    is_on.ok_or_else(|| usage(format!("{spelling} must be true or false")))?;
                continue;
            }
            if matches!(word, "gateway" | "grpc-proxy") {
                return Err(usage(format!(
                    "`etcd {word}` needs etcd's own program, which also works in front of kvd"
                )));
            }
            let flag = name
                .map(flags::present_name)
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
        let by_flags: Vec<_> = self.values.keys().copied().collect();
        for (flag, name) in flags::variables() {
            let Some(text) = read(&name)? else { continue };
            // A line for several releases of etcd has a variable and its experimental twin.
            if let Some(other) = self.values.get(flag)
                && (other.text != text || by_flags.contains(&flag))
            {
                return Err(refusal(format!(
                    "{name} and {} are both set; remove one",
                    other.origin
                )));
            }
            self.set(flag, &text, &name);
        }
        Ok(())
    }

    /// A file takes the place of these flags, and of all variables. The log names each of them.
    pub(super) fn replace_by(self, mut of_file: Given, file: &str) -> Given {
        of_file.is_of_file = true;
        of_file.is_dry_run = self.is_dry_run;
        let flags = self
            .values
            .into_iter()
            .map(|(flag, value)| (flag, value.origin));
        // Bitnami's image reads NAME_FILE in place of NAME.
        let variables = flags::variables()
            .flat_map(|(flag, name)| [(flag, format!("{name}_FILE")), (flag, name)])
            .filter(|(_, name)| std::env::var_os(name).is_some_and(|value| !value.is_empty()));
        for (flag, origin) in flags.chain(variables) {
            if flag != "config-file" {
                of_file.warn(displaced(&origin, file));
            }
        }
        of_file
    }

    /// Takes back the warning of [`Given::replace_by`] about a variable that counts all the same.
    pub(super) fn exempt(&mut self, variable: &str, file: &str) {
        let warnings = [variable, &format!("{variable}_FILE")].map(|name| displaced(name, file));
        self.warnings
            .get_mut()
            .retain(|warning| !warnings.contains(warning));
    }

    pub(super) fn warn(&self, warning: impl Into<String>) {
        self.warnings.borrow_mut().push(warning.into());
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

    /// Whether it is given without a value.
    pub(super) fn is_empty(&self, name: &str) -> bool {
        self.has(name) && self.list(name).is_empty()
    }

    pub(super) fn empty(&self, name: &str) -> Failure {
        self.wrong(name, "is empty; give it a value, or remove it")
    }

    pub(super) fn check_refused(&self) -> Result<(), Failure> {
        for flag in flags::all().filter(|it| it.treatment == Treatment::Refused) {
            let is_used = if flag.is_switch {
                self.is_on(flag.name)?
            } else {
                self.text(flag.name)
                    .is_some_and(|it| !matches!(it, "off" | "false"))
            };
            if is_used {
                return Err(self
                    .wrong(flag.name, "is not supported")
                    .with_help(flag.note));
            }
        }
        match NEVER_EMPTY.iter().find(|name| self.is_empty(name)) {
            Some(name) => Err(self.empty(name)),
            None => Ok(()),
        }
    }

    /// A line for each given flag that is ignored.
    fn ignored(&self) -> impl Iterator<Item = String> {
        flags::all()
            .filter(|flag| flag.treatment == Treatment::Ignored && self.text(flag.name).is_some())
            .map(|flag| format!("{} is ignored. {}", self.origin(flag.name), flag.note))
    }

    pub(super) fn log_notes(&self) {
        for line in self.ignored() {
            tracing::info!("{line}");
        }
        for warning in self.warnings.borrow().iter() {
            tracing::warn!("{warning}");
        }
    }

    /// The part of a dry run's report that names each flag that does not hold as in etcd.
    pub(super) fn describe_notes(&self) -> String {
        let different = flags::all()
            .filter(|flag| flags::DIFFERENT.contains(&flag.name) && self.text(flag.name).is_some())
            .map(|flag| format!("{} differs. {}", self.origin(flag.name), flag.note));
        let warnings = self.warnings.borrow().clone();
        let notes = self.ignored().chain(different).chain(warnings);
        let lines: String = notes
            .map(|note| format!("  - {}\n", printable(note.as_bytes())))
            .collect();
        if lines.is_empty() {
            return lines;
        }
        format!("\nNotes on the flags:\n{lines}")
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
        let Some(Value { text, .. }) = self.values.get(name) else {
            return Ok(false);
        };
        switch(text).ok_or_else(|| self.wrong(name, format!("must be true or false, not {text:?}")))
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
        self.parse(name, "a whole number", number)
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

/// Whether it is false to Go or to YAML 1.1.
pub(super) fn says_no(text: &str) -> bool {
    switch(text) == Some(false) || ["n", "no", "off"].contains(&text.to_lowercase().as_str())
}

fn switch(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" => Some(false),
        _ => None,
    }
}

fn displaced(origin: &str, file: &str) -> String {
    format!("{origin} has no effect, because {file} replaces all flags and variables")
}

/// Go and YAML 1.1 both allow underscores between the digits.
pub(super) fn number(text: &str) -> Option<u64> {
    text.replace('_', "").parse().ok()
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

/// The content of the file in `NAME_FILE`, or else the variable. As in a shell, the content loses
/// its zero bytes and its final newlines.
pub(super) fn variable_or_file(name: &str) -> Result<Option<String>, Failure> {
    let Some(file) = variable(&format!("{name}_FILE"))? else {
        return variable(name);
    };
    let text = std::fs::read_to_string(file).map_err(|error| match error.kind() {
        ErrorKind::InvalidData => refusal(format!("{name}_FILE names a file that is not UTF-8")),
        _ => refusal(format!("{name}_FILE cannot be read: {error}")).caused_by(&error),
    })?;
    match text.replace('\0', "").trim_end_matches('\n') {
        "" => Err(refusal(format!("{name}_FILE names an empty file"))),
        text => Ok(Some(text.to_owned())),
    }
}
