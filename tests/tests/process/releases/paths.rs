//! The public paths of release `349aa18` in the packages on which `kvd` does not depend. The others
//! are in `kvd/tests/released`. Paths are never taken out.

#![allow(
    unused_imports,
    deprecated,
    reason = "the imports themselves are the test; renamed items keep their old name"
)]

mod kvd_etcd_proto {
    use ::kvd_etcd_proto::client::{Client as _, tonic as _};
    use ::kvd_etcd_proto::json::{Error as _, Json as _, decode as _, encode as _};
    use ::kvd_etcd_proto::{
        AlarmAction as _, AlarmMember as _, AlarmRequest as _, AlarmResponse as _, AlarmType as _,
        AuthName as _, AuthRole as _, AuthRoleGetResponse as _,
        AuthRoleGrantPermissionRequest as _, AuthRoleRevokePermissionRequest as _,
        AuthRolesResponse as _, AuthStatusResponse as _, AuthUserAddRequest as _,
        AuthUserChangePasswordRequest as _, AuthUserGrantRoleRequest as _,
        AuthUserListResponse as _, AuthUserRevokeRoleRequest as _, AuthenticateRequest as _,
        AuthenticateResponse as _, CampaignRequest as _, CampaignResponse as _,
        CompactionRequest as _, Compare as _, CompareResult as _, CompareTarget as _,
        DeleteRangeRequest as _, DeleteRangeResponse as _, DowngradeAction as _,
        DowngradeInfo as _, DowngradeRequest as _, Empty as _, Error as _, Event as _,
        EventType as _, FilterType as _, HashKvRequest as _, HashKvResponse as _,
        HashResponse as _, HeaderResponse as _, HealthCheckRequest as _, HealthCheckResponse as _,
        KeyValue as _, LeaderKey as _, LeaderRequest as _, LeaderResponse as _,
        LeaseGrantRequest as _, LeaseGrantResponse as _, LeaseId as _, LeaseKeepAliveResponse as _,
        LeaseLeasesResponse as _, LeaseTimeToLiveRequest as _, LeaseTimeToLiveResponse as _,
        LockRequest as _, LockResponse as _, Member as _, MemberAddRequest as _,
        MemberAddResponse as _, MemberId as _, MemberListRequest as _, MemberUpdateRequest as _,
        MembersResponse as _, Method as _, MoveLeaderRequest as _, Permission as _,
        PermissionType as _, ProclaimRequest as _, PutRequest as _, PutResponse as _,
        RangeRequest as _, RangeResponse as _, RangeStreamResponse as _, RequestOp as _,
        ResignRequest as _, ResponseHeader as _, ResponseOp as _, ServingStatus as _,
        SnapshotResponse as _, SortOrder as _, SortTarget as _, StatusResponse as _,
        TxnRequest as _, TxnResponse as _, UnlockRequest as _, UserAddOptions as _,
        WatchCancelRequest as _, WatchCreateRequest as _, WatchRequest as _, WatchResponse as _,
    };
}

mod kvd_sim {
    use ::kvd_sim::check::etcd::{
        Event as _, Found as _, Model as _, Query as _, Record as _, agrees as _, without_key as _,
    };
    use ::kvd_sim::check::history::{
        History as _, HistoryError as _, Model as _, OpId as _, Operation as _, Outcome as _,
        Time as _,
    };
    use ::kvd_sim::check::kv::{
        Action as _, Expect as _, Held as _, KeyAnswer as _, KeyHistory as _, KeyModel as _,
        KeyOp as _, KeyState as _, Revision as _, Stamp as _, UnexpectedAnswer as _, check as _,
    };
    use ::kvd_sim::check::leases::{
        End as _, Life as _, Lives as _, Promise as _, Service as _, ServiceHistory as _, Us as _,
        at_most_so_late as _, never_early as _,
    };
    use ::kvd_sim::check::linearizable::{
        STEPS_MAX_DEFAULT as _, Undecided as _, Verdict as _, Violation as _, Witness as _,
        check as _, check_parts as _,
    };
    use ::kvd_sim::check::lock::{
        Finding as _, Tenure as _, one_holder as _, waits_for_a_participant as _,
    };
    use ::kvd_sim::check::once::{
        Claim as _, Claims as _, Count as _, CountViolation as _, OnceHistory as _,
        OnceViolation as _,
    };
    use ::kvd_sim::check::serial::{
        Fault as _, NumberedStore as _, Place as _, RUNS_MAX_DEFAULT as _, SerialVerdict as _,
        SerialViolation as _, check as _,
    };
    use ::kvd_sim::check::store::{
        Answer as _, Record as _, Request as _, StoreHistory as _, StoreModel as _,
        StoreState as _, check as _,
    };
    use ::kvd_sim::check::text::{
        Body as _, Example as _, TextError as _, TextErrorKind as _, parse as _, render as _,
    };
    use ::kvd_sim::sim::campaign::{Campaign as _, Totals as _, run_seeds as _};
    use ::kvd_sim::sim::etcd::draw::{command as _, query as _};
    use ::kvd_sim::sim::etcd::{EtcdCounts as _, read as _, scenario as _};
    use ::kvd_sim::sim::judge::{Question as _, Score as _, Scores as _, judge as _};
    use ::kvd_sim::sim::{
        Asked as _, Call as _, CallOutcome as _, Counts as _, ELECTION_TIMEOUT_US as _,
        Failure as _, Fault as _, FaultParseError as _, Figures as _, LeaseCounts as _,
        Outcome as _, Place as _, Scenario as _, ScenarioParseError as _, SnapshotTransfer as _,
        Timeline as _, Us as _, World as _, coordinated as _, finish as _, heavy as _, leased as _,
        operators as _, run as _, shrink as _, swarm as _,
    };
    use ::kvd_sim::watch::{
        Agreement as _, Bounds as _, Copied as _, DurableFirst as _, LeaderCompleteness as _,
        Log as _, LogMatching as _, Logs as _, NodeEvent as _, NothingLost as _, OneLeader as _,
        QuorumDurable as _, Replay as _, SameState as _, State as _, Violation as _, Votes as _,
        Watcher as _, Watchers as _,
    };
    use ::kvd_sim::{Failure as _, FailureKind as _, Random as _, Simulation as _, Summary as _};
}
