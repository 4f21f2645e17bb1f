//! Every public path that release `b645346` has added leads to an item of the same name. Paths are
//! never taken out.

#![allow(
    unused_imports,
    deprecated,
    reason = "the imports themselves are the test; renamed items keep their old name"
)]

mod kvd {
    use ::kvd::addresses::{AddressBook as _, may_replace as _, means_the_same as _};
    use ::kvd::admission::{Action as _, Admission as _, AdmissionOptions as _};
    use ::kvd::backup::{
        BackupError as _, BackupHeader as _, BackupScan as _, BackupSummary as _, Front as _,
        Progress as _, SaveError as _, inspect as _, save as _,
    };
    use ::kvd::bootstrap::{
        ADMIN as _, BootstrapError as _, DEFAULT_PORT as _, HTTP_PORT as _, NewCluster as _,
        NewNode as _, admin_context as _, bundle_file as _, check_distinct as _,
        free_addresses as _, load_admin as _, load_authority as _, plan_nodes as _, split as _,
        with_port as _,
    };
    use ::kvd::bundle::{JoinTerms as _, TOKEN_PREFIX as _};
    use ::kvd::cli::{PlanFormat as _, RecoverArgs as _, RecoverVerb as _, RestoreArgs as _};
    use ::kvd::client::{
        BackupStream as _, ClusterStatus as _, Concerns as _, Dial as _, Farewell as _, Link as _,
        Lock as _, MemberList as _, NodeError as _, Pages as _, Pending as _, Reachability as _,
        Revision as _, Seeds as _, Target as _, TransactionBuilder as _, Watch as _,
    };
    use ::kvd::config::BackupConfig as _;
    use ::kvd::contexts::{
        ExportedContext as _, ExportedContextError as _, KnownContext as _, KnownContexts as _,
        add as _, export as _, import as _, read_known as _, store_members as _,
    };
    use ::kvd::data_dir::{log_dir as _, snapshot_dir as _};
    use ::kvd::demo::{DemoConditions as _, print_above as _, run_under as _};
    use ::kvd::driver::BackupOrder as _;
    use ::kvd::durable_file::{create as _, replace as _};
    use ::kvd::events::record_of as _;
    use ::kvd::exit::OUTPUT_CLOSED as _;
    use ::kvd::found::{
        BootstrapError as _, HTTP_PORT as _, NewCluster as _, admin_context as _, plan_nodes as _,
    };
    use ::kvd::freshness::{FILE_BYTES as _, Freshness as _, Moment as _};
    use ::kvd::identity::{NodeIdentity as _, Owner as _, look as _};
    use ::kvd::join::{join_file as _, run_with_token as _};
    use ::kvd::kv::command::{HISTORY_VERSION as _, STATE_HASH_VERSION as _};
    use ::kvd::kv::envelope::CommandEnvelope as _;
    use ::kvd::kv::history::{
        Changes as _, HISTORY_BYTES_MIN as _, HistoryChange as _, HistoryLimits as _,
        KeyChange as _, Position as _, WatchQuery as _,
    };
    use ::kvd::kv::lease::{
        LEASE_TTL_MS_MAX as _, LEASE_TTL_MS_MIN as _, LEASES_MAX as _, LEASES_PER_COMMAND as _,
        LeaseChange as _, LeaseInfo as _,
    };
    use ::kvd::kv::limits::MACHINE_NAME_BYTES_MAX as _;
    use ::kvd::kv::snapshot::{SnapshotScan as _, SnapshotSummary as _};
    use ::kvd::kv::store::MachineRefusal as _;
    use ::kvd::kv::transaction::{Condition as _, Step as _, Transaction as _};
    use ::kvd::lineage::{
        Incarnation as _, Known as _, Lacks as _, Lineage as _, MET_KEPT as _, Outsiders as _,
        Refused as _, STARTS_KEPT as _, Starts as _, objection as _,
    };
    use ::kvd::lost_quorum::{
        Fault as _, Loss as _, Plan as _, Survivor as _, Survivors as _, plan as _, recover as _,
        run as _,
    };
    use ::kvd::names::{before_port as _, bracketed as _};
    use ::kvd::node::{PendingOrder as _, name_ids as _};
    use ::kvd::restore::{FirstState as _, run as _};
    use ::kvd::snapshots::{
        DamagedSnapshot as _, Divergence as _, SnapshotOrder as _, WrittenSnapshot as _,
    };
    use ::kvd::wire::addresses::{FOUND_CEILING as _, FoundAt as _};
    use ::kvd::wire::client::{
        BACKUP_PROTOCOL as _, CERTIFICATE_PROTOCOL as _, CLIENT_PROTOCOL as _,
        CONTROL_PROTOCOL as _, Concern as _, DENY_PROTOCOL as _, EVENTS_PROTOCOL as _,
        FIND_PROTOCOL as _, HISTORY_PROTOCOL as _, MemberPlace as _, MemberRequest as _,
        SCAN_PROTOCOL as _,
    };
    use ::kvd::wire::lineage::{LineageBody as _, LineageMessage as _, Statement as _};
    use ::kvd::wire::peer::{HISTORY_PROTOCOL as _, LINEAGE_PROTOCOL as _};
    use ::kvd::wire::report::MemberReport as _;
}

