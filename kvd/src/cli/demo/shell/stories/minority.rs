//! Nodes fail until the majority is lost.

use std::time::{Duration, Instant};

use kvd_api::command::RangeQuery;
use kvd_api::health::quorum_size;
use kvd_api::protocol::Consistency;
use kvd_api::status::NodeStatus;
use kvd_api::wording::counted;

use super::{KEY, Shell, ms_since};

/// How long the client waits for a majority.
const TIMEOUT: Duration = Duration::from_secs(2);

impl Shell {
    pub(super) fn minority(&mut self, leader: &NodeStatus) -> Result<(), String> {
        let name = &leader.name[..];
        let count = self.cluster.len();
        let quorum = quorum_size(count);
        self.explain(&format!(
            "{name} leads term {}. A write needs {quorum} of {}.",
            leader.term,
            counted(count, "node")
        ));
        self.play("set story old")?;
        let mut failing = self.others(name);
        failing.truncate(count - quorum + 1);
        self.explain(&format!("Now {} fail.", failing.join(" and ")));
        let write = self.writer("new", Some(name), TIMEOUT)?;
        for node in &failing {
            self.play(&format!("crash {node}"))?;
        }
        let (outcome, waited) = write().end();
        let Err(why) = outcome else {
            return Err(format!("{name} acknowledged a write without a majority"));
        };
        self.explain(&format!(
            "A write of \"new\" through {name} is not acknowledged. After {} ms the client gets:\n  {why}",
            waited.as_millis()
        ));
        let held = self.read_locally(name)?;
        self.explain(&format!(
            "{name} can still be asked for what it knows, without a promise that nothing is newer \
             (kvctl get --consistency local): it has \"{held}\"."
        ));

        let (first, rest) = failing.split_first().ok_or("no node failed")?;
        self.explain(&format!(
            "One node is enough for a majority. {first} comes back."
        ));
        let begun = Instant::now();
        self.play(&format!("restart {first}"))?;
        let new = self.await_that("a leader", || {
            let mut able = self.cluster.electable();
            self.leader()
                .filter(|it| able.any(|node| node.name == it.name))
        })?;
        self.play("get story")?;
        self.explain(&format!(
            "After {} ms the cluster answers again; {} leads term {}.",
            ms_since(begun),
            new.name,
            new.term
        ));
        match self.last_value.as_deref() {
            Some("new") => self.explain(&format!(
                "The write of \"new\" was still in the log of {name} and has taken effect now. So \"not \
                 acknowledged\" does not mean \"not written\"."
            )),
            Some("old") => self.explain("The write of \"new\" has never taken effect."),
            other => return Err(format!("expected old or new, found {other:?}")),
        }
        for node in rest {
            self.play(&format!("restart {node}"))?;
        }
        self.play("set story done")
    }

    /// The value that a node has, which may be old.
    fn read_locally(&self, name: &str) -> Result<String, String> {
        let client = self.client(Some(name))?;
        let read = client.read(RangeQuery::key(KEY), Consistency::Local);
        let answer = self.wait_for(read)?.map_err(|error| error.to_string())?;
        let item = answer.result.items.first();
        let item = item.ok_or_else(|| format!("{name} has lost an acknowledged write"))?;
        Ok(String::from_utf8_lossy(&item.value).into_owned())
    }
}
