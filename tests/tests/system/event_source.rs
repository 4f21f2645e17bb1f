//! Reads a watch with the `EventSource` of Chromium and with that of the npm package `eventsource`.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use kvd_tests::{Cluster, eventually, target_dir, wait_for};
use serde_json::Value;
use tempfile::TempDir;
use test_tier::{need_programs, skip};

const READERS: [&str; 2] = ["npm", "chromium"];

/// Time for a browser that starts on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// Both readers, and the file with what they have received.
struct Readers {
    script: Child,
    dir: TempDir,
}

impl Readers {
    fn start(prefix: &Path, origin: &str, path: &str) -> Readers {
        let dir = tempfile::tempdir().expect("a directory for a test");
        let script = Command::new("node")
            .arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/system/event_source.mjs"
            ))
            .args([prefix, &dir.path().join("profile")])
            .args([origin, path])
            .stdin(Stdio::piped())
            .stdout(File::create(dir.path().join("events")).expect("our directory"))
            .spawn()
            .expect("node is installed");
        Readers { script, dir }
    }

    /// The data of the events with this name.
    fn received(&self, reader: &str, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.dir.path().join("events")).expect("our file");
        let lines = text.split_inclusive('\n').filter(|it| it.ends_with('\n'));
        let events = lines.map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
        let named = events.filter(|it| it["reader"] == reader && it["name"] == name);
        named
            .map(|it| it["data"].as_str().unwrap_or_default().to_owned())
            .collect()
    }

    /// Waits until both have an event with this name whose data contains a text.
    fn wait(&self, name: &str, text: &str) {
        for reader in READERS {
            wait_for(&format!("{name} with {text} at {reader}"), PATIENCE, || {
                for bad in ["closed", "gone"] {
                    assert!(self.received(reader, bad).is_empty(), "{reader}: {bad}");
                }
                self.received(reader, name)
                    .into_iter()
                    .find(|it| it.contains(text))
            });
        }
    }
}

impl Drop for Readers {
    /// Closes the input of the script, which then ends the browser.
    fn drop(&mut self) {
        let ended = self.script.wait();
        assert!(ended.is_ok() || std::thread::panicking(), "{ended:?}");
    }
}

/// Writes a key and returns the revision.
fn set(cluster: &Cluster, key: &str, value: &str) -> String {
    let words = ["set", key, value, "-ojson", "--timeout=60s"];
    cluster.kvctl(&words).json()["revision"].to_string()
}

#[test]
fn outside_readers_get_each_change_once_through_restarts_lost_quorum_and_compaction() {
    let prefix = target_dir().join("tools/npm");
    let package = prefix.join("node_modules/eventsource/package.json");
    if let Err(missing) = need_programs(&["chromium", "node", &package.to_string_lossy()]) {
        return skip(&missing);
    }
    let mut cluster = Cluster::start();
    set(&cluster, "config", "before");
    let origin = format!("http://{}", cluster.nodes[0].http);
    let readers = Readers::start(&prefix, &origin, "/watch/config");
    readers.wait("position", "");
    let mut written = Vec::new();
    let mut change = |cluster: &Cluster, value: &str| {
        set(cluster, "config", value);
        written.push(value.to_owned());
    };

    // The first restart comes before the first change.
    for node in 0..3 {
        cluster.nodes[node].stop();
        change(&cluster, &format!("without n{}", node + 1));
        cluster.nodes[node].start();
        cluster.wait_converged();
    }
    readers.wait("message", "without n3");

    (1..3).for_each(|node| cluster.nodes[node].kill());
    readers.wait("end", "a link here, quorum is 2");
    (1..3).for_each(|node| cluster.nodes[node].start());
    change(&cluster, "after the outage");
    readers.wait("message", "after the outage");

    set(&cluster, "other", "1");
    let quiet = set(&cluster, "other", "2");
    readers.wait("position", &quiet);
    cluster.kvctl_line("compact").ok();
    cluster.nodes[0].kill();
    change(&cluster, "after the compaction");
    cluster.nodes[0].start();
    eventually("the node", || cluster.nodes[0].get("/livez").is_some());
    change(&cluster, "last");
    readers.wait("message", "last");

    for reader in READERS {
        let value = |data: &String| {
            let changes: Vec<Value> = serde_json::from_str(data).expect("a list");
            assert_eq!(changes.len(), 1, "{data}");
            changes[0]["value"].as_str().expect("a text").to_owned()
        };
        let values: Vec<String> = readers
            .received(reader, "message")
            .iter()
            .map(value)
            .collect();
        assert_eq!(values, written, "{reader}");
    }
}
