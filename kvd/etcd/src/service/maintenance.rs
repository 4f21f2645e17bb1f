//! The service `Maintenance`: alarms, status and hashes.

use std::pin::pin;

use bytes::Bytes;
use kvd_account::TimeSlice;
use kvd_api::etcd::{Alarm, EtcdChange};
use kvd_api::memory::{DataQuota, MemoryStatus};
use kvd_api::protocol::{Request, Response};
use kvd_api::span::Span;
use kvd_api::status::NodeRole;
use kvd_api::wording::rounded_bytes;
use kvd_etcd_proto::{
    AlarmAction, AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DowngradeAction,
    DowngradeInfo, DowngradeRequest, Empty, Error, HashKvRequest, HashKvResponse, HashResponse,
    StatusResponse,
};
use kvd_store::etcd::EtcdTable;
use kvd_store::view::View;
use tonic::Status;

use super::keys;
use crate::call::Call;
use crate::node::Standing;
use crate::probes::why_not_ready;
use crate::wire::Answer;
use crate::{ETCD_VERSION, refusals};

pub(crate) async fn alarm(call: &Call, request: AlarmRequest) -> Result<Answer, Status> {
    let named = AlarmMember {
        member_id: request.member_id,
        alarm: request.alarm,
    };
    let alarms = match AlarmAction::of(request.action) {
        Some(AlarmAction::Get) => list_alarms(call, &named).await?,
        Some(AlarmAction::Activate) => set_alarm(call, named, true).await?.into_iter().collect(),
        Some(AlarmAction::Deactivate) => clear_alarms(call, &named).await?,
        None => return Err(Status::invalid_argument("kvd: unknown action for alarms")),
    };
    let header = call.present_header();
    Ok(call.answer(&AlarmResponse { header, alarms }))
}

/// A node that has diverged has no view, but still reports that.
async fn list_alarms(call: &Call, named: &AlarmMember) -> Result<Vec<AlarmMember>, Status> {
    let view = if call.shared.node.standing().has_diverged {
        None
    } else {
        Some(call.view(false).await?)
    };
    let mut alarms = all_alarms(call, view.as_deref());
    // `etcdctl endpoint health` makes a read, which needs no disk, and takes an empty list for health.
    if alarms.is_empty()
        && let Some(why) = why_not_ready(&call.shared).await
    {
        return Err(Status::unavailable(format!(
            "kvd: this node is not ready: {why}"
        )));
    }
    alarms.retain(|it| named.alarm == AlarmType::None as i32 || it.alarm == named.alarm);
    Ok(alarms)
}

/// Clears an alarm that was raised by hand, or all of them. The node's own alarms end by themselves.
async fn clear_alarms(call: &Call, named: &AlarmMember) -> Result<Vec<AlarmMember>, Status> {
    let mut alarms = {
        let view = call.view(false).await?;
        call.require_admin_with_auth(&view)?;
        raised_by_hand(&view)
    };
    alarms.retain(|it| it == named || *named == AlarmMember::default());
    for alarm in &alarms {
        set_alarm(call, alarm.clone(), false).await?;
    }
    Ok(alarms)
}

async fn set_alarm(
    call: &Call,
    named: AlarmMember,
    raise: bool,
) -> Result<Option<AlarmMember>, Status> {
    let alarm = match AlarmType::of(named.alarm) {
        Some(AlarmType::NoSpace) => Alarm::NoSpace,
        Some(AlarmType::Corrupt) => Alarm::Corrupt,
        Some(AlarmType::None) | None => return Ok(None),
    };
    let member = named.member_id;
    let change = EtcdChange::Alarm {
        member,
        alarm,
        raise,
    };
    call.change(change.into()).await?;
    Ok(Some(named))
}

/// The alarms that were raised by hand, and those of this node.
fn all_alarms(call: &Call, view: Option<&View>) -> Vec<AlarmMember> {
    let standing = call.shared.node.standing();
    let mut alarms = view.map(raised_by_hand).unwrap_or_default();
    let has_reached_quota = standing.quota.is_some_and(DataQuota::is_reached);
    for (is_raised, alarm) in [
        (standing.is_full || has_reached_quota, Alarm::NoSpace),
        (standing.has_diverged, Alarm::Corrupt),
    ] {
        let own = member_alarm((standing.member, alarm));
        if is_raised && !alarms.contains(&own) {
            alarms.push(own);
        }
    }
    alarms
}

fn raised_by_hand(view: &View) -> Vec<AlarmMember> {
    let alarms = view.store.etcd().into_iter().flat_map(EtcdTable::alarms);
    alarms.map(member_alarm).collect()
}

fn member_alarm((member_id, alarm): (u64, Alarm)) -> AlarmMember {
    let alarm = match alarm {
        Alarm::NoSpace => AlarmType::NoSpace,
        Alarm::Corrupt => AlarmType::Corrupt,
    } as i32;
    AlarmMember { member_id, alarm }
}

