//! The flight recorder: writes what this node does to its event files, for `kvctl timeline`.
//!
//! The loop hands records to a thread and never waits for it. If the disk hangs, records are lost;
//! their numbers are missing in the files, so readers can tell.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::SystemTime;

use kvd_client::events::{DIR, file_name, files, read};
use kvd_timeline::{Event, Record};

use super::recent::Recent;
use crate::node::data_fs::DataFs;
use kvd_core::records::is_synced;

/// The event files are this many, so that removing the oldest loses little.
const FILES: u64 = 8;

/// Records that may wait for the disk.
const WAITING_MAX: usize = 4096;

/// Bytes of the newest records that a start reads for the live page. A busy node writes about half
/// of this in the time that the page shows.
const RECALLED_BYTES: u64 = 4 << 20;

/// Appended entries that share a record.
#[derive(Clone, Copy, Debug)]
struct Appended {
    at_us: u64,
    first: u64,
    last: u64,
    term: u64,
}

/// Records on their way to the file.
struct Lines {
    bytes: Vec<u8>,
    /// One of them must survive a power cut.
    is_synced: bool,
}

/// Where the records of a node go.
pub(crate) struct Recorder {
    /// `None` if recording is turned off.
    lines: Option<SyncSender<Lines>>,
    /// The latest records, for the live page.
    recent: Arc<Recent>,
    node: String,
    boot: u64,
    next: u64,
    appended: Option<Appended>,
    committed: Option<(u64, u64)>,
}

impl Recorder {
    /// Goes on after the records of earlier starts. `max_bytes`: size of all files together; 0
    /// turns recording off.
    pub(crate) fn start(
        data: &DataFs,
        max_bytes: u64,
        node: &str,
        boot: u64,
        recent: Arc<Recent>,
    ) -> io::Result<Recorder> {
        let dir = data.path().join(DIR);
        let mut recorder = Recorder {
            lines: None,
            recent,
            node: node.to_owned(),
            boot,
            next: 1,
            appended: None,
            committed: None,
        };
        if max_bytes == 0 {
            return Ok(recorder);
        }
        // Unreadable event files must not prevent a start.
        recorder.next = last_number(&dir).unwrap_or_default() + 1;
        let earlier = newest_bytes(&dir, RECALLED_BYTES).unwrap_or_default();
        for record in leading_up_to(boot, &earlier) {
            recorder.recent.note(&record);
        }
        let (lines, waiting) = sync_channel(WAITING_MAX);
        let writer = Writer {
            data: data.clone(),
            dir,
            file_bytes: max_bytes.div_ceil(FILES),
            file: None,
        };
        std::thread::Builder::new()
            .name("kvd-recorder".into())
            .spawn(move || writer.run(&waiting))?;
        recorder.lines = Some(lines);
        Ok(recorder)
    }

    pub(crate) fn is_off(&self) -> bool {
        self.lines.is_none()
    }

    /// Records an event. Those that happen all the time wait for the next [`Recorder::flush`], and
    /// are merged.
    pub(crate) fn record(&mut self, event: Event) {
        if self.is_off() {
            return;
        }
        let at_us = now_us();
        if let Event::Appended { first, last, term } = event {
            let new = Appended {
                at_us,
                first,
                last,
                term,
            };
            match &mut self.appended {
                Some(before) if before.term == term && before.last + 1 == first => {
                    before.last = last;
                }
                _ => {
                    self.flush();
                    self.appended = Some(new);
                }
            }
        } else if let Event::Committed { index } = event {
            let since = self.committed.map_or(at_us, |(since, _)| since);
            self.committed = Some((since, index));
        } else {
            self.flush();
            self.write(at_us, event);
        }
    }

    /// Writes what was merged. To be called every tenth of a second.
    pub(crate) fn flush(&mut self) {
        if let Some(appended) = self.appended.take() {
            let Appended {
                at_us,
                first,
                last,
                term,
            } = appended;
            self.write(at_us, Event::Appended { first, last, term });
        }
        if let Some((at_us, index)) = self.committed.take() {
            self.write(at_us, Event::Committed { index });
        }
    }

    fn write(&mut self, at_us: u64, event: Event) {
        let Some(lines) = &self.lines else {
            return;
        };
        let record = Record {
            n: self.next,
            t: at_us,
            node: self.node.clone(),
            boot: self.boot,
            event,
        };
        self.next += 1;
        self.recent.note(&record);
        if let Ok(mut bytes) = serde_json::to_vec(&record) {
            bytes.push(b'\n');
            let is_synced = is_synced(&record.event);
            // A record that finds no room is lost, and its number is missing.
            let _ = lines.try_send(Lines { bytes, is_synced });
        }
    }
}

/// Microseconds since 1970.
pub(crate) fn now_us() -> u64 {
    kvd_timeline::micros(SystemTime::now()).cast_unsigned()
}

/// The number of the last record in a folder.
fn last_number(dir: &Path) -> io::Result<u64> {
    let before_last_file = files(dir)?.last().map_or(0, |it| it.saturating_sub(1));
    Ok(read(dir, before_last_file, u64::MAX, usize::MAX)?.last)
}

/// The last bytes of the files in a folder. Each start begins a file, so the last one is not enough.
fn newest_bytes(dir: &Path, mut left: u64) -> io::Result<Vec<u8>> {
    let mut ends = Vec::new();
    for first in files(dir)?.into_iter().rev() {
        let mut file = File::open(dir.join(file_name(first)))?;
        let length = file.metadata()?.len();
        let taken = length.min(left);
        file.seek(SeekFrom::Start(length - taken))?;
        let mut end = Vec::new();
        file.take(taken).read_to_end(&mut end)?;
        ends.push(end);
        left -= taken;
    }
    ends.reverse();
    // A crash may have left the last line of a file unfinished.
    Ok(ends.join(&b'\n'))
}

