//! Large reads, long lists, many watchers, and results that clients never release.

use kvd_api::command::{Command, KeyRange, Op, OpResult, RangeQuery, Txn};
use kvd_api::history::{HistoryChange, Position, WatchQuery};
use kvd_api::limits::SessionLimits;
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_api::transaction::{Step, Transaction};

use crate::freeing::run_as_admin;
use crate::full_disk::health;
use crate::history::{cluster, set, watch};
use crate::world::{ET, World, Write, put};

/// Writes keys below `q/`, a hundred in each revision.
fn fill_queue(world: &mut World, hundreds: usize) {
    for first in (0..hundreds).map(|it| it * 100) {
        let step = |key| Step::Op(put(&format!("q/{key}"), "x"));
        let steps = (first..first + 100).map(step).collect();
        world.write(1, Write::bare(Transaction::new(vec![], steps, vec![])));
        world.settle();
    }
}

fn queue() -> KeyRange {
    KeyRange::Prefix("q/".into())
}

fn delete_queue() -> Op {
    Op::Delete {
        range: queue(),
        want_previous: false,
    }
}

/// Reads the queue, up to a limit unless that is 0, and deletes it.
fn take_queue(limit: u32) -> Transaction {
    let read = Op::Range(RangeQuery {
        limit,
        ..RangeQuery::new(queue())
    });
    Transaction::new(vec![], vec![read.into(), delete_queue().into()], vec![])
}

fn run(world: &mut World, node: u64, write: Write) -> u64 {
    let request = world.write(node, write);
    world.settle();
    request
}

#[test]
fn transaction_whose_reads_do_not_fit_is_undone() {
    let mut world = cluster();
    fill_queue(&mut world, 15);
    for limit in [0, 1_025] {
        let taken = run(
            &mut world,
            2,
            Write::bare(Command::strict(take_queue(limit))),
        );
        let results = &world.written(taken).results;
        assert!(matches!(results[..], [OpResult::AnswerTooLarge { .. }]));
        assert_eq!(world.node(3).driver.store().key_count(), 1_500);
    }
    let page = run(
        &mut world,
        2,
        Write::bare(Command::strict(take_queue(1_024))),
    );
    assert!(
        world.written(page).succeeded,
        "its own limit may cut a read"
    );
}

/// An upgrade may end between two attempts of one write.
#[test]
fn both_forms_of_a_transaction_are_one_request() {
    let mut world = cluster();
    fill_queue(&mut world, 1);
    let first = run(&mut world, 1, Write::named(7, 1, take_queue(0)));
    let second = run(
        &mut world,
        1,
        Write::named(7, 1, Command::strict(take_queue(0))),
    );
    assert_eq!(world.written(first), world.written(second));
}

#[test]
fn list_beyond_the_format_is_refused_with_the_limit() {
    let mut world = cluster();
    let (few, many) = (
        vec![put("k", "v")],
        vec![Op::Range(RangeQuery::key("k")); 513],
    );
    let steps = |ops: &[Op]| ops.iter().cloned().map(Step::Op).collect();
    let transaction = Transaction::new(vec![], steps(&few), steps(&many));
    let txn = Txn {
        compare: vec![],
        then: few,
        otherwise: many,
    };
    for command in [
        txn.into(),
        transaction.clone().into(),
        Command::strict(transaction),
    ] {
        let request = run(&mut world, 1, Write::bare(command));
        let text = "transaction of 513 steps is beyond the limit of 128 steps (limits.txn_ops)";
        assert_eq!(world.refusal(request).to_string(), text);
    }
}

#[test]
fn watch_that_could_never_get_a_change_is_refused() {
    let mut world = cluster();
    let (start, end) = ("z".into(), "a".into());
    for (range, cause) in [
        (KeyRange::Between { start, end }, "the range is empty"),
        (KeyRange::Key("".into()), "at least one byte"),
        (KeyRange::Key("k".repeat(5_000).into()), "limits.key_bytes"),
        (
            KeyRange::Prefix("k".repeat(5_000).into()),
            "limits.key_bytes",
        ),
    ] {
        let request = watch(&mut world, 2, range, 1);
        let refusal = world.refusal(request).to_string();
        assert!(refusal.contains(cause), "{refusal}");
    }
}

#[test]
fn results_of_finished_clients_do_not_keep_new_ones_from_writing() {
    let mut world = cluster();
    set(&mut world, "big", &"x".repeat(1_000_000));
    let read = || Op::Range(RangeQuery::key("big"));
    let small = run(&mut world, 1, Write::named(1_000, 1, put("k", "v")));
    let clients = SessionLimits::default().total_result_bytes as u128 / 1_000_000 + 50;
    for name in 0..clients {
        let request = run(&mut world, 2, Write::named(name, 1, read()));
        world.written(request);
        world.run(1);
    }
    let oldest = run(&mut world, 1, Write::named(0, 1, read()));
    assert_eq!(world.refusal(oldest), &Refusal::SequenceDone);
    let next = run(&mut world, 1, Write::named(0, 2, read()));
    world.written(next);
    let newest = run(&mut world, 1, Write::named(clients - 1, 1, read()));
    world.written(newest);
    let again = run(&mut world, 1, Write::named(1_000, 1, put("k", "v")));
    assert_eq!(world.written(again), world.written(small));
}

