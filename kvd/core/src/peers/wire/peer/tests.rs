use std::collections::BTreeSet;

use kvd_api::golden;
use kvd_api::protocol::{Concern, MemberRequest, Refusal};
use kvd_api::status::NodeStatus;
use proptest::prelude::*;
use raft_core::*;

use super::*;
use crate::peers::lineage::{Known, Starts};
use crate::peers::wire::lineage::{Call, LineageBody, Statement};
use crate::peers::wire::records::RecordPlace;

const CLUSTER: u32 = 0xc0ff_ee42;

fn entry(index: u64, kind: EntryKind, payload: &'static [u8]) -> Entry {
    let checksum = record::payload_checksum(CLUSTER, payload);
    let payload = Bytes::from_static(payload);
    Entry {
        index: LogIndex(index),
        term: Term(7),
        kind,
        payload,
        checksum,
    }
}

fn entries() -> Vec<Entry> {
    vec![
        entry(5, EntryKind::Noop, b""),
        entry(6, EntryKind::Command, b"set color=red"),
        entry(7, EntryKind::Configuration, &[0xff; 20]),
    ]
}

fn raft(message: Message) -> PeerMessage {
    PeerMessage::Raft(Envelope {
        from: NodeId(1),
        to: NodeId(u64::MAX),
        term: Term(7),
        message,
    })
}

fn at(index: u64, term: u64) -> EntryId {
    EntryId {
        index: LogIndex(index),
        term: Term(term),
    }
}