/// The records in some lines that precede a start. A recovery counts the starts anew, and records
/// with a higher count would hide all that follow.
fn leading_up_to(mut boot: u64, lines: &[u8]) -> Vec<Record> {
    let newest_first = lines.rsplit(|byte| *byte == b'\n');
    let mut records: Vec<Record> = newest_first
        .filter_map(|line| serde_json::from_slice::<Record>(line).ok())
        .take_while(|it| it.boot <= std::mem::replace(&mut boot, it.boot))
        .collect();
    records.reverse();
    records
}

/// The thread's end.
struct Writer {
    data: DataFs,
    dir: PathBuf,
    file_bytes: u64,
    /// The newest file and its length.
    file: Option<(File, u64)>,
}

impl Writer {
    fn run(mut self, waiting: &Receiver<Lines>) {
        let mut is_failing = false;
        while let Ok(mut lines) = waiting.recv() {
            // One call for everything that waits.
            while let Ok(more) = waiting.try_recv() {
                lines.bytes.extend(more.bytes);
                lines.is_synced |= more.is_synced;
            }
            let written = self.write(&lines);
            if let Err(error) = &written
                && !is_failing
            {
                tracing::warn!(dir = %self.dir.display(), %error, "events are not recorded");
            }
            if written.is_err() {
                self.file = None;
            }
            is_failing = written.is_err();
        }
    }

    fn write(&mut self, lines: &Lines) -> io::Result<()> {
        if self
            .file
            .as_ref()
            .is_none_or(|(_, bytes)| *bytes >= self.file_bytes)
        {
            self.begin_file(&lines.bytes)?;
        }
        if let Some((file, bytes)) = &mut self.file {
            file.write_all(&lines.bytes)?;
            *bytes += lines.bytes.len() as u64;
            if lines.is_synced {
                file.sync_data()?;
            }
        }
        Ok(())
    }

    /// Begins a file with these lines, and removes the oldest if there are too many.
    fn begin_file(&mut self, lines: &[u8]) -> io::Result<()> {
        self.data.checked_path()?;
        fs::create_dir_all(&self.dir)?;
        let first: Record = serde_json::from_slice(
            lines
                .split(|byte| *byte == b'\n')
                .next()
                .unwrap_or_default(),
        )?;
        let present = files(&self.dir)?;
        let kept = usize::try_from(FILES - 1).unwrap_or(usize::MAX);
        for old in &present[..present.len().saturating_sub(kept)] {
            fs::remove_file(self.dir.join(file_name(*old)))?;
        }
        let mut options = OpenOptions::new();
        options.create(true).append(true).mode(0o600);
        let file = options.open(self.dir.join(file_name(first.n)))?;
        self.file = Some((file, 0));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    /// Waits until the last record is on the disk, and returns all.
    fn records(dir: &Path, last: u64) -> Vec<Record> {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let page = read(&dir.join(DIR), 0, 0, usize::MAX).unwrap();
            if page.last >= last {
                let lines = page.lines.split(|byte| *byte == b'\n');
                let lines = lines.filter(|line| !line.is_empty());
                return lines
                    .map(|line| serde_json::from_slice(line).unwrap())
                    .collect();
            }
            assert!(Instant::now() < deadline, "record {last} is not written");
            std::thread::yield_now();
        }
    }

    #[test]
    fn appended_entries_share_a_record_and_numbers_go_on_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let recent = Arc::new(Recent::default());
        let start = |boot| {
            Recorder::start(
                &DataFs::of(dir.path()).unwrap(),
                1 << 20,
                "n1",
                boot,
                recent.clone(),
            )
            .unwrap()
        };
        let mut recorder = start(1);
        for index in 5..100 {
            let (first, last, term) = (index, index, 2);
            recorder.record(Event::Appended { first, last, term });
            recorder.record(Event::Committed { index });
        }
        recorder.record(Event::Stopping);
        let found: Vec<String> = records(dir.path(), 3)
            .iter()
            .map(|it| format!("{} {}", it.n, it.event))
            .collect();
        assert_eq!(found, ["1 append 5..99", "2 commit 99", "3 stops"]);
        drop(recorder);
        start(2).record(Event::Stopping);
        let last = records(dir.path(), 4).pop().unwrap();
        assert_eq!((last.n, last.boot), (4, 2));
    }

    #[test]
    fn files_stay_within_their_limit_and_the_newest_records_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let mut recorder = Recorder::start(
            &DataFs::of(dir.path()).unwrap(),
            8_000,
            "n1",
            1,
            Arc::default(),
        )
        .unwrap();
        for term in 1..=1_000 {
            recorder.record(Event::VotesAsked { term });
            if term % 10 == 0 {
                records(dir.path(), term); // Otherwise all of them might come in one piece.
            }
        }
        let kept = records(dir.path(), 1_000);
        assert_eq!(kept.last().unwrap().n, 1_000);
        assert!((50..200).contains(&kept.len()), "{}", kept.len());
    }

    #[test]
    fn recorder_that_is_off_writes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let mut recorder =
            Recorder::start(&DataFs::of(dir.path()).unwrap(), 0, "n1", 1, Arc::default()).unwrap();
        recorder.record(Event::Stopping);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
