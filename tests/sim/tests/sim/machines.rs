//! The simulator finds the mistakes that are planted in the state machine of a user.
#![expect(deprecated, reason = "stored logs were written with the untyped calls")]

use std::collections::HashMap;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use kvd::machine::{State, StateMachine, View};
use kvd_sim::{Failure, FailureKind, Random, Simulation};
use serde::{Deserialize, Serialize};

const ACCOUNTS: [&str; 3] = ["ann", "bob", "eve"];
const START: u64 = 100;

#[derive(Debug, Serialize, Deserialize)]
struct Transfer {
    from: String,
    to: String,
    amount: u64,
    note: String,
}

/// What a bank does after a correct transfer. It gives the answer.
type Extra = fn(&Bank, &mut State<'_>, &Transfer) -> Result<u64, String>;

struct Bank {
    extra: Extra,
    transfers: AtomicU64,
}

impl StateMachine for Bank {
    const NAME: &'static str = "bank";
    type Command = Transfer;
    type Answer = u64;
    type Rejection = String;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, transfer: Transfer) -> Result<u64, String> {
        let Transfer {
            from, to, amount, ..
        } = &transfer;
        state.store(to, &(balance(&state.view(), to) + amount));
        // A rejection after a write, which the store must undo.
        let left = balance(&state.view(), from).checked_sub(*amount);
        state.store(from, &left.ok_or("overdrawn")?);
        (self.extra)(self, state, &transfer)
    }

    fn query(&self, _: &View<'_>, (): ()) {}
}

fn balance(view: &View<'_>, account: &str) -> u64 {
    view.load(account).unwrap_or(START)
}

fn transfer(random: &mut Random) -> Transfer {
    Transfer {
        from: random.pick(&ACCOUNTS).into(),
        to: random.pick(&ACCOUNTS).into(),
        amount: random.range(1..=60),
        note: String::new(),
    }
}

fn bank_with(extra: Extra, commands: fn(&mut Random) -> Transfer) -> Simulation<Bank> {
    let transfers = AtomicU64::default;
    Simulation::new(
        move || Bank {
            extra,
            transfers: transfers(),
        },
        commands,
    )
    .invariant(|view| {
        let sum: u64 = ACCOUNTS.iter().map(|it| balance(view, it)).sum();
        assert_eq!(sum, 3 * START, "money appears or vanishes");
    })
}

/// Only the tests of clocks need real time to pass.
fn bank(extra: Extra) -> Simulation<Bank> {
    bank_with(extra, transfer).replay_after(Duration::ZERO)
}

fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970")
}

/// The simulation fails with a short report that has these parts, and so does its seed alone.
/// Returns both failures.
fn assert_found(simulation: Simulation<Bank>, kind: FailureKind, parts: &[&str]) -> [Failure; 2] {
    let first = simulation.try_run().expect_err("a mistake is planted");
    println!("{first}");
    let repeat = format!("KVD_SIM_SEED={} ", first.seed());
    let again = simulation.seed(first.seed()).try_run();
    let failures = [first, again.expect_err("the seed repeats it")];
    for failure in &failures {
        let report = failure.to_string();
        assert_eq!(failure.kind(), kind, "{report}");
        for part in parts.iter().chain([&repeat.as_str()]) {
            assert!(report.contains(part), "no {part:?} in: {report}");
        }
        assert!(report.lines().count() <= 45, "{report}");
    }
    failures
}

fn assert_not_deterministic(simulation: Simulation<Bank>, parts: &[&str]) {
    let always = [
        "is not deterministic",
        "Transfer { from: ",
        "simulated time",
    ];
    let parts = [parts, &always].concat();
    assert_found(simulation, FailureKind::NotDeterministic, &parts);
}

