//! All that may differ between the answers of etcd 3.7 and of kvd, which follows etcd 3.6.
//!
//! Each rule makes two answers equal only if they differ in the way that it names.

use kvd_etcd_proto::{Error, PutRequest, RangeRequest, SortTarget, TxnRequest};
use kvd_tests::PATIENCE;
use serde_json::{Value, json};

use super::request::{Request, all_steps, list, number};
use super::transactions::{Overlap, overlap};

const TEN_YEARS_IN_SECONDS: i64 = 10 * 366 * 24 * 3600;

/// Go's sort keeps the order of equal elements up to this length.
const MAX_STABLE_SORT: i64 = 12;

#[derive(Clone, Copy, Debug)]
pub(super) enum Difference {
    /// The server draws the id of a lease if the client gives none.
    RandomLeaseId,
    /// Two clocks count the seconds that a lease has left.
    TimeLeft,
    /// kvd cuts a time to live to ten years.
    LongTimeToLive,
    /// etcd lists leases and their keys in no fixed order.
    OrderOfLeases,
    /// etcd's sort is not stable.
    OrderOfTies,
    /// A put lacks both its lease and its key. etcd names the lease, and kvd the key.
    FirstOfTwoRefusals,
    /// For older clients, an error of kvd's gateway repeats its message as `error`. It also has an
    /// empty list of `details`.
    ErrorFields,
    /// etcd 3.7 answers most ranges with `keys_only` from its index, which has no leases.
    LeaseOfKeysOnly,
    /// A negative revision means the current one. Inside a transaction, etcd calls it compacted.
    NegativeRevision,
    /// kvd refuses every transaction that puts and deletes a key. etcd overlooks some.
    MissedOverlap,
    /// Events of the compacted revision have their `prev_kv` in kvd. etcd cannot read it any more.
    PreviousAtCompaction,
    /// kvd forgets a watcher that it has ended as compacted. etcd keeps the id until the client
    /// cancels it, and answers that.
    SecondCancellation,
    /// etcd drops a progress request if its stream has no watcher, or one that is behind.
    DroppedProgress,
}

/// The refusal that kvd must give to a request that etcd must not get.
pub(super) fn only_for_kvd(request: &Request) -> Option<(Difference, Error)> {
    match request {
        Request::Txn(txn) if overlap(txn) == Overlap::Missed => {
            Some((Difference::MissedOverlap, Error::DuplicateKey))
        }
        _ => None,
    }
}

/// What etcd gets instead of a transaction that has negative revisions.
pub(super) fn instead_for_etcd(request: &Request) -> Option<(Difference, Request)> {
    fn clear_negative(txn: &mut TxnRequest) {
        for step in txn.success.iter_mut().chain(&mut txn.failure) {
            if let Some(range) = &mut step.request_range {
                range.revision = range.revision.max(0);
            } else if let Some(inner) = &mut step.request_txn {
                clear_negative(inner);
            }
        }
    }
    let Request::Txn(txn) = request else {
        return None;
    };
    let mut cleared = txn.clone();
    clear_negative(&mut cleared);
    (cleared != *txn).then_some((Difference::NegativeRevision, Request::Txn(cleared)))
}

/// Replaces the ids and the term in the header. Whether they are there is still compared.
pub(super) fn hide_ids(answer: &mut Value) {
    for header in ["/header", "/result/header"] {
        for field in ["cluster_id", "member_id", "raft_term"] {
            if let Some(id) = answer.pointer_mut(&format!("{header}/{field}")) {
                *id = "some".into();
            }
        }
    }
}

/// Two answers, and the differences that were removed from them.
pub(super) struct Answers {
    pub(super) etcd: Value,
    pub(super) kvd: Value,
    pub(super) removed: Vec<Difference>,
}

impl Answers {
    pub(super) fn new(mut etcd: Value, mut kvd: Value) -> Answers {
        hide_ids(&mut etcd);
        hide_ids(&mut kvd);
        let removed = Vec::new();
        Answers { etcd, kvd, removed }
    }

    pub(super) fn reconcile(&mut self, request: &Request) {
        if self.etcd == self.kvd {
            return;
        }
        if self.kvd["details"] == json!([])
            && self.kvd["error"] == self.kvd["message"]
            && let Some(fields) = self.kvd.as_object_mut()
        {
            fields.retain(|name, _| name != "details" && name != "error");
            self.removed.push(Difference::ErrorFields);
        }
        match request {
            Request::Range(range) => self.range(range, ""),
            Request::Put(put) => self.refused_put(put),
            Request::Txn(txn) if self.etcd["message"].is_string() => self.refused(txn),
            Request::Txn(txn) => self.txn(txn, ""),
            Request::Grant(grant) => self.grant(grant.id),
            Request::TimeToLive(_) => self.time_to_live(),
            Request::Leases => self.any_order("/leases"),
            _ => {}
        }
    }

    /// The answers are the lists of what one watcher got.
    pub(super) fn reconcile_events(&mut self, compacted: i64) {
        if self.etcd == self.kvd {
            return;
        }
        for event in self.kvd.as_array_mut().into_iter().flatten() {
            if number(&event["kv"]["mod_revision"]) == compacted
                && let Some(fields) = event.as_object_mut()
                && fields.remove("prev_kv").is_some()
            {
                self.removed.push(Difference::PreviousAtCompaction);
            }
        }
    }