/// One message of each kind.
fn samples() -> Vec<PeerMessage> {
    let joint = Configuration {
        voters: [NodeId(1), NodeId(2)].into(),
        voters_outgoing: [NodeId(1), NodeId(3)].into(),
        learners: [NodeId(4)].into(),
        learners_next: BTreeSet::new(),
        auto_leave: true,
    };
    let vote = VoteRequest {
        last: at(9, 3),
        transfer: true,
        priority: 5,
    };
    let meta = SnapshotMeta {
        id: at(9, 3),
        configuration: joint,
        configuration_index: LogIndex(8),
    };
    let ask = RepairAsk {
        id: RepairId(12),
        first: LogIndex(5),
        last: LogIndex(6),
        anchor: at(7, 7),
    };
    let answer = |outcome| Message::RepairAnswer(RepairAnswer { ask, outcome });
    let messages = vec![
        Message::PreVote(vote),
        Message::PreVoteResponse(VoteResponse { granted: true }),
        Message::Vote(vote),
        Message::VoteResponse(VoteResponse { granted: false }),
        Message::Append(Append {
            prev: at(4, 6),
            entries: entries(),
            commit: LogIndex(4),
        }),
        Message::Append(Append {
            prev: at(4, 6),
            entries: vec![],
            commit: LogIndex(4),
        }),
        Message::AppendResponse(AppendResponse::Accepted {
            matched: LogIndex(7),
        }),
        Message::AppendResponse(AppendResponse::Rejected {
            prev: LogIndex(4),
            hint: at(3, 2),
            last: LogIndex(3),
        }),
        Message::Heartbeat(Heartbeat {
            commit: LogIndex(4),
            round: 11,
        }),
        Message::HeartbeatResponse(HeartbeatResponse {
            round: 11,
            oldest_sync_age_ticks: 2,
            priority: 5,
        }),
        Message::InstallSnapshot(InstallSnapshot {
            meta: meta.clone().into(),
        }),
        Message::SnapshotResponse(SnapshotResponse {
            matched: LogIndex(9),
        }),
        Message::ReadIndex(ReadIndex { id: ReadId(3) }),
        Message::ReadIndexResponse(ReadIndexResponse {
            id: ReadId(3),
            index: LogIndex(7),
        }),
        Message::TimeoutNow,
        Message::RepairAsk(ask),
        answer(RepairOutcome::Have { entries: entries() }),
        answer(RepairOutcome::Compacted { snapshot: at(9, 3) }),
        answer(RepairOutcome::Never {
            held: Some(Term(6)),
        }),
        answer(RepairOutcome::Never { held: None }),
        answer(RepairOutcome::Maybe),
        Message::Repairing(Repairing {
            count: 2,
            next: LogIndex(8),
        }),
        Message::SnapshotAsk(SnapshotAsk {
            covering: LogIndex(5),
        }),
        Message::RepairSnapshot(InstallSnapshot { meta: meta.into() }),
        Message::Commit(Commit { id: at(9, 3) }),
    ];
    let write = ForwardedWrite {
        session: SessionRef::Named(42),
        sequence: 3,
        done_below: 2,
        command: Bytes::from_static(b"command"),
        crc: 99,
        timeout_ms: 5000,
    };
    let principal = Principal::new(kvd_api::auth::Role::Client, "app");
    let mut samples: Vec<PeerMessage> = messages.into_iter().map(raft).collect();
    samples.push(PeerMessage::Forward {
        request: 12,
        principal,
        write,
    });
    samples.push(PeerMessage::ForwardReply {
        request: 12,
        response: Response::Refused(Refusal::NoSpace),
    });
    let agreed = HashAt {
        index: 4096,
        algorithm: 1,
        hash: u64::MAX,
    };
    samples.push(PeerMessage::StateHash(agreed));
    samples.push(PeerMessage::StateAsk {
        agreed,
        covering: LogIndex(5000),
    });
    samples.extend(lineage_samples());
    samples.push(PeerMessage::Addresses(vec![FoundAt {
        member: 2,
        address: "b:2".to_owned(),
        moved_from: Some("a:1".to_owned()),
    }]));
    samples.push(PeerMessage::ReportAsk);
    samples.push(PeerMessage::Report(Box::new(report())));
    samples.push(PeerMessage::UseReserve);
    samples.extend(call_samples());
    samples.push(PeerMessage::Vitals(Box::default()));
    samples.extend(records_samples());
    samples.push(PeerMessage::Probe { sent_us: 300 });
    samples.push(PeerMessage::Echo { sent_us: 300 });
    samples.push(PeerMessage::Relay(Box::new(RelayedChange {
        request: 7,
        principal: Principal::new(kvd_api::auth::Role::Admin, "ops"),
        change: MemberRequest::Remove { name: "n4".into() },
        timeout_ms: 300,
    })));
    samples.push(PeerMessage::RelayReply {
        request: 7,
        response: Response::Done,
    });
    samples.push(PeerMessage::Memory(MemoryReport {
        budget_bytes: 300,
        is_exhausted: true,
        applied: 9,
    }));
    samples.push(PeerMessage::TimeOfDay(300));
    let steps = [
        TunnelStep::Open(Principal::new(kvd_api::auth::Role::Admin, "a")),
        TunnelStep::Denied("no".into()),
        TunnelStep::Ready,
        TunnelStep::Piece("x".into()),
        TunnelStep::End,
    ];
    samples.extend(steps.map(|step| PeerMessage::Tunnel(7, step)));
    samples.push(PeerMessage::Machines(vec![("q".into(), 2)]));
    samples
}

fn records_samples() -> [PeerMessage; 2] {
    let ask = RecordsAsk {
        after: RecordPlace { boot: 2, n: 70 },
        clock_us: 100,
    };
    let answer = RecentRecords {
        asked_us: 100,
        clock_us: 101,
        lines: Bytes::from_static(b"{}\n"),
        more: true,
    };
    [PeerMessage::RecordsAsk(ask), PeerMessage::Records(answer)]
}

fn report() -> MemberReport {
    let concern = |text: &str| Concern {
        member: "n3".to_owned(),
        text: text.to_owned(),
    };
    MemberReport {
        status: NodeStatus {
            name: "n2".to_owned(),
            term: 7,
            ..NodeStatus::default()
        },
        concerns: vec![concern("behind")],
        notes: vec![concern("ends")],
    }
}

fn lineage_samples() -> [PeerMessage; 3] {
    let mut starts = Starts::joined(70);
    starts.begin(71);
    let mut known = Known::default();
    known.meet(2, starts.newest());
    known.hold(2, 9);
    let statement = Statement {
        founded: true,
        starts,
        known: known.clone(),
    };
    let bodies = [
        LineageBody::Statement(statement),
        LineageBody::News(known),
        LineageBody::Open,
    ];
    bodies.map(|body| PeerMessage::Lineage(LineageMessage { number: 1, body }))
}

