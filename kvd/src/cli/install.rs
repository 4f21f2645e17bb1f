//! `kvd install`: sets up the systemd service on a machine that has only the programs.
//!
//! The programs are copied, because the unit hides home directories, where `cargo install` puts
//! them. The other files are those of `deploy`.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::exit::{ExitCode, Failure};
use kvd_client::durable_file;

/// Where the Debian package has the programs, and where this command puts them.
const PACKAGED: &str = "/usr/bin/";
const LOCAL: &str = "/usr/local/bin/";

/// The settings of `50-kvd.conf`, and their value there.
const BUFFERS: [&str; 2] = ["net.core.rmem_max", "net.core.wmem_max"];
const BUFFER_BYTES: u64 = 8 << 20;

const FILES: [(&str, &str); 4] = [
    (
        "/usr/local/lib/systemd/system/kvd.service",
        include_str!("install/kvd.service"),
    ),
    (
        "/usr/local/lib/sysusers.d/kvd.conf",
        include_str!("install/kvd.sysusers"),
    ),
    (
        "/usr/local/lib/tmpfiles.d/kvd.conf",
        include_str!("install/kvd.tmpfile"),
    ),
    (
        "/usr/local/lib/sysctl.d/50-kvd.conf",
        include_str!("install/50-kvd.conf"),
    ),
];

/// Installs or upgrades all files, and returns the report. A running node is not restarted.
pub(crate) fn run() -> Result<String, Failure> {
    check_machine()?;
    let mut report = String::from("Installed\n");
    for (file, content, mode) in contents()? {
        let made = file.parent().map_or(Ok(()), fs::create_dir_all);
        made.and_then(|()| durable_file::replace(&file, &content, mode))
            .map_err(|error| Failure::of(ExitCode::StorageIo, &error).in_file(&file))?;
        report.push_str(&format!("  {}\n", file.display()));
    }
    call("systemd-sysusers", &["kvd.conf"])?;
    call("systemd-tmpfiles", &["--create", "kvd.conf"])?;
    call("systemctl", &["daemon-reload"])?;
    // A container may not change these settings, and the node works without them.
    for setting in BUFFERS {
        if let Err(failure) = raise_buffer(setting) {
            tracing::warn!(
                setting,
                reason = failure.what,
                "the UDP buffers keep their size"
            );
        }
    }
    Ok(report + "Next: kvd join BUNDLE --start; after an upgrade: systemctl restart kvd\n")
}

/// Applies what the machine will have after its next boot, unless that is less than it has.
/// `deploy/postinst` does the same.
fn raise_buffer(setting: &str) -> Result<(), Failure> {
    let file = Path::new("/proc/sys").join(setting.replace('.', "/"));
    let failed = |error| Failure::storage(&file, &error);
    let read = || {
        let text = fs::read_to_string(&file)?;
        text.trim().parse::<u64>().map_err(io::Error::other)
    };
    let before = read().map_err(failed)?;
    if before >= BUFFER_BYTES {
        return Ok(());
    }
    call(
        "/lib/systemd/systemd-sysctl",
        &[&format!("--prefix={setting}")],
    )?;
    if read().map_err(failed)? < before {
        fs::write(&file, format!("{before}\n")).map_err(failed)?;
    }
    Ok(())
}

fn check_machine() -> Result<(), Failure> {
    let refuse =
        |what: &str, help: &str| Err(Failure::new(ExitCode::CannotStart, what).with_help(help));
    if !Path::new("/run/systemd/system").is_dir() {
        return refuse(
            "systemd does not run on this machine",
            "start a node with kvd run",
        );
    }
    if !rustix::process::geteuid().is_root() {
        return refuse(
            "only root can install a service",
            "run this command with sudo",
        );
    }
    if Path::new(PACKAGED).join("kvd").exists() {
        return refuse(
            "kvd is installed in /usr/bin already",
            "upgrade that installation, or remove it first",
        );
    }
    Ok(())
}

/// Path, content and mode of each file. All are read before the first one is written.
fn contents() -> Result<Vec<(PathBuf, Vec<u8>, u32)>, Failure> {
    let own = std::env::current_exe().map_err(|error| Failure::start("this program", &error))?;
    let mut files = Vec::new();
    for (name, from) in [("kvctl", own.with_file_name("kvctl")), ("kvd", own)] {
        let program = fs::read(&from).map_err(|error| {
            Failure::of(ExitCode::CannotStart, &error)
                .in_file(&from)
                .with_help("kvd and kvctl must be in the same directory")
        })?;
        files.push((Path::new(LOCAL).join(name), program, 0o755));
    }
    files.extend(
        FILES.map(|(file, text)| (file.into(), text.replace(PACKAGED, LOCAL).into(), 0o644)),
    );
    Ok(files)
}

fn call(program: &str, words: &[&str]) -> Result<(), Failure> {
    let status = Command::new(program).args(words).status();
    match status.map_err(|error| Failure::start(program, &error))? {
        status if status.success() => Ok(()),
        status => Err(Failure::new(
            ExitCode::CannotStart,
            format!("{program} failed with {status}"),
        )),
    }
}
