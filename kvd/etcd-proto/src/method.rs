//! The calls of the API, with their paths in gRPC and in the JSON gateway.

macro_rules! methods {
    ($($name:ident $path:literal [$($route:literal),*],)*) => {
        /// A call of the API.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Method {
            $(#[doc = concat!("`", $path, "`")] $name,)*
        }

        impl Method {
            /// All calls.
            pub const ALL: &[Method] = &[$(Method::$name,)*];

            /// The path in gRPC.
            pub fn path(self) -> &'static str {
                match self {
                    $(Method::$name => $path,)*
                }
            }

            /// The call with this path in gRPC.
            pub fn of_path(path: &str) -> Option<Method> {
                match path {
                    $($path => Some(Method::$name),)*
                    _ => None,
                }
            }

            /// The call with this path in the JSON gateway, such as `/v3/kv/put`.
            pub fn of_route(path: &str) -> Option<Method> {
                let route = path.strip_prefix("/v3/");
                match route.or_else(|| path.strip_prefix("/v3beta/"))? {
                    $($($route => Some(Method::$name),)*)*
                    _ => None,
                }
            }
        }
    };
}

methods! {
    Range "/etcdserverpb.KV/Range" ["kv/range"],
    RangeStream "/etcdserverpb.KV/RangeStream" [],
    Put "/etcdserverpb.KV/Put" ["kv/put"],
    DeleteRange "/etcdserverpb.KV/DeleteRange" ["kv/deleterange"],
    Txn "/etcdserverpb.KV/Txn" ["kv/txn"],
    Compact "/etcdserverpb.KV/Compact" ["kv/compaction"],
    Watch "/etcdserverpb.Watch/Watch" ["watch"],
    LeaseGrant "/etcdserverpb.Lease/LeaseGrant" ["lease/grant"],
    LeaseRevoke "/etcdserverpb.Lease/LeaseRevoke" ["lease/revoke", "kv/lease/revoke"],
    LeaseKeepAlive "/etcdserverpb.Lease/LeaseKeepAlive" ["lease/keepalive"],
    LeaseTimeToLive "/etcdserverpb.Lease/LeaseTimeToLive" ["lease/timetolive", "kv/lease/timetolive"],
    LeaseLeases "/etcdserverpb.Lease/LeaseLeases" ["lease/leases", "kv/lease/leases"],
    MemberAdd "/etcdserverpb.Cluster/MemberAdd" ["cluster/member/add"],
    MemberRemove "/etcdserverpb.Cluster/MemberRemove" ["cluster/member/remove"],
    MemberUpdate "/etcdserverpb.Cluster/MemberUpdate" ["cluster/member/update"],
    MemberList "/etcdserverpb.Cluster/MemberList" ["cluster/member/list"],
    MemberPromote "/etcdserverpb.Cluster/MemberPromote" ["cluster/member/promote"],
    Alarm "/etcdserverpb.Maintenance/Alarm" ["maintenance/alarm"],
    Status "/etcdserverpb.Maintenance/Status" ["maintenance/status"],
    Defragment "/etcdserverpb.Maintenance/Defragment" ["maintenance/defragment"],
    Hash "/etcdserverpb.Maintenance/Hash" ["maintenance/hash"],
    HashKv "/etcdserverpb.Maintenance/HashKV" ["maintenance/hashkv"],
    Snapshot "/etcdserverpb.Maintenance/Snapshot" ["maintenance/snapshot"],
    MoveLeader "/etcdserverpb.Maintenance/MoveLeader" ["maintenance/transfer-leadership"],
    Downgrade "/etcdserverpb.Maintenance/Downgrade" ["maintenance/downgrade"],
    AuthEnable "/etcdserverpb.Auth/AuthEnable" ["auth/enable"],
    AuthDisable "/etcdserverpb.Auth/AuthDisable" ["auth/disable"],
    AuthStatus "/etcdserverpb.Auth/AuthStatus" ["auth/status"],
    Authenticate "/etcdserverpb.Auth/Authenticate" ["auth/authenticate"],
    UserAdd "/etcdserverpb.Auth/UserAdd" ["auth/user/add"],
    UserGet "/etcdserverpb.Auth/UserGet" ["auth/user/get"],
    UserList "/etcdserverpb.Auth/UserList" ["auth/user/list"],
    UserDelete "/etcdserverpb.Auth/UserDelete" ["auth/user/delete"],
    UserChangePassword "/etcdserverpb.Auth/UserChangePassword" ["auth/user/changepw"],
    UserGrantRole "/etcdserverpb.Auth/UserGrantRole" ["auth/user/grant"],
    UserRevokeRole "/etcdserverpb.Auth/UserRevokeRole" ["auth/user/revoke"],
    RoleAdd "/etcdserverpb.Auth/RoleAdd" ["auth/role/add"],
    RoleGet "/etcdserverpb.Auth/RoleGet" ["auth/role/get"],
    RoleList "/etcdserverpb.Auth/RoleList" ["auth/role/list"],
    RoleDelete "/etcdserverpb.Auth/RoleDelete" ["auth/role/delete"],
    RoleGrantPermission "/etcdserverpb.Auth/RoleGrantPermission" ["auth/role/grant"],
    RoleRevokePermission "/etcdserverpb.Auth/RoleRevokePermission" ["auth/role/revoke"],
    Lock "/v3lockpb.Lock/Lock" ["lock/lock"],
    Unlock "/v3lockpb.Lock/Unlock" ["lock/unlock"],
    Campaign "/v3electionpb.Election/Campaign" ["election/campaign"],
    Proclaim "/v3electionpb.Election/Proclaim" ["election/proclaim"],
    Leader "/v3electionpb.Election/Leader" ["election/leader"],
    Observe "/v3electionpb.Election/Observe" ["election/observe"],
    Resign "/v3electionpb.Election/Resign" ["election/resign"],
    HealthCheck "/grpc.health.v1.Health/Check" [],
    HealthWatch "/grpc.health.v1.Health/Watch" [],
}

impl Method {
    /// Whether the call may have many answers.
    pub fn answers_with_stream(self) -> bool {
        use Method::{HealthWatch, LeaseKeepAlive, Observe, RangeStream, Snapshot, Watch};
        matches!(
            self,
            RangeStream | Watch | LeaseKeepAlive | Snapshot | Observe | HealthWatch
        )
    }
}
