//! The simulator upgrades a machine node by node, and compares the types of its values.
#![expect(deprecated, reason = "stored logs were written with the untyped calls")]

use std::time::Duration;

use kvd::machine::{Never, State, StateMachine, View};
use kvd_sim::Simulation;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Sells seats. Version 2 gives one more to groups from this size on, and says so from 5 on.
struct Theatre<const VERSION: u32>(u32);

impl<const V: u32> StateMachine for Theatre<V> {
    const NAME: &'static str = "theatre";
    const VERSION: u32 = V;
    type Command = u32;
    type Answer = ();
    type Rejection = Never;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, seats: u32) -> Result<(), Never> {
        let sold: u32 = state.load("sold").unwrap_or(0);
        state.store(
            "sold",
            &(sold + seats + u32::from(V > 1 && seats >= self.0)),
        );
        state.store("version", &state.version());
        Ok(())
    }

    fn query(&self, _: &View<'_>, (): ()) {}

    fn version_of(seats: &u32) -> u32 {
        if *seats >= 5 { V } else { 1 }
    }
}

fn upgrade(group: u32) -> Simulation<Theatre<2>> {
    Simulation::new(move || Theatre(group), |random| random.range(1..=6))
        .upgraded_from(|| Theatre::<1>(0))
        .replay_after(Duration::ZERO)
}

fn report(simulation: Simulation<Theatre<2>>) -> String {
    simulation
        .try_run()
        .expect_err("it has a mistake")
        .to_string()
}

#[test]
fn new_commands_stop_no_node_and_run_in_the_end() {
    upgrade(5).run();
    let never_new =
        upgrade(5).invariant(|view| assert!(view.load("version") == Some(1u32), "it is new"));
    assert!(report(never_new).contains("it is new"));
}

#[test]
fn change_of_an_old_command_is_found() {
    assert!(report(upgrade(3)).contains("before its upgrade"));
}

#[test]
fn load_as_an_inferred_type_is_found() {
    let inferred = || {
        upgrade(5)
            .runs(1)
            .invariant(|view| assert!(view.load("sold").unwrap_or(0) <= 9_000))
    };
    assert!(report(inferred()).contains("stored as u32, and is loaded as i32"));
    inferred().same_type::<u32, i32>().run();
}

/// One command stores the value without loading it, and another loads it.
struct Blind<T>(fn() -> T);

impl<T: Serialize + DeserializeOwned + 'static> StateMachine for Blind<T> {
    const NAME: &'static str = "blind";
    type Command = bool;
    type Answer = ();
    type Rejection = Never;
    type Question = ();
    type Reply = ();

    fn apply(&self, state: &mut State<'_>, stores: bool) -> Result<(), Never> {
        if stores {
            state.store("k", &self.0());
        } else {
            state.load::<T>("k");
        }
        Ok(())
    }

    fn query(&self, _: &View<'_>, (): ()) {}
}

fn blind<T: Serialize + DeserializeOwned + 'static>(make: fn() -> T) -> Result<(), String> {
    let simulation = Simulation::new(move || Blind(make), |random| random.range(0..=1u32) == 0);
    simulation
        .runs(1)
        .try_run()
        .map(drop)
        .map_err(|it| it.to_string())
}

#[test]
fn type_that_reads_something_else_than_it_writes_is_found() {
    #[derive(Serialize, Deserialize)]
    #[expect(dead_code, reason = "the skipped parts only shift the others")]
    enum Booking {
        Note(u8, #[serde(skip_serializing)] u8),
        Opened,
        #[serde(skip)]
        Draft,
        Debit(u8),
        Credit(u8),
    }
    assert_eq!(blind(|| Booking::Opened), Ok(()));
    assert!(
        blind(|| Booking::Debit(1))
            .unwrap_err()
            .contains("with other variants")
    );
    assert!(
        blind(|| Booking::Note(1, 2))
            .unwrap_err()
            .contains("cannot be decoded")
    );
}

#[test]
fn gap_that_the_untyped_store_takes_is_found() {
    #[derive(Serialize, Deserialize)]
    struct Payment {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        fee: Option<u64>,
        account: u64,
        amounts: Vec<u64>,
    }
    // The missing fee shifts the fields: this is read as a payment to account 1 without amounts.
    let misread = || Payment {
        fee: None,
        account: 0,
        amounts: vec![0],
    };
    assert!(blind(misread).unwrap_err().contains("with other variants"));
}
