//! Every public path that release `349aa18` has added leads to an item of the same name. Paths are
//! never taken out.

#![allow(
    unused_imports,
    deprecated,
    reason = "the imports themselves are the test; renamed items keep their old name"
)]

mod kvd {
    use ::kvd::admission::Knock as _;
    use ::kvd::bootstrap::{EtcdAddress as _, Extras as _, FurtherHost as _, node_hosts as _};
    use ::kvd::bundle::RevokedTerms as _;
    use ::kvd::cli::{main as _, main_with as _};
    use ::kvd::client::blocking::{
        Election as _, Entries as _, Kv as _, Lease as _, Lock as _, Mirror as _, Observer as _,
        Watch as _,
    };
    use ::kvd::client::{
        Bytes as _, CertificateFiles as _, Change as _, ClusterHealth as _, Consistency as _,
        ContextError as _, CredentialError as _, Credentials as _, Election as _, Entries as _,
        Entry as _, Error as _, KeyChange as _, KeyRange as _, KeyValue as _, Kv as _,
        KvTransaction as _, Lease as _, MemberRequest as _, Mirror as _, Observer as _,
        RangeQuery as _, Refusal as _, Snapshot as _, TransactionResult as _,
    };
    use ::kvd::config::{EtcdCertificate as _, EtcdConfig as _};
    use ::kvd::driver::{
        ApplyOrder as _, ApplyOutcome as _, Input as _, Note as _, Output as _,
        TURN_APPLY_KEYS as _,
    };
    use ::kvd::durable_file::{check_keys_stay as _, update as _};
    use ::kvd::events::{Witness as _, is_synced as _};
    use ::kvd::found::{EtcdAddress as _, Extras as _, FurtherHost as _, node_hosts as _};
    use ::kvd::kv::auth::{ANONYMOUS_ADMIN as _, Credential as _};
    use ::kvd::kv::command::{IMPOSSIBLE_VERSION as _, PutRef as _, STRICT_VERSION as _};
    use ::kvd::kv::history::Authorship as _;
    use ::kvd::kv::limits::{check_lists as _, check_put as _};
    use ::kvd::kv::lock::{Participant as _, Standing as _, lease_named as _};
    use ::kvd::kv::rights::password::{
        PASSWORD_BYTES_MAX as _, PasswordError as _, Secret as _, Token as _,
    };
    use ::kvd::kv::rights::{
        BOUND_BYTES_MAX as _, CHANGES_MAX as _, DENIED_BYTES_MAX as _, DENIED_MAX as _,
        ISSUED_MAX as _, Issued as _, JOIN_TOKENS_MAX as _, JoinToken as _, Level as _,
        NAME_BYTES_MAX as _, OwnRights as _, PasswordHash as _, Permission as _, RANGES_MAX as _,
        RANGES_OF_ROLE_MAX as _, ROLES_MAX as _, ROLES_OF_USER_MAX as _, ROOT as _,
        RightsChange as _, RightsRefusal as _, RightsTable as _, Stamp as _,
        TRUST_CHANGE_BYTES_MAX as _, TRUST_CHANGES_MAX as _, USERS_AND_ROLES_BYTES_MAX as _,
        USERS_MAX as _, User as _,
    };
    use ::kvd::kv::session::KeptResults as _;
    use ::kvd::kv::span::Span as _;
    use ::kvd::lost_quorum::plan_with as _;
    use ::kvd::names::{
        check_client_or_serial as _, is_certificate_file_name as _, is_reserved_name as _,
        is_same_client as _,
    };
    use ::kvd::wire::client::{
        HISTORY_LIMITS_PROTOCOL as _, LINE_PROTOCOL as _, NEW_KEY_PROTOCOL as _,
        RELAY_PROTOCOL as _, RIGHTS_PROTOCOL as _, SEEN_PROTOCOL as _, SURVEY_PROTOCOL as _,
        two_lines as _,
    };
    use ::kvd::wire::lineage::Call as _;
    use ::kvd::wire::memory::MemoryReport as _;
    use ::kvd::wire::peer::CALL_PROTOCOL as _;
    use ::kvd::wire::records::{RecentRecords as _, RecordPlace as _, RecordsAsk as _};
    use ::kvd::wire::relay::RelayedChange as _;
}

