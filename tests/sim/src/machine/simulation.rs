//! The test of a state machine: its settings, and the order of its runs.

use std::any::type_name;
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use kvd::machine::{StateMachine, View};
use kvd_api::wording::counted;

use super::run::{Run, Subject, program};
use super::{Failure, RUNS_VARIABLE, Random, SEED_VARIABLE};

const RUNS_DEFAULT: u64 = 8;
const DURATION_DEFAULT: Duration = Duration::from_secs(5);
/// A run keeps all its commands in memory.
const DURATION_MAX: Duration = Duration::from_secs(3_600);
/// Enough for a clock that counts seconds.
const REPLAY_AFTER_DEFAULT: Duration = Duration::from_secs(1);
/// Runs that wait in memory for their replay.
const WAITING_MAX: usize = 64;

/// Tests a state machine in simulated clusters.
///
/// Each run has three or five nodes with the real consensus, log, snapshots and sessions of kvd,
/// over simulated disks, network and time. Four clients send the commands of the generator, while
/// processes are killed or paused, links are cut, and machines lose power. A seed determines the
/// commands and the faults. By default the seeds 0 to 7 run, each for five simulated seconds.
///
/// ```
/// use kvd::machine::{Key, Never, State, StateMachine, View};
/// use kvd_sim::{FailureKind, Simulation};
///
/// const ITEMS: Key<i64> = Key::new("items");
///
/// struct Stock;
///
/// impl StateMachine for Stock {
///     const NAME: &'static str = "stock";
///     type Command = i64;
///     type Answer = i64;
///     type Rejection = Never;
///     type Question = ();
///     type Reply = i64;
///
///     fn apply(&self, state: &mut State<'_>, change: i64) -> Result<i64, Never> {
///         let items = self.query(&state.view(), ()) + change; // It should check this.
///         state.write(&ITEMS, &items);
///         Ok(items)
///     }
///
///     fn query(&self, view: &View<'_>, (): ()) -> i64 {
///         view.read(&ITEMS).unwrap_or(0)
///     }
/// }
///
/// let failure = Simulation::new(|| Stock, |random| random.range(-5..=3))
///     .invariant(|view| assert!(Stock.query(view, ()) >= 0, "the stock is negative"))
///     .runs(1)
///     .try_run()
///     .unwrap_err();
/// assert_eq!(failure.kind(), FailureKind::Invariant);
/// ```
///
/// # What it finds
///
/// - **A machine that is not deterministic.** Every node applies each command, and again after a
///   restart. One real second after the run, new instances of the machine apply the log once more.
///   All these executions must give the same result and the same keys and values.
/// - **A panic** in `apply`, a command that exceeds a limit of the store, and a result that no
///   client can decode.
/// - **A broken invariant**, after any command that the machine accepts.
/// - **A test that tests nothing**, because the machine accepts no command in any run.
///
/// # What it cannot find
///
/// - An input that does not change during the test, because all nodes run in one process: the date,
///   the host name, a file, an environment variable, a static that is set once. For a clock that
///   counts minutes, see [`Simulation::replay_after`].
/// - A clock that decides the same during the whole test, as in `deadline < SystemTime::now()` with
///   deadlines that are long past or far ahead.
/// - Differences between processors, compilers or versions of your program.
/// - Mistakes at commands that the generator does not make, or in states that a run does not reach.
/// - Mistakes in `query`, unless an invariant calls it.
///
/// # Environment variables
///
/// `KVD_SIM_SEED=3` runs only that seed, and `KVD_SIM_RUNS=1000` the seeds 0 to 999. Each overrides
/// the method of the same name.
#[must_use = "a simulation does nothing until `run` is called"]
pub struct Simulation<M: StateMachine> {
    subject: Subject<M>,
    seed: Option<u64>,
    runs: u64,
    duration: Duration,
    replay_after: Duration,
}

