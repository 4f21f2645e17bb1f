//! What the flight recorder is given, and how clients read it.

use std::path::PathBuf;

use kvd_api::auth::Principal;
use kvd_api::health::SLOW_SYNC;
use kvd_api::protocol::{Request, RequestFrame, Response};
use kvd_client::events::{DIR, read};
use kvd_timeline::Event;
use raft_core::{Event as CoreEvent, NodeId};

use super::names::name_ids;
use crate::driver::{WriteTimes, refuse_rights};
use crate::node::clients::Reply;
use crate::node::event_loop::Shell;

/// Bytes of lines in one answer.
const PAGE_BYTES: usize = 512 << 10;

/// A write to the log that takes longer is worth a record.
const SLOW_SYNC_US: u32 = SLOW_SYNC.as_micros() as u32;

/// The reason with which a node closes its links when it stops in good order.
pub(crate) const STOPPING: &str = "stopping";

/// Whether a request is about event files. The driver does not know them.
pub(crate) fn is_asked(frame: &RequestFrame) -> bool {
    matches!(frame.body, Request::Events { .. })
}

/// Answers a request for events on a thread that may wait for the disk.
pub(crate) fn answer(data: PathBuf, principal: &Principal, frame: &RequestFrame, reply: Reply) {
    let Request::Events { after, since_us } = frame.body else {
        return;
    };
    if let Some(refusal) = refuse_rights(principal, &frame.body) {
        return reply.send(Response::Refused(refusal));
    }
    tokio::task::spawn_blocking(move || {
        reply.send_result(match read(&data.join(DIR), after, since_us, PAGE_BYTES) {
            Ok(page) => Ok(Response::Events {
                lines: page.lines.into(),
                more: page.more,
                last: page.last,
            }),
            Err(error) => Err(format!("the event files cannot be read: {error}")),
        });
    });
}

impl Shell {
    /// Records an event of the core.
    pub(crate) fn record_core(&mut self, event: &CoreEvent) {
        if let CoreEvent::LeaderChanged {
            leader: Some(_),
            term,
            ..
        } = event
        {
            self.metrics.note_leader(term.0);
        }
        for mut event in self.witness.observe(event, &self.driver) {
            if let Event::Note { text } | Event::VoteRefused { why: text, .. } = &mut event {
                // The core knows the ids of members only.
                *text = String::from_utf8_lossy(&name_ids(text.as_bytes())).into_owned();
            }
            self.recorder.record(event);
        }
    }

    /// Records a pause, if the node has just woken from one.
    pub(crate) fn record_pause(&mut self) {
        let now_us = u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX);
        if let Some(pause) = self.witness.note_time(now_us, &self.driver) {
            self.recorder.record(pause);
        }
    }

    /// Records a sign of life, and whether a leader hears its majority.
    pub(crate) fn record_tick(&mut self) {
        for event in self.witness.tick(&self.driver) {
            self.recorder.record(event);
        }
    }

    /// Records that a peer stops, if it closed its link with this reason.
    pub(crate) fn record_farewell(&mut self, peer: u64, reason: &str) {
        if reason.contains(STOPPING) {
            let peer = self.driver.name_of(NodeId(peer));
            self.recorder.record(Event::PeerStopped { peer });
        }
    }

    pub(crate) fn record_link(&mut self, peer: u64, is_up: bool) {
        let peer = self.driver.name_of(NodeId(peer));
        self.recorder.record(match is_up {
            true => Event::LinkUp { peer },
            false => Event::LinkDown { peer },
        });
    }

    pub(crate) fn record_start(&mut self, follows_recovery: bool) {
        self.recorder.record(Event::Started {
            version: env!("KVD_VERSION").to_owned(),
            last: self.driver.last_index().0,
        });
        if follows_recovery {
            self.recorder.record(Event::Recovered);
        }
    }

    /// Records that the snapshot which was begun last is complete.
    pub(crate) fn record_snapshot(&mut self, index: u64) {
        let begun = self.snapshot_begun.take();
        let took = begun.map_or(0, |begun| begun.elapsed().as_millis());
        let ms = u64::try_from(took).unwrap_or(u64::MAX);
        self.metrics.note_snapshot(ms);
        self.recorder.record(Event::SnapshotWritten { index, ms });
    }

    /// Records where the writes of the last second spent their time.
    pub(crate) fn record_writes(&mut self) {
        let times = self.driver.take_write_times();
        let WriteTimes {
            count,
            slowest,
            sum,
            ..
        } = times;
        self.metrics.note_writes(&times);
        if count > 0 {
            self.recorder.record(Event::Writes {
                count,
                slowest,
                sum,
            });
        }
    }

    /// Takes the time of a write to the log.
    pub(crate) fn record_sync(&mut self, sync_us: Option<u32>) {
        if let Some(us) = sync_us {
            self.metrics.note_sync(us);
            self.record_slow_sync(us);
        }
    }

    /// Records a sync if it took long.
    pub(crate) fn record_slow_sync(&mut self, us: u32) {
        if us >= SLOW_SYNC_US {
            let ms = u64::from(us / 1_000);
            self.recorder.record(Event::SlowSync { ms });
        }
    }
}
