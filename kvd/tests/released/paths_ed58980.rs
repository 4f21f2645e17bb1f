//! Every public path of release `ed58980` leads to an item of the same name: a program that was
//! written for it finds what it uses. Paths are never taken out.

#![allow(
    unused_imports,
    deprecated,
    reason = "the imports themselves are the test; renamed items keep their old name"
)]

mod kvd {
    use ::kvd::bundle::{Bundle as _, BundleError as _, BundleMember as _};
    use ::kvd::cli::{
        Cli as _, ConfigArgs as _, ConfigVerb as _, DEFAULT_CONFIG as _, DemoArgs as _,
        DevArgs as _, JoinArgs as _, LogFormat as _, RunArgs as _, SettingFlags as _, Verb as _,
        WalArgs as _, WalDir as _, WalVerb as _,
    };
    use ::kvd::client::{
        Client as _, ClientError as _, ClientOptions as _, Evidence as _, Finding as _, Found as _,
        Greeting as _, IN_FLIGHT_MAX as _, MemberTable as _, NodeReport as _, PendingWrite as _,
        ReadAnswer as _, Survey as _,
    };
    use ::kvd::config::key::{KEYS as _, Key as _, Kind as _, find as _, is_section as _};
    use ::kvd::config::unit::{
        format_bytes as _, format_duration as _, parse_bytes as _, parse_duration as _,
    };
    use ::kvd::config::{
        ClusterConfig as _, Config as _, ConfigError as _, HttpConfig as _, Invalid as _,
        LimitsConfig as _, Loaded as _, LogConfig as _, NodeConfig as _, Origin as _, Places as _,
        Problem as _, RaftConfig as _, SnapshotConfig as _, Sources as _, TlsConfig as _,
        default_file as _,
    };
    use ::kvd::contexts::{
        Context as _, ContextError as _, Contexts as _, default_file as _, read as _, update as _,
    };
    use ::kvd::demo::{run as _, run_dev as _};
    use ::kvd::driver::{
        ClientId as _, Driver as _, DriverOptions as _, Effect as _, Event as _, Facts as _,
        HASH_EVERY as _, SnapshotOrder as _, StagedSnapshot as _, TICK_MS as _,
        TURN_APPLY_BYTES as _, WrittenSnapshot as _,
    };
    use ::kvd::exit::{ExitCode as _, Failure as _};
    use ::kvd::found::{
        ADMIN as _, DEFAULT_PORT as _, FoundError as _, Founding as _, NewNode as _,
        bundle_file as _, check_distinct as _, free_addresses as _, load_admin as _,
        load_authority as _, split as _, with_port as _,
    };
    use ::kvd::identity::{
        Identity as _, IdentityError as _, InitialMember as _, NewIdentity as _, Seen as _,
        create as _, exists as _, log_dir as _, snapshot_dir as _,
    };
    use ::kvd::join::{JoinError as _, Joined as _, join as _, run as _};
    use ::kvd::kv::auth::{Operation as _, Principal as _, PrincipalRef as _, Role as _, may as _};
    use ::kvd::kv::command::{
        ANSWER_ITEMS_CEILING as _, COMMAND_VERSION as _, CmpOp as _, Command as _,
        CommandResult as _, Compare as _, Custom as _, HashAt as _, KeyRange as _, KeyValue as _,
        Op as _, OpResult as _, RangeQuery as _, RangeResult as _, TXN_LIST_CEILING as _,
        Test as _, Txn as _, command_crc as _,
    };
    use ::kvd::kv::envelope::{ENVELOPE_VERSION as _, Envelope as _, SessionRef as _};
    use ::kvd::kv::limits::{
        CommandLimits as _, LimitError as _, SESSION_RESULTS_CEILING as _, SessionLimits as _,
        StoreLimits as _, check as _, check_query as _,
    };
    use ::kvd::kv::map::{CowMap as _, Iter as _};
    use ::kvd::kv::members::{
        MEMBER_EDITS_CEILING as _, MemberEdit as _, MemberRecord as _, MemberRefusal as _,
        MemberState as _, MemberTable as _, MemberUpdate as _,
    };
    use ::kvd::kv::session::SessionTable as _;
    use ::kvd::kv::snapshot::{
        SNAPSHOT_MAGIC as _, SNAPSHOT_VERSION as _, SnapshotContext as _, SnapshotError as _,
        SnapshotHeader as _, SnapshotReader as _, SnapshotWriter as _,
    };
    use ::kvd::kv::state_hash::STATE_HASH_ALGORITHM as _;
    use ::kvd::kv::store::{Applied as _, ApplyRefusal as _, Store as _};
    use ::kvd::kv::{
        Applied as _, ApplyRefusal as _, DecodeError as _, HASH_ALGORITHM as _,
        SnapshotContext as _, SnapshotError as _, SnapshotHeader as _, SnapshotReader as _,
        SnapshotWriter as _, Store as _,
    };
    use ::kvd::log_cache::{CACHE_BYTES as _, LogCache as _};
    use ::kvd::log_worker::{LogFailure as _, LogJob as _, LogReport as _, LogWorker as _};
    use ::kvd::machine::{
        Alone as _, AskError as _, Handle as _, Machines as _, NAME_BYTES_MAX as _, Never as _,
        Replied as _, State as _, StateMachine as _, SubmitError as _, View as _,
    };
    use ::kvd::names::{NAME_BYTES_MAX as _, check_address as _, check_name as _};
    use ::kvd::node::{Asker as _, Node as _, Paused as _};
    use ::kvd::recover::{
        Findings as _, RecoverError as _, RecoverOptions as _, Recovered as _, core_entries as _,
        recover as _,
    };
    use ::kvd::snapshots::{
        Damage as _, Incoming as _, Loaded as _, Outgoing as _, RECEIVED_BYTES_MAX as _,
        Rotten as _, SnapshotDir as _, SnapshotDirError as _, SnapshotInfo as _,
        SnapshotOptions as _, Suspect as _, meta_of as _,
    };
    use ::kvd::wire::DecodeError as _;
    use ::kvd::wire::client::{
        CLIENT_VERSION as _, Consistency as _, MEMBERS_CEILING as _, Member as _,
        MemberAddress as _, MemberChange as _, MemberLine as _, Outcome as _, Quorum as _,
        Refusal as _, Request as _, RequestFrame as _, Response as _, ResponseFrame as _,
        ScrubReport as _,
    };
    use ::kvd::wire::peer::{
        ForwardedWrite as _, PEER_VERSION as _, PeerMessage as _, WireError as _,
        command_version as _, decode as _, encode as _,
    };
    use ::kvd::wire::status::{
        NodeRole as _, NodeStatus as _, RepairProgress as _, StateHash as _, StorageState as _,
        StorageStatus as _,
    };
}

