//! One run: a simulated cluster, and a later replay of its log.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use kvd::kv::command::{Command, Custom, OpResult};
use kvd::kv::limits::StoreLimits;
use kvd::kv::store::{Applied, Store};
use kvd::machine::{Machines, StateMachine};
use kvd_store::machine::codec;
use raft_core::{Entry, EntryKind};

use super::finding::{Finding, LATER_REPLAY};
use super::journal::SharedJournal;
use super::observed::{Invariant, Observed};
use super::values::short;
use super::{Failure, Random, Summary, faults, timeline};
use crate::sim::{Counts, Guest, Place, Us, run_guest};

/// The generator makes one command for each such time, in simulated milliseconds. The clients do
/// not get through more.
const COMMAND_MS: u64 = 15;
/// The simulated log has small segments, so that short runs fill many of them.
const COMMAND_BYTES_MAX: usize = 4 << 10;

/// Draws a command.
pub(super) type Generator<C> = Box<dyn Fn(&mut Random) -> C>;

/// Puts a new instance of a machine under observation.
pub(super) type Program = Rc<dyn Fn(Observed<()>) -> Machines>;

pub(super) fn program<M>(machine: impl Fn() -> M + 'static) -> Program
where
    M: StateMachine<Command: Debug, Answer: Debug, Rejection: Debug>,
{
    Rc::new(move |it| {
        Machines::from(Observed {
            machine: machine(),
            who: it.who,
            journal: it.journal,
            clock: it.clock,
            invariants: it.invariants,
        })
        .checking_always()
    })
}

/// What the user has given.
pub(super) struct Subject<M: StateMachine> {
    pub(super) machine: Program,
    /// The version that the nodes begin with, if they are upgraded.
    pub(super) former: Option<Program>,
    pub(super) same_types: BTreeSet<[&'static str; 2]>,
    pub(super) commands: Generator<M::Command>,
    pub(super) invariants: Vec<Invariant>,
}

/// Makes the instances of a machine for one run, given who runs them.
type Instances = Rc<dyn Fn(String) -> Machines>;

/// A run whose cluster has ended.
pub(super) struct Run {
    /// The real time at its end.
    pub(super) ended: Instant,
    name: &'static str,
    seed: u64,
    journal: SharedJournal,
    /// The simulated time that the instances see.
    clock: Arc<AtomicU64>,
    instances: Instances,
    log: Vec<Entry>,
    events: Vec<(Us, String)>,
    end: Us,
    counts: Counts,
}

impl<M> Subject<M>
where
    M: StateMachine<Command: Debug, Answer: Debug, Rejection: Debug>,
{
    /// Simulates the cluster of a seed for `ms` milliseconds.
    pub(super) fn simulate(&self, seed: u64, ms: u64) -> Result<Run, Failure> {
        let (journal, clock) = (SharedJournal::default(), Arc::new(AtomicU64::new(0)));
        journal.lock().types.same.clone_from(&self.same_types);
        let instances = self.instances(&self.machine, &journal, &clock);
        let (mut scenario, mut faults) = faults::draw(seed, ms);
        let former = self.former.as_ref().map(|it| {
            (
                self.instances(it, &journal, &clock),
                faults::add_upgrades(&mut scenario, &mut faults),
            )
        });
        let (for_nodes, now) = (Rc::clone(&instances), Arc::clone(&clock));
        let instance = move |place: Option<Place>| match former.as_ref().zip(place) {
            Some(((former, upgrades), at)) if now.load(Ordering::Relaxed) < upgrades[at] => {
                former(format!("{} before its upgrade", who(place)))
            }
            _ => for_nodes(who(place)),
        };
        let guest = Guest {
            instance: Box::new(instance),
            commands: self.draw_commands(seed, ms.div_ceil(COMMAND_MS))?,
            clock: Arc::clone(&clock),
        };

        let (world, result) = run_guest(&scenario, guest);
        if let Err(violation) = result {
            journal.lock().report(Finding::Cluster(violation));
        }
        let run = Run {
            ended: Instant::now(),
            name: M::NAME,
            seed,
            journal,
            clock,
            instances,
            log: world.committed_until_now(),
            events: timeline::events(world.timeline(), faults),
            end: world.now(),
            counts: world.counts(),
        };
        run.check_cluster().map(|()| run)
    }

    fn instances(
        &self,
        program: &Program,
        journal: &SharedJournal,
        clock: &Arc<AtomicU64>,
    ) -> Instances {
        let (program, invariants) = (Rc::clone(program), self.invariants.clone());
        let (journal, clock) = (journal.clone(), Arc::clone(clock));
        Rc::new(move |who| {
            program(Observed {
                machine: (),
                who,
                journal: journal.clone(),
                clock: Arc::clone(&clock),
                invariants: invariants.clone(),
            })
        })
    }

    fn draw_commands(&self, seed: u64, count: u64) -> Result<Vec<Command>, Failure> {
        let mut random = Random::new(!seed);
        let draw = |_| {
            let command = (self.commands)(&mut random);
            custom::<M>(&command).map_err(|why| {
                let command = short(format!("{command:?}"));
                Failure::new(M::NAME, seed, &Finding::BadCommand { command, why }, "")
            })
        };
        (0..count).map(draw).collect()
    }
}

fn who(place: Option<Place>) -> String {
    place.map_or("a replay".into(), |place| format!("node n{}", place + 1))
}

/// Encodes a command, and checks what a node would refuse: a client would only try again.
fn custom<M: StateMachine>(command: &M::Command) -> Result<Command, String> {
    let encoded = codec::encode_checked(command).map_err(|error| error.to_string())?;
    let (bytes, version) = (encoded.len(), M::version_of(command));
    if bytes > COMMAND_BYTES_MAX {
        return Err(format!(
            "it has {bytes} bytes, and the simulator takes {COMMAND_BYTES_MAX}"
        ));
    }
    if !(1..=M::VERSION).contains(&version) {
        return Err(format!("its version is {version}, not 1 to {}", M::VERSION));
    }
    Ok(Command::Custom(Custom {
        machine: M::NAME.to_owned(),
        version,
        command: encoded.into(),
    }))
}

impl Run {
    fn check_cluster(&self) -> Result<(), Failure> {
        let Some(finding) = self.journal.lock().finding.take() else {
            return Ok(());
        };
        // A panic often follows from a state that was wrong before.
        if let Finding::Panic(execution) = &finding {
            self.replay_before(execution.index)?;
        }
        Err(self.failure(&finding))
    }

    /// Applies the log once more, and checks the invariants.
    pub(super) fn replay(&self) -> Result<(), Failure> {
        self.replay_before(u64::MAX)
    }

    /// Each command gets a new instance, which lacks whatever the nodes have kept in theirs.
    fn replay_before(&self, index: u64) -> Result<(), Failure> {
        let mut store = Store::new(StoreLimits::default());
        for entry in self.log.iter().take_while(|entry| entry.index.0 < index) {
            if entry.kind != EntryKind::Command {
                store.skip(entry.index.0);
                continue;
            }
            if let Some(first) = self.journal.lock().firsts.get(&entry.index.0) {
                // The timeline of a failure ends at this time.
                self.clock.store(first.execution.at, Ordering::Relaxed);
            }
            store = store.with_machines((self.instances)(LATER_REPLAY.into()));
            let applied = store.apply(entry.index.0, &entry.payload);
            let reported = self.journal.lock().finding.take();
            if let Some(finding) = reported.or_else(|| self.check_state(&store, &applied)) {
                return Err(self.failure(&finding));
            }
        }
        Ok(())
    }

    /// Checks the state after an entry, if the machine has executed it.
    fn check_state(&self, store: &Store, applied: &Applied) -> Option<Finding> {
        let (execution, changes) = {
            let journal = self.journal.lock();
            let first = journal.firsts.get(&store.applied_index())?;
            (first.execution.clone(), first.changes.clone())
        };
        let Applied::Done { result, .. } = applied else {
            return None;
        };
        let why = match result.results.first()? {
            OpResult::Answered { .. } => {
                let (after, message) = (execution, self.broken_invariant(store)?);
                return Some(Finding::Invariant {
                    after,
                    message,
                    changes,
                });
            }
            OpResult::WriteRefused { why } => why.clone(),
            OpResult::AnswerTooLarge { limit_bytes } => {
                format!("its answer has more than {limit_bytes} bytes")
            }
            _ => return None,
        };
        Some(Finding::Undone { execution, why })
    }

    /// The message of an invariant that does not hold.
    fn broken_invariant(&self, store: &Store) -> Option<String> {
        let question = Custom {
            machine: self.name.to_owned(),
            version: 1,
            command: bytes::Bytes::new(),
        };
        match store.query_machine(&question) {
            Ok(reply) => codec::decode(&reply).expect("Observed has encoded it"),
            Err(refusal) => Some(refusal.to_string()),
        }
    }

    fn failure(&self, finding: &Finding) -> Failure {
        let journal = self.journal.lock();
        let (end, index) = match finding.execution() {
            Some(it) => (it.at, it.index),
            None => (self.end, u64::MAX),
        };
        let timeline = timeline::draw(&self.events, &journal, end, index);
        Failure::new(self.name, self.seed, finding, &timeline)
    }

    /// The failure of a simulation that ends with this run, and in which nothing was accepted.
    pub(super) fn nothing_accepted(&self) -> Failure {
        let journal = self.journal.lock();
        let example = journal
            .firsts
            .values()
            .next()
            .map(|it| it.execution.clone());
        Failure::new(self.name, self.seed, &Finding::NothingAccepted(example), "")
    }

    pub(super) fn add_to(&self, summary: &mut Summary) {
        let journal = self.journal.lock();
        let accepted = journal
            .firsts
            .values()
            .filter(|it| it.result.is_ok())
            .count();
        summary.runs += 1;
        summary.accepted += accepted as u64;
        summary.rejected += (journal.firsts.len() - accepted) as u64;
        summary.crashes += self.counts.deaths;
        summary.power_cuts += self.counts.power_cuts;
        summary.elections += self.counts.elections;
        summary.snapshots_sent += self.counts.transfers;
    }
}