fn call_samples() -> [PeerMessage; 3] {
    let statement = Statement {
        founded: true,
        starts: Starts::joined(70),
        known: Known::default(),
    };
    let call = Call {
        caller: 1,
        member: 2,
        nonce: 3,
    };
    let start = statement.starts.birth();
    let bodies = [
        LineageBody::StatementWithLog { statement, last: 9 },
        LineageBody::Call(call),
        LineageBody::Here { call, start },
    ];
    bodies.map(|body| PeerMessage::Lineage(LineageMessage { number: 1, body }))
}

fn frame(message: &PeerMessage) -> Bytes {
    encode(CLUSTER, message).concat().into()
}

#[test]
fn every_message_comes_back_as_it_was_sent() {
    for message in samples() {
        assert_eq!(decode(CLUSTER, frame(&message)), Ok(message));
    }
}

#[test]
fn golden_bytes() {
    let samples = samples()
        .into_iter()
        .map(|message| (format!("{message:?}"), frame(&message).to_vec()));
    golden::check(
        concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/peer.txt"),
        &samples.collect::<Vec<_>>(),
    );
}

#[test]
fn long_payloads_are_sent_without_a_copy_and_received_ones_do_not_keep_the_frame() {
    let mut entries = entries();
    entries[2] = entry(7, EntryKind::Command, &[7; SHARED_PAYLOAD_BYTES_MIN]);
    entries.push(entry(8, EntryKind::Command, b"short again"));
    let append = raft(Message::Append(Append {
        prev: at(4, 6),
        entries,
        commit: LogIndex(4),
    }));
    let PeerMessage::Raft(Envelope {
        message: Message::Append(sent),
        ..
    }) = &append
    else {
        unreachable!()
    };
    let parts = encode(CLUSTER, &append);
    assert!(
        parts
            .iter()
            .any(|part| part.as_ptr() == sent.entries[2].payload.as_ptr())
    );

    let frame = frame(&append);
    let Ok(PeerMessage::Raft(Envelope {
        message: Message::Append(append),
        ..
    })) = decode(CLUSTER, frame.clone())
    else {
        panic!("does not decode")
    };
    assert!(frame.is_unique(), "the entries keep the receive buffer");
    assert_eq!(&append, sent);
}

#[test]
fn a_flipped_bit_in_an_entry_is_caught_and_so_is_an_entry_of_another_cluster() {
    let message = raft(Message::Append(Append {
        prev: at(4, 6),
        entries: entries(),
        commit: LogIndex(4),
    }));
    let frame = frame(&message);
    let head = encode(CLUSTER, &message)[0].len();
    for bit in head * 8..frame.len() * 8 {
        let mut flipped = frame.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        let error = decode(CLUSTER, flipped.into()).unwrap_err();
        assert!(
            matches!(error, WireError::Record { .. }),
            "bit {bit}: {error}"
        );
    }
    let error = decode(CLUSTER + 1, frame).unwrap_err();
    assert!(
        matches!(error, WireError::Record { position: 0, .. }),
        "{error}"
    );
}

#[test]
fn an_entry_kind_of_the_future_is_named() {
    let message = raft(Message::Append(Append {
        prev: at(4, 6),
        entries: vec![],
        commit: LogIndex(4),
    }));
    let mut frame = frame(&message).to_vec();
    *frame.last_mut().unwrap() = 1;
    let header = RecordHeader {
        index: 5,
        term: 7,
        kind: 77,
        payload_bytes: 0,
        payload_crc: 0,
    };
    frame.extend_from_slice(&record::encode_header(CLUSTER, &header));
    assert_eq!(
        decode(CLUSTER, frame.into()),
        Err(WireError::EntryKind(UnknownEntryKind(77)))
    );
}

