//! Random commands of every form. The generator is our own, because a digest depends on its output.

use bytes::Bytes;
use kvd_api::command::{
    CmpOp, Command, Compare, Custom, HashAt, IMPOSSIBLE_VERSION, KeyRange, Op, RangeQuery, Test,
    Txn,
};
use kvd_api::etcd::{Alarm, EtcdChange};
use kvd_api::history::{HistoryChange, HistoryLimits};
use kvd_api::lease::{LEASE_TTL_MS_MAX, LeaseChange};
use kvd_api::members::MemberUpdate;
use kvd_api::nested::{Action, Comparison, Field, NestedTxn, VALUE_BYTES};
use kvd_api::rights::RightsChange;
use kvd_api::span::Span;
use kvd_api::transaction::{Condition, Step, Transaction};

/// A linear congruential generator with this seed.
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
        (self.0 >> 33) % end
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize].clone()
    }

    pub(super) fn command(&mut self) -> Command {
        let revision = self.below(50);
        match self.below(30) {
            0..4 => Command::Op(self.op()),
            4..7 => Command::Txn(Txn {
                compare: self.list(Dice::compare),
                then: self.list(Dice::op),
                otherwise: self.list(Dice::op),
            }),
            7..10 => Command::Transaction(self.transaction()),
            10..13 => Command::StrictTransaction(self.transaction()),
            13..18 => Command::Nested(self.nested()),
            18..21 => Command::Lease(self.lease_change()),
            21 => self.pick(&[Command::CloseSession, Command::KeepAlive]),
            22 => Command::Members(MemberUpdate {
                founding: Vec::new(),
                edits: Vec::new(),
            }),
            23 => Command::StateHash(HashAt::default()),
            24 => Command::Custom(Custom {
                machine: "m".repeat(self.pick(&[1, 64, 65])),
                version: 1,
                command: self.value(),
            }),
            25 => Command::History(self.pick(&[
                HistoryChange::Keep(HistoryLimits::default()),
                HistoryChange::Compact { revision },
                HistoryChange::CompactThrough { revision },
            ])),
            26 => Command::Rights(vec![RightsChange::AddRole { role: "r".into() }]),
            27 => Command::Clock { unix_ms: revision },
            _ => Command::Etcd(self.etcd_change(revision)),
        }
    }

    fn flag(&mut self) -> bool {
        self.below(2) == 0
    }

    fn list<T>(&mut self, make: fn(&mut Dice) -> T) -> Vec<T> {
        (0..self.below(4)).map(|_| make(self)).collect()
    }

    /// Keys that are too long differ in their length, so an error tells which one was found first.
    fn key(&mut self) -> Bytes {
        match self.below(200) {
            0 => vec![b'k'; (64 << 10) + self.below(9) as usize].into(),
            1..5 => Bytes::new(),
            _ => (0..=self.below(4)).map(|_| self.pick(b"ab\xff")).collect(),
        }
    }

    fn value(&mut self) -> Bytes {
        let bytes = match self.below(2_000) {
            0 => VALUE_BYTES as u64 + self.below(2),
            1..100 => self.below(5_000),
            _ => self.below(6),
        };
        vec![b'1'; bytes as usize].into()
    }

    fn lease(&mut self) -> u64 {
        self.below(3)
    }

    fn cmp(&mut self) -> CmpOp {
        self.pick(&[CmpOp::Equal, CmpOp::NotEqual, CmpOp::Less, CmpOp::Greater])
    }

    fn range(&mut self) -> KeyRange {
        match self.below(10) {
            0 => KeyRange::All,
            1..3 => KeyRange::Between {
                start: self.key(),
                end: self.key(),
            },
            3..6 => KeyRange::Prefix(self.key()),
            _ => KeyRange::Key(self.key()),
        }
    }

    fn span(&mut self) -> Span {
        match self.below(4) {
            0 => Span::From(self.key()),
            1 => Span::Between {
                start: self.key(),
                end: self.key(),
            },
            _ => Span::Key(self.key()),
        }
    }

    fn op(&mut self) -> Op {
        match self.below(6) {
            0 => Op::Delete {
                range: self.range(),
                want_previous: self.flag(),
            },
            1 => Op::Range(RangeQuery {
                after: self.flag().then(|| self.key()),
                count_only: self.flag(),
                ..RangeQuery::new(self.range())
            }),
            2 => Op::Increment {
                key: self.key(),
                by: 1,
            },
            _ => Op::Put {
                key: self.key(),
                value: self.value(),
                want_previous: self.flag(),
            },
        }
    }

    fn compare(&mut self) -> Compare {
        let number = self.pick(&[0, 1, IMPOSSIBLE_VERSION - 1, IMPOSSIBLE_VERSION]);
        let test = match self.below(6) {
            0 => self.pick(&[Test::Absent, Test::Present]),
            1 => Test::CreateRevision(self.cmp(), number),
            2 => Test::ModRevision(self.cmp(), number),
            3 => Test::Value(self.cmp(), self.value()),
            _ => Test::Version(self.cmp(), number),
        };
        let key = self.key();
        Compare { key, test }
    }

    fn transaction(&mut self) -> Transaction {
        let condition = |dice: &mut Dice| match dice.below(4) {
            0 => Condition::Held {
                fence: dice.below(9),
            },
            1 => Condition::Lease {
                key: dice.key(),
                op: dice.cmp(),
                lease: dice.lease(),
            },
            _ => Condition::Key(dice.compare()),
        };
        let step = |dice: &mut Dice| match dice.below(4) {
            0 => Step::PutLeased {
                key: dice.key(),
                value: dice.value(),
                lease: dice.lease(),
                want_previous: dice.flag(),
            },
            _ => Step::Op(dice.op()),
        };
        Transaction::new(self.list(condition), self.list(step), self.list(step))
    }

    fn nested(&mut self) -> NestedTxn {
        let comparison = |dice: &mut Dice| {
            let value = Field::Value(dice.value());
            Comparison {
                span: dice.span(),
                op: dice.cmp(),
                field: dice.pick(&[value, Field::Version(1), Field::Lease(0)]),
            }
        };
        let action = |dice: &mut Dice| match dice.below(6) {
            0 => Action::Txn(dice.nested()),
            1 => Action::Read {
                span: dice.span(),
                revision: 0,
            },
            2 => Action::Delete {
                span: dice.span(),
                want_previous: dice.flag(),
            },
            _ => Action::Put {
                key: dice.key(),
                value: (dice.below(5) > 0).then(|| dice.value()),
                lease: (dice.below(5) > 0).then(|| dice.lease()),
                want_previous: dice.flag(),
            },
        };
        NestedTxn::new(self.list(comparison), self.list(action), self.list(action))
    }

    fn lease_change(&mut self) -> LeaseChange {
        let id = self.lease();
        let ids = self.list(Dice::lease);
        let ttl_ms = self.pick(&[1_000, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MAX + 1]);
        match self.below(6) {
            0 => LeaseChange::Revoke { id },
            1 => LeaseChange::Renew { ids },
            2 => LeaseChange::Expire { ids },
            _ => LeaseChange::Grant { id, ttl_ms },
        }
    }

    fn etcd_change(&mut self, revision: u64) -> EtcdChange {
        match self.below(4) {
            0 => EtcdChange::Compact { revision },
            1 => EtcdChange::RaiseRevision { to: revision },
            2 => EtcdChange::Publish {
                member: 1,
                url: "u".repeat(self.pick(&[512, 513])),
            },
            _ => EtcdChange::Alarm {
                member: 1,
                alarm: Alarm::NoSpace,
                raise: self.flag(),
            },
        }
    }
}
