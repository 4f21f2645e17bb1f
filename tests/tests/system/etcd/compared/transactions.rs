//! Makes random transactions, and finds the keys that one writes twice.

use kvd_etcd_proto::{
    Compare, CompareTarget, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use super::generator::Generator;
use super::request::all_steps;

const MAX_STEPS: usize = 128;
const MAX_DEPTH: usize = 3;

/// Whether two steps that can both run write the same key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Overlap {
    None,
    Refused,
    /// A put and a delete that etcd's check does not see.
    Missed,
}

impl Generator {
    pub(super) fn transaction(&mut self) -> TxnRequest {
        let (may_overlap, is_flawed) = (self.chance(0.2), self.chance(0.1));
        loop {
            let mut txn = self.nested(0);
            if is_flawed {
                self.add_flaw(&mut txn);
            }
            match overlap(&txn) {
                Overlap::None => return txn,
                Overlap::Refused if may_overlap => return txn,
                Overlap::Missed if may_overlap && !is_flawed => return txn,
                _ => {}
            }
        }
    }

    fn nested(&mut self, depth: usize) -> TxnRequest {
        let compares = self.one_of(&[0, 1, 1, 1, 2, 3]);
        let may_write = self.chance(0.8);
        let mut branch = || {
            (0..self.below(6 - depth))
                .map(|_| self.step(depth, may_write))
                .collect()
        };
        TxnRequest {
            success: branch(),
            failure: branch(),
            compare: (0..compares).map(|_| self.compare()).collect(),
        }
    }

    fn step(&mut self, depth: usize, may_write: bool) -> RequestOp {
        match self.below(20) {
            0..7 if may_write => put_step(self.put()),
            7..10 if may_write => delete_step(self.delete()),
            10..13 if depth < MAX_DEPTH => RequestOp {
                request_txn: Some(Box::new(self.nested(depth + 1))),
                ..RequestOp::default()
            },
            _ => range_step(self.range()),
        }
    }

    fn compare(&mut self) -> Compare {
        let seen = self.seen();
        let mut compare = Compare {
            result: self.one_of(&[0, 0, 0, 1, 1, 2, 2, 3, 3]),
            target: self.one_of(&[0, 1, 2, 3, 4]),
            key: seen.key,
            ..Compare::default()
        };
        if self.chance(0.4) {
            (compare.key, compare.range_end) = self.key_or_span(0.7);
        }
        let other_value = self.value();
        let mut given = |stored| {
            let near = self.near(stored);
            self.one_of(&[near, near, near, near, 0, 0, -1, i64::MAX])
        };
        match CompareTarget::of(compare.target).expect("a target") {
            CompareTarget::Version => compare.version = given(seen.version),
            CompareTarget::Create => compare.create_revision = given(seen.create_revision),
            CompareTarget::Mod => compare.mod_revision = given(seen.mod_revision),
            CompareTarget::Lease => compare.lease = given(seen.lease),
            CompareTarget::Value => compare.value = self.one_of(&[seen.value, other_value]),
        }
        // The target need not be the field that is given.
        if self.chance(0.03) {
            compare.target = self.one_of(&[0, 1, 2, 3, 4]);
        }
        compare
    }

    /// Makes the transaction or a nested one invalid, or brings it close to the limit of steps.
    fn add_flaw(&mut self, txn: &mut TxnRequest) {
        let branch = if self.chance(0.5) {
            &mut txn.success
        } else {
            &mut txn.failure
        };
        let mut nested = branch.iter_mut().filter_map(|it| it.request_txn.as_mut());
        if let Some(inner) = nested.next() {
            return self.add_flaw(inner);
        }
        let length = MAX_STEPS + 2 - self.below(5);
        match self.below(9) {
            0 => branch.push(RequestOp::default()),
            1 => branch.push(range_step(RangeRequest::default())),
            2 => branch.push(delete_step(DeleteRangeRequest::default())),
            3..5 => branch.push(put_step(self.invalid_put())),
            5 => txn.compare.push(Compare::default()),
            6 => txn.compare.resize(length, self.compare()),
            _ => {
                let range = RangeRequest {
                    key: self.key(),
                    ..RangeRequest::default()
                };
                branch.resize(length, range_step(range));
            }
        }
    }
}

pub(super) fn range_step(range: RangeRequest) -> RequestOp {
    RequestOp {
        request_range: Some(Box::new(range)),
        ..RequestOp::default()
    }
}

pub(super) fn put_step(put: PutRequest) -> RequestOp {
    RequestOp {
        request_put: Some(Box::new(put)),
        ..RequestOp::default()
    }
}

pub(super) fn delete_step(delete: DeleteRangeRequest) -> RequestOp {
    RequestOp {
        request_delete_range: Some(Box::new(delete)),
        ..RequestOp::default()
    }
}

pub(super) fn overlap(txn: &TxnRequest) -> Overlap {
    let mut worst = Overlap::None;
    for branch in [&txn.success, &txn.failure] {
        for (position, step) in branch.iter().enumerate() {
            if let Some(inner) = &step.request_txn {
                worst = worst.max(overlap(inner));
            }
            for put in parts(step).iter().flat_map(|it| &it.request_put) {
                for (at, other) in branch.iter().enumerate().filter(|(at, _)| *at != position) {
                    let are_nested = step.request_txn.is_some() && other.request_txn.is_some();
                    worst = worst.max(overlap_with(put, other, are_nested && at > position));
                }
            }
        }
    }
    worst
}

/// etcd takes an open range for an empty one. It checks a nested put before it knows the deletes of
/// later nested transactions.
fn overlap_with(put: &PutRequest, other: &RequestOp, is_later_nested: bool) -> Overlap {
    let of_part = |part: &RequestOp| match (&part.request_put, &part.request_delete_range) {
        (Some(second), _) if second.key == put.key => Overlap::Refused,
        (_, Some(delete)) if covers(delete, &put.key) => {
            if is_later_nested || delete.range_end == b"\0"[..] {
                Overlap::Missed
            } else {
                Overlap::Refused
            }
        }
        _ => Overlap::None,
    };
    let overlaps = parts(other).into_iter().map(of_part);
    overlaps.max().unwrap_or(Overlap::None)
}

fn parts(step: &RequestOp) -> Vec<&RequestOp> {
    step.request_txn.as_deref().map_or(vec![step], all_steps)
}

fn covers(delete: &DeleteRangeRequest, key: &[u8]) -> bool {
    match &delete.range_end[..] {
        b"" => key == delete.key,
        b"\0" => key >= &delete.key[..],
        end => key >= &delete.key[..] && key < end,
    }
}