#[test]
fn right_machine_passes_under_faults_and_a_seed_gives_the_same_run() {
    let right = || bank(|_, state, _| Ok(state.log_time_ms() + state.index()));
    let summary = right().run();
    assert_eq!(summary.runs, 8);
    assert!(summary.accepted > 400 && summary.rejected > 40, "{summary}");
    assert!(summary.crashes > 24 && summary.power_cuts > 16, "{summary}");
    assert!(
        summary.elections > 16 && summary.snapshots_sent > 0,
        "{summary}"
    );
    let [one, same, other] = [1, 1, u64::MAX].map(|seed| right().seed(seed).run());
    assert_eq!(one, same);
    assert_ne!(one, other);
}

#[test]
fn machine_that_reads_the_clock_is_found() {
    let stamps = bank(|_, state, _| {
        state.store("changed", &now().as_nanos());
        Ok(0)
    });
    assert_not_deterministic(stamps, &["key \"changed\"", "a clock", "log_time_ms"]);
}

/// The run is so short that its nodes nearly always agree on the second.
#[test]
fn machine_that_reads_only_the_seconds_is_found() {
    let stamps = bank_with(|_, _, _| Ok(now().as_secs()), transfer);
    let stamps = stamps.runs(1).duration(Duration::from_millis(800));
    assert_not_deterministic(stamps, &["the result", "a clock"]);
}

#[test]
fn machine_that_iterates_a_hash_map_is_found() {
    let ranks = bank(|_, state, _| {
        let balances = HashMap::from(ACCOUNTS.map(|it| (it, balance(&state.view(), it))));
        state.store("accounts", &balances.keys().collect::<Vec<_>>());
        Ok(0)
    });
    assert_not_deterministic(ranks, &["key \"accounts\"", "ann", "Suspect a hash map"]);
}

#[test]
fn machine_with_state_in_itself_is_found_even_without_a_restart() {
    let counts = || bank(|bank, _, _| Ok(bank.transfers.fetch_add(1, Ordering::Relaxed)));
    assert_not_deterministic(counts(), &["the result", "in self"]);
    let short = counts().duration(Duration::from_millis(200));
    assert_not_deterministic(short, &["a later replay  Ok(0)", "All nodes agreed"]);
}

#[test]
fn machine_with_state_in_a_static_is_found_by_its_rejections() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let counts = bank(|_, _, _| Err(CALLS.fetch_add(1, Ordering::Relaxed).to_string()));
    assert_not_deterministic(counts, &["the result", "Err(\"", "in a static"]);
}

/// Pays a bonus from nowhere, for a rare command.
fn bonus(_: &Bank, state: &mut State<'_>, transfer: &Transfer) -> Result<u64, String> {
    if transfer.amount == 60 && transfer.from == "ann" && transfer.to == "ann" {
        state.store("ann", &(balance(&state.view(), "ann") + 1));
    }
    Ok(0)
}

#[test]
fn broken_invariant_is_found_and_its_seed_gives_the_same_report() {
    let parts = [
        "broke an invariant",
        "money appears or vanishes",
        "Transfer { from: \"ann\", to: \"ann\", amount: 60",
        "key \"ann\"",
        "becomes the leader",
    ];
    let [first, again] = assert_found(bank(bonus).runs(40), FailureKind::Invariant, &parts);
    assert_eq!(first.to_string(), again.to_string());
    let test = std::thread::Builder::new().name("my::test".into());
    let report = test.spawn(move || bank(bonus).seed(again.seed()).try_run());
    let report = report.unwrap().join().unwrap().unwrap_err().to_string();
    let repeat = format!("KVD_SIM_SEED={} cargo test my::test", first.seed());
    assert!(report.ends_with(&repeat), "{report}");
}

#[test]
fn panic_is_found_unless_an_invariant_broke_before() {
    let panics = bank(|_, _, transfer| Ok(100 / (transfer.amount - 1)));
    let parts = ["panicked: attempt to divide by zero", "amount: 1,"];
    assert_found(panics, FailureKind::Panic, &parts);
    let both = bank(|_, state, _| {
        assert!(!state.delete("broken"));
        state.store("broken", &true);
        state.store("ann", &1_000_u64);
        Ok(0)
    });
    assert_found(
        both,
        FailureKind::Invariant,
        &["key \"broken\"", "before  absent"],
    );
}