/// Case 61: a truncated frame, an unknown message type, and more records claimed than there are.
#[test]
fn cut_extended_and_unknown_frames_are_refused() {
    for message in samples() {
        let whole = frame(&message);
        let command_bytes = match &message {
            PeerMessage::Forward { write, .. } => write.command.len(),
            PeerMessage::Raft(_)
            | PeerMessage::ForwardReply { .. }
            | PeerMessage::StateHash(_)
            | PeerMessage::StateAsk { .. }
            | PeerMessage::Lineage(_)
            | PeerMessage::Addresses(_)
            | PeerMessage::ReportAsk
            | PeerMessage::Report(_)
            | PeerMessage::Vitals(_)
            | PeerMessage::Probe { .. }
            | PeerMessage::Echo { .. }
            | PeerMessage::Relay(_)
            | PeerMessage::RelayReply { .. }
            | PeerMessage::RecordsAsk(_)
            | PeerMessage::Records(_)
            | PeerMessage::Memory(_)
            | PeerMessage::TimeOfDay(_)
            | PeerMessage::Tunnel(..)
            | PeerMessage::Machines(_)
            | PeerMessage::UseReserve => 0,
        };
        // A forwarded command extends to the end of the frame. The store checks its own checksum.
        for len in 0..whole.len() - command_bytes {
            assert!(
                decode(CLUSTER, whole.slice(..len)).is_err(),
                "{message:?} cut at {len}"
            );
        }
        let mut longer = whole.to_vec();
        longer.push(0);
        assert!(
            command_bytes > 0 || decode(CLUSTER, longer.into()).is_err(),
            "{message:?}"
        );
    }
    assert_eq!(
        decode(CLUSTER, Bytes::new()),
        Err(DecodeError::Empty.into())
    );
    assert_eq!(
        decode(CLUSTER, Bytes::from_static(&[1, 99])),
        Err(DecodeError::Malformed.into())
    );
    let newer = DecodeError::NewerVersion {
        found: 10,
        known: 9,
    };
    assert_eq!(
        decode(CLUSTER, Bytes::from_static(&[10, 0])),
        Err(newer.into())
    );
}

/// An older program must refuse an unknown message by its version, so no message may have an older
/// version than its kind. None may have a newer one either, because only older programs would
/// refuse it.
#[test]
fn a_message_has_the_version_that_brought_its_kind() {
    for message in samples() {
        let bytes = frame(&message);
        let brought = match &message {
            PeerMessage::Lineage(_) if call_samples().contains(&message) => 5,
            PeerMessage::Lineage(_)
            | PeerMessage::Addresses(_)
            | PeerMessage::ReportAsk
            | PeerMessage::Report(_) => 3,
            PeerMessage::TimeOfDay(_) | PeerMessage::Tunnel(..) | PeerMessage::Machines(_) => 6,
            PeerMessage::UseReserve
            | PeerMessage::Vitals(_)
            | PeerMessage::Memory(_)
            | PeerMessage::Probe { .. }
            | PeerMessage::Echo { .. }
            | PeerMessage::Relay(_)
            | PeerMessage::RelayReply { .. }
            | PeerMessage::RecordsAsk(_)
            | PeerMessage::Records(_) => 5,
            PeerMessage::StateHash(_) | PeerMessage::StateAsk { .. } => 2,
            PeerMessage::Raft(_)
            | PeerMessage::Forward { .. }
            | PeerMessage::ForwardReply { .. } => 1,
        };
        assert_eq!(bytes[0], brought, "{message:?}");
        for version in (1..=PEER_VERSION).filter(|version| *version != brought) {
            let mut other = bytes.to_vec();
            other[0] = version;
            assert_eq!(
                decode(CLUSTER, other.into()),
                Err(DecodeError::Malformed.into()),
                "{message:?}"
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    /// Case 62: arbitrary bytes and arbitrarily changed messages lead to a message or a typed
    /// error.
    #[test]
    fn arbitrary_bytes_never_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..200),
        sample in any::<prop::sample::Index>(),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
    ) {
        let _ = decode(CLUSTER, [&[PEER_VERSION], &bytes[..]].concat().into());
        let _ = decode(CLUSTER, bytes.into());
        let samples = samples();
        let mut changed = frame(&samples[sample.index(samples.len())]).to_vec();
        for (at, byte) in changes {
            let at = at.index(changed.len());
            changed[at] = byte;
        }
        if let Ok(message) = decode(CLUSTER, changed.into()) {
            prop_assert_eq!(decode(CLUSTER, frame(&message)), Ok(message));
        }
    }
}