/// Heartbeats arrive, so the leader stays.
#[test]
fn commit_index_that_stands_while_writes_wait_is_not_healthy() {
    let mut world = cluster();
    world.run(20 * ET);
    assert!(health(&mut world, 1).0, "an idle cluster is healthy");
    world.lose_appends(1, 2);
    world.lose_appends(1, 3);
    world.write(2, Write::bare(put("k", "v")).within(30 * ET));
    world.run(11 * ET);
    for node in [1, 2] {
        let (is_healthy, reasons) = health(&mut world, node);
        assert!(
            !is_healthy && reasons[0].contains("commit index"),
            "{reasons:?}"
        );
    }
    world.allow_appends();
    world.run(4 * ET);
    assert!(health(&mut world, 1).0 && health(&mut world, 2).0);
}

/// Turns until all requests are answered, and returns the most answers of one turn.
fn most_answers_in_a_turn(world: &mut World, requests: &[u64]) -> usize {
    let count = |world: &World| {
        requests
            .iter()
            .filter(|it| !world.is_unanswered(**it))
            .count()
    };
    let mut most = count(world);
    while world.node(1).driver.has_more() {
        let before = count(world);
        world.turn(1);
        most = most.max(count(world) - before);
    }
    assert_eq!(count(world), requests.len());
    most
}

#[test]
fn many_watchers_of_a_large_revision_are_answered_over_many_turns() {
    let mut world = cluster();
    fill_queue(&mut world, 15);
    let watches: Vec<u64> = (0..300)
        .map(|_| watch(&mut world, 1, queue(), 16))
        .collect();
    run(&mut world, 1, Write::bare(delete_queue()));
    let most = most_answers_in_a_turn(&mut world, &watches);
    assert!(most <= 50, "{most} answers in one turn");
    for watch in watches {
        let Some(Response::Changes(answer)) = world.answer(watch) else {
            panic!("{:?}", world.answer(watch));
        };
        assert_eq!((answer.changes.len(), answer.next.revision), (1_024, 16));
    }
}

#[test]
fn many_large_reads_are_answered_over_many_turns() {
    for consistency in [Consistency::Local, Consistency::Linearizable] {
        let mut world = cluster();
        fill_queue(&mut world, 15);
        let read = Request::Read {
            consistency,
            query: RangeQuery::new(queue()),
            timeout_ms: 1_000,
        };
        let most = most_answers_to_copies(&mut world, &read);
        assert!(most <= 50, "{most} answers in one turn");
    }
}

/// These answers are short, but finding them can take milliseconds each.
#[test]
fn many_searches_that_find_little_are_answered_over_many_turns() {
    let mut world = cluster();
    set(&mut world, "a", "before the queue");
    let from = world.node(1).driver.store().revision();
    fill_queue(&mut world, 15);
    let past_page = Request::ReadAt {
        revision: from,
        consistency: Consistency::Local,
        query: RangeQuery::new(queue()),
        timeout_ms: 1_000,
    };
    let leases = Request::Leases {
        after: 0,
        limit: 0,
        timeout_ms: 1_000,
    };
    for request in [past_page, leases] {
        let most = most_answers_to_copies(&mut world, &request);
        assert!(most <= 50, "{most} answers in one turn to {request:?}");
    }
}

#[test]
fn many_proofs_for_watchers_from_before_a_cut_take_many_turns() {
    for (changed_key, is_refused) in [("other", false), ("q/last", true)] {
        let mut world = cluster();
        fill_queue(&mut world, 15);
        let from = world.node(1).driver.store().revision() + 1;
        set(&mut world, changed_key, "in a dropped revision");
        set(&mut world, "q/0", "in a kept revision");
        let cut = HistoryChange::Cut { revision: from + 1 };
        let request = run_as_admin(&mut world, Command::History(cut));
        world.written(request);
        let first = watch(&mut world, 1, queue(), from);
        let answer = world.answer(first).unwrap();
        assert_eq!(matches!(answer, Response::Refused(_)), is_refused);

        // Watchers of equal ranges would share their proof.
        let ask = |number| {
            let (start, end) = ("q/".into(), format!("r{number}").into());
            let query = WatchQuery::new(KeyRange::Between { start, end }, Position::at(from));
            world.ask(
                1,
                Request::Watch {
                    query,
                    timeout_ms: 1_000,
                },
            )
        };
        let requests: Vec<u64> = (0..300).map(ask).collect();
        world.settle();
        let most = most_answers_in_a_turn(&mut world, &requests);
        assert!(most <= 50, "{most} answers in one turn, {changed_key}");
    }
}

fn most_answers_to_copies(world: &mut World, request: &Request) -> usize {
    let requests: Vec<u64> = (0..300).map(|_| world.ask(1, request.clone())).collect();
    world.settle();
    most_answers_in_a_turn(world, &requests)
}
