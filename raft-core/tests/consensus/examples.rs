//! Runs the examples, with their assertions.

#![allow(
    clippy::duplicate_mod,
    reason = "each example includes the driver, as it does when it is run alone"
)]

#[path = "../../examples/changing_members.rs"]
mod changing_members;
#[path = "../../examples/replicated_counter.rs"]
mod replicated_counter;
#[path = "../../examples/replicated_list.rs"]
mod replicated_list;

#[test]
fn replicated_list_runs() {
    replicated_list::main();
}

#[test]
fn replicated_counter_runs() {
    replicated_counter::main();
}

#[test]
fn changing_members_runs() {
    changing_members::main();
}