mod kvd_api {
    use ::kvd_api::access::{Access as _, Keys as _, Need as _};
    use ::kvd_api::auth::{ANONYMOUS_ADMIN as _, Credential as _};
    use ::kvd_api::command::{IMPOSSIBLE_VERSION as _, PutRef as _, STRICT_VERSION as _};
    use ::kvd_api::control::{PreparedRenewal as _, SEEN_CLIENTS_MAX as _, SeenClient as _};
    use ::kvd_api::etcd::{
        Alarm as _, EtcdChange as _, HISTORY_LIMITS as _, REVISION_MAX as _, URL_BYTES_MAX as _,
    };
    use ::kvd_api::golden::every_request as _;
    use ::kvd_api::health::{
        Contact as _, Health as _, Packets as _, SLOW_SYNC as _, State as _, Survey as _,
        TrustedAuthority as _, Vitals as _, Voters as _, assess as _, grouped as _,
        quorum_size as _,
    };
    use ::kvd_api::history::Authorship as _;
    use ::kvd_api::limits::{check_lists as _, check_put as _};
    use ::kvd_api::lock::{Participant as _, Standing as _, lease_named as _};
    use ::kvd_api::names::{
        check_client_or_serial as _, is_certificate_file_name as _, is_reserved_name as _,
        is_same_client as _,
    };
    use ::kvd_api::nested::{
        Action as _, COMPARED_KEYS_MAX as _, Comparison as _, DEPTH_MAX as _, Field as _,
        NestedTxn as _, PARTS_MAX as _, VALUE_BYTES as _,
    };
    use ::kvd_api::protocol::{
        HISTORY_LIMITS_PROTOCOL as _, LINE_PROTOCOL as _, NEW_KEY_PROTOCOL as _,
        RELAY_PROTOCOL as _, RIGHTS_PROTOCOL as _, SEEN_PROTOCOL as _, SURVEY_PROTOCOL as _,
        two_lines as _,
    };
    use ::kvd_api::rights::password::{
        PASSWORD_BYTES_MAX as _, PasswordError as _, Secret as _, Token as _,
    };
    use ::kvd_api::rights::{
        BOUND_BYTES_MAX as _, CHANGES_MAX as _, DENIED_BYTES_MAX as _, DENIED_MAX as _,
        ISSUED_MAX as _, Issued as _, JOIN_TOKENS_MAX as _, JoinToken as _, Level as _,
        NAME_BYTES_MAX as _, OwnRights as _, PasswordHash as _, Permission as _, RANGES_MAX as _,
        RANGES_OF_ROLE_MAX as _, ROLES_MAX as _, ROLES_OF_USER_MAX as _, ROOT as _,
        RightsChange as _, RightsRefusal as _, RightsTable as _, Stamp as _,
        TRUST_CHANGE_BYTES_MAX as _, TRUST_CHANGES_MAX as _, USERS_AND_ROLES_BYTES_MAX as _,
        USERS_MAX as _, User as _,
    };
    use ::kvd_api::span::Span as _;
    use ::kvd_api::table::{Kind as _, Needs as _, Part as _, Row as _};
    use ::kvd_api::wording::{agreeing as _, counted as _};
}

