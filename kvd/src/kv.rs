//! The replicated store: [`kvd_store`], and the commands of [`kvd_api`].

pub use kvd_api::{
    DecodeError, auth, command, history, lease, limits, lock, rights, span, transaction,
};
pub use kvd_store::{
    Applied, ApplyRefusal, HASH_ALGORITHM, SnapshotContext, SnapshotError, SnapshotHeader,
    SnapshotReader, SnapshotWriter, Store, map, session, snapshot, state_hash, store,
};

/// The payload of a log entry that carries a command: [`kvd_api::envelope`].
pub mod envelope {
    pub use kvd_api::envelope::*;

    /// The old name of [`CommandEnvelope`].
    #[doc(hidden)]
    #[deprecated(note = "use `CommandEnvelope`")]
    pub type Envelope<'a> = CommandEnvelope<'a>;
}

/// The members of the cluster: [`kvd_api::members`], and the replicated table of them.
pub mod members {
    pub use kvd_api::members::{
        MEMBER_EDITS_CEILING, MemberEdit, MemberRecord, MemberRefusal, MemberState, MemberUpdate,
    };
    pub use kvd_store::members::MemberTable;
}
