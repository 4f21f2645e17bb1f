//! A failure as a person at a terminal reads it: what happened, what is known, what to do next.
//! Pure.
//!
//! The log has the same failure in one line, whose text programs rely on.

mod advice;
mod task;

use std::io;
use std::path::Path;

use crate::exit::Failure;

pub(crate) use self::advice::CORRECT_SETTINGS;
pub(crate) use self::task::Task;

/// An error message in three parts.
#[derive(Debug)]
pub(crate) struct Report {
    /// What happened.
    what: String,
    /// What is known, one line each.
    known: Vec<String>,
    /// What to do next.
    help: Option<String>,
}

impl Report {
    pub(crate) fn of(failure: &Failure, task: &Task) -> Report {
        let system = failure.source.map(io::Error::from);
        let file = failure.file.as_deref();
        // The source gets a line of its own, so the first line does not repeat it.
        let repeated = system.as_ref().map(ToString::to_string);
        let what = match repeated.and_then(|text| failure.what.strip_suffix(&text)) {
            Some(context) => headline(context.trim_end_matches([':', ' ']), file, task),
            None => failure.what.clone(),
        };
        let help = advice::next_step(failure, system.map(|error| error.kind()), task);
        let file = file.map(|file| file.display().to_string());
        let file = file.filter(|file| !what.contains(file));
        let known = [
            failure.source.map(|source| source.desc().to_lowercase()),
            file.map(|file| format!("in {file}")),
            failure.offset.map(|offset| format!("at byte {offset}")),
            failure.index.map(|index| format!("at log entry {index}")),
        ];
        Report {
            known: known.into_iter().flatten().collect(),
            what,
            help,
        }
    }

    /// The message as it is printed, without the end of its last line.
    pub(crate) fn render(&self, colour: bool) -> String {
        let (red, cyan, off) = if colour {
            ("\x1b[1;31m", "\x1b[1;36m", "\x1b[0m")
        } else {
            ("", "", "")
        };
        let mut lines = vec![format!("{red}error:{off} {}", printable(&self.what))];
        lines.extend(self.known.iter().map(|it| format!("  {}", printable(it))));
        let help = self.help.as_deref().map(printable);
        lines.extend(help.map(|help| format!("{cyan}help:{off} {help}")));
        lines.join("\n")
    }
}

/// What could not be done. Some messages only name the file, or not even that.
fn headline(context: &str, file: Option<&Path>, task: &Task) -> String {
    match file {
        Some(file) if task.reads(file) => format!("cannot read {}", task.describe_input()),
        Some(file) if context.is_empty() || Path::new(context) == file => {
            format!("cannot use {}", file.display())
        }
        // The log names the call and the file: "sync log/segment-1".
        Some(file)
            if context
                .split_once(' ')
                .is_some_and(|(_, it)| Path::new(it) == file) =>
        {
            format!("{context} failed")
        }
        None if context.is_empty() => "a call of the system failed".to_owned(),
        Some(_) | None => context.to_owned(),
    }
}

/// Names of files are chosen by people, so their control characters must not reach the terminal.
fn printable(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '\n' => " ".to_owned(),
        _ if letter.is_control() => letter.escape_default().to_string(),
        _ => letter.to_string(),
    });
    escaped.collect()
}

#[cfg(test)]
mod tests {
    use crate::exit::ExitCode;
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn a_join_without_the_permission_names_both_ways_out() {
        let task = Task::Join {
            bundle: Some("n1.kvd".into()),
            dir: None,
        };
        let failure = Failure::storage("/etc/kvd", &Errno::ACCESS.into());
        assert_eq!(
            Report::of(&failure, &task).render(false),
            "error: cannot use /etc/kvd\n  permission denied\n\
             help: run it with sudo, or keep the node in a directory of your own with --dir DIR"
        );
    }

    #[test]
    fn the_place_of_damage_is_told_in_words_and_names_stay_text() {
        let failure = Failure {
            offset: Some(4096),
            index: Some(17),
            ..Failure::new(ExitCode::DataDamaged, "bad checksum").in_file("/d/\x1b[2J")
        };
        let report = Report::of(&failure.with_help("replace it"), &Task::Other);
        assert_eq!(
            report.render(false),
            "error: bad checksum\n  in /d/\\u{1b}[2J\n  at byte 4096\n  at log entry 17\n\
             help: replace it"
        );
    }
}