mod kvd_client {
    use ::kvd_client::api::access::{Access as _, Keys as _, Need as _};
    use ::kvd_client::api::auth::{ANONYMOUS_ADMIN as _, Credential as _};
    use ::kvd_client::api::command::{IMPOSSIBLE_VERSION as _, PutRef as _, STRICT_VERSION as _};
    use ::kvd_client::api::control::{
        PreparedRenewal as _, SEEN_CLIENTS_MAX as _, SeenClient as _,
    };
    use ::kvd_client::api::etcd::{
        Alarm as _, EtcdChange as _, HISTORY_LIMITS as _, REVISION_MAX as _, URL_BYTES_MAX as _,
    };
    use ::kvd_client::api::golden::every_request as _;
    use ::kvd_client::api::health::{
        Contact as _, Health as _, Packets as _, SLOW_SYNC as _, State as _, Survey as _,
        TrustedAuthority as _, Vitals as _, Voters as _, assess as _, grouped as _,
        quorum_size as _,
    };
    use ::kvd_client::api::history::Authorship as _;
    use ::kvd_client::api::limits::{check_lists as _, check_put as _};
    use ::kvd_client::api::lock::{Participant as _, Standing as _, lease_named as _};
    use ::kvd_client::api::names::{
        check_client_or_serial as _, is_certificate_file_name as _, is_reserved_name as _,
        is_same_client as _,
    };
    use ::kvd_client::api::nested::{
        Action as _, COMPARED_KEYS_MAX as _, Comparison as _, DEPTH_MAX as _, Field as _,
        NestedTxn as _, PARTS_MAX as _, VALUE_BYTES as _,
    };
    use ::kvd_client::api::protocol::{
        HISTORY_LIMITS_PROTOCOL as _, LINE_PROTOCOL as _, NEW_KEY_PROTOCOL as _,
        RELAY_PROTOCOL as _, RIGHTS_PROTOCOL as _, SEEN_PROTOCOL as _, SURVEY_PROTOCOL as _,
        two_lines as _,
    };
    use ::kvd_client::api::rights::password::{
        PASSWORD_BYTES_MAX as _, PasswordError as _, Secret as _, Token as _,
    };
    use ::kvd_client::api::rights::{
        BOUND_BYTES_MAX as _, CHANGES_MAX as _, DENIED_BYTES_MAX as _, DENIED_MAX as _,
        ISSUED_MAX as _, Issued as _, JOIN_TOKENS_MAX as _, JoinToken as _, Level as _,
        NAME_BYTES_MAX as _, OwnRights as _, PasswordHash as _, Permission as _, RANGES_MAX as _,
        RANGES_OF_ROLE_MAX as _, ROLES_MAX as _, ROLES_OF_USER_MAX as _, ROOT as _,
        RightsChange as _, RightsRefusal as _, RightsTable as _, Stamp as _,
        TRUST_CHANGE_BYTES_MAX as _, TRUST_CHANGES_MAX as _, USERS_AND_ROLES_BYTES_MAX as _,
        USERS_MAX as _, User as _,
    };
    use ::kvd_client::api::span::Span as _;
    use ::kvd_client::api::table::{Kind as _, Needs as _, Part as _, Row as _};
    use ::kvd_client::api::wording::{agreeing as _, counted as _};
    use ::kvd_client::authorities::described as _;
    use ::kvd_client::blocking::{
        Election as _, Entries as _, Kv as _, Lease as _, Lock as _, Mirror as _, Observer as _,
        Watch as _,
    };
    use ::kvd_client::bootstrap::{
        EtcdAddress as _, Extras as _, FurtherHost as _, node_hosts as _,
    };
    use ::kvd_client::bundle::RevokedTerms as _;
    use ::kvd_client::client::blocking::{
        Election as _, Entries as _, Kv as _, Lease as _, Lock as _, Mirror as _, Observer as _,
        Watch as _,
    };
    use ::kvd_client::client::{
        Bytes as _, CertificateFiles as _, Change as _, ClusterHealth as _, Consistency as _,
        ContextError as _, CredentialError as _, Credentials as _, Election as _, Entries as _,
        Entry as _, Error as _, KeyChange as _, KeyRange as _, KeyValue as _, Kv as _,
        KvTransaction as _, Lease as _, Mirror as _, Observer as _, RangeQuery as _, Refusal as _,
        Snapshot as _, TransactionResult as _,
    };
    use ::kvd_client::durable_file::{check_keys_stay as _, update as _};
    use ::kvd_client::key_pair::{FileError as _, store_certificate as _, store_with_key as _};
    use ::kvd_client::machine::{Never as _, State as _, StateMachine as _, View as _};
    use ::kvd_client::node_dir::{
        CONFIG as _, DATA as _, DEFAULT_DATA as _, IDENTITY as _, NodeDirError as _,
        config_file as _, data_dir as _, is_data_dir as _, is_same as _,
    };
    use ::kvd_client::text::documents::{
        Change as _, Item as _, Key as _, Text as _, TransactionResult as _,
    };
    use ::kvd_client::text::duration::{format_duration as _, parse_duration as _};
    use ::kvd_client::text::words::for_shell as _;
    use ::kvd_client::{
        Bytes as _, CertificateFiles as _, Change as _, Condition as _, Consistency as _,
        ContextError as _, CredentialError as _, Credentials as _, Election as _, Entries as _,
        Entry as _, Error as _, KeyChange as _, KeyRange as _, KeyValue as _, Kv as _,
        KvTransaction as _, Lease as _, Lock as _, Mirror as _, Observer as _, RangeQuery as _,
        Refusal as _, Revision as _, Snapshot as _, TransactionResult as _, Watch as _,
    };
}

mod kvd_etcd {
    use ::kvd_etcd::{
        BoxFuture as _, Caller as _, Connection as _, ETCD_VERSION as _, LoginFailure as _,
        Node as _, Server as _, Share as _, Standing as _, Waiting as _,
    };
}