/// The variants of a renamed enum can still be imported.
mod variants {
    use ::kvd::client::Found::TimedOut as _;
    use ::kvd::found::FoundError::NotEmpty as _;
    use ::kvd::wire::client::MemberChange::Add as _;
}

mod raft_core {
    use ::raft_core::{
        Append as _, AppendResponse as _, ChangeError as _, Commit as _, Config as _,
        ConfigError as _, Configuration as _, ConfigurationChange as _, ConfigurationError as _,
        Entry as _, EntryId as _, EntryKind as _, Envelope as _, Event as _, FaultyEntry as _,
        Fetch as _, FetchPurpose as _, HardState as _, Heartbeat as _, HeartbeatResponse as _,
        InitialState as _, InstallSnapshot as _, LogIndex as _, MalformedAppend as _,
        MemberChange as _, MemoryStorage as _, Message as _, Node as _, NodeId as _,
        PeerState as _, PeerStatus as _, Persist as _, PersistId as _, Proposal as _,
        ProposeError as _, ReadError as _, ReadId as _, ReadIndex as _, ReadIndexResponse as _,
        ReadState as _, Ready as _, Reason as _, Rejected as _, RepairAnswer as _, RepairAsk as _,
        RepairId as _, RepairOutcome as _, RepairStatus as _, Repairing as _, Role as _,
        SnapshotAsk as _, SnapshotMeta as _, SnapshotOutcome as _, SnapshotResponse as _,
        Status as _, Storage as _, StorageError as _, Term as _, TransferError as _,
        UnknownEntryKind as _, VoteRefusal as _, VoteRequest as _, VoteResponse as _,
    };
}

