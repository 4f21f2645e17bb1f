//! Runs the schedule for weeks of simulated time, over a folder in memory.

use raft_net::ClusterId;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const WEEK: Duration = Duration::from_secs(7 * 24 * 3600);
/// With a backup every six hours: one week.
const KEEP: usize = 28;

#[derive(Clone, Debug)]
enum Hook {
    Succeeds,
    Fails,
    FailsFor(String),
    Hangs,
}

struct Machine {
    config: BackupConfig,
    schedule: Schedule,
    clock: SystemTime,
    now: Duration,
    folder: Vec<Backup>,
    /// Number of backups that fit on the disk.
    room: usize,
    saving_takes: Duration,
    saves: u64,
    hook: Hook,
    /// The files of all runs of the hook, and of those that succeeded.
    tried: Vec<String>,
    uploaded: Vec<String>,
}

fn series() -> Series {
    Series::new(ClusterId(7), "prod", "n1")
}

impl Machine {
    /// A node with the settings of the manual, a few hours after its 28th good backup.
    fn after_a_good_week() -> Machine {
        let config = BackupConfig {
            dir: "backups".into(),
            every: 6 * HOUR,
            keep: KEEP,
            hook: Some("upload".into()),
        };
        let (clock, now) = (SystemTime::UNIX_EPOCH + 500_000 * HOUR, Duration::ZERO);
        let mut machine = Machine {
            schedule: Schedule::new(series(), &config, Record::default(), &[], clock, now),
            config,
            clock,
            now,
            folder: Vec::new(),
            room: usize::MAX,
            saving_takes: Duration::from_secs(3),
            saves: 0,
            hook: Hook::Succeeds,
            tried: Vec::new(),
            uploaded: Vec::new(),
        };
        machine.run_for(WEEK - HOUR);
        assert_eq!(machine.folder.len(), KEEP);
        machine.tried.clear();
        machine.uploaded.clear();
        machine
    }

    fn restart(&mut self) {
        let (record, config) = (self.schedule.record().clone(), &self.config);
        self.now = Duration::ZERO;
        self.schedule = Schedule::new(series(), config, record, &self.folder, self.clock, self.now);
    }

    fn reload(&mut self) {
        self.schedule
            .configure(&self.config, &self.folder, self.clock, self.now);
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            match self.schedule.next(self.now) {
                Step::Save => self.save(),
                Step::StartHook(name) => self.start_hook(name),
                Step::EndHook => self.schedule.on_hook_failed("too long".into(), self.now),
                Step::Wait(time) => self.pass(time.min(end - self.now)),
            }
        }
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        self.clock += time;
    }

    fn save(&mut self) {
        let (name, began) = (series().name(self.clock, &self.names()), self.now);
        self.schedule.on_saving(name.clone());
        self.pass(self.saving_takes);
        if self.folder.len() >= self.room {
            return self.schedule.on_saved(Err("full".into()), began, self.now);
        }
        self.saves += 1;
        self.folder.push(Backup {
            made: series().made(&name).unwrap(),
            name,
            index: self.saves,
        });
        self.schedule.on_saved(Ok(()), began, self.now);
    }

    fn start_hook(&mut self, name: String) {
        if !self.names().contains(&name) {
            return self.schedule.on_file_gone(self.now);
        }
        self.tried.push(name.clone());
        self.pass(Duration::from_millis(10));
        let fails = match &self.hook {
            Hook::Hangs => return,
            Hook::Succeeds => false,
            Hook::Fails => true,
            Hook::FailsFor(file) => *file == name,
        };
        if fails {
            return self.schedule.on_hook_failed("exit 1".into(), self.now);
        }
        self.uploaded.push(name);
        let surplus = self.schedule.on_hook_succeeded(&self.folder, self.now);
        self.folder.retain(|it| !surplus.contains(&it.name));
    }

    fn names(&self) -> Vec<String> {
        self.folder.iter().map(|it| it.name.clone()).collect()
    }

    fn failure(&self) -> Option<String> {
        self.schedule.state().failure
    }
}

