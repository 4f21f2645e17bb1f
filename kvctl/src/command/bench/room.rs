//! Checks that the keys of a run fit into the memory of the cluster.

use kvd_api::wording::{counted, rounded_bytes};

use super::plan::Plan;
use super::store::Store;
use crate::command::budget;
use crate::connect::Session;
use crate::document::cluster::MemberMemory;
use crate::exit::ExitCode;
use crate::fault::{Fault, NOTHING_WRITTEN};

pub(super) const HELP: &str = "give fewer --keys, or smaller --value-bytes";

/// About what a node needs for a key besides its name and its value.
const KEY_OVERHEAD_BYTES: usize = 128;

/// The requests per second that are expected of a run without `--rate`.
const ASSUMED_RATE: u32 = 100_000;

/// Passes if no member reports its memory.
pub(super) async fn check(
    plan: &Plan,
    stores: &[Store<'_>],
    session: &Session,
) -> Result<(), Fault> {
    let of_cluster = stores.iter().filter(|it| it.is_cluster());
    let keys: u64 = of_cluster.map(|it| reached(plan, it.keys.count)).sum();
    if keys == 0 {
        return Ok(());
    }
    let Some(memory) = MemberMemory::scarcest(&budget::ask(session).await) else {
        return Ok(());
    };
    let each = stores[0].keys.bytes + plan.value.len() + KEY_OVERHEAD_BYTES;
    let needed = keys.saturating_mul(each as u64);
    let status = &memory.status;
    let free = status.data_limit_bytes.saturating_sub(status.data_bytes());
    if needed <= free {
        return Ok(());
    }
    let (keys, [needed, free]) = (counted(keys, "key"), [needed, free].map(rounded_bytes));
    let what = format!("{keys} would take {needed} of memory, and the cluster has room for {free}");
    Err(Fault::new(ExitCode::Refused, what)
        .with_known(NOTHING_WRITTEN)
        .with_known(memory)
        .with_help(HELP))
}

/// How many of its keys a run has the time to write. A huge `--keys` only makes each key a new one.
fn reached(plan: &Plan, keys: u64) -> u64 {
    if plan.fill {
        return keys;
    }
    let seconds = (plan.warm_up() + plan.duration).as_secs_f64() * f64::from(plan.rounds);
    let puts = seconds * f64::from(plan.rate.unwrap_or(ASSUMED_RATE));
    keys.min(puts.ceil() as u64)
}