/// What happened in all runs of a simulation that passed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// Simulated clusters.
    pub runs: u64,
    /// Commands that the machine accepted.
    pub accepted: u64,
    /// Commands that it rejected.
    pub rejected: u64,
    /// Processes that were killed or lost power.
    pub crashes: u64,
    /// Machines that lost power.
    pub power_cuts: u64,
    /// Leaders that were elected.
    pub elections: u64,
    /// Snapshots that reached another node.
    pub snapshots_sent: u64,
}

impl<M> Simulation<M>
where
    M: StateMachine<Command: Debug, Answer: Debug, Rejection: Debug>,
{
    /// Creates a simulation. `machine` makes a new instance, as each start of a node does.
    /// `commands` draws one command of at most 4 KiB.
    ///
    /// The state is empty at first. Draw names and numbers from small sets, so that commands meet
    /// the data of earlier ones.
    ///
    /// ```
    /// # use kvd::machine::StateMachine;
    /// # use kvd_sim::Simulation;
    /// # fn example<Stock>()
    /// # where Stock: StateMachine<Command = i64, Answer = i64, Rejection = String> + Default {
    /// Simulation::new(Stock::default, |random| random.range(-5..=3)).run();
    /// # }
    /// ```
    pub fn new(
        machine: impl Fn() -> M + 'static,
        commands: impl Fn(&mut Random) -> M::Command + 'static,
    ) -> Simulation<M> {
        Simulation {
            subject: Subject {
                machine: program(machine),
                former: None,
                same_types: Default::default(),
                commands: Box::new(commands),
                invariants: Vec::new(),
            },
            seed: None,
            runs: RUNS_DEFAULT,
            duration: DURATION_DEFAULT,
            replay_after: REPLAY_AFTER_DEFAULT,
        }
    }

    /// Adds a check of the state after each accepted command. It fails by a panic, as `assert!`
    /// does. See the [example](Simulation).
    ///
    /// ```
    /// # const ITEMS: kvd::machine::Key<i64> = kvd::machine::Key::new("items");
    /// # use kvd::machine::StateMachine;
    /// # use kvd_sim::Simulation;
    /// # fn example<Stock>(simulation: Simulation<Stock>)
    /// # where Stock: StateMachine<Command = i64, Answer = i64, Rejection = String> + Default {
    /// simulation
    ///     .invariant(|view| assert!(view.read(&ITEMS).unwrap_or(0) >= 0))
    ///     .run();
    /// # }
    /// ```
    pub fn invariant(mut self, check: impl Fn(&View<'_>) + Send + Sync + 'static) -> Self {
        self.subject.invariants.push(Arc::new(check));
        self
    }

    /// Starts the nodes with an earlier version of the machine, and upgrades them one by one during
    /// each run. Both versions must give the same results for the commands that they share.
    ///
    /// # Panics
    /// The earlier machine has another name.
    #[track_caller]
    pub fn upgraded_from<F>(mut self, former: impl Fn() -> F + 'static) -> Self
    where
        F: StateMachine<Command: Debug, Answer: Debug, Rejection: Debug>,
    {
        assert_eq!(F::NAME, M::NAME, "all versions of a machine have one name");
        self.subject.former = Some(program(former));
        self
    }

    /// Allows values that are stored as one type to be loaded as another, such as a renamed struct.
    pub fn same_type<Stored: ?Sized, Loaded>(mut self) -> Self {
        self.subject
            .same_types
            .insert([type_name::<Stored>(), type_name::<Loaded>()]);
        self
    }

    /// Runs the seeds from 0 to `runs - 1`. The default is 8.
    pub fn runs(mut self, runs: u64) -> Self {
        self.runs = runs;
        self
    }

    /// Runs only this seed.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Sets the simulated time of each run. The default is five seconds. Raise it if the machine
    /// has longer timeouts by the time of the log.
    ///
    /// # Panics
    /// The duration is longer than an hour.
    #[track_caller]
    pub fn duration(mut self, duration: Duration) -> Self {
        assert!(
            duration <= DURATION_MAX,
            "a run lasts an hour at most, not {duration:?}"
        );
        self.duration = duration;
        self
    }

    /// Sets the real time between a run and the replay of its log. The default of one second finds
    /// a machine that reads the seconds of a clock; a minute finds one that reads only the minutes.
    /// Further runs go on meanwhile.
    pub fn replay_after(mut self, delay: Duration) -> Self {
        self.replay_after = delay;
        self
    }

    /// Runs the simulation, and prints its summary. See the [example](crate).
    ///
    /// ```
    /// # use kvd::machine::StateMachine;
    /// # use kvd_sim::Simulation;
    /// # fn example<Stock>(simulation: Simulation<Stock>)
    /// # where Stock: StateMachine<Command = i64, Answer = i64, Rejection = String> + Default {
    /// let summary = simulation.run();
    /// assert!(summary.rejected > 0, "the generator never asks for too much");
    /// # }
    /// ```
    ///
    /// # Panics
    /// It has found a mistake; the message is the [`Failure`]. See also [`Simulation::try_run`].
    #[track_caller]
    pub fn run(&self) -> Summary {
        match self.try_run() {
            Ok(summary) => {
                println!("{}: {summary}", M::NAME);
                summary
            }
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Runs the simulation. See the [example](Simulation).
    ///
    /// ```
    /// # use kvd::machine::StateMachine;
    /// # use kvd_sim::Simulation;
    /// # fn example<Stock>(simulation: Simulation<Stock>)
    /// # where Stock: StateMachine<Command = i64, Answer = i64, Rejection = String> + Default {
    /// if let Err(failure) = simulation.try_run() {
    ///     println!("seed {} fails: {failure}", failure.seed());
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// The first mistake that it finds.
    ///
    /// # Panics
    /// The generator panics, the number of runs is 0, or an environment variable is not a number.
    pub fn try_run(&self) -> Result<Summary, Failure> {
        let ms = self.duration.as_millis() as u64;
        let (mut waiting, mut summary) = (VecDeque::new(), Summary::default());
        let seeds = self.seeds();
        for seed in seeds.clone() {
            let run = self.subject.simulate(seed, ms)?;
            run.add_to(&mut summary);
            let is_last = seed == *seeds.end();
            if is_last && summary.accepted == 0 {
                // It tells more if the commands were undone.
                run.replay()?;
                return Err(run.nothing_accepted());
            }
            waiting.push_back(run);
            self.replay(&mut waiting, if is_last { 0 } else { WAITING_MAX })?;
        }
        Ok(summary)
    }

    /// Replays the runs whose time has come, and waits for others until at most `kept` are left.
    fn replay(&self, waiting: &mut VecDeque<Run>, kept: usize) -> Result<(), Failure> {
        while let Some(run) = waiting.front() {
            let rest = self.replay_after.saturating_sub(run.ended.elapsed());
            if !rest.is_zero() && waiting.len() <= kept {
                break;
            }
            std::thread::sleep(rest);
            run.replay()?;
            waiting.pop_front();
        }
        Ok(())
    }

    fn seeds(&self) -> RangeInclusive<u64> {
        if let Some(seed) = variable(SEED_VARIABLE).or(self.seed) {
            return seed..=seed;
        }
        let runs = variable(RUNS_VARIABLE).unwrap_or(self.runs);
        assert!(runs > 0, "a simulation needs at least one run");
        0..=runs - 1
    }
}

/// The number in an environment variable. An empty one counts as not set.
fn variable(name: &str) -> Option<u64> {
    let text = std::env::var_os(name).filter(|text| !text.is_empty())?;
    let number = text.to_str().and_then(|text| text.parse().ok());
    assert!(
        number.is_some(),
        "{name} must be a whole number, not {text:?}"
    );
    number
}

impl<M: StateMachine> Debug for Simulation<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation")
            .field("machine", &M::NAME)
            .field("seed", &self.seed)
            .field("runs", &self.runs)
            .field("duration", &self.duration)
            .finish_non_exhaustive()
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} passed; commands: {} accepted, {} rejected; crashes: {}, power cuts: {}, \
             elections: {}, snapshots sent: {}",
            counted(self.runs, "run"),
            self.accepted,
            self.rejected,
            self.crashes,
            self.power_cuts,
            self.elections,
            self.snapshots_sent
        )
    }
}
