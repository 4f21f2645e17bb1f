//! Reads the whole log again and again, so that damage is found and repaired before two nodes have
//! lost the same entry.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use kvd_api::protocol::{Refusal, Response, ResponseFrame, ScrubReport};
use raft_core::LogIndex;
use raft_log::fs::Fs;
use raft_log::{ReadError, Reader, Scrubbed};

use crate::node::inbox::Inbox;
use kvd_core::driver::{ClientId, Input};

/// Stored bytes that are read in one step.
const STEP_BYTES: u64 = 256 << 10;

/// Time between two steps. Together with [`STEP_BYTES`] it limits the rate to 1 MiB/s: a log of 1
/// GiB is read three to four times an hour, at one hundredth of the speed of a slow disk.
const STEP_PAUSE: Duration = Duration::from_millis(250);

/// Pauses between two rounds, so that a short log is not read several times a second.
const ROUND_PAUSES: u32 = 8;

/// How long to wait after the file system failed in another way than by not returning bytes.
const FAILED_PAUSE: Duration = Duration::from_secs(60);

/// A handle on the thread, which ends after its present step when this is dropped.
pub(crate) struct ScrubThread {
    _stop: Sender<()>,
}

impl ScrubThread {
    /// Starts the thread. It reports damaged entries to `inbox`, and repeats each in every round
    /// until it is repaired.
    pub(crate) fn start<F: Fs>(reader: &Reader<F>, inbox: Inbox) -> std::io::Result<ScrubThread> {
        let (stop, stopped) = channel();
        let mut scrub = reader.scrub();
        std::thread::Builder::new()
            .name("kvd-scrub".into())
            .spawn(move || run(|| scrub.step(STEP_BYTES), STEP_PAUSE, &stopped, &inbox))?;
        Ok(ScrubThread { _stop: stop })
    }
}

fn run(
    mut step: impl FnMut() -> Result<Scrubbed, ReadError>,
    pause: Duration,
    stopped: &Receiver<()>,
    inbox: &Inbox,
) {
    let mut wait = pause;
    while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
        wait = pause;
        match step() {
            Ok(found) => {
                if !report(&found, inbox) {
                    return;
                }
                if found.is_round_done {
                    wait *= ROUND_PAUSES;
                }
            }
            Err(error) => {
                tracing::warn!(%error, "scrubbing the log failed");
                wait = FAILED_PAUSE;
            }
        }
    }
}

/// Reports what was found; false if the loop has ended.
fn report(found: &Scrubbed, inbox: &Inbox) -> bool {
    let mut damaged = Vec::new();
    for corruption in &found.damaged {
        tracing::error!(%corruption, "damage found in the log");
        damaged.extend(corruption.index.map(LogIndex));
    }
    damaged.is_empty() || inbox.blocking_send(Input::Faulty(damaged)).is_ok()
}

/// Reads the whole log at full speed, reports damaged entries to `inbox`, and answers the client.
pub(crate) fn scrub_now<F: Fs>(reader: Reader<F>, inbox: Inbox, client: ClientId, id: u64) {
    tokio::task::spawn_blocking(move || {
        let body = match read_through(&reader, &inbox) {
            Ok(report) => Response::Scrubbed(report),
            Err(error) => Response::Refused(Refusal::BadRequest {
                why: format!("scrubbing the log failed: {error}"),
            }),
        };
        // The send fails if the loop has ended.
        let _ = inbox.blocking_send(Input::Answered(client, ResponseFrame { id, body }));
    });
}

fn read_through<F: Fs>(reader: &Reader<F>, inbox: &Inbox) -> Result<ScrubReport, ReadError> {
    let mut summary = ScrubReport::default();
    let mut scrub = reader.scrub();
    loop {
        let found = scrub.step(STEP_BYTES)?;
        summary.entries += found.indexes.end - found.indexes.start;
        summary.bytes += found.bytes;
        summary.damaged += found.damaged.len() as u64;
        let first = found.damaged.iter().find_map(|damage| damage.index);
        summary.first_damaged = summary.first_damaged.or(first);
        if !report(&found, inbox) || found.is_round_done {
            return Ok(summary);
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_log::fs::SimFs;
    use raft_log::{Binding, EntryRef, Options, Wal};

    use super::*;

    #[test]
    fn damaged_entry_is_reported_and_a_dropped_handle_ends_the_thread() {
        let fs = SimFs::new(1);
        let (dir, binding) = (
            std::path::Path::new("/log"),
            Binding {
                cluster: 1,
                node: 1,
            },
        );
        let options = Options {
            segment_bytes: 64 << 10,
            max_bytes: 1 << 20,
            reserve_bytes: 0,
            ..Options::default()
        };
        Wal::create(&fs, dir, binding, &options).unwrap();
        let (mut wal, _) = Wal::open(&fs, dir, binding, options).unwrap();
        let entry = |index| EntryRef {
            index,
            term: 1,
            kind: 1,
            payload: &[],
            payload_crc: 0,
        };
        wal.append(&[entry(1), entry(2), entry(3)]).unwrap();
        wal.sync().unwrap();
        let segment = fs.list(dir).unwrap();
        let segment = segment
            .iter()
            .find(|name| name.starts_with("segment-"))
            .unwrap();
        // In the header of the second record: after the segment header, the first record, and a
        // local prefix.
        let record = 16 + raft_log::record::HEADER_BYTES as u64;
        fs.flip_bit(&dir.join(segment), (4096 + record + 16 + 4) * 8);
        let mut scrub = wal.reader().scrub();
        let (inbox, mut reports) = Inbox::new(4, Default::default());
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            run(
                || scrub.step(STEP_BYTES),
                Duration::from_millis(1),
                &stopped,
                &inbox,
            );
        });
        let found = reports.blocking_recv().map(|queued| queued.event);
        let Some(Input::Faulty(indexes)) = found else {
            panic!("nothing was reported")
        };
        assert_eq!(indexes, [LogIndex(2)]);
        drop(stop);
        while reports.blocking_recv().is_some() {}
        thread.join().unwrap();
    }
}
