//! Finds the processes of a job in `/proc`.

use rustix::process::Pid;

/// Which descendants belong to a job.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    All,
    /// A process that has left this session, as a daemon does, takes its children along. The id is 0
    /// in a container whose session began outside.
    Session(i32),
}

/// Parts of `/proc/PID/stat`.
struct Stat {
    is_zombie: bool,
    parent: i32,
    session: i32,
}

impl Scope {
    pub(super) fn own_session() -> Scope {
        Stat::read("self").map_or(Scope::All, |own| Scope::Session(own.session))
    }

    fn includes(self, process: &Stat) -> bool {
        match self {
            Scope::All => true,
            Scope::Session(session) => process.session == session,
        }
    }
}

impl Stat {
    fn read(process: &str) -> Option<Stat> {
        let bytes = std::fs::read(format!("/proc/{process}/stat")).ok()?;
        // The name of the program stands in parentheses, and may contain anything.
        let text = String::from_utf8_lossy(&bytes);
        let fields: Vec<&str> = text.rsplit_once(") ")?.1.split(' ').collect();
        let number = |at: usize| fields.get(at)?.parse().ok();
        Some(Stat {
            is_zombie: fields.first() == Some(&"Z"),
            parent: number(1)?,
            session: number(3)?,
        })
    }
}

/// The descendants of `root` in the scope, without these and their descendants.
pub(super) fn descendants(root: Pid, except: &[Pid], scope: Scope) -> Vec<Pid> {
    let names = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let all: Vec<(i32, Stat)> = names
        .filter_map(|entry| {
            let name = entry.file_name().into_string().ok()?;
            Some((name.parse().ok()?, Stat::read(&name)?))
        })
        .collect();
    let mut parents = vec![root.as_raw_pid()];
    let mut found = Vec::new();
    while let Some(parent) = parents.pop() {
        for (id, _) in all
            .iter()
            .filter(|(_, stat)| stat.parent == parent && scope.includes(stat))
        {
            if let Some(process) = Pid::from_raw(*id).filter(|it| !except.contains(it)) {
                parents.push(*id);
                found.push(process);
            }
        }
    }
    found
}

/// Whether a process has ended, and only its parent can remove it, which is not `reaper`.
pub(super) fn is_zombie_of_another(process: Pid, reaper: Pid) -> bool {
    let stat = Stat::read(&process.to_string());
    stat.is_some_and(|it| it.is_zombie && it.parent != reaper.as_raw_pid())
}
