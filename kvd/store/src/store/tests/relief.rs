//! What one replica does to free memory changes neither results nor hashes.

use std::num::NonZeroU64;

use kvd_api::etcd::EtcdChange;
use kvd_api::nested::{Action, NestedTxn};
use kvd_api::span::Span;

use super::random_commands::Dice;
use super::*;

fn apply(store: &mut Store, command: &Command) -> Applied {
    let payload = Write::internal(command.clone()).payload(0);
    store.apply(store.applied_index() + 1, &payload)
}

/// A command whose result depends on where the history begins.
fn about_the_past(dice: &mut Dice, revision: u64) -> Command {
    let span = Span::Key("a".into());
    let read = Command::from(NestedTxn::of(vec![Action::Read { span, revision }]));
    match dice.pick(&[0, 1, 2, 3, 4, 5]) {
        0 => Command::History(HistoryChange::Compact { revision }),
        1 => Command::History(HistoryChange::CompactThrough { revision }),
        2 => Command::Etcd(EtcdChange::Compact { revision }),
        _ => read,
    }
}

fn relieve(store: &mut Store, dice: &mut Dice) {
    if let Some(divisor) = NonZeroU64::new(dice.pick(&[0, 0, 2, u64::MAX]))
        && !store.has_shed_history()
    {
        let mut reader = SnapshotReader::new(store.limits).dividing_history(divisor);
        reader.push(&snapshot(store)).unwrap();
        *store = reader.finish().unwrap().1;
    } else {
        store.shed_history(store.history_bytes() / 2);
        store.free_history(100);
    }
    let mut next = Some(Repacking::default());
    while let Some(from) = next {
        next = store.repack(from, 1_000);
    }
}

#[test]
fn replica_that_sheds_and_repacks_agrees_with_one_that_does_not() {
    let (mut dice, mut whole) = (Dice(1), Store::new(StoreLimits::default()));
    apply(
        &mut whole,
        &Command::History(HistoryChange::Keep(HistoryLimits::default())),
    );
    let (mut small, mut compared) = (whole.clone(), 0);
    for round in 0..3_000 {
        if round % 40 == 0 {
            relieve(&mut small, &mut dice);
        }
        let revision = whole.revision().saturating_sub(dice.pick(&[2, 5, 10, 20]));
        for command in [dice.command(), about_the_past(&mut dice, revision)] {
            assert_eq!(apply(&mut small, &command), apply(&mut whole, &command));
        }
        if !small.has_shed_history() {
            assert_eq!(small.state_hash(), whole.state_hash());
            assert_eq!(snapshot(&small), snapshot(&whole));
            compared += 1;
        }
    }
    assert!((300..2_700).contains(&compared), "{compared}");
}