mod kvd_store {
    use ::kvd_store::api::access::{Access as _, Keys as _, Need as _};
    use ::kvd_store::api::auth::{ANONYMOUS_ADMIN as _, Credential as _};
    use ::kvd_store::api::command::{IMPOSSIBLE_VERSION as _, PutRef as _, STRICT_VERSION as _};
    use ::kvd_store::api::control::{PreparedRenewal as _, SEEN_CLIENTS_MAX as _, SeenClient as _};
    use ::kvd_store::api::etcd::{
        Alarm as _, EtcdChange as _, HISTORY_LIMITS as _, REVISION_MAX as _, URL_BYTES_MAX as _,
    };
    use ::kvd_store::api::golden::every_request as _;
    use ::kvd_store::api::health::{
        Contact as _, Health as _, Packets as _, SLOW_SYNC as _, State as _, Survey as _,
        TrustedAuthority as _, Vitals as _, Voters as _, assess as _, grouped as _,
        quorum_size as _,
    };
    use ::kvd_store::api::history::Authorship as _;
    use ::kvd_store::api::limits::{check_lists as _, check_put as _};
    use ::kvd_store::api::lock::{Participant as _, Standing as _, lease_named as _};
    use ::kvd_store::api::names::{
        check_client_or_serial as _, is_certificate_file_name as _, is_reserved_name as _,
        is_same_client as _,
    };
    use ::kvd_store::api::nested::{
        Action as _, COMPARED_KEYS_MAX as _, Comparison as _, DEPTH_MAX as _, Field as _,
        NestedTxn as _, PARTS_MAX as _, VALUE_BYTES as _,
    };
    use ::kvd_store::api::protocol::{
        HISTORY_LIMITS_PROTOCOL as _, LINE_PROTOCOL as _, NEW_KEY_PROTOCOL as _,
        RELAY_PROTOCOL as _, RIGHTS_PROTOCOL as _, SEEN_PROTOCOL as _, SURVEY_PROTOCOL as _,
        two_lines as _,
    };
    use ::kvd_store::api::rights::password::{
        PASSWORD_BYTES_MAX as _, PasswordError as _, Secret as _, Token as _,
    };
    use ::kvd_store::api::rights::{
        BOUND_BYTES_MAX as _, CHANGES_MAX as _, DENIED_BYTES_MAX as _, DENIED_MAX as _,
        ISSUED_MAX as _, Issued as _, JOIN_TOKENS_MAX as _, JoinToken as _, Level as _,
        NAME_BYTES_MAX as _, OwnRights as _, PasswordHash as _, Permission as _, RANGES_MAX as _,
        RANGES_OF_ROLE_MAX as _, ROLES_MAX as _, ROLES_OF_USER_MAX as _, ROOT as _,
        RightsChange as _, RightsRefusal as _, RightsTable as _, Stamp as _,
        TRUST_CHANGE_BYTES_MAX as _, TRUST_CHANGES_MAX as _, USERS_AND_ROLES_BYTES_MAX as _,
        USERS_MAX as _, User as _,
    };
    use ::kvd_store::api::span::Span as _;
    use ::kvd_store::api::table::{Kind as _, Needs as _, Part as _, Row as _};
    use ::kvd_store::api::wording::{agreeing as _, counted as _};
    use ::kvd_store::etcd::EtcdTable as _;
    use ::kvd_store::history::{Event as _, Item as _, Visits as _, WatchIndex as _};
    use ::kvd_store::rights::Rights as _;
    use ::kvd_store::session::KeptResults as _;
    use ::kvd_store::view::{Freshness as _, View as _};
}

mod kvd_timeline {
    use ::kvd_timeline::chart::{Axis as _, Chart as _, Panel as _};
    use ::kvd_timeline::{
        Accuracy as _, Cause as _, Change as _, Course as _, Mark as _, Outage as _, Presence as _,
        Reign as _, Trouble as _, Unfitness as _, Window as _, clock as _, micros as _,
        rounded as _,
    };
}

mod raft_core {
    use ::raft_core::testing::{TestLog as _, Violation as _, check_log as _};
}

mod raft_log {
    use ::raft_log::print::{Describe as _, print_with as _};
    use ::raft_log::{Snapshot as _, SnapshotError as _};
}

mod raft_net {
    use ::raft_net::limits::QUESTION_BYTES_MAX as _;
    use ::raft_net::pki::{
        Changes as _, NewKey as _, add_key as _, host_name as _, is_key_of as _, remove_key as _,
        replace_certificate as _, replace_key as _,
    };
    use ::raft_net::{
        Access as _, Answer as _, Foreign as _, QUESTION_ALPN as _, Question as _, SeenClient as _,
        ask as _, is_port_closed as _, serial_of as _,
    };
}
