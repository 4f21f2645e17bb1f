//! The service `Election`.

use kvd_api::nested::{Comparison, Field};
use kvd_etcd_proto::{
    CampaignRequest, CampaignResponse, Error, HeaderResponse, LeaderKey, LeaderRequest,
    LeaderResponse, ProclaimRequest, ResignRequest,
};
use kvd_store::view::View;
use tonic::Status;

use super::keys::key_value;
use super::queue;
use crate::call::Call;
use crate::wire::{self, Answer, Sink};

const KV: wire::Field = wire::Field::single(2, "kv");

pub(crate) async fn campaign(call: &Call, request: CampaignRequest) -> Result<Answer, Status> {
    let won = queue::win(call, &request.name, request.lease, request.value).await?;
    let leader = LeaderKey {
        name: request.name,
        key: won.key.key,
        rev: won.key.create_revision,
        lease: won.key.lease,
    };
    Ok(call.answer(&CampaignResponse {
        header: call.header(won.revision),
        leader: Some(leader),
    }))
}

pub(crate) async fn proclaim(call: &Call, request: ProclaimRequest) -> Result<Answer, Status> {
    let leader = check(request.leader)?;
    call.check_alarms(true)?;
    // A key that does not exist has this number, and must not be created here.
    if leader.rev == 0 {
        return Err(Error::ElectionNotLeader.into());
    }
    let put = queue::put(&leader.key, request.value, leader.lease);
    let result = queue::run_if(call, is_own(&leader), put).await?;
    if result.succeeded {
        Ok(call.done(result.revision))
    } else {
        Err(Error::ElectionNotLeader.into())
    }
}

pub(crate) async fn resign(call: &Call, request: ResignRequest) -> Result<Answer, Status> {
    let leader = check(request.leader)?;
    call.check_alarms(false)?;
    let result = queue::run_if(call, is_own(&leader), queue::delete(&leader.key)).await?;
    Ok(call.done(result.revision))
}

/// Holds while the key of a campaign exists.
fn is_own(leader: &LeaderKey) -> Vec<Comparison> {
    vec![queue::equals(
        &leader.key,
        Field::CreateRevision(leader.rev),
    )]
}

fn check(leader: Option<LeaderKey>) -> Result<LeaderKey, Error> {
    let leader = leader.ok_or(Error::ElectionLeaderMissing)?;
    if leader.key.is_empty() {
        Err(Error::EmptyKey)
    } else {
        Ok(leader)
    }
}

pub(crate) async fn leader(call: &Call, request: LeaderRequest) -> Result<Answer, Status> {
    call.check_alarms(false)?;
    let (view, queue) = (call.view(false).await?, queue::participants(&request.name));
    call.may_read(&view, &queue)?;
    let revision = view.store.revision();
    let leader = queue::holder(&view, &queue, revision).await?;
    let leader = leader.ok_or(Error::ElectionNoLeader)?;
    let header = call.header(revision);
    call.answer_with(&HeaderResponse { header }, KV, leader)
        .await
}

/// Sends the present leader, and then each new leader and each of its proclamations.
pub(crate) async fn observe(
    call: &Call,
    request: LeaderRequest,
    sink: &mut Sink,
) -> Result<(), Status> {
    let queue = queue::participants(&request.name);
    let mut revision = call.view(false).await?.store.revision();
    let (mut subscription, mut told) = (call.shared.hub.subscribe(call.user.clone()).await?, None);
    loop {
        sink.ready().await?;
        let view = subscription.latest()?;
        call.may_read(&view, &queue)?;
        revision = revision.max(view.store.oldest_revision());
        let leader = queue::holder(&view, &queue, revision).await?;
        let leader = leader.map(|leader| key_value(leader.item()));
        drop(view);
        if leader.is_some() && leader != told {
            let (header, kv) = (call.header(revision), leader.clone());
            sink.send_long(call.encoding, LeaderResponse { header, kv })
                .await?;
        }
        told = leader;
        let authorize = |view: &View| call.may_read(view, &queue);
        revision = subscription
            .next_change(std::slice::from_ref(&queue), revision + 1, authorize)
            .await?;
    }
}