mod raft_log {
    use ::raft_log::fs::{
        File as _, Fs as _, Map as _, OsFile as _, OsFs as _, OsLock as _, SimFile as _,
        SimFs as _, SimLock as _, SimMap as _, Unit as _, UnitFate as _, is_stopped as _,
    };
    use ::raft_log::print::{PrintError as _, What as _, print as _};
    use ::raft_log::record::{
        HEADER_BYTES as _, PAYLOAD_BYTES_MAX as _, RECORD_VERSION as _, RecordError as _,
        RecordHeader as _, decode as _, decode_header as _, encode_header as _,
        payload_checksum as _,
    };
    use ::raft_log::twin::{Report as _, TwinFile as _};
    use ::raft_log::{
        Binding as _, Check as _, Corruption as _, CreateError as _, Depth as _, EntryRef as _,
        FaultyEntry as _, Fs as _, Group as _, GroupError as _, GroupOptions as _, Held as _,
        Inspection as _, IoFault as _, OpenError as _, Opened as _, Options as _,
        OptionsError as _, OsFs as _, Preparer as _, PreparerThread as _, ReadError as _,
        Reader as _, Report as _, SEGMENT_BYTES_MAX as _, SEGMENT_BYTES_MIN as _, Scrub as _,
        Scrubbed as _, SegmentInfo as _, StoredEntry as _, Tail as _, TwinError as _,
        TwinFile as _, Wal as _, WalError as _, exit_on_unreadable_pages as _, inspect as _,
    };
}

mod raft_net {
    use ::raft_net::limits::{
        CLIENT_FRAME_BYTES_MAX as _, CLIENT_IDLE_TIMEOUT as _, CLIENT_KEEP_ALIVE as _,
        CLIENT_WINDOW_BYTES as _, CLIENTS_MAX as _, CLIENTS_PER_IDENTITY_MAX as _, EVENTS_MAX as _,
        FRAME_BYTES_MAX as _, HANDSHAKE_TIMEOUT as _, HANDSHAKES_MAX as _,
        LANE_QUEUE_BYTES_MAX as _, PEER_IDLE_TIMEOUT as _, PEER_KEEP_ALIVE as _,
        RETRY_ABOVE_HANDSHAKES as _, SNAPSHOT_HEADER_BYTES_MAX as _, SOCKET_BUFFER_BYTES as _,
        STREAM_WINDOW_BYTES as _,
    };
    use ::raft_net::pki::{
        AUTHORITY_DAYS as _, Authority as _, CERTIFICATE_DAYS as _, IssuedCertificate as _,
        PkiError as _, Validity as _,
    };
    use ::raft_net::wire::frame::{
        FrameBuffer as _, FrameError as _, PREFIX_BYTES as _, encode_frames as _,
    };
    use ::raft_net::wire::{
        FrameBuffer as _, FrameError as _, FrameReceiver as _, FrameSender as _, StreamReader as _,
        StreamWriter as _, encode_frames as _,
    };
    use ::raft_net::{
        ANY_NODE_NAME as _, Admission as _, AdmitAll as _, Backoff as _, BindError as _,
        CLIENT_ALPN as _, CREDENTIAL_FILES as _, ClientConnection as _, ClientHandle as _,
        ClientOptions as _, ClientStream as _, CloseReason as _, ClusterId as _, ConnectError as _,
        CredentialError as _, Credentials as _, DenyList as _, Endpoint as _, EndpointOptions as _,
        FrameError as _, FrameReceiver as _, FrameSender as _, Hello as _, HelloError as _,
        Identity as _, IdentityError as _, Impairment as _, IncomingSnapshot as _, Lane as _,
        NetEvent as _, PEER_ALPN as _, Path as _, PeerAddress as _, PeerStats as _, Refusal as _,
        ReloadError as _, SendError as _, SnapshotSender as _, TransferError as _,
        connect_client as _, node_dns_name as _,
    };
}
