//! Makes, reads and removes memory control groups of version 1 or 2.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::MIB;

/// A group without swap. Dropping it removes it, so its processes must have ended.
pub(super) struct Group {
    dir: PathBuf,
}

impl Group {
    pub(super) fn create(mib: usize) -> io::Result<Group> {
        let dir = parent()?.join(format!("kvd-test-{:08x}", rand::random::<u32>()));
        fs::create_dir(&dir)?;
        let group = Group { dir };
        let set = |name: &str, value: usize| fs::write(group.dir.join(name), value.to_string());
        let (limit, swap) = if group.dir.join("memory.max").exists() {
            ("memory.max", "memory.swap.max")
        } else {
            ("memory.limit_in_bytes", "memory.swappiness")
        };
        set(limit, mib * MIB)?;
        if group.dir.join(swap).exists() {
            set(swap, 0)?;
        }
        Ok(group)
    }

    /// The file into which a process writes its id to enter the group.
    pub(super) fn entrance(&self) -> PathBuf {
        self.dir.join("cgroup.procs")
    }

    pub(super) fn anonymous_bytes(&self) -> usize {
        self.figure("memory.stat", "anon ") + self.figure("memory.stat", "rss ")
    }

    /// Whether the kernel has killed a process of the group for want of memory.
    pub(super) fn has_killed(&self) -> bool {
        let files = ["memory.events", "memory.oom_control"];
        files.iter().any(|file| self.figure(file, "oom_kill ") > 0)
    }

    /// Zero for a figure that only the other version has.
    fn figure(&self, file: &str, label: &str) -> usize {
        let text = fs::read_to_string(self.dir.join(file)).unwrap_or_default();
        let figure = text.lines().find_map(|line| line.strip_prefix(label));
        figure.map_or(0, |it| it.parse().expect("a number"))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir(&self.dir) {
            eprintln!("{} is left behind: {error}", self.dir.display());
        }
    }
}

/// The test's own group in version 1. In version 2, the nearest one whose children can have limits.
fn parent() -> io::Result<PathBuf> {
    let groups = fs::read_to_string("/proc/self/cgroup")?;
    let own = |mark| groups.lines().find_map(|it| Some(it.split_once(mark)?.1));
    if let Some(own) = own(":memory:/") {
        return Ok(Path::new("/sys/fs/cgroup/memory").join(own));
    }
    let own = Path::new("/sys/fs/cgroup").join(own("0::/").unwrap_or_default());
    let found = own.ancestors().find(|dir| {
        fs::read_to_string(dir.join("cgroup.subtree_control")).is_ok_and(|it| it.contains("memory"))
    });
    let found = found.ok_or_else(|| io::Error::other("no group has the memory controller"))?;
    Ok(found.to_owned())
}
