//! The machines of the documentation: `admin`, and the servers `n1`, `n2`... at 10.0.0.1 and up.
//! Each runs a real systemd in its own namespaces and cgroup. No packet leaves the test's network.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use kvd_tests::{
    Binaries, PATIENCE, Ran, Typed, eventually, keep_log, run_command, scratch_root, wait_for,
};
use tempfile::TempDir;
use test_tier::{Missing, need_programs, need_success};

use crate::machines::{Machines, need_network};
use crate::namespaces::with_namespaces;

const TOOLS: [&str; 5] = [
    "setpriv",
    "losetup",
    "mkfs.ext4",
    "systemctl",
    "/usr/lib/systemd/systemd",
];
const OWN_NAMESPACES: [&str; 8] = [
    "--mount",
    "--propagation=private",
    "--pid",
    "--fork",
    "--kill-child",
    "--cgroup",
    "--uts",
    "--ipc",
];
/// In the order of their addresses.
const NAMES: [&str; 6] = ["n1", "n2", "n3", "n4", "n5", "admin"];
/// `/site/bin` stands for `~/.cargo/bin`.
const PATH: &str = "PATH=/site/bin:/usr/local/bin:/usr/bin:/usr/sbin";

/// Runs the current test on a new site, or skips it.
pub(crate) fn with_site(test: impl FnOnce(&Site)) {
    with_namespaces(need_site, || test(&Site::new()));
}

/// Checks that a [`Site`] can be created.
fn need_site() -> Result<(), Missing> {
    need_network()?;
    need_programs(&TOOLS)?;
    cgroups().ok_or_else(|| Missing::Capability("there are no cgroups of version 2".to_owned()))?;
    need_success(
        Command::new("unshare")
            .args(OWN_NAMESPACES)
            .args(["losetup", "--find"]),
    )
}

/// Machines that boot when they are first used.
pub(crate) struct Site {
    running: RefCell<BTreeMap<String, Machine>>,
    /// `/site` on every machine.
    dir: TempDir,
}

impl Site {
    fn new() -> Site {
        let dir = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
        let mut network = Machines::new(NAMES.len(), dir.path());
        for (at, name) in NAMES.iter().enumerate() {
            network.place(at, &[&format!("10.0.0.{}", at + 1)]);
            fs::create_dir_all(dir.path().join(name).join("home"))
                .expect("the test owns the directory");
        }
        Site {
            running: RefCell::default(),
            dir,
        }
    }

    /// Puts programs into a directory below `/site`.
    pub(crate) fn provide(&self, programs: &Binaries, dir: &str) {
        let dir = self.dir.path().join(dir);
        fs::create_dir(&dir).expect("the test owns the directory");
        for (program, name) in [(&programs.kvd, "kvd"), (&programs.kvctl, "kvctl")] {
            fs::copy(program, dir.join(name)).expect("the programs are built");
        }
    }

    /// Puts a file into the home directory on every machine.
    pub(crate) fn distribute(&self, file: &Path) {
        let name = file.file_name().expect("a file");
        for machine in NAMES {
            fs::hard_link(file, self.dir.path().join(machine).join("home").join(name))
                .expect("the same disk");
        }
    }

    /// The process id of a machine's systemd.
    fn init(&self, name: &str) -> String {
        let mut running = self.running.borrow_mut();
        let boot = || Machine::boot(name, self.dir.path());
        running
            .entry(name.to_owned())
            .or_insert_with(boot)
            .init
            .clone()
    }

    /// The path under which the test finds a file of a machine.
    pub(crate) fn file(&self, name: &str, path: &str) -> PathBuf {
        format!("/proc/{}/root{path}", self.init(name)).into()
    }

