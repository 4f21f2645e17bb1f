//! Asks the system how much memory this process may use.

use std::fmt;

use super::cgroup;
use kvd_core::budget::Budget;

/// The memory budget in force, and where it comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FoundBudget {
    pub(crate) budget: Budget,
    /// The node stops only if its state exceeds this one. It ignores `memory.high`, which tools
    /// move at will, because the kernel only throttles there.
    pub(crate) hard: Budget,
    source: &'static str,
}

impl FoundBudget {
    /// The smallest of `limits.memory_bytes`, the limit of the control group, and the memory of the
    /// machine.
    pub(crate) fn find(setting: Option<u64>) -> FoundBudget {
        let of_group = cgroup::memory_limit(|path| std::fs::read_to_string(path).ok());
        // The sandbox of the service hides /proc/meminfo.
        let of_machine = nix::sys::sysinfo::sysinfo().ok().map(|it| it.ram_total());
        let limits = [
            (setting, "limits.memory_bytes"),
            (
                of_group.map(|it| it.lowest),
                "the limit of the control group",
            ),
            (of_machine, "the memory of the machine"),
        ];
        let known = limits
            .into_iter()
            .filter_map(|(bytes, source)| Some((Budget(bytes?), source)));
        let smallest = known.min_by_key(|(budget, _)| *budget);
        let (budget, source) = smallest.unwrap_or((Budget::UNLIMITED, "no limit is known"));
        let hard = [setting, of_group.and_then(|it| it.hard), of_machine];
        let hard = hard.into_iter().flatten().min();
        FoundBudget {
            budget,
            hard: hard.map_or(Budget::UNLIMITED, Budget),
            source,
        }
    }
}

impl fmt::Display for FoundBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.budget, self.source)
    }
}