#[test]
fn machine_that_accepts_nothing_does_not_pass() {
    let closed = bank(|_, _, _| Err("closed".into())).runs(1);
    assert_found(closed, FailureKind::NothingAccepted, &["Err(\"closed\")"]);
    let empty = bank(bonus).duration(Duration::ZERO);
    assert_found(empty, FailureKind::NothingAccepted, &["a longer duration"]);
}

#[test]
fn write_beyond_a_limit_is_found() {
    let empty_key = bank(|_, state, _| {
        state.store("", &1);
        Ok(0)
    });
    assert_found(empty_key, FailureKind::BadCommand, &["was undone"]);
}

#[test]
fn commands_may_have_4_kib_and_no_more() {
    // Two names of four bytes, the amount, and two bytes for the length of the note.
    fn large<const BYTES: usize>(random: &mut Random) -> Transfer {
        let note = "x".repeat(BYTES - 11);
        Transfer {
            note,
            ..transfer(random)
        }
    }
    let fits = bank_with(|_, _, _| Ok(0), large::<4096>).runs(1);
    assert!(fits.replay_after(Duration::ZERO).run().accepted > 20);
    let beyond = bank_with(|_, _, _| Ok(0), large::<4097>);
    assert_found(beyond, FailureKind::BadCommand, &["4097 bytes", "4096"]);
}

#[test]
fn right_machine_with_a_large_state_passes() {
    let keeps_much: Extra = |_, state, _| {
        state.put(state.index().to_string(), vec![7; 8000]);
        Ok(0)
    };
    assert!(bank(keeps_much).runs(10).run().snapshots_sent > 0);
}

#[test]
fn answer_that_no_client_can_read_is_found() {
    #[derive(Debug, Serialize, Deserialize)]
    struct Receipt {
        #[serde(skip_serializing_if = "Option::is_none")]
        note: Option<String>,
    }

    struct Till;

    impl StateMachine for Till {
        const NAME: &'static str = "till";
        type Command = u64;
        type Answer = Receipt;
        type Rejection = String;
        type Question = ();
        type Reply = ();

        fn apply(&self, _: &mut State<'_>, _: u64) -> Result<Receipt, String> {
            Ok(Receipt { note: None })
        }

        fn query(&self, _: &View<'_>, (): ()) {}
    }

    let simulation = Simulation::new(|| Till, |random| random.range(0..9));
    let failure = simulation.runs(1).try_run().unwrap_err().to_string();
    assert!(failure.contains("no client can read"), "{failure}");
    assert!(failure.contains("skip_serializing_if"), "{failure}");
}

#[test]
fn one_short_run_passes() {
    let short = bank(|_, _, _| Ok(0)).duration(Duration::from_secs(1));
    short.runs(1).run();
}

/// Runs the test above in another process.
#[test]
fn environment_selects_the_seeds() {
    let printed = |name: &str, value: &str| {
        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args(["machines::one_short_run_passes", "--nocapture"]);
        let output = test.env(name, value).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let short = bank(|_, _, _| Ok(0)).duration(Duration::from_secs(1));
    let short = short.runs(1);
    let of_first = short.run().to_string();
    let of_fifth = short.seed(5).run().to_string();
    assert_ne!(of_first, of_fifth);
    for (name, value, expected) in [
        ("KVD_SIM_SEED", "5", of_fifth.as_str()),
        ("KVD_SIM_SEED", "", &of_first),
        ("KVD_SIM_SEED", "x", "KVD_SIM_SEED must be a whole number"),
        ("KVD_SIM_RUNS", "2", "2 runs passed"),
        ("KVD_SIM_RUNS", "0", "at least one run"),
    ] {
        let printed = printed(name, value);
        assert!(printed.contains(expected), "{name}={value}: {printed}");
    }
}
