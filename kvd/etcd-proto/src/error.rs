//! The refusals that clients recognise by their code and text.

use tonic::{Code, Status};

macro_rules! errors {
    ($($name:ident $code:ident $text:literal,)*) => {
        /// A refusal of etcd. Client libraries compare the whole text, so nothing may be added.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Error {
            $(#[doc = $text] $name,)*
        }

        impl Error {
            /// The status code of gRPC.
            pub fn code(self) -> Code {
                match self {
                    $(Error::$name => Code::$code,)*
                }
            }

            /// The message.
            pub fn text(self) -> &'static str {
                match self {
                    $(Error::$name => $text,)*
                }
            }

            /// The refusal that a status stands for.
            pub fn of(status: &Status) -> Option<Error> {
                match status.message() {
                    $($text => Some(Error::$name),)*
                    _ => None,
                }
            }
        }
    };
}

errors! {
    EmptyKey InvalidArgument "etcdserver: key is not provided",
    KeyNotFound InvalidArgument "etcdserver: key not found",
    ValueProvided InvalidArgument "etcdserver: value is provided",
    LeaseProvided InvalidArgument "etcdserver: lease is provided",
    TooManyOps InvalidArgument "etcdserver: too many operations in txn request",
    DuplicateKey InvalidArgument "etcdserver: duplicate key given in txn request",
    InvalidSortOption InvalidArgument "etcdserver: invalid sort option",
    RequestTooLarge InvalidArgument "etcdserver: request is too large",
    MemberBadUrls InvalidArgument "etcdserver: given member URLs are invalid",
    UserEmpty InvalidArgument "etcdserver: user name is empty",
    RoleEmpty InvalidArgument "etcdserver: role name is empty",
    AuthFailed InvalidArgument "etcdserver: authentication failed, invalid user ID or password",
    PermissionNotGiven InvalidArgument "etcdserver: permission not given",
    InvalidAuthManagement InvalidArgument "etcdserver: invalid auth management",
    WrongDowngradeVersionFormat InvalidArgument "etcdserver: wrong downgrade target version format",
    InvalidDowngradeTargetVersion InvalidArgument "etcdserver: invalid downgrade target version",
    Compacted OutOfRange "etcdserver: mvcc: required revision has been compacted",
    FutureRevision OutOfRange "etcdserver: mvcc: required revision is a future revision",
    LeaseTtlTooLarge OutOfRange "etcdserver: too large lease TTL",
    LeaseNotFound NotFound "etcdserver: requested lease not found",
    MemberNotFound NotFound "etcdserver: member not found",
    LeaseExists FailedPrecondition "etcdserver: lease already exists",
    PeerUrlExists FailedPrecondition "etcdserver: Peer URLs already exists",
    NotEnoughStartedMembers FailedPrecondition "etcdserver: re-configuration failed due to not enough started members",
    MemberNotLearner FailedPrecondition "etcdserver: can only promote a learner member",
    LearnerNotReady FailedPrecondition "etcdserver: can only promote a learner member which is in sync with leader",
    RootUserNotFound FailedPrecondition "etcdserver: root user does not exist",
    UserNotFound FailedPrecondition "etcdserver: user name not found",
    RoleNotFound FailedPrecondition "etcdserver: role name not found",
    RootRoleNotFound FailedPrecondition "etcdserver: root user does not have root role",
    UserExists FailedPrecondition "etcdserver: user name already exists",
    RoleExists FailedPrecondition "etcdserver: role name already exists",
    RoleNotGranted FailedPrecondition "etcdserver: role is not granted to the user",
    PermissionNotGranted FailedPrecondition "etcdserver: permission is not granted to the role",
    AuthNotEnabled FailedPrecondition "etcdserver: authentication is not enabled",
    NotLeader FailedPrecondition "etcdserver: not leader",
    BadLeaderTransferee FailedPrecondition "etcdserver: bad leader transferee",
    NoInflightDowngrade FailedPrecondition "etcdserver: no inflight downgrade job",
    NoLeader Unavailable "etcdserver: no leader",
    Stopped Unavailable "etcdserver: server stopped",
    Timeout Unavailable "etcdserver: request timed out",
    Unhealthy Unavailable "etcdserver: unhealthy cluster",
    NoSpace ResourceExhausted "etcdserver: mvcc: database space exceeded",
    TooManyRequests ResourceExhausted "etcdserver: too many requests",
    PermissionDenied PermissionDenied "etcdserver: permission denied",
    InvalidAuthToken Unauthenticated "etcdserver: invalid auth token",
    Corrupt DataLoss "etcdserver: corrupt cluster",
    ElectionNoLeader Unknown "election: no leader",
    ElectionNotLeader Unknown "election: not leader",
    ElectionLeaderMissing Unknown "\"leader\" field must be provided",
    SessionExpired Unknown "mutex: session is expired",
    NoPasswordUser Unknown "auth: authentication failed, password was given for no password user",
}

impl From<Error> for Status {
    fn from(error: Error) -> Status {
        Status::new(error.code(), error.text())
    }
}
