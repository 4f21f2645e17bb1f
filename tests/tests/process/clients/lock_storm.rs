//! Eight loops of `kvctl lock` under signals, cuts and killed leaders. No two commands may work at
//! the same moment.
//!
//! All processes of a command append its fencing number to one file while they work. Each holder has
//! a higher number than those before it, so the numbers in the file must never fall.

use std::time::{Duration, Instant};

use kvd_tests::{Background, Cluster, PATIENCE, Relay, seeded_rng};
use rand::seq::SliceRandom as _;
use rustix::process::Signal;
use test_tier::long;

const LOOPS: usize = 8;

/// Three children work: an orphan that ignores all it can, one in a process group of its own, and a
/// plain one. They end with the file `go-FENCE`, so at the latest when the test removes its files.
const SCRIPT: &str = r#"
work='while [ -e go-$KVD_LOCK_FENCE ]; do echo $KVD_LOCK_FENCE $LOOP >>work; sleep 0.02; done'
touch go-$KVD_LOCK_FENCE
(trap '' TERM INT HUP; sh -c "$work" &)
timeout 600 sh -c "$work" &
sh -c "$work"
echo done
"#;

/// What happens to the holder.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    /// Its command ends by itself.
    None,
    /// It gets this signal, and so does a waiter.
    Signal(Signal),
    /// It is cut off until another one works.
    Cut,
    /// The leader is killed, and then it gets TERM.
    KilledLeader,
}

const TROUBLES: [Trouble; 6] = [
    Trouble::None,
    Trouble::Signal(Signal::TERM),
    Trouble::Signal(Signal::INT),
    Trouble::Signal(Signal::HUP),
    Trouble::Cut,
    Trouble::KilledLeader,
];

/// A line of the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Work {
    fence: u64,
    in_loop: usize,
}

struct Storm {
    loops: Vec<(Background, Relay)>,
    cluster: Cluster,
}

impl Storm {
    fn start() -> Storm {
        let cluster = Cluster::start();
        let start_loop = |number| {
            let relay = Relay::to(&cluster);
            (lock(&cluster, &relay, number), relay)
        };
        let loops = (0..LOOPS).map(start_loop).collect();
        Storm { loops, cluster }
    }

    /// The commands that have worked, in order. Checks that none has worked after a later one.
    fn history(&self) -> Vec<Work> {
        let text = std::fs::read_to_string(self.cluster.home().join("work")).unwrap_or_default();
        let lines = text
            .split_inclusive('\n')
            .filter_map(|it| it.strip_suffix('\n'));
        let mut history: Vec<Work> = lines.map(parse).collect();
        history.dedup();
        for pair in history.windows(2) {
            assert!(pair[0].fence < pair[1].fence, "both have worked: {pair:?}");
        }
        history
    }

    /// Keeps the loops going until a later command than this one works.
    fn next_holder(&mut self, before: Work) -> Work {
        kvd_tests::wait_for("the next holder", PATIENCE, || {
            for (number, (kvctl, relay)) in self.loops.iter_mut().enumerate() {
                if kvctl.status().is_some() {
                    *kvctl = lock(&self.cluster, relay, number);
                }
            }
            self.history().pop().filter(|last| *last != before)
        })
    }

    /// Ends the turn of a holder, and returns the next one.
    fn disturb(&mut self, holder: Work, trouble: Trouble) -> Work {
        let at = holder.in_loop;
        match trouble {
            Trouble::None => {
                let go = self.cluster.home().join(format!("go-{}", holder.fence));
                std::fs::remove_file(go).expect("the command has made it");
            }
            Trouble::Signal(signal) => {
                self.loops[at].0.send(signal);
                self.loops[(at + 1) % LOOPS].0.send(signal);
            }
            Trouble::Cut => self.loops[at].1.set_cut(true),
            Trouble::KilledLeader => {
                self.cluster.kill_leader();
                self.loops[at].0.send(Signal::TERM);
            }
        }
        let next = self.next_holder(holder);
        self.loops[at].1.set_cut(false);
        self.cluster.start_all();
        next
    }
}

fn lock(cluster: &Cluster, relay: &Relay, number: usize) -> Background {
    let mut command = cluster.kvctl_command(&["lock", "storm", "--ttl", "4s", "--timeout", "10m"]);
    command.args(relay.flags()).args(["--", "sh", "-c", SCRIPT]);
    command.env("LOOP", number.to_string());
    Background::start(command)
}

fn parse(line: &str) -> Work {
    let (fence, in_loop) = line.split_once(' ').expect("two words");
    Work {
        fence: fence.parse().expect("a number"),
        in_loop: in_loop.parse().expect("a number"),
    }
}

#[test]
#[ignore = "slow"]
fn no_two_commands_work_at_the_same_moment() {
    let until = Instant::now() + Duration::from_secs(if long() { 300 } else { 0 });
    let mut random = seeded_rng();
    let mut storm = Storm::start();
    let mut holder = storm.next_holder(Work::default());
    loop {
        let mut troubles = TROUBLES;
        troubles.shuffle(&mut random);
        for trouble in troubles {
            println!("{holder:?}: {trouble:?}");
            holder = storm.disturb(holder, trouble);
        }
        if Instant::now() >= until {
            break;
        }
    }
    // One more turn gives what the last trouble may have left behind the time to show.
    storm.disturb(holder, Trouble::Signal(Signal::TERM));
    println!("{} commands have worked", storm.history().len());
}