#[test]
fn week_with_a_failing_hook_keeps_all_backups_from_before() {
    for hook in [Hook::Fails, Hook::Hangs] {
        let mut machine = Machine::after_a_good_week();
        let (before, last_good) = (machine.names(), machine.schedule.state().last_good);
        machine.hook = hook;
        machine.run_for(WEEK);
        let all = machine.names();
        assert_eq!(all[..KEEP], before);
        assert_eq!(all.len(), 2 * KEEP, "{:?}", machine.hook);
        let state = machine.schedule.state();
        assert_eq!((state.last_good, state.waiting), (last_good, KEEP));
        assert!(state.failure.is_some());
        let repeated = machine.tried.iter().filter(|name| **name == all[KEEP]);
        assert!(repeated.count() > 10);

        machine.hook = Hook::Succeeds;
        machine.restart();
        machine.run_for(MINUTE);
        assert_eq!(machine.uploaded, all[KEEP..]);
        assert_eq!(machine.names(), all[KEEP..]);
        assert_eq!(machine.failure(), None);
    }
}

#[test]
fn restarts_and_reloads_neither_add_nor_skip_backups_nor_hide_the_failure() {
    for interrupt in [Machine::restart, Machine::reload] {
        let mut machine = Machine::after_a_good_week();
        let before = machine.names();
        machine.hook = Hook::Fails;
        machine.run_for(2 * HOUR);
        for _ in 0..7 * 24 * 6 {
            interrupt(&mut machine);
            assert_eq!(machine.failure().as_deref(), Some("exit 1"));
            machine.run_for(10 * MINUTE);
        }
        assert_eq!(machine.names()[..KEEP], before);
        assert_eq!(machine.folder.len(), 2 * KEEP + 1);
    }
}

#[test]
fn full_disk_removes_nothing_and_gets_room_when_the_hook_succeeds() {
    let mut machine = Machine::after_a_good_week();
    let before = machine.names();
    (machine.hook, machine.room) = (Hook::Fails, KEEP + 3);
    machine.run_for(WEEK);
    assert_eq!(machine.names()[..KEEP], before);
    assert_eq!(machine.failure().as_deref(), Some("full"));
    machine.hook = Hook::Succeeds;
    machine.run_for(5 * MINUTE);
    assert_eq!(machine.uploaded.len(), 4);
    assert_eq!((machine.folder.len(), machine.failure()), (KEEP, None));
}

#[test]
fn file_that_the_hook_never_takes_stays_and_holds_up_no_other() {
    let mut machine = Machine::after_a_good_week();
    machine.hook = Hook::Fails;
    machine.run_for(2 * HOUR);
    let refused = machine.names()[KEEP].clone();
    machine.hook = Hook::FailsFor(refused.clone());
    machine.run_for(2 * WEEK);
    assert_eq!(machine.uploaded.len(), 2 * KEEP);
    assert_eq!(machine.names()[0], refused);
    assert_eq!(machine.names()[1..], machine.uploaded[KEEP..]);
    assert!(machine.failure().is_some());
}

#[test]
fn clock_that_jumps_costs_at_most_one_backup_and_never_the_new_one() {
    let year = 52 * WEEK;
    for is_forward in [true, false] {
        let mut machine = Machine::after_a_good_week();
        let before = machine.names();
        if is_forward {
            machine.clock += year
        } else {
            machine.clock -= year
        }
        for _ in 0..10 {
            machine.restart();
            machine.run_for(MINUTE);
        }
        assert_eq!(machine.names(), [&before[1..], &machine.uploaded].concat());
        assert_eq!(machine.uploaded.len(), 1);
        machine.run_for(WEEK);
        assert_eq!(machine.names(), machine.uploaded[1..]);
        let newest = machine.folder.last().map(|it| it.made);
        assert_eq!(machine.schedule.state().last_good, newest);
    }
}

#[test]
fn hook_has_its_turn_although_saving_takes_longer_than_the_interval() {
    let mut machine = Machine::after_a_good_week();
    machine.config.every = Duration::from_secs(1);
    machine.reload();
    machine.run_for(10 * MINUTE);
    assert!(machine.uploaded.len() > 100, "{:?}", machine.uploaded);
    assert!(machine.folder.len() <= KEEP + 1, "{:?}", machine.names());
}

#[test]
fn backups_whose_folder_was_away_still_reach_the_hook() {
    let mut machine = Machine::after_a_good_week();
    machine.hook = Hook::Fails;
    machine.run_for(20 * HOUR);
    let waiting = machine.names().split_off(KEEP);
    let away = std::mem::take(&mut machine.folder);
    machine.run_for(5 * MINUTE);
    machine.folder = away;
    machine.hook = Hook::Succeeds;
    machine.run_for(7 * HOUR);
    assert_eq!(waiting.len(), 4);
    assert!(waiting.iter().all(|name| machine.uploaded.contains(name)));
}
