//! Tests that sessions with small results take only their share of the budget.

use kvd::kv::command::{Command, KeyRange, Op, RangeQuery, Txn, command_crc};
use kvd::kv::envelope::SessionRef;
use kvd_api::protocol::Request;
use kvd_tests::RawClient;

use super::data::{self, Lot};
use super::rig::{Rig, with_groups};

/// Fewer than a cluster takes in a minute.
const SESSIONS: u128 = 48_000;
const IN_FLIGHT: u128 = 200;

/// The first write of a new session, as an `Idempotency-Key` makes it.
fn transaction(name: u128) -> Request {
    let delete = Op::Delete {
        range: KeyRange::Key("k/job".into()),
        want_previous: false,
    };
    let command = Command::Txn(Txn {
        compare: Vec::new(),
        then: vec![Op::Range(RangeQuery::key("k/doc")), delete],
        otherwise: Vec::new(),
    });
    let command = command.encode();
    Request::Write {
        session: SessionRef::Named(name),
        sequence: 1,
        done_below: 0,
        crc: command_crc(&command),
        command,
        timeout_ms: 5_000,
    }
}

/// Opens sessions until the node refuses a whole batch.
fn open_sessions(rig: &Rig) {
    rig.insist("a put", || {
        rig.wait(rig.client.put("k/doc", vec![b'd'; 550]))
    });
    rig.note("sessions are opened");
    let mut client = RawClient::connect(&rig.cluster.nodes[0]);
    for batch in 0..SESSIONS / IN_FLIGHT {
        for number in 1..=IN_FLIGHT {
            client.send(transaction(batch * IN_FLIGHT + number));
        }
        let accepted = (0..IN_FLIGHT)
            .filter(|_| client.refusal().is_none())
            .count();
        if accepted == 0 {
            assert!(batch > 0, "no session was opened");
            break;
        }
    }
}

#[test]
fn small_results_do_not_get_a_nearly_full_node_killed() {
    with_groups(|| {
        let mut rig = Rig::single(64);
        let (mut spare, mut kept) = (Lot::new("k/spare/", 4096), Lot::new("k/kept/", 4096));
        (0..3).for_each(|_| spare.must_grow(&rig));
        kept.fill(&rig);
        data::delete(&rig, &spare.prefix);
        data::compact(&rig);
        open_sessions(&rig);
        rig.discard_logs();
        rig.restart_all();
        kept.assert_kept(&rig);
        data::assert_remedy_helps(&rig, "k/");
    });
}

#[test]
fn small_results_do_not_fill_an_empty_store() {
    with_groups(|| {
        let rig = Rig::single(64);
        open_sessions(&rig);
        data::assert_remedy_helps(&rig, "k/");
    });
}
