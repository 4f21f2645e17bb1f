//! The service `Lease`.

mod readers;
mod renewals;

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use kvd_api::access::{Access, Need};
use kvd_api::auth::Operation;
use kvd_api::command::Command;
use kvd_api::lease::{LEASE_TTL_MS_MAX, LeaseChange};
use kvd_etcd_proto::{
    Empty, Error, HeaderResponse, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseTimeToLiveHead, LeaseTimeToLiveRequest,
};
use kvd_store::view::View;
use tonic::Status;

use self::readers::Target;
pub(crate) use self::renewals::keep_alive;
use crate::call::{Call, User};
use crate::wire::{Answer, Field, List, Out};

const KEYS: Field = Field::repeated(5, "keys");
const LEASES: Field = Field::repeated(2, "leases");

/// etcd's longest time to live, in seconds.
const TTL_MAX: i64 = 9_000_000_000;

pub(crate) async fn grant(call: &Call, request: LeaseGrantRequest) -> Result<Answer, Status> {
    let response = match granted(call, &request).await {
        Err(refusal) if readers::may_help(call, &refusal) => {
            let deputy = readers::for_grant(call, request.id).await?;
            granted(&deputy.ok_or(refusal)?, &request).await?
        }
        outcome => outcome?,
    };
    Ok(call.answer(&response))
}

pub(super) async fn granted(
    call: &Call,
    request: &LeaseGrantRequest,
) -> Result<LeaseGrantResponse, Status> {
    call.check_alarms(true)?;
    if request.ttl > TTL_MAX {
        return Err(Error::LeaseTtlTooLarge.into());
    }
    // As in etcd, a shorter lease is raised to one and a half election timeouts, in whole seconds.
    let shortest = call.shared.etcd_election_timeout() * 3 / 2;
    let ttl_min = shortest.as_secs() + u64::from(shortest.subsec_nanos() > 0);
    let ttl = ttl_min.max(request.ttl.max(1).cast_unsigned());
    let ttl_ms = LEASE_TTL_MS_MAX.min(ttl * 1_000);
    // The cluster would choose a small number, which another client may ask for.
    let id = match request.id {
        0 => rand::random_range(1..=i64::MAX),
        id => id,
    };
    let change = LeaseChange::Grant {
        id: id.cast_unsigned(),
        ttl_ms,
    };
    let result = call.write(&Command::Lease(change)).await?;
    Ok(LeaseGrantResponse {
        header: call.header(result.revision),
        id,
        ttl: seconds(ttl_ms),
        error: String::new(),
    })
}

pub(crate) async fn revoke(call: &Call, request: LeaseId) -> Result<Answer, Status> {
    call.check_alarms(false)?;
    let id = request.id.cast_unsigned();
    let command = Command::Lease(LeaseChange::Revoke { id });
    let result = match call.write(&command).await {
        Err(refusal) if readers::may_help(call, &refusal) => {
            match readers::target(call, id).await? {
                Target::Ordinary => return Err(refusal),
                Target::Missing => return Err(Error::LeaseNotFound.into()),
                Target::OfDeputy(deputy) => deputy.write(&command).await?,
            }
        }
        outcome => outcome?,
    };
    Ok(call.done(result.revision))
}

pub(crate) async fn time_to_live(
    call: &Call,
    request: LeaseTimeToLiveRequest,
) -> Result<Answer, Status> {
    let (view, id) = (call.view(false).await?, request.id.cast_unsigned());
    if !matches!(readers::target_in(call, &view, id), Target::OfDeputy(_)) {
        call.authorize(&view, Access::of(Need::SeeLease(id)))?;
    }
    let times = view.store.leases().times(id, view.log_time_ms);
    let head = LeaseTimeToLiveHead {
        header: call.header(view.store.revision()),
        id: request.id,
        // A part of the present second is gone, even if log time does not show that yet.
        ttl: times.map_or(-1, |(_, left_ms)| seconds(left_ms.saturating_sub(1))),
        granted_ttl: times.map_or(0, |(ttl_ms, _)| seconds(ttl_ms)),
    };
    if !request.keys {
        return Ok(call.answer(&head));
    }
    let keys = KeysOfLease { view, id };
    call.answer_with(&head, KEYS, keys).await
}

pub(crate) async fn list(call: &Call, _: Empty) -> Result<Answer, Status> {
    let view = call.view(false).await?;
    call.authorize(&view, Access::new(Operation::Read, None))?;
    let header = call.header(view.store.revision());
    let user = call.user.clone();
    let leases = Leases { view, user };
    call.answer_with(&HeaderResponse { header }, LEASES, leases)
        .await
}

/// Rounds down, so that no client counts on more time than it has.
fn seconds(ms: u64) -> i64 {
    (ms / 1_000).cast_signed()
}

struct KeysOfLease {
    view: Arc<View>,
    id: u64,
}

impl List for KeysOfLease {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        Box::pin(async move {
            for key in self.view.store.leases().keys(self.id) {
                out.push(&Bytes::copy_from_slice(key)).await?;
                out.time_slice.step().await;
            }
            Ok(false)
        })
    }
}

/// The leases that a user may see.
struct Leases {
    view: Arc<View>,
    user: Arc<User>,
}

impl List for Leases {
    fn write<'a>(&'a self, out: &'a mut Out<'_>) -> BoxFuture<'a, Result<bool, Status>> {
        Box::pin(async move {
            let (store, who) = (&self.view.store, self.user.principal.borrowed());
            for id in store.leases().ids_after(0) {
                if store.shows_lease(who, id) {
                    let id = id.cast_signed();
                    out.push(&LeaseId { id }).await?;
                }
                out.time_slice.step().await;
            }
            Ok(false)
        })
    }
}