    /// Runs a line of bash as root, in its home directory.
    pub(crate) fn run(&self, name: &str, line: &str) -> Ran {
        enter(&self.init(name), line)
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn type_in(&self, typed: &Typed) -> String {
        let ran = self.run(&typed.at, &typed.line);
        println!("{}$ {} ({:.1?})", typed.at, typed.line, ran.took);
        ran.ok()
    }

    /// Ends all processes of a machine at once. Its disk is lost.
    pub(crate) fn destroy(&self, name: &str) {
        self.running.borrow_mut().remove(name).expect("it runs");
    }

    /// A property of the service, from `systemctl show`.
    pub(crate) fn property(&self, name: &str, property: &str) -> String {
        let shown = self.run(
            name,
            &format!("systemctl show kvd --value --property {property}"),
        );
        shown.text().trim().to_owned()
    }

    pub(crate) fn wait_until(&self, name: &str, property: &str, value: &str) {
        eventually(&format!("{property}={value} on {name}"), || {
            self.property(name, property) == value
        });
    }
}

fn enter(init: &str, line: &str) -> Ran {
    let mut command = Command::new("nsenter");
    command.args([
        "--all",
        "--target",
        init,
        "env",
        "-i",
        "--chdir=/root",
        "HOME=/root",
        PATH,
    ]);
    command.args(["bash", "--norc", "-ec", line]);
    run_command(command, b"")
}

/// A running systemd, which ends when this is dropped.
struct Machine {
    /// `unshare`, whose only child is systemd.
    child: Child,
    /// The process id of systemd, outside its namespace.
    init: String,
    cgroup: PathBuf,
}

impl Machine {
    fn boot(name: &str, site: &Path) -> Machine {
        let number = NAMES
            .iter()
            .position(|it| *it == name)
            .expect("a machine of the site")
            + 1;
        let cgroup = cgroups()
            .expect("checked before")
            .join(format!("kvd-test-{}-{name}", std::process::id()));
        fs::create_dir(&cgroup).expect("root may make cgroups");
        // The child enters the cgroup before it creates its cgroup namespace, and is killed when
        // this thread ends.
        let start = r#"echo $$ >"$0/cgroup.procs" && exec setpriv --pdeathsig KILL "$@""#;
        let child = Command::new("sh")
            .args(["-c", start])
            .arg(&cgroup)
            .args(["nsenter", &format!("--net=/run/netns/n{number}"), "unshare"])
            .args(OWN_NAMESPACES)
            .args([
                "sh",
                concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/site/boot.sh"),
            ])
            .arg(site)
            .arg(name)
            .stdout(Stdio::null())
            .spawn();
        let child = child.expect("a shell");
        // Until the child has become systemd, commands would still use the files and services of
        // this machine.
        let init = wait_for("systemd to start", PATIENCE, || {
            only_child(&child, "systemd")
        });
        eventually("systemd to boot", || {
            enter(&init, "systemctl is-active multi-user.target").code == 0
        });
        Machine {
            child,
            init,
            cgroup,
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = enter(&self.init, "tail -n 30 /var/log/kvd.log").text();
            eprintln!("---- {}\n{log}", self.cgroup.display());
            let whole = enter(&self.init, "cat /var/log/kvd.log").text();
            keep_log(&format!("machine-{}", self.init), &whole);
        }
        // This also ends systemd, and with it all processes in its namespace.
        let _ = self.child.kill();
        let _ = self.child.wait();
        eventually("the end of the cgroup", || remove(&self.cgroup).is_ok());
    }
}

/// The process id of the only child of a process, if the child already runs this program.
fn only_child(parent: &Child, program: &str) -> Option<String> {
    let parent = parent.id();
    let children = fs::read_to_string(format!("/proc/{parent}/task/{parent}/children")).ok()?;
    let child = children.trim();
    let runs = fs::read_to_string(format!("/proc/{child}/comm")).ok()?;
    (runs.trim() == program).then(|| child.to_owned())
}

fn remove(cgroup: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(cgroup)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove(&entry.path())?;
        }
    }
    fs::remove_dir(cgroup)
}

/// The mount point of cgroup v2.
fn cgroups() -> Option<PathBuf> {
    let mounts = fs::read_to_string("/proc/self/mounts").ok()?;
    let mut mounts = mounts.lines().map(|line| line.split(' '));
    mounts.find_map(|mut fields| {
        let at = fields.nth(1)?;
        (fields.next()? == "cgroup2").then(|| PathBuf::from(at))
    })
}
