//! Every public path that release `a511d44a` has added leads to an item of the same name. Paths are
//! never taken out.

#![allow(
    unused_imports,
    deprecated,
    reason = "the imports themselves are the test; renamed items keep their old name"
)]

mod kvd {
    use ::kvd::Node as _;
    use ::kvd::admission::meeting::{Meeting as _, Party as _, meet as _};
    use ::kvd::cli::main_with_allocator as _;
    use ::kvd::client::Routes as _;
    use ::kvd::data_dir::{
        ADDRESSES as _, BACKUPS as _, FRESHNESS as _, IDENTITY as _, LOCK as _, LOG as _,
        REFUSALS as _, REVOKED as _, SNAPSHOTS as _,
    };
    use ::kvd::driver::{
        Durations as _, PAUSE_MS as _, Usage as _, WriteTimes as _, answer_bytes as _,
        session_of_key as _,
    };
    use ::kvd::identity::{FIRST_EPOCH as _, create_recovered as _};
    use ::kvd::kv::auth::CertifiedKey as _;
    use ::kvd::kv::command::parts::{Part as _, Parts as _};
    use ::kvd::kv::command::table::{Instruction as _, Reads as _, Row as _, SessionRule as _};
    use ::kvd::kv::rights::{
        CUT_OFFS_MAX as _, Denial as _, Denials as _, Guard as _, REVOKED_KEYS_MAX as _,
    };
    use ::kvd::kv::store::{DataSizes as _, Opened as _, Repacking as _};
    use ::kvd::lineage::Line as _;
    use ::kvd::machine::{Json as _, Key as _, KeyRange as _, Prefix as _};
    use ::kvd::node::{Allocator as _, Leader as _, Leaders as _, Proof as _};
    use ::kvd::recover::recover_within as _;
    use ::kvd::snapshots::CLUSTER_VERSION as _;
}

mod kvd_account {
    use ::kvd_account::{
        ALLOWANCE_BYTES as _, Account as _, Building as _, Charge as _, Door as _, Holder as _,
        Kind as _, Metered as _, ViewGuard as _,
    };
}

mod kvd_api {
    use ::kvd_api::audit::{Deed as _, Trail as _};
    use ::kvd_api::auth::CertifiedKey as _;
    use ::kvd_api::cause::{
        Cause as _, Limit as _, Phrase as _, SystemError as _, no_such_member as _,
    };
    use ::kvd_api::command::parts::{Part as _, Parts as _};
    use ::kvd_api::command::table::{Instruction as _, Reads as _, Row as _, SessionRule as _};
    use ::kvd_api::control::{Callers as _, SeenCertificate as _};
    use ::kvd_api::etcd::{
        IMPORT_SUFFIX as _, Import as _, SNAPSHOT_ADVICE as _, is_snapshot as _,
    };
    use ::kvd_api::feature::{Feature as _, TABLE as _};
    use ::kvd_api::health::probe::{CHECKS as _, Query as _, Trouble as _, Troubles as _};
    use ::kvd_api::memory::{BudgetSource as _, MemoryStatus as _};
    use ::kvd_api::rights::{
        CUT_OFFS_MAX as _, Denial as _, Denials as _, Guard as _, REVOKED_KEYS_MAX as _,
    };
    use ::kvd_api::share::{Portion as _, Shares as _};
    use ::kvd_api::wording::rounded_bytes as _;
}

