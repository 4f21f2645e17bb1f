//! A leader contradicts a committed entry: two histories have met, and neither is overwritten.

use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_core::driver::Input;
use kvd_core::peers::wire::peer::PeerMessage;
use raft_core::{
    Append, Entry, EntryId, EntryKind, Envelope, LogIndex, Message, NodeId, Role, Storage as _,
    Term,
};

use crate::world::{ET, World, Write, put};

/// An append from n3, which leads a later term, with another entry where n2 has committed one.
fn contradiction(world: &World) -> Input {
    let core = world.node(2).driver.node();
    let index = core.commit_index();
    let before = LogIndex(index.0 - 1);
    let prev = EntryId {
        index: before,
        term: core.storage().term(before).unwrap(),
    };
    let term = Term(core.term().0 + 1);
    let entry = Entry {
        index,
        term,
        kind: EntryKind::Noop,
        payload: "".into(),
        checksum: 0,
    };
    let message = Message::Append(Append {
        prev,
        entries: vec![entry],
        commit: before,
    });
    let envelope = Envelope {
        from: NodeId(3),
        to: NodeId(2),
        term,
        message,
    };
    Input::Peer {
        from: NodeId(3),
        message: PeerMessage::Raft(envelope),
    }
}

#[test]
fn node_with_one_of_two_histories_keeps_it_and_waits_for_a_decision() {
    let mut world = World::led_by_n1(3);
    let write = world.write(1, Write::bare(put("k", "kept")));
    world.settle();
    world.written(write);
    world.run(ET / 2);
    world.isolate(2);
    let event = contradiction(&world);
    world.handle(2, event);
    world.turn(2);

    let read = world.read(2, "k", Consistency::Linearizable);
    let told = |refusal: &Refusal| {
        let Refusal::NoLeader { detail } = refusal else {
            panic!("{refusal:?}");
        };
        assert!(detail.contains("two histories: entry 2 is of"), "{detail}");
        assert!(detail.contains("at n3"), "{detail}");
    };
    told(world.refusal_at_once(2, read));
    let write = world.write(2, Write::bare(put("k", "lost")));
    told(world.refusal_at_once(2, write));
    let health = world.ask(2, Request::Health);
    world.turn(2);
    let Some(Response::Health { healthy, reasons }) = world.answer(health) else {
        panic!("{:?}", world.answer(health));
    };
    assert!(!healthy);
    assert!(reasons.iter().any(|it| it.contains("two histories")));
    let alarm = world.node(2).driver.status().state_hash.alarm;
    assert!(alarm.is_some_and(|alarm| alarm.contains("two histories")));

    // Its data can be exported. It neither stands for election nor adopts the other history.
    let local = world.read(2, "k", Consistency::Local);
    world.turn(2);
    assert_eq!(world.found(local).0, ["kept"]);
    let event = contradiction(&world);
    world.handle(2, event);
    world.tick(2, 10 * ET);
    assert_eq!(world.node(2).driver.node().role(), Role::Follower);
    assert_eq!(world.value(2, "k").unwrap(), "kept");
}