mod kvd_api {
    use ::kvd_api::DecodeError as _;
    use ::kvd_api::auth::{Operation as _, Principal as _, PrincipalRef as _, Role as _, may as _};
    use ::kvd_api::bounded::{deque_at_most as _, vec_at_most as _};
    use ::kvd_api::codec::{
        DecodeError as _, decode as _, decode_prefix as _, encode as _, extend as _,
    };
    use ::kvd_api::command::{
        ANSWER_ITEMS_CEILING as _, COMMAND_VERSION as _, CmpOp as _, Command as _,
        CommandResult as _, Compare as _, Custom as _, HISTORY_VERSION as _, HashAt as _,
        KeyRange as _, KeyValue as _, Op as _, OpResult as _, RangeQuery as _, RangeResult as _,
        STATE_HASH_VERSION as _, TXN_LIST_CEILING as _, Test as _, Txn as _, command_crc as _,
    };
    use ::kvd_api::control::{NodeOrder as _, Reloaded as _, TrustChange as _};
    use ::kvd_api::envelope::{CommandEnvelope as _, ENVELOPE_VERSION as _, SessionRef as _};
    use ::kvd_api::golden::check as _;
    use ::kvd_api::history::{
        Changes as _, HISTORY_BYTES_MIN as _, HistoryChange as _, HistoryLimits as _,
        KeyChange as _, Position as _, WatchQuery as _,
    };
    use ::kvd_api::lease::{
        LEASE_TTL_MS_MAX as _, LEASE_TTL_MS_MIN as _, LEASES_MAX as _, LEASES_PER_COMMAND as _,
        LeaseChange as _, LeaseInfo as _,
    };
    use ::kvd_api::limits::{
        CommandLimits as _, LimitError as _, MACHINE_NAME_BYTES_MAX as _,
        SESSION_RESULTS_CEILING as _, SessionLimits as _, StoreLimits as _, check as _,
        check_query as _,
    };
    use ::kvd_api::members::{
        MEMBER_EDITS_CEILING as _, MEMBERS_CEILING as _, MemberAddress as _, MemberEdit as _,
        MemberRecord as _, MemberRefusal as _, MemberState as _, MemberUpdate as _,
        TEXT_BYTES_MAX as _,
    };
    use ::kvd_api::names::{
        NAME_BYTES_MAX as _, before_port as _, bracketed as _, check_address as _, check_name as _,
    };
    use ::kvd_api::protocol::{
        BACKUP_PROTOCOL as _, CERTIFICATE_PROTOCOL as _, CLIENT_PROTOCOL as _, CLIENT_VERSION as _,
        CONTROL_PROTOCOL as _, Concern as _, Consistency as _, DENY_PROTOCOL as _,
        EVENTS_PROTOCOL as _, FIND_PROTOCOL as _, HISTORY_PROTOCOL as _, MEMBERS_CEILING as _,
        Member as _, MemberAddress as _, MemberLine as _, MemberPlace as _, MemberRequest as _,
        Outcome as _, Quorum as _, Refusal as _, Request as _, RequestFrame as _, Response as _,
        ResponseFrame as _, SCAN_PROTOCOL as _, ScrubReport as _,
    };
    use ::kvd_api::status::{
        NodeRole as _, NodeStatus as _, RepairProgress as _, StateHash as _, StorageState as _,
        StorageStatus as _,
    };
    use ::kvd_api::transaction::{Condition as _, Step as _, Transaction as _};
}