mod kvd_client {
    use ::kvd_client::api::audit::{Deed as _, Trail as _};
    use ::kvd_client::api::auth::CertifiedKey as _;
    use ::kvd_client::api::cause::{
        Cause as _, Limit as _, Phrase as _, SystemError as _, no_such_member as _,
    };
    use ::kvd_client::api::command::parts::{Part as _, Parts as _};
    use ::kvd_client::api::command::table::{
        Instruction as _, Reads as _, Row as _, SessionRule as _,
    };
    use ::kvd_client::api::control::{Callers as _, SeenCertificate as _};
    use ::kvd_client::api::etcd::{
        IMPORT_SUFFIX as _, Import as _, SNAPSHOT_ADVICE as _, is_snapshot as _,
    };
    use ::kvd_client::api::feature::{Feature as _, TABLE as _};
    use ::kvd_client::api::health::probe::{CHECKS as _, Query as _, Trouble as _, Troubles as _};
    use ::kvd_client::api::memory::{BudgetSource as _, MemoryStatus as _};
    use ::kvd_client::api::rights::{
        CUT_OFFS_MAX as _, Denial as _, Denials as _, Guard as _, REVOKED_KEYS_MAX as _,
    };
    use ::kvd_client::api::share::{Portion as _, Shares as _};
    use ::kvd_client::api::wording::rounded_bytes as _;
    use ::kvd_client::client::Routes as _;
    use ::kvd_client::machine::{Json as _, Key as _, KeyRange as _, Prefix as _};
}

mod kvd_core {
    use ::kvd_core::budget::{
        BUDGET_BYTES_MIN as _, Budget as _, StateShare as _, TooSmall as _, mebibytes as _,
    };
    use ::kvd_core::driver::{
        ApplyOrder as _, ApplyOutcome as _, BackupOrder as _, ClientId as _, Driver as _,
        DriverOptions as _, Durations as _, Effect as _, Event as _, Facts as _, HASH_EVERY as _,
        Input as _, Note as _, Output as _, PAUSE_MS as _, SnapshotOrder as _, StagedSnapshot as _,
        TICK_MS as _, TURN_APPLY_BYTES as _, TURN_APPLY_KEYS as _, Usage as _, WriteTimes as _,
        WrittenSnapshot as _, answer_bytes as _, session_of_key as _,
    };
    use ::kvd_core::peers::addresses::{AddressBook as _, may_replace as _, means_the_same as _};
    use ::kvd_core::peers::admission::meeting::{Meeting as _, Party as _, meet as _};
    use ::kvd_core::peers::admission::{
        Action as _, Admission as _, AdmissionOptions as _, Knock as _,
    };
    use ::kvd_core::peers::lineage::{
        Incarnation as _, Known as _, Lacks as _, Line as _, Lineage as _, MET_KEPT as _,
        Outsiders as _, Refused as _, STARTS_KEPT as _, Starts as _, objection as _,
    };
    use ::kvd_core::peers::newcomer::{
        DRAFT_PATIENCE as _, Draft as _, Newcomer as _, Round as _, Settings as _, Step as _,
        Wait as _,
    };
    use ::kvd_core::peers::wire::addresses::{FOUND_CEILING as _, FoundAt as _};
    use ::kvd_core::peers::wire::inquiry::{
        Application as _, Inquiry as _, Membership as _, Plan as _, Reply as _, Stage as _,
        decode as _, encode as _,
    };
    use ::kvd_core::peers::wire::lineage::{
        Call as _, LineageBody as _, LineageMessage as _, Statement as _,
    };
    use ::kvd_core::peers::wire::memory::MemoryReport as _;
    use ::kvd_core::peers::wire::peer::{
        CALL_PROTOCOL as _, ForwardedWrite as _, HISTORY_PROTOCOL as _, LINEAGE_PROTOCOL as _,
        PEER_VERSION as _, PeerMessage as _, WireError as _, command_version as _, decode as _,
        encode as _,
    };
    use ::kvd_core::peers::wire::records::{RecentRecords as _, RecordPlace as _, RecordsAsk as _};
    use ::kvd_core::peers::wire::relay::RelayedChange as _;
    use ::kvd_core::peers::wire::report::MemberReport as _;
    use ::kvd_core::peers::wire::standing::{Standing as _, decode as _, encode as _};
    use ::kvd_core::peers::wire::tunnel::TunnelStep as _;
    use ::kvd_core::records::{Witness as _, is_synced as _, record_of as _};
    use ::kvd_core::storage::data_dir::{
        ADDRESSES as _, BACKUPS as _, FRESHNESS as _, IDENTITY as _, LOCK as _, LOG as _,
        REFUSALS as _, REVOKED as _, SNAPSHOTS as _, log_dir as _, snapshot_dir as _,
    };
    use ::kvd_core::storage::freshness::{FILE_BYTES as _, Freshness as _, Moment as _};
    use ::kvd_core::storage::identity::{
        FIRST_EPOCH as _, Identity as _, IdentityError as _, InitialMember as _, NewIdentity as _,
        NodeIdentity as _, Owner as _, Seen as _, create as _, create_recovered as _, exists as _,
        log_dir as _, look as _, snapshot_dir as _,
    };
    use ::kvd_core::storage::log_cache::{CACHE_BYTES as _, LogCache as _};
    use ::kvd_core::storage::log_worker::{
        LogFailure as _, LogJob as _, LogReport as _, LogWorker as _,
    };
    use ::kvd_core::storage::open::{
        Findings as _, RecoverError as _, RecoverOptions as _, Recovered as _, core_entries as _,
        recover as _, recover_within as _,
    };
    use ::kvd_core::storage::revoked::Revoked as _;
    use ::kvd_core::storage::snapshots::{
        CLUSTER_VERSION as _, Damage as _, DamagedSnapshot as _, Divergence as _, Incoming as _,
        Loaded as _, Outgoing as _, RECEIVED_BYTES_MAX as _, Rotten as _, SnapshotDir as _,
        SnapshotDirError as _, SnapshotInfo as _, SnapshotOptions as _, SnapshotOrder as _,
        Suspect as _, WrittenSnapshot as _, meta_of as _,
    };
    use ::kvd_core::tick::{PAUSE_MS as _, TICK_MS as _};
}

