//! The services `Maintenance` and `grpc.health.v1.Health`.

use crate::ResponseHeader;

messages! {
    /// The request of `Alarm`.
    AlarmRequest {
        1 action: enum(AlarmAction),
        2 member_id as "memberID": uint64,
        3 alarm: enum(AlarmType),
    }

    /// An alarm of one member.
    AlarmMember {
        1 member_id as "memberID": uint64,
        2 alarm: enum(AlarmType),
    }

    /// The answer to `Alarm`.
    AlarmResponse {
        1 header: ResponseHeader,
        2 alarms: [AlarmMember],
    }

    /// The answer to `Status`.
    StatusResponse {
        1 header: ResponseHeader,
        2 version: string,
        3 db_size as "dbSize": int64,
        4 leader: uint64,
        5 raft_index as "raftIndex": uint64,
        6 raft_term as "raftTerm": uint64,
        7 raft_applied_index as "raftAppliedIndex": uint64,
        8 errors: [string],
        9 db_size_in_use as "dbSizeInUse": int64,
        10 is_learner as "isLearner": bool,
        11 storage_version as "storageVersion": string,
        12 db_size_quota as "dbSizeQuota": int64,
        13 downgrade_info as "downgradeInfo": DowngradeInfo,
    }

    /// Whether a downgrade is under way.
    DowngradeInfo {
        1 enabled: bool,
        2 target_version as "targetVersion": string,
    }

    /// The answer to `Hash`.
    HashResponse {
        1 header: ResponseHeader,
        2 hash: uint32,
    }

    /// The request of `HashKV`.
    HashKvRequest {
        1 revision: int64,
    }

    /// The answer to `HashKV`.
    HashKvResponse {
        1 header: ResponseHeader,
        2 hash: uint32,
        3 compact_revision: int64,
        4 hash_revision: int64,
    }

    /// One part of the answer to `Snapshot`.
    SnapshotResponse {
        1 header: ResponseHeader,
        2 remaining_bytes: uint64,
        3 blob: bytes,
        4 version: string,
    }

    /// The request of `MoveLeader`.
    MoveLeaderRequest {
        1 target_id as "targetID": uint64,
    }

    /// The request of `Downgrade`.
    DowngradeRequest {
        1 action: enum(DowngradeAction),
        2 version: string,
    }

    /// The request of `HealthCheck`.
    HealthCheckRequest {
        1 service: string,
    }

    /// The answer to `HealthCheck`.
    HealthCheckResponse {
        1 status: enum(ServingStatus),
    }
}

enumerations! {
    /// What to do with alarms.
    AlarmAction {
        0 Get "GET",
        1 Activate "ACTIVATE",
        2 Deactivate "DEACTIVATE",
    }

    /// The kind of an alarm.
    AlarmType {
        0 None "NONE",
        1 NoSpace "NOSPACE",
        2 Corrupt "CORRUPT",
    }

    /// A step of a downgrade.
    DowngradeAction {
        0 Validate "VALIDATE",
        1 Enable "ENABLE",
        2 Cancel "CANCEL",
    }

    /// The health of a service.
    ServingStatus {
        0 Unknown "UNKNOWN",
        1 Serving "SERVING",
        2 NotServing "NOT_SERVING",
        3 ServiceUnknown "SERVICE_UNKNOWN",
    }
}
