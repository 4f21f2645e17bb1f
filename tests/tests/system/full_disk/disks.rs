//! Gives each node a small ext4 file system, in an image file on a loop device.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvd_tests::{Cluster, run_command, scratch_root};
use raft_log::fs::{Fs as _, OsFs};
use tempfile::TempDir;
use test_tier::need_programs;

use crate::namespaces::{need_inside, with_namespaces};

/// Size of an image: enough for some small segments, a snapshot, and the journal of 4 MiB.
const IMAGE_BYTES: u64 = 24 << 20;

/// Runs the current test where it can create [`Disks`], or skips it.
pub(super) fn with_own_mounts(test: impl FnOnce()) {
    let needs = || {
        need_programs(&["losetup", "mkfs.ext4", "mount", "umount"])?;
        need_inside("losetup --find")
    };
    with_namespaces(needs, test);
}

/// Runs a tool that must succeed.
fn run(tool: &str, words: &[&str], files: &[&Path]) {
    let mut command = Command::new(tool);
    command.args(words).args(files);
    run_command(command, b"").ok();
}

/// The disks of a cluster, n1's first. They must be dropped after the cluster.
#[derive(Debug)]
pub(super) struct Disks {
    mounts: Vec<PathBuf>,
    _dir: TempDir,
}

impl Disks {
    /// Moves the data of each node to its own disk. All nodes must be stopped.
    pub(super) fn give_to(cluster: &Cluster) -> Disks {
        let dir = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
        let mut disks = Disks {
            mounts: Vec::new(),
            _dir: dir,
        };
        for node in &cluster.nodes {
            let at = disks.mount(&node.name);
            let data = at.join("data");
            run("cp", &["--archive"], &[&node.data_dir(), &data]);
            let data = data.display().to_string();
            node.configure(&[("node", "data", data.into())]);
        }
        disks
    }

    fn mount(&mut self, name: &str) -> PathBuf {
        let image = self._dir.path().join(format!("{name}.img"));
        let at = self._dir.path().join(name);
        let file = File::create(&image).expect("the test owns the directory");
        file.set_len(IMAGE_BYTES).expect("an image is sparse");
        let format = ["-q", "-F", "-b", "4096", "-J", "size=4", "-m", "0"];
        run("mkfs.ext4", &format, &[&image]);
        std::fs::create_dir(&at).expect("the test owns the directory");
        run("mount", &["-o", "loop"], &[&image, &at]);
        self.mounts.push(at.clone());
        at
    }

    /// Fills the disk of this node completely.
    pub(super) fn fill(&self, node: usize) {
        let mut file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.filler(node))
            .expect("a name needs no further block");
        for piece in [1 << 20, 4096] {
            let zeros = vec![0; piece];
            while file.write_all(&zeros).is_ok() {}
        }
        // The blocks are allocated only by the sync.
        file.sync_all().expect("a healthy disk");
    }

    /// Makes the disk of this node smaller by so many bytes.
    pub(super) fn shrink(&self, node: usize, bytes: usize) {
        std::fs::write(self.filler(node), vec![0; bytes]).expect("the disk has room");
    }

    /// The free bytes on the disk of this node.
    pub(super) fn free_bytes(&self, node: usize) -> u64 {
        let free = OsFs.available_bytes(&self.mounts[node]);
        free.expect("the disk is mounted")
    }

    /// Frees the space again.
    pub(super) fn free(&self, node: usize) {
        std::fs::remove_file(self.filler(node)).expect("it was filled");
    }

    fn filler(&self, node: usize) -> PathBuf {
        self.mounts[node].join("filler")
    }
}

impl Drop for Disks {
    fn drop(&mut self) {
        for at in &self.mounts {
            let mut command = Command::new("umount");
            command.arg("--lazy").arg(at);
            let ran = run_command(command, b"");
            if ran.code != 0 {
                eprintln!("{}: {}", at.display(), ran.stderr);
            }
        }
    }
}
