//! The next step after a failure. Pure.

use std::io::ErrorKind;
use std::path::Path;

use crate::exit::{ExitCode, Failure};

use super::Task;

/// The next step after the problems of a configuration were shown.
pub(crate) const CORRECT_SETTINGS: &str =
    "correct what is shown above; kvd config default explains every setting";

const NODE_DIRECTORY: &str = "give a node's directory, as kvd join --dir makes it, or its data \
    directory: node.data in kvd.toml, by default /var/lib/kvd";

/// The most specific advice that is known. `cause` is the error of a system call, if one failed.
pub(super) fn next_step(
    failure: &Failure,
    cause: Option<ErrorKind>,
    task: &Task,
) -> Option<String> {
    if let Some(advice) = for_second_join(failure, task).or_else(|| failure.help.clone()) {
        return Some(advice);
    }
    let of_cause = cause.and_then(|cause| for_cause(failure, cause, task));
    let input = failure.file.as_deref().filter(|file| task.reads(file));
    let of_input = || input.and_then(|file| for_input(file, failure.code, cause, task));
    let general = || for_task(failure.code, cause, task).or_else(|| for_code(failure.code, cause));
    let advice = of_cause.map(str::to_owned).or_else(of_input);
    advice.or_else(|| general().map(str::to_owned))
}

/// Most who join twice only want to start their node.
fn for_second_join(failure: &Failure, task: &Task) -> Option<String> {
    let Task::Join { dir, .. } = task else {
        return None;
    };
    let for_new_node = failure.help.as_ref();
    let for_new_node = for_new_node.filter(|_| failure.code == ExitCode::NoIdentity)?;
    let start = match dir {
        Some(dir) => format!("kvd run {}", dir.display()),
        None => "systemctl start kvd".to_owned(),
    };
    Some(format!(
        "{start} starts the node that is there; {for_new_node}"
    ))
}

fn for_cause(failure: &Failure, cause: ErrorKind, task: &Task) -> Option<&'static str> {
    let is_http = failure.is_of_http_port;
    let is_input = failure.file.as_deref().is_some_and(|file| task.reads(file));
    Some(match (cause, task) {
        (ErrorKind::PermissionDenied, Task::Join { dir: None, .. }) if !is_input => {
            "run it with sudo, or keep the node in a directory of your own with --dir DIR"
        }
        (ErrorKind::PermissionDenied, Task::Join { .. } | Task::Restore { .. }) if !is_input => {
            "choose a --dir that you may write to"
        }
        (ErrorKind::PermissionDenied, _) if failure.file.is_some() => {
            "run it as the owner of the file; the files of the service need sudo -u kvd"
        }
        (ErrorKind::PermissionDenied, Task::Node { .. }) => {
            "ports below 1024 and sockets in /run need privileges: start the service, or change \
             node.listen, http.listen or node.socket"
        }
        (ErrorKind::AddrInUse, Task::Node { .. }) if is_http => {
            "stop the program that has the port (ss -lntp shows it), or change http.listen"
        }
        (ErrorKind::AddrInUse, Task::Node { .. }) => {
            "stop the program that has the port (ss -lnup shows it), or change node.listen"
        }
        (ErrorKind::AddrInUse, _) => "stop the program that has the port (ss -lntup shows it)",
        (ErrorKind::AddrNotAvailable, Task::Node { .. }) if is_http => {
            "set http.listen to an address of this machine (ip address lists them)"
        }
        (ErrorKind::AddrNotAvailable, Task::Node { .. }) => {
            "set node.listen to an address of this machine (ip address lists them)"
        }
        (ErrorKind::StorageFull | ErrorKind::QuotaExceeded, _) => {
            "free some space on that disk, and run the command again"
        }
        (ErrorKind::ReadOnlyFilesystem, _) => "use a directory on a disk that can be written",
        _ => return None,
    })
}

