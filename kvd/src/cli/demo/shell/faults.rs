//! Commands for faults: nodes that stop, lossy links, slow disks.

use std::time::Duration;

use kvd_api::wording::agreeing;
use kvd_client::text::duration::format_duration;

use super::{Shell, stories};
use crate::cli::demo::cluster::Torn;

impl Shell {
    pub(super) fn crash(&mut self, node: &str) -> Result<(), String> {
        self.cluster.crash(node)?;
        say!(Bad: "{node} crashed");
        Ok(())
    }

    /// Stops a node while it writes an entry to its log, as a power cut does. The others must be a
    /// majority: they write what this node loses.
    pub(super) fn crash_torn(&mut self, node: &str) -> Result<Torn, String> {
        self.crash(node)?;
        self.set(stories::KEY.into(), "torn".into(), None)?;
        let leader = self.leader().ok_or("no node leads")?;
        let torn = self.cluster.tear(node, &leader.name)?;
        let Torn { index, bytes, kept } = torn;
        say!(
            Warning: "the log of {node} ends with a part of entry {index}, as after a power cut: \
                {kept} of {bytes} bytes"
        );
        Ok(torn)
    }

    pub(super) fn restart(&mut self, node: &str) -> Result<(), String> {
        self.cluster.restart(node)?;
        say!(Good: "{node} started");
        Ok(())
    }

    pub(super) fn pause(&mut self, node: &str) -> Result<(), String> {
        self.cluster.pause(node)?;
        say!(Warning: "{node} is paused");
        Ok(())
    }

    pub(super) fn resume(&mut self, node: &str) -> Result<(), String> {
        self.cluster.resume(node)?;
        say!(Good: "{node} resumed");
        Ok(())
    }

    pub(super) fn shutdown(&mut self, node: &str) -> Result<(), String> {
        self.cluster.shutdown(node)?;
        say!(Warning: "{node} stopped");
        Ok(())
    }

    pub(super) fn disconnect(&mut self, node: &str, other: Option<&str>) -> Result<(), String> {
        self.cluster.node(node)?;
        match other {
            Some(other) => {
                self.check_pair(node, other)?;
                self.cluster.change_faults(|faults| faults.cut(node, other));
                say!(Warning: "{node} and {other} are cut off from each other");
            }
            None => {
                self.cluster.change_faults(|faults| faults.isolate(node));
                say!(Warning: "{node} is cut off from all others");
            }
        }
        Ok(())
    }

    pub(super) fn reconnect(&mut self, node: &str) -> Result<(), String> {
        self.cluster.node(node)?;
        self.cluster.change_faults(|faults| faults.reconnect(node));
        say!(Good: "{node} reconnected");
        Ok(())
    }

    pub(super) fn partition(&mut self, one: &[String], other: &[String]) -> Result<(), String> {
        for (a, b) in pairs(one, other) {
            self.check_pair(a, b)?;
        }
        self.cluster.change_faults(|faults| {
            pairs(one, other).for_each(|(a, b)| faults.cut(a, b));
        });
        let verb = agreeing(one.len(), "is", "are");
        say!(
            Warning: "{} {verb} cut off from {}",
            one.join(" and "),
            other.join(" and ")
        );
        Ok(())
    }

    pub(super) fn heal(&mut self) {
        self.cluster
            .change_faults(super::super::faults::Faults::heal);
        self.note_healed();
        say!(Good: "all links work again");
    }

    pub(super) fn delay(&mut self, node: &str, other: &str, delay: Duration) -> Result<(), String> {
        self.check_pair(node, other)?;
        self.cluster
            .change_faults(|faults| faults.delay(node, other, delay));
        let link = format!("messages between {node} and {other}");
        let time = format_duration(delay);
        if delay.is_zero() {
            say!(Good: "{link} have no added delay")
        } else {
            say!(Warning: "{link} are delayed by {time} in each direction")
        }
        Ok(())
    }

    pub(super) fn lose(&mut self, node: &str, other: &str, share: f64) -> Result<(), String> {
        self.check_pair(node, other)?;
        self.cluster
            .change_faults(|faults| faults.lose(node, other, share));
        let percent = share * 100.0;
        say!(Warning: "{percent}% of the datagrams between {node} and {other} are lost");
        Ok(())
    }

    pub(super) fn slow_disk(&mut self, node: &str, delay: Duration) -> Result<(), String> {
        self.cluster.node(node)?;
        self.cluster
            .change_faults(|faults| faults.slow_disk(node, delay));
        let time = format_duration(delay);
        if delay.is_zero() {
            say!(Good: "the disk of {node} runs at full speed")
        } else {
            say!(Warning: "the log of {node} waits {time} before each sync")
        }
        Ok(())
    }

    /// Makes each sync of a log take about this many times as long as it takes at the time of the
    /// call.
    pub(in crate::cli::demo) fn slow_disks(&mut self, factor: Option<f64>) -> Result<(), String> {
        self.slowness = factor;
        let Some(factor) = factor else { return Ok(()) };
        for node in self.node_names() {
            let synced = self.await_that("a sync of the log", || {
                let us = self.status_of(&node).ok()?.storage.sync_p50_us;
                (us > 0).then_some(us)
            })?;
            let delay = Duration::from_micros(synced).mul_f64(factor - 1.0);
            self.slow_disk(&node, delay)?;
        }
        Ok(())
    }

    /// Checks that these are two different, existing nodes.
    fn check_pair(&self, a: &str, b: &str) -> Result<(), String> {
        self.cluster.node(a)?;
        self.cluster.node(b)?;
        if a == b {
            Err(format!("{a} has no link to itself"))
        } else {
            Ok(())
        }
    }
}

/// Each node of one group with each of the other.
fn pairs<'a>(
    one: &'a [String],
    other: &'a [String],
) -> impl Iterator<Item = (&'a String, &'a String)> {
    one.iter()
        .flat_map(move |a| other.iter().map(move |b| (a, b)))
}
