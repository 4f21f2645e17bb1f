//! What the user asked for. The next step after a failure depends on it.

use std::path::{Path, PathBuf};

use kvd_client::node_dir::config_file;

use crate::cli::commands::{Command, ConfigCommand};

/// A command, with the paths that advice refers to.
#[derive(Debug)]
pub(crate) enum Task {
    /// `kvd join`; a token has no file.
    Join {
        bundle: Option<PathBuf>,
        dir: Option<PathBuf>,
    },
    /// `kvd run`, `kvd config check` and `kvd config show`.
    Node {
        config: PathBuf,
    },
    Restore {
        backup: PathBuf,
    },
    /// `kvd demo` and `kvd dev`.
    Demo {
        script: Option<PathBuf>,
    },
    Wal,
    Recover,
    Other,
}

impl Task {
    pub(crate) fn of(command: &Command) -> Task {
        match command {
            Command::Join(args) => Task::Join {
                bundle: (!args.token).then(|| args.bundle.clone()),
                dir: args.dir.clone(),
            },
            Command::Run { node, .. }
            | Command::Config(ConfigCommand::Check(node) | ConfigCommand::Show(node)) => {
                Task::Node {
                    config: config_file(node.path()),
                }
            }
            Command::Restore(args) => Task::Restore {
                backup: args.file.clone(),
            },
            Command::Demo(args) => Task::Demo {
                script: args.script.clone(),
            },
            Command::Dev(_) => Task::Demo { script: None },
            Command::Wal(_) => Task::Wal,
            Command::Recover(_) => Task::Recover,
            Command::Config(ConfigCommand::Default)
            | Command::Etcd { .. }
            | Command::Version
            | Command::Secret { .. }
            | Command::Install
            | Command::Completions { .. }
            | Command::Man { .. }
            | Command::Help { .. } => Task::Other,
        }
    }

    /// Whether `file` is the one that the user named for the command to read.
    pub(super) fn reads(&self, file: &Path) -> bool {
        self.input().is_some_and(|(_, input)| input == file)
    }

    /// That file in words: "the bundle n1.kvd".
    pub(super) fn describe_input(&self) -> String {
        let words = |(noun, file): (&str, &Path)| format!("the {noun} {}", file.display());
        self.input().map(words).unwrap_or_default()
    }

    fn input(&self) -> Option<(&'static str, &Path)> {
        match self {
            Task::Join { bundle, .. } => Some(("bundle", bundle.as_deref()?)),
            Task::Node { config } => Some(("configuration", config)),
            Task::Restore { backup } => Some(("backup", backup)),
            Task::Demo { script } => Some(("script", script.as_deref()?)),
            Task::Wal | Task::Recover | Task::Other => None,
        }
    }
}
