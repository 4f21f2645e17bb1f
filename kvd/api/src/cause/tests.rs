//! Pins the texts that released programs send and look for.

use super::*;
use crate::DecodeError;

#[test]
fn sizes_travel_under_their_released_names() {
    for (kind, what) in [
        (Limit::Key, "key"),
        (Limit::Value, "value"),
        (Limit::Command, "command"),
        (Limit::Question, "question"),
        (Limit::Request, "request"),
        (Limit::Transaction, "transaction"),
        (Limit::Answer, "answer"),
        (Limit::Reply, "reply"),
        (Limit::MachineName, "name of a state machine"),
        (Limit::Password, "password"),
        (Limit::TimeToLive, "time to live"),
        (Limit::Url, "URL"),
    ] {
        let released = Refusal::TooLarge {
            what: what.into(),
            bytes: 9,
            limit: 8,
        };
        assert_eq!(kind.too_large(9, 8), released);
        assert_eq!(released.cause(), Some(Cause::TooLarge(kind)));
    }
}

#[test]
fn queues_travel_under_their_released_names() {
    for (kind, what) in [
        (Limit::Memory, "memory"),
        (Limit::WaitingRequests, "requests waiting"),
        (Limit::RequestMemory, "requests waiting in memory"),
        (Limit::Watchers, "watchers"),
        (Limit::HttpConnections, "HTTP connections"),
        (Limit::HttpWatchers, "HTTP watchers"),
        (Limit::Leases, "leases"),
        (Limit::Sessions, "sessions in use"),
        (Limit::SessionResults, "results kept for the session"),
        (
            Limit::IdempotencyKeys,
            "idempotency keys and sessions in a minute",
        ),
        (Limit::ForwardedBytes, "bytes on their way to the leader"),
        (Limit::WaitingReads, "reads waiting"),
        (Limit::WaitingRenewals, "renewals waiting"),
        (Limit::WaitingMemberChanges, "changes of members waiting"),
        (Limit::MemberChange, "a change of the members"),
        (Limit::Views, "readers of many pages"),
        (Limit::Backups, "backups"),
    ] {
        let released = Refusal::Overloaded {
            what: what.into(),
            limit: 8,
        };
        assert_eq!(kind.overloaded(8), released);
        assert_eq!(released.cause(), Some(Cause::Overloaded(kind)));
    }
}

#[test]
fn sentences_name_the_unit_and_the_setting() {
    assert_eq!(
        Limit::Transaction.too_large(9, 8).to_string(),
        "transaction of 9 steps is beyond the limit of 8 steps (limits.txn_ops)"
    );
    assert_eq!(
        Limit::WaitingRequests.overloaded(8).to_string(),
        "overloaded: requests waiting, limit 8 bytes (limits.uncommitted_bytes)"
    );
    assert_eq!(
        Limit::Memory.overloaded(8 << 20).to_string(),
        "no memory left for more data: a member has a budget of 8 MiB"
    );
}

#[test]
fn limit_of_a_later_release_has_a_sentence_but_no_cause() {
    let refusal = Refusal::Overloaded {
        what: "queues".into(),
        limit: 8,
    };
    assert_eq!(refusal.cause(), None);
    assert_eq!(refusal.to_string(), "overloaded: queues, limit 8");
}

#[test]
fn unknown_member_is_recognised_in_both_refusals() {
    let why = no_such_member("n9");
    assert_eq!(why, "no member is called n9");
    for refusal in [
        Refusal::BadRequest { why: why.clone() },
        Refusal::MembersRefused { why },
    ] {
        assert_eq!(refusal.cause(), Some(Cause::NoSuchMember("n9")));
    }
    let why = "n9 was removed".into();
    assert_eq!(Refusal::MembersRefused { why }.cause(), None);
}

#[test]
fn newer_version_is_recognised_by_the_error_of_the_decoder() {
    let why = DecodeError::NewerVersion { found: 7, known: 6 }.to_string();
    assert_eq!(why, "format version 7, this program knows 6");
    assert_eq!(
        Refusal::BadRequest { why }.cause(),
        Some(Cause::NewerVersion)
    );
}

#[test]
fn phrases_between_nodes_are_the_released_ones() {
    for (phrase, text) in [
        (Phrase::Stopping, "stopping"),
        (Phrase::HangingSync, "its disk hangs: a sync does not end"),
        (Phrase::UnfitLeader, "is not fit to lead"),
    ] {
        assert_eq!(phrase.text(), text);
        assert!(phrase.matches(text));
        assert!(!phrase.matches("the other side restarted"));
    }
}