mod kvd_client {
    use ::kvd_client::api::DecodeError as _;
    use ::kvd_client::api::auth::{
        Operation as _, Principal as _, PrincipalRef as _, Role as _, may as _,
    };
    use ::kvd_client::api::bounded::{deque_at_most as _, vec_at_most as _};
    use ::kvd_client::api::codec::{
        DecodeError as _, decode as _, decode_prefix as _, encode as _, extend as _,
    };
    use ::kvd_client::api::command::{
        ANSWER_ITEMS_CEILING as _, COMMAND_VERSION as _, CmpOp as _, Command as _,
        CommandResult as _, Compare as _, Custom as _, HISTORY_VERSION as _, HashAt as _,
        KeyRange as _, KeyValue as _, Op as _, OpResult as _, RangeQuery as _, RangeResult as _,
        STATE_HASH_VERSION as _, TXN_LIST_CEILING as _, Test as _, Txn as _, command_crc as _,
    };
    use ::kvd_client::api::control::{NodeOrder as _, Reloaded as _, TrustChange as _};
    use ::kvd_client::api::envelope::{
        CommandEnvelope as _, ENVELOPE_VERSION as _, SessionRef as _,
    };
    use ::kvd_client::api::golden::check as _;
    use ::kvd_client::api::history::{
        Changes as _, HISTORY_BYTES_MIN as _, HistoryChange as _, HistoryLimits as _,
        KeyChange as _, Position as _, WatchQuery as _,
    };
    use ::kvd_client::api::lease::{
        LEASE_TTL_MS_MAX as _, LEASE_TTL_MS_MIN as _, LEASES_MAX as _, LEASES_PER_COMMAND as _,
        LeaseChange as _, LeaseInfo as _,
    };
    use ::kvd_client::api::limits::{
        CommandLimits as _, LimitError as _, MACHINE_NAME_BYTES_MAX as _,
        SESSION_RESULTS_CEILING as _, SessionLimits as _, StoreLimits as _, check as _,
        check_query as _,
    };
    use ::kvd_client::api::members::{
        MEMBER_EDITS_CEILING as _, MEMBERS_CEILING as _, MemberAddress as _, MemberEdit as _,
        MemberRecord as _, MemberRefusal as _, MemberState as _, MemberUpdate as _,
        TEXT_BYTES_MAX as _,
    };
    use ::kvd_client::api::names::{
        NAME_BYTES_MAX as _, before_port as _, bracketed as _, check_address as _, check_name as _,
    };
    use ::kvd_client::api::protocol::{
        BACKUP_PROTOCOL as _, CERTIFICATE_PROTOCOL as _, CLIENT_PROTOCOL as _, CLIENT_VERSION as _,
        CONTROL_PROTOCOL as _, Concern as _, Consistency as _, DENY_PROTOCOL as _,
        EVENTS_PROTOCOL as _, FIND_PROTOCOL as _, HISTORY_PROTOCOL as _, MEMBERS_CEILING as _,
        Member as _, MemberAddress as _, MemberLine as _, MemberPlace as _, MemberRequest as _,
        Outcome as _, Quorum as _, Refusal as _, Request as _, RequestFrame as _, Response as _,
        ResponseFrame as _, SCAN_PROTOCOL as _, ScrubReport as _,
    };
    use ::kvd_client::api::status::{
        NodeRole as _, NodeStatus as _, RepairProgress as _, StateHash as _, StorageState as _,
        StorageStatus as _,
    };
    use ::kvd_client::api::transaction::{Condition as _, Step as _, Transaction as _};
    use ::kvd_client::backup::{
        BackupError as _, BackupHeader as _, BackupScan as _, BackupSummary as _, Front as _,
        Progress as _, SaveError as _, inspect as _, save as _,
    };
    use ::kvd_client::bootstrap::{
        ADMIN as _, BootstrapError as _, DEFAULT_PORT as _, HTTP_PORT as _, NewCluster as _,
        NewNode as _, admin_context as _, bundle_file as _, check_distinct as _,
        free_addresses as _, load_admin as _, load_authority as _, plan_nodes as _, split as _,
        with_port as _,
    };
    use ::kvd_client::bundle::{Bundle as _, BundleError as _, JoinTerms as _, TOKEN_PREFIX as _};
    use ::kvd_client::client::{
        BackupStream as _, Client as _, ClientError as _, ClientOptions as _, ClusterStatus as _,
        Concerns as _, Dial as _, Evidence as _, Farewell as _, Finding as _, Greeting as _,
        IN_FLIGHT_MAX as _, Link as _, Lock as _, MemberList as _, NodeError as _, NodeReport as _,
        Pages as _, Pending as _, PendingWrite as _, Reachability as _, ReadAnswer as _,
        Revision as _, Seeds as _, Target as _, TransactionBuilder as _, Watch as _,
    };
    use ::kvd_client::contexts::{
        Context as _, ContextError as _, Contexts as _, ExportedContext as _,
        ExportedContextError as _, KnownContext as _, KnownContexts as _, add as _,
        default_file as _, export as _, import as _, read as _, read_known as _,
        store_members as _, update as _,
    };
    use ::kvd_client::durable_file::{create as _, replace as _};
    use ::kvd_client::events::{DIR as _, EventsPage as _, file_name as _, files as _, read as _};
    use ::kvd_client::machine::{AskError as _, Handle as _, Replied as _, SubmitError as _};
    use ::kvd_client::text::escape::{
        escape as _, escape_into as _, printable as _, unescape as _,
    };
    use ::kvd_client::text::json::{
        bytes_value as _, change_event as _, change_json as _, fields as _, key_only as _,
        key_value as _, text as _, value_bytes as _,
    };
    use ::kvd_client::text::size::{format_bytes as _, parse_bytes as _};
    use ::kvd_client::text::transaction::{
        ParseError as _, explain as _, from_json as _, parse as _, result_json as _,
        result_text as _,
    };
    use ::kvd_client::text::words::split as _;
    use ::kvd_client::{Client as _, ClientError as _, ClientOptions as _};
}