mod kvd_etcd {
    use ::kvd_etcd::Phase as _;
}

mod kvd_store {
    use ::kvd_store::api::audit::{Deed as _, Trail as _};
    use ::kvd_store::api::auth::CertifiedKey as _;
    use ::kvd_store::api::cause::{
        Cause as _, Limit as _, Phrase as _, SystemError as _, no_such_member as _,
    };
    use ::kvd_store::api::command::parts::{Part as _, Parts as _};
    use ::kvd_store::api::command::table::{
        Instruction as _, Reads as _, Row as _, SessionRule as _,
    };
    use ::kvd_store::api::control::{Callers as _, SeenCertificate as _};
    use ::kvd_store::api::etcd::{
        IMPORT_SUFFIX as _, Import as _, SNAPSHOT_ADVICE as _, is_snapshot as _,
    };
    use ::kvd_store::api::feature::{Feature as _, TABLE as _};
    use ::kvd_store::api::health::probe::{CHECKS as _, Query as _, Trouble as _, Troubles as _};
    use ::kvd_store::api::memory::{BudgetSource as _, MemoryStatus as _};
    use ::kvd_store::api::rights::{
        CUT_OFFS_MAX as _, Denial as _, Denials as _, Guard as _, REVOKED_KEYS_MAX as _,
    };
    use ::kvd_store::api::share::{Portion as _, Shares as _};
    use ::kvd_store::api::wording::rounded_bytes as _;
    use ::kvd_store::history::ChangedKeys as _;
    use ::kvd_store::machine::codec::{
        STACK_BYTES as _, decode_received as _, encode_checked as _,
    };
    use ::kvd_store::machine::{
        Access as _, Json as _, Key as _, KeyRange as _, Outline as _, Prefix as _, TypeUse as _,
    };
    use ::kvd_store::store::{DataSizes as _, Opened as _, Repacking as _};
}

mod raft_log {
    use ::raft_log::Replay as _;
}

mod raft_net {
    use ::raft_net::limits::READ_BYTES as _;
    use ::raft_net::pki::SharedSecret as _;
    use ::raft_net::{ForeignClient as _, Verdict as _, explain_handshake as _};
}
