//! The replicated store: [`kvd_store`], and the commands of [`kvd_api`].

pub use kvd_api::{
    DecodeError, auth, command, envelope, history, lease, limits, lock, rights, span, transaction,
};
pub use kvd_store::{
    Applied, ApplyRefusal, HASH_ALGORITHM, SnapshotContext, SnapshotError, SnapshotHeader,
    SnapshotReader, SnapshotWriter, Store, map, session, snapshot, state_hash, store,
};

/// The members of the cluster: [`kvd_api::members`], and the replicated table of them.
pub mod members {
    pub use kvd_api::members::{
        MEMBER_EDITS_CEILING, MemberEdit, MemberRecord, MemberRefusal, MemberState, MemberUpdate,
    };
    pub use kvd_store::members::MemberTable;
}