/// It needs neither a leader nor a state.
pub(crate) async fn status(call: &Call, _: Empty) -> Result<Answer, Status> {
    let response = call.ask(Request::Status).await;
    let Response::Status(status) = response else {
        return Err(refusals::of_response(response));
    };
    let (view, standing) = (
        call.shared.local.next().await.ok(),
        call.shared.node.standing(),
    );
    let no_leader = standing
        .leader
        .is_none()
        .then(|| Error::NoLeader.text().to_owned());
    let alarms = all_alarms(call, view.as_deref()).into_iter().map(|it| {
        let name = if it.alarm == AlarmType::NoSpace as i32 {
            "NOSPACE"
        } else {
            "CORRUPT"
        };
        format!("memberID:{} alarm:{name} ", it.member_id)
    });
    // Clients take 0 for "not set".
    let is_held = view
        .iter()
        .any(|it| it.store.holds_learner(standing.member));
    let mut errors: Vec<_> = no_leader.into_iter().chain(alarms).collect();
    let (size, quota) = match call.ask(Request::Memory).await {
        Response::Memory(memory) => {
            errors.extend(shortages(&standing, &memory));
            let (size, limit) = memory.size_and_limit(standing.quota);
            (size.max(1), limit)
        }
        _ => (view.map_or(0, |view| view.store.snapshot_bytes()), 0),
    };
    let [size, quota] = [size, quota].map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    Ok(call.answer(&StatusResponse {
        header: call.present_header(),
        version: ETCD_VERSION.to_owned(),
        db_size: size,
        leader: standing.leader.unwrap_or(0),
        raft_index: status.commit_index,
        raft_term: status.term,
        raft_applied_index: status.last_applied,
        errors,
        db_size_in_use: size,
        is_learner: status.role == NodeRole::Learner
            && (is_held || !call.shared.profile.keeps_roster),
        storage_version: ETCD_VERSION.to_owned(),
        db_size_quota: quota,
        downgrade_info: Some(DowngradeInfo::default()),
    }))
}

/// What the size and the alarms do not tell about a full store.
fn shortages(standing: &Standing, memory: &MemoryStatus) -> Vec<String> {
    let mut found = Vec::new();
    if standing.is_memory_full {
        found.push(format!(
            "kvd: the memory is full, so new keys are refused: {}, or give the members more",
            memory.remedy()
        ));
    }
    if standing.is_full {
        found.push(format!(
            "kvd: the disk is full, and past revisions take {} beside the size; a compaction frees them",
            rounded_bytes(memory.history_bytes)
        ));
    }
    found
}

pub(crate) async fn hash(call: &Call, _: Empty) -> Result<Answer, Status> {
    let HashKvResponse { header, hash, .. } = call.walk(pin!(hash_at(call, 0))).await?;
    Ok(call.answer(&HashResponse { header, hash }))
}

pub(crate) async fn hash_kv(call: &Call, request: HashKvRequest) -> Result<Answer, Status> {
    let hashed = call.walk(pin!(hash_at(call, request.revision))).await?;
    Ok(call.answer(&hashed))
}

/// A CRC-32 of this node's keys at a revision, with their values, versions and leases.
async fn hash_at(call: &Call, revision: i64) -> Result<HashKvResponse, Status> {
    /// The CRC is quick only for long pieces.
    const HASHED_BYTES: usize = 4 << 10;
    let (view, all) = (call.view(true).await?, Span::From(Bytes::new()));
    call.may_read(&view, &all)?;
    let revision = keys::check_kept(&view, revision)?;
    let (mut crc, mut time_slice) = (crc32fast::Hasher::new(), TimeSlice::begin_walk());
    let mut buffer = call.shared.profile.hash_prefix.to_vec();
    for visit in view
        .store
        .visit_items(&all, revision)
        .map_err(refusals::of_lost_revision)?
    {
        if let Some(item) = visit {
            let lengths = [item.key.len(), item.value_len()].map(|length| length as u64);
            let numbers = [
                item.create_revision,
                item.mod_revision,
                item.version,
                item.lease,
            ];
            for number in lengths.into_iter().chain(numbers) {
                buffer.extend_from_slice(&number.to_le_bytes());
            }
            buffer.extend_from_slice(item.key);
            if buffer.len() + item.value_len() <= HASHED_BYTES {
                buffer.extend_from_slice(&item.value());
            } else {
                crc.update(&buffer);
                crc.update(&item.value());
                buffer.clear();
            }
        }
        time_slice.step().await;
    }
    crc.update(&buffer);
    let compacted = view.store.etcd().and_then(EtcdTable::compacted);
    Ok(HashKvResponse {
        header: call.header(view.store.revision()),
        hash: crc.finalize(),
        compact_revision: compacted.map_or(-1, u64::cast_signed),
        hash_revision: revision.cast_signed(),
    })
}

/// There is no version of etcd to which a cluster could go back.
pub(crate) fn downgrade(request: &DowngradeRequest) -> Status {
    let numbers: Vec<&str> = request.version.split('.').collect();
    let is_version =
        matches!(numbers.len(), 2 | 3) && numbers.iter().all(|it| it.parse::<u32>().is_ok());
    Status::from(match DowngradeAction::of(request.action) {
        Some(DowngradeAction::Cancel) => Error::NoInflightDowngrade,
        _ if is_version => Error::InvalidDowngradeTargetVersion,
        _ => Error::WrongDowngradeVersionFormat,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_disk_names_the_size_of_the_history() {
        let (mut standing, mut memory) = (Standing::default(), MemoryStatus::default());
        memory.history_bytes = 365 << 20;
        assert!(shortages(&standing, &memory).is_empty());
        standing.is_full = true;
        assert!(shortages(&standing, &memory)[0].contains("past revisions take 365 MiB"));
    }
}
