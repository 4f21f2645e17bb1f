//! Runs `kvctl` again with the global options of a command line, for the shell and for completion.

use std::ffi::{OsStr, OsString};
use std::io;
use std::process::Command;

use clap::CommandFactory as _;
use clap::parser::ValueSource;
use rustix::process::Signal;

use crate::arguments::{overrides_context, socket_in};
use crate::cli::Cli;
use crate::job::tied;

/// Set if `KVCTL_ENDPOINTS` stands for an option, and so overrides `KVCTL_CONTEXT`.
pub(crate) const TYPED_ENDPOINTS: &str = "KVCTL_TYPED_ENDPOINTS";

/// Global options as environment variables, so that the options of a command override them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inherited(Vec<(OsString, OsString)>);

impl Inherited {
    /// Adds the global options of a command line, which may be incomplete.
    pub(crate) fn with(mut self, words: impl IntoIterator<Item = OsString>) -> Inherited {
        let mut root = Cli::command().ignore_errors(true);
        let Ok(matches) = root.try_get_matches_from_mut(words) else {
            return self;
        };
        for arg in root.get_arguments() {
            let id = arg.get_id().as_str();
            if let Some(name) = arg.get_env()
                && matches.value_source(id) == Some(ValueSource::CommandLine)
            {
                let values: Vec<&OsStr> = matches.get_raw(id).into_iter().flatten().collect();
                if !values.iter().all(|value| value.is_empty()) {
                    self.0.push((name.to_owned(), values.join(OsStr::new(","))));
                }
            }
        }
        // `--data-dir` has no variable of its own.
        if let Some(dirs) = matches.get_raw("dirs") {
            let sockets: Vec<String> = dirs.map(|dir| socket_in(dir.as_ref())).collect();
            self.0
                .push(("KVCTL_ENDPOINTS".into(), sockets.join(",").into()));
        }
        if overrides_context(&matches, false) {
            self.0.push((TYPED_ENDPOINTS.into(), "1".into()));
        }
        self
    }

    /// This program, without arguments. It gets TERM when this process ends.
    pub(crate) fn kvctl(&self) -> io::Result<Command> {
        let words = tied::command(Signal::TERM, &[std::env::current_exe()?.into()]);
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).envs(self.0.iter().cloned());
        Ok(command)
    }
}
