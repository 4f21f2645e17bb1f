//! A state machine in memory, without a cluster: `cargo run -p kvd-store --example counter`.

use kvd_store::machine::{Alone, Key, Never, State, StateMachine, View};

const SUM: Key<u64> = Key::new("sum");

struct Counter;

impl StateMachine for Counter {
    const NAME: &'static str = "counter";
    type Command = u64;
    type Answer = u64;
    type Rejection = Never;
    type Question = ();
    type Reply = u64;

    fn apply(&self, state: &mut State<'_>, add: u64) -> Result<u64, Never> {
        let sum = state.read(&SUM).unwrap_or(0) + add;
        state.write(&SUM, &sum);
        Ok(sum)
    }

    fn query(&self, view: &View<'_>, (): ()) -> u64 {
        view.read(&SUM).unwrap_or(0)
    }
}

fn main() {
    let mut counter = Alone::new(Counter);
    println!("{:?}", counter.submit(&7));
    println!("{}", counter.ask(()));
}