mod kvd_store {
    use ::kvd_store::api::DecodeError as _;
    use ::kvd_store::api::auth::{
        Operation as _, Principal as _, PrincipalRef as _, Role as _, may as _,
    };
    use ::kvd_store::api::bounded::{deque_at_most as _, vec_at_most as _};
    use ::kvd_store::api::codec::{
        DecodeError as _, decode as _, decode_prefix as _, encode as _, extend as _,
    };
    use ::kvd_store::api::command::{
        ANSWER_ITEMS_CEILING as _, COMMAND_VERSION as _, CmpOp as _, Command as _,
        CommandResult as _, Compare as _, Custom as _, HISTORY_VERSION as _, HashAt as _,
        KeyRange as _, KeyValue as _, Op as _, OpResult as _, RangeQuery as _, RangeResult as _,
        STATE_HASH_VERSION as _, TXN_LIST_CEILING as _, Test as _, Txn as _, command_crc as _,
    };
    use ::kvd_store::api::control::{NodeOrder as _, Reloaded as _, TrustChange as _};
    use ::kvd_store::api::envelope::{
        CommandEnvelope as _, ENVELOPE_VERSION as _, SessionRef as _,
    };
    use ::kvd_store::api::golden::check as _;
    use ::kvd_store::api::history::{
        Changes as _, HISTORY_BYTES_MIN as _, HistoryChange as _, HistoryLimits as _,
        KeyChange as _, Position as _, WatchQuery as _,
    };
    use ::kvd_store::api::lease::{
        LEASE_TTL_MS_MAX as _, LEASE_TTL_MS_MIN as _, LEASES_MAX as _, LEASES_PER_COMMAND as _,
        LeaseChange as _, LeaseInfo as _,
    };
    use ::kvd_store::api::limits::{
        CommandLimits as _, LimitError as _, MACHINE_NAME_BYTES_MAX as _,
        SESSION_RESULTS_CEILING as _, SessionLimits as _, StoreLimits as _, check as _,
        check_query as _,
    };
    use ::kvd_store::api::members::{
        MEMBER_EDITS_CEILING as _, MEMBERS_CEILING as _, MemberAddress as _, MemberEdit as _,
        MemberRecord as _, MemberRefusal as _, MemberState as _, MemberUpdate as _,
        TEXT_BYTES_MAX as _,
    };
    use ::kvd_store::api::names::{
        NAME_BYTES_MAX as _, before_port as _, bracketed as _, check_address as _, check_name as _,
    };
    use ::kvd_store::api::protocol::{
        BACKUP_PROTOCOL as _, CERTIFICATE_PROTOCOL as _, CLIENT_PROTOCOL as _, CLIENT_VERSION as _,
        CONTROL_PROTOCOL as _, Concern as _, Consistency as _, DENY_PROTOCOL as _,
        EVENTS_PROTOCOL as _, FIND_PROTOCOL as _, HISTORY_PROTOCOL as _, MEMBERS_CEILING as _,
        Member as _, MemberAddress as _, MemberLine as _, MemberPlace as _, MemberRequest as _,
        Outcome as _, Quorum as _, Refusal as _, Request as _, RequestFrame as _, Response as _,
        ResponseFrame as _, SCAN_PROTOCOL as _, ScrubReport as _,
    };
    use ::kvd_store::api::status::{
        NodeRole as _, NodeStatus as _, RepairProgress as _, StateHash as _, StorageState as _,
        StorageStatus as _,
    };
    use ::kvd_store::api::transaction::{Condition as _, Step as _, Transaction as _};
    use ::kvd_store::history::{NotKept as _, PastPage as _};
    use ::kvd_store::lease::LeaseTable as _;
    use ::kvd_store::machine::codec::{CodecError as _, decode as _, encode as _};
    use ::kvd_store::machine::{
        Alone as _, Machines as _, NAME_BYTES_MAX as _, Never as _, State as _, StateMachine as _,
        View as _,
    };
    use ::kvd_store::map::{CowMap as _, Iter as _};
    use ::kvd_store::members::MemberTable as _;
    use ::kvd_store::session::SessionTable as _;
    use ::kvd_store::snapshot::{
        SNAPSHOT_MAGIC as _, SNAPSHOT_VERSION as _, SnapshotContext as _, SnapshotError as _,
        SnapshotHeader as _, SnapshotReader as _, SnapshotScan as _, SnapshotSummary as _,
        SnapshotWriter as _,
    };
    use ::kvd_store::state_hash::STATE_HASH_ALGORITHM as _;
    use ::kvd_store::store::{Applied as _, ApplyRefusal as _, MachineRefusal as _, Store as _};
    use ::kvd_store::{
        Applied as _, ApplyRefusal as _, HASH_ALGORITHM as _, MachineRefusal as _,
        SnapshotContext as _, SnapshotError as _, SnapshotHeader as _, SnapshotReader as _,
        SnapshotWriter as _, Store as _,
    };
}

mod kvd_timeline {
    use ::kvd_timeline::{
        Entry as _, Event as _, Explanation as _, Lane as _, NodeRecords as _, Reason as _,
        Record as _, Role as _, Stages as _, Story as _, draw_html as _, draw_mermaid as _,
        draw_svg as _, draw_text as _,
    };
}

mod raft_core {
    use ::raft_core::quorum_size as _;
}

mod raft_log {
    use ::raft_log::fs::ReadOnlyFs as _;
    use ::raft_log::mirrored::{MirroredFile as _, Report as _};
    use ::raft_log::{MirroredFile as _, MirroredFileError as _, Terms as _};
}

mod raft_net {
    use ::raft_net::pki::{CertificateFacts as _, plain_key as _, read_certificate as _};
    use ::raft_net::{
        CertificateDer as _, PeerError as _, RenewalError as _, SecureStream as _, TrustError as _,
        pem_blocks as _,
    };
}