/// The file that the user named is missing, or is not what the command needs.
fn for_input(file: &Path, code: ExitCode, cause: Option<ErrorKind>, task: &Task) -> Option<String> {
    let name = file.display();
    let ending = file.extension().and_then(|it| it.to_str());
    let advice = match (task, ending) {
        _ if code == ExitCode::FormatNewer => return None,
        (Task::Join { .. }, _) if code == ExitCode::Permissions => {
            "check who may have read it, change its mode, and join again"
        }
        (Task::Node { .. } | Task::Restore { .. }, Some("kvd")) => {
            return Some(format!("a .kvd file is a node's bundle: kvd join {name}"));
        }
        (Task::Node { .. } | Task::Join { .. }, Some("kvdbackup")) => {
            "a .kvdbackup file is a backup: kvd restore makes a new cluster and its bundles from it"
        }
        (Task::Join { .. }, _) => {
            "give this node's bundle, NODE.kvd: kvctl init writes one for each node of a new \
             cluster, and kvctl member add for a further node"
        }
        (Task::Node { .. }, _) if cause.is_none() => CORRECT_SETTINGS,
        (Task::Node { .. }, _) => {
            "give a configuration file or a node's directory; kvd join BUNDLE makes a \
             node, and kvd dev runs one without a configuration"
        }
        (Task::Restore { .. }, _) => {
            "give a complete backup, as kvctl backup save writes it; kvctl backup inspect FILE \
             checks one"
        }
        (Task::Demo { .. }, _) => "--script takes a file with one command of the demo in each line",
        (Task::Wal | Task::Recover | Task::Other, _) => return None,
    };
    Some(advice.to_owned())
}

fn for_task(code: ExitCode, cause: Option<ErrorKind>, task: &Task) -> Option<&'static str> {
    let is_wrong_path = is_wrong_path(cause);
    Some(match (task, code) {
        (Task::Wal, ExitCode::NoIdentity) => NODE_DIRECTORY,
        (Task::Wal | Task::Recover, _) if is_wrong_path => NODE_DIRECTORY,
        (Task::Wal, ExitCode::DataDamaged) => {
            "a running node repairs its log from the other members: kvctl check scrub"
        }
        (Task::Recover, ExitCode::Usage) => "kvd help recover explains the commands",
        (Task::Restore { .. }, ExitCode::Usage) => "kvd help restore shows an example",
        (Task::Join { bundle: None, .. }, ExitCode::Configuration) => {
            "copy the whole token again; kvctl member add --token makes a new one"
        }
        (
            Task::Join {
                bundle: Some(_), ..
            },
            ExitCode::Configuration,
        ) => "kvd help join shows what the command takes",
        (Task::Join { dir: Some(_), .. } | Task::Restore { .. }, _) if is_wrong_path => {
            "--dir takes a directory that exists or can be made"
        }
        (Task::Demo { .. }, _) if is_wrong_path => {
            "check the path; --data-dir takes a new or empty directory, or that of an earlier run"
        }
        (Task::Demo { .. }, ExitCode::ScriptFailed) => "echo help | kvd demo lists the commands",
        (Task::Demo { .. }, ExitCode::DirectoryInUse) => {
            "stop the other kvd, or choose another --data-dir"
        }
        (Task::Node { .. }, _) if is_wrong_path || code == ExitCode::Configuration => {
            "compare the files with the paths and names that kvd config show prints"
        }
        _ => return None,
    })
}

fn for_code(code: ExitCode, cause: Option<ErrorKind>) -> Option<&'static str> {
    Some(match code {
        _ if is_wrong_path(cause) => "check the path",
        ExitCode::DirectoryInUse => {
            "a node runs on it already: kvctl status shows the cluster; stop that node before you \
             start another one here"
        }
        ExitCode::FormatNewer => "install the newer release of kvd that wrote it",
        ExitCode::DataDamaged => {
            "keep the directory for inspection, and put a new node in its place: kvctl member replace"
        }
        ExitCode::NoIdentity => "check that the directory belongs to this node: node.data",
        ExitCode::StorageIo if cause.is_some() => "check the disk; dmesg shows its errors",
        ExitCode::Clean
        | ExitCode::ScriptFailed
        | ExitCode::Usage
        | ExitCode::MachineFailed
        | ExitCode::CannotStart
        | ExitCode::StorageIo
        | ExitCode::Permissions
        | ExitCode::Configuration => return None,
    })
}

fn is_wrong_path(cause: Option<ErrorKind>) -> bool {
    use ErrorKind::{AlreadyExists, IsADirectory, NotADirectory, NotFound};
    matches!(
        cause,
        Some(NotFound | NotADirectory | IsADirectory | AlreadyExists)
    )
}
