//! Describes the machine and the command line, for the head of a measurement.

use std::fs::read_to_string;

/// The arguments of a benchmark, without the flag that `cargo bench` adds. Without that flag the
/// process ends: `cargo test --all-targets` starts benchmarks too.
#[must_use]
pub fn bench_arguments() -> Vec<String> {
    let words = std::env::args().skip(1);
    let (flags, words): (Vec<_>, _) = words.partition(|word| word == "--bench");
    if flags.is_empty() {
        eprintln!("this is a benchmark: run it with cargo bench");
        std::process::exit(0);
    }
    words
}

/// The command line and the machine, with one fact per line.
#[must_use]
pub fn machine_facts() -> String {
    let words: Vec<String> = std::env::args().collect();
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let profile = if cfg!(debug_assertions) {
        "debug: the results are meaningless"
    } else {
        "release"
    };
    format!(
        "command  {}\nprofile  {profile}\nmachine  {cores} cores, {}, {} of memory, Linux {}\ndisk     {}\n",
        words.join(" "),
        field("/proc/cpuinfo", "model name"),
        field("/proc/meminfo", "MemTotal"),
        read_to_string("/proc/sys/kernel/osrelease")
            .unwrap_or_default()
            .trim(),
        file_system(),
    )
}

/// The value of the first line `name : value` in a file.
fn field(file: &str, name: &str) -> String {
    let text = read_to_string(file).unwrap_or_default();
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.split_once(':'));
    line.map_or_else(
        || format!("unknown {name}"),
        |(_, value)| value.trim().to_owned(),
    )
}

/// Device and type of the file system that holds the data.
fn file_system() -> String {
    let root = crate::scratch_root();
    let mounts = read_to_string("/proc/mounts").unwrap_or_default();
    let fields = mounts
        .lines()
        .map(|line| line.split(' ').collect::<Vec<_>>())
        .filter(|fields| fields.len() > 2);
    let holder = fields
        .filter(|fields| root.starts_with(fields[1]))
        .max_by_key(|fields| fields[1].len());
    holder.map_or_else(
        || "unknown".to_owned(),
        |fields| format!("{} on {}", fields[2], fields[0]),
    )
}