    /// The answers are what a watcher got that was ended as compacted.
    pub(super) fn reconcile_ended(&mut self) {
        let is_cancellation =
            |it: &Value| it["canceled"] == true && it["compact_revision"].is_null();
        if let [before @ .., last] = list(&self.etcd)
            && before == list(&self.kvd)
            && is_cancellation(last)
        {
            self.accept("", Difference::SecondCancellation);
        }
    }

    /// Gives kvd's answer the part of etcd's at this path.
    fn accept(&mut self, path: &str, difference: Difference) {
        if let (Some(etcd), Some(kvd)) = (self.etcd.pointer(path), self.kvd.pointer_mut(path))
            && etcd != kvd
        {
            *kvd = etcd.clone();
            self.removed.push(difference);
        }
    }

    fn at(&self, path: &str) -> [&Value; 2] {
        [&self.etcd, &self.kvd].map(|answer| answer.pointer(path).unwrap_or(&Value::Null))
    }

    fn grant(&mut self, id: i64) {
        if id == 0 && number(&self.kvd["ID"]) > 0 {
            self.accept("/ID", Difference::RandomLeaseId);
        }
        let [etcd, kvd] = self.at("/TTL").map(number);
        if etcd > kvd && kvd == TEN_YEARS_IN_SECONDS {
            self.accept("/TTL", Difference::LongTimeToLive);
        }
    }

    fn time_to_live(&mut self) {
        let [etcd, kvd] = self.at("/TTL").map(number);
        if kvd <= number(&self.kvd["grantedTTL"]) && etcd.abs_diff(kvd) <= PATIENCE.as_secs() {
            self.accept("/TTL", Difference::TimeLeft);
        }
        self.any_order("/keys");
    }

    fn any_order(&mut self, path: &str) {
        let [etcd, kvd] = self.at(path).map(list);
        if are_permutations(etcd, kvd) {
            self.accept(path, Difference::OrderOfLeases);
        }
    }

    fn refused(&mut self, txn: &TxnRequest) {
        for put in all_steps(txn).iter().flat_map(|step| &step.request_put) {
            self.refused_put(put);
        }
    }

    fn refused_put(&mut self, put: &PutRequest) {
        let is = |answer: &Value, error: Error| {
            answer["code"] == error.code() as i32 && answer["message"] == error.text()
        };
        if put.ignore_value
            && put.lease != 0
            && is(&self.etcd, Error::LeaseNotFound)
            && is(&self.kvd, Error::KeyNotFound)
        {
            self.accept("", Difference::FirstOfTwoRefusals);
        }
    }

    fn txn(&mut self, txn: &TxnRequest, path: &str) {
        let has_succeeded = self.etcd.pointer(&format!("{path}/succeeded")) == Some(&json!(true));
        let steps = if has_succeeded {
            &txn.success
        } else {
            &txn.failure
        };
        for (position, step) in steps.iter().enumerate() {
            let path = format!("{path}/responses/{position}");
            if let Some(range) = &step.request_range {
                self.range(range, &format!("{path}/response_range"));
            } else if let Some(inner) = &step.request_txn {
                self.txn(inner, &format!("{path}/response_txn"));
            }
        }
    }

    fn range(&mut self, range: &RangeRequest, path: &str) {
        if range.keys_only
            && SortTarget::of(range.sort_target) != Some(SortTarget::Value)
            && let Some(Value::Array(kvs)) = self.kvd.pointer_mut(&format!("{path}/kvs"))
        {
            let leases = kvs
                .iter_mut()
                .filter_map(|kv| kv.as_object_mut()?.remove("lease"));
            self.removed
                .extend(leases.map(|_| Difference::LeaseOfKeysOnly));
        }
        self.ties(range, path);
    }

    /// Keys that tie may change places. Where the limit cuts a tie, they may be other keys.
    fn ties(&mut self, range: &RangeRequest, path: &str) {
        let field = match SortTarget::of(range.sort_target) {
            Some(SortTarget::Version) => "version",
            Some(SortTarget::Create) => "create_revision",
            Some(SortTarget::Mod) => "mod_revision",
            Some(SortTarget::Value) => "value",
            Some(SortTarget::Key) | None => return,
        };
        let [whole, _] = self.at(path);
        let kvs = format!("{path}/kvs");
        let [etcd, kvd] = self.at(&kvs).map(list);
        let is_tie = |one: &Value, other: &Value| one[field] == other[field];
        let cut = etcd.last().filter(|_| whole["more"] == true);
        let is_cut = |kv: &Value| cut.is_some_and(|last| is_tie(kv, last));
        if number(&whole["count"]) > MAX_STABLE_SORT
            && etcd.len() == kvd.len()
            && etcd.iter().zip(kvd).all(|(one, other)| is_tie(one, other))
            && etcd.iter().all(|kv| is_cut(kv) || kvd.contains(kv))
        {
            self.accept(&kvs, Difference::OrderOfTies);
        }
    }
}

fn are_permutations(one: &[Value], other: &[Value]) -> bool {
    one.len() == other.len() && one.iter().all(|element| other.contains(element))
}
