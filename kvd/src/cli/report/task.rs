//! What the user asked for. The next step after a failure depends on it.

use std::path::{Path, PathBuf};

use crate::cli::args::{ConfigVerb, Verb};
use kvd_client::node_dir::config_file;

use crate::cli::program::{AnyVerb, LaterVerb, Program};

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
    pub(crate) fn of(program: &Program) -> Task {
        match &program.command {
            AnyVerb::First(verb) => Task::of_verb(verb, program.is_token),
            AnyVerb::Later(LaterVerb::Restore(args)) => Task::Restore {
                backup: args.file.clone(),
            },
            AnyVerb::Later(LaterVerb::Recover(_)) => Task::Recover,
            AnyVerb::Later(_) => Task::Other,
        }
    }

    fn of_verb(verb: &Verb, is_token: bool) -> Task {
        let node = |path: &Path| Task::Node {
            config: config_file(path),
        };
        match verb {
            Verb::Join(args) => Task::Join {
                bundle: (!is_token).then(|| args.bundle.clone()),
                dir: args.dir.clone(),
            },
            Verb::Run(args) => node(&args.config),
            Verb::Config(args) => match &args.verb {
                ConfigVerb::Check(args) | ConfigVerb::Show(args) => node(&args.config),
                ConfigVerb::Default => Task::Other,
            },
            Verb::Demo(args) => Task::Demo {
                script: args.script.clone(),
            },
            Verb::Dev(_) => Task::Demo { script: None },
            Verb::Wal(_) => Task::Wal,
            Verb::Version => Task::Other,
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
