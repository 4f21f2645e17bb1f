//! All pages of one read show the same state.

use bytes::Bytes;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::{Consistency, Refusal, Request};

use crate::world::{World, Write, put};

fn write(world: &mut World, key: &str, value: &str) {
    let write = world.write(1, Write::bare(put(key, value)));
    world.settle();
    world.written(write);
}

/// One key on each page.
fn query(after: Option<&str>) -> RangeQuery {
    RangeQuery {
        after: after.map(|key| Bytes::from(key.to_owned())),
        limit: 1,
        ..RangeQuery::new(KeyRange::All)
    }
}

fn scan(world: &mut World, id: u64) -> u64 {
    let request = Request::Scan {
        consistency: Consistency::Linearizable,
        query: query(None),
        timeout_ms: 5_000,
    };
    let request = world.ask(id, request);
    world.settle();
    request
}

fn go_on(world: &mut World, id: u64, after: &str) -> u64 {
    let query = query(Some(after));
    let request = world.ask(id, Request::ScanOn { query });
    world.turn(id);
    request
}

#[test]
fn later_pages_are_of_the_state_of_the_first() {
    let mut world = World::led_by_n1(3);
    for key in ["a", "b", "c"] {
        write(&mut world, key, "old");
    }
    let first = scan(&mut world, 2);
    let (values, local, applied) = world.found(first);
    assert_eq!((values, local), (vec!["old".into()], false));
    for key in ["a", "b", "c"] {
        write(&mut world, key, "new");
    }
    world.run(2);
    for key in ["a", "b"] {
        let page = go_on(&mut world, 2, key);
        assert_eq!(world.found(page), (vec!["old".into()], false, applied));
    }
    // The node dropped the state when the last page was read.
    let late = go_on(&mut world, 2, "a");
    assert!(matches!(world.refusal(late), Refusal::BadRequest { .. }));
    let again = scan(&mut world, 2);
    assert_eq!(world.found(again).0, ["new"]);
}

#[test]
fn state_is_given_up_after_a_minute_without_a_question() {
    let mut world = World::led_by_n1(1);
    write(&mut world, "a", "v");
    write(&mut world, "b", "v");
    scan(&mut world, 1);
    world.tick(1, 6_000);
    let late = go_on(&mut world, 1, "a");
    assert!(matches!(world.refusal(late), Refusal::BadRequest { .. }));
}
