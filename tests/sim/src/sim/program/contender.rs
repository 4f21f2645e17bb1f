//! A program that competes for the lock by the rule of the real client, [`kvd::kv::lock`].
//!
//! It polls where the real client watches, so it also looks at moments at which nothing happened.

use bytes::Bytes;
use kvd::kv::command::{Compare, KeyValue, Op, Test};
use kvd::kv::lock::{Participant, Standing};
use kvd::kv::transaction::{Condition, Step, Transaction};
use kvd_api::protocol::Response;
use rand::RngExt;
use rand::rngs::StdRng;

use super::{Answer, Ask, Journal, Program};
use crate::check::lock::Finding;
use crate::sim::Us;
use crate::sim::actor::{GUARDED, LOCK};

/// Times to live of the leases.
const TTL_MS: std::ops::Range<u64> = 1_000..4_000;
/// The longest pause between two looks at the queue, and between two writes of a holder.
const PAUSE_US: Us = 300_000;

/// A participant of the lock, again and again.
#[derive(Debug)]
pub(in crate::sim) struct Contender {
    ttl_ms: u64,
    /// Its lease is 0 before the grant, and its fence before the key is created.
    own: Participant,
    stage: Stage,
    /// When the lease is renewed next.
    renews_at: Us,
    /// It renews before it goes on with its stage.
    is_renewing: bool,
}

#[derive(Debug)]
enum Stage {
    Grant,
    Enter,
    /// Reads the queue.
    Look,
    /// Checks the first of the earlier candidates; if none is left, its own key.
    Check(Standing),
    /// Holds the lock, and writes with its fence.
    Hold,
    Leave,
}

impl Contender {
    pub(in crate::sim) fn new(rng: &mut StdRng) -> Contender {
        Contender {
            ttl_ms: rng.random_range(TTL_MS),
            own: Participant::new(Bytes::new(), 0, 0),
            stage: Stage::Grant,
            renews_at: 0,
            is_renewing: false,
        }
    }

    /// The stage after this answer. `None`: it begins again, and leaves its lease behind.
    fn next(&mut self, answer: &Answer, journal: &mut Journal, rng: &mut StdRng) -> Option<Stage> {
        match std::mem::replace(&mut self.stage, Stage::Grant) {
            Stage::Grant => {
                let promise = answer.granted()?;
                journal.promises.push(promise);
                let key = format!("{LOCK}{:x}", promise.lease);
                self.own = Participant::new(key.into(), promise.lease, 0);
                self.plan_renewal(answer);
                Some(Stage::Enter)
            }
            Stage::Enter => {
                self.own.fence = answer.result().filter(|it| it.succeeded)?.revision;
                Some(Stage::Look)
            }
            Stage::Look => {
                let Response::Range { result, .. } = &answer.response else {
                    panic!("{self:?}: {answer:?}");
                };
                Some(self.looked(&result.items, result.revision, journal))
            }
            Stage::Check(standing) => {
                let result = answer.result()?;
                Some(self.checked(standing, result.succeeded, result.revision, journal))
            }
            Stage::Hold if !answer.result()?.succeeded => Some(Stage::Leave),
            Stage::Hold => match rng.random_range(0..16) {
                0 => None,
                1..=5 => Some(Stage::Leave),
                _ => Some(Stage::Hold),
            },
            Stage::Leave => None,
        }
    }

    fn looked(&self, items: &[KeyValue], revision: u64, journal: &mut Journal) -> Stage {
        let candidate = |item: &KeyValue| Some((Participant::candidate(LOCK, item)?, item.clone()));
        let candidates: Vec<_> = items.iter().filter_map(candidate).collect();
        let Some(standing) = self.own.standing(&candidates) else {
            journal.places_lost += 1;
            return Stage::Leave;
        };
        self.go_on(standing, revision, journal)
    }

    fn checked(
        &self,
        mut standing: Standing,
        takes_part: bool,
        revision: u64,
        journal: &mut Journal,
    ) -> Stage {
        match (standing.earlier.first(), takes_part) {
            (Some(earlier), true) => {
                self.note(Some(earlier.fence), revision, journal);
                return Stage::Look;
            }
            (Some(_), false) => drop(standing.earlier.remove(0)),
            (None, true) => standing.is_in_doubt = false,
            (None, false) => {
                journal.places_lost += 1;
                return Stage::Leave;
            }
        }
        self.go_on(standing, revision, journal)
    }

    /// Takes the lock if nothing is left to check.
    fn go_on(&self, standing: Standing, revision: u64, journal: &mut Journal) -> Stage {
        if !standing.earlier.is_empty() || standing.is_in_doubt {
            return Stage::Check(standing);
        }
        self.note(None, revision, journal);
        Stage::Hold
    }

    fn note(&self, waits_for: Option<u64>, revision: u64, journal: &mut Journal) {
        journal.findings.push(Finding {
            fence: self.own.fence,
            revision,
            waits_for,
        });
    }

    fn plan_renewal(&mut self, answer: &Answer) {
        self.renews_at = answer.sent_at + self.ttl_ms * 1_000 / 3;
    }

    fn fenced_write(&self) -> Transaction {
        let fence = self.own.fence;
        let put = Op::Put {
            key: GUARDED.into(),
            value: fence.to_string().into(),
            want_previous: false,
        };
        let is_held = Condition::Held { fence };
        Transaction::new(vec![is_held], vec![Step::Op(put)], Vec::new())
    }

    fn entry(&self) -> Transaction {
        let is_absent = Compare {
            key: self.own.key.clone(),
            test: Test::Absent,
        };
        let put = Step::PutLeased {
            key: self.own.key.clone(),
            value: Bytes::new(),
            lease: self.own.lease,
            want_previous: false,
        };
        Transaction::new(vec![is_absent.into()], vec![put], Vec::new())
    }
}

impl Program for Contender {
    fn asks(&self) -> Ask {
        if self.is_renewing {
            return Ask::Renew(self.own.lease);
        }
        match &self.stage {
            Stage::Grant => Ask::grant(self.ttl_ms),
            Stage::Enter => Ask::Write(self.entry().into()),
            Stage::Look => Ask::Queue,
            Stage::Check(standing) => {
                let conditions = standing.earlier.first().unwrap_or(&self.own).conditions();
                Ask::Write(Transaction::new(conditions, Vec::new(), Vec::new()).into())
            }
            Stage::Hold => Ask::Write(self.fenced_write().into()),
            Stage::Leave => Ask::revoke(self.own.lease),
        }
    }

    fn answered(&mut self, answer: Answer, journal: &mut Journal, rng: &mut StdRng) -> Us {
        if std::mem::take(&mut self.is_renewing) {
            // It goes on after a refusal too: the rule alone must find that its key is gone.
            journal.promises.extend(answer.renewed(self.own.lease));
            self.plan_renewal(&answer);
            return 0;
        }
        let Some(stage) = self.next(&answer, journal, rng) else {
            *self = Contender::new(rng);
            return rng.random_range(0..PAUSE_US);
        };
        self.stage = stage;
        self.is_renewing = answer.now >= self.renews_at;
        match self.stage {
            Stage::Look | Stage::Hold => rng.random_range(0..PAUSE_US),
            Stage::Grant | Stage::Enter | Stage::Check(_) | Stage::Leave => 0,
        }
    }
}
