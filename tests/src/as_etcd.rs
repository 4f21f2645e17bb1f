//! Runs the lines that start etcd, with kvd or with etcd itself.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::logs::Home;
use super::{Background, Ran, binaries, free_port, run_command};

/// A working directory in which the command `etcd` is some program.
pub struct EtcdHome {
    /// A free address. A line finds it in `$CLIENTS`.
    pub clients: SocketAddr,
    /// The same for `$PEERS`. `$PORTS` has the flags for both.
    pub peers: SocketAddr,
    home: Home,
}

impl EtcdHome {
    /// The line that scripts wait for.
    pub const READY: &str = "ready to serve client requests";

    /// With kvd.
    #[must_use]
    pub fn of_kvd() -> EtcdHome {
        EtcdHome::of(&binaries().kvd)
    }

    /// With this program.
    #[must_use]
    pub fn of(program: &Path) -> EtcdHome {
        let home = Home::new();
        for (name, target) in [
            ("etcd", program),
            ("kvd", &binaries().kvd),
            ("kvctl", &binaries().kvctl),
        ] {
            std::os::unix::fs::symlink(target, home.path().join(name))
                .expect("the directory is new");
        }
        let [clients, peers] = [(); 2].map(|()| (Ipv4Addr::LOCALHOST, free_port()).into());
        EtcdHome {
            clients,
            peers,
            home,
        }
    }

    /// The path of a file in the directory.
    #[must_use]
    pub fn file(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Runs a script to its end.
    pub fn run(&self, script: &str) -> Ran {
        run_command(self.shell(script), b"")
    }

    /// Starts one command, which may begin with variables. Its lines are joined.
    #[must_use]
    pub fn spawn(&self, line: &str) -> Background {
        Background::start(self.shell(&format!("exec env {}", line.replace('\n', " "))))
    }

    /// The same, and waits until it is ready.
    #[must_use]
    pub fn start(&self, line: &str) -> Background {
        let node = self.spawn(line);
        node.wait_for_note(EtcdHome::READY);
        node
    }

    fn shell(&self, script: &str) -> Command {
        let (EtcdHome { clients, peers, .. }, home) = (self, self.home.path());
        let path = format!(
            "{}:{}",
            home.display(),
            std::env::var("PATH").expect("a search path")
        );
        let ports = format!(
            "--listen-client-urls=http://{clients} --advertise-client-urls=http://{clients} --listen-peer-urls=http://{peers}"
        );
        let mut command = Command::new("sh");
        command
            .args(["-ec", script])
            .current_dir(home)
            .env_clear()
            .env("HOME", home);
        command.envs([
            ("PATH", path),
            ("PORTS", ports),
            ("CLIENTS", clients.to_string()),
            ("PEERS", peers.to_string()),
        ]);
        command.envs([("KVD_LOG_SEGMENT_BYTES", "8MiB"), ("KVCTL_TIMEOUT", "60s")]);
        command
    }
}
