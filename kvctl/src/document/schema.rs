//! Says which command prints which types, and generates the JSON Schema from that.

use kvd_client::text::documents::{Item, Key, TransactionResult};
use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::failure::Failure;
use super::{
    FORMAT_VERSION, access, bench, checks, cluster, files, from_etcd, keys, leases, members, past,
    records, rights,
};

/// One kind of output of a command.
#[derive(Clone, Copy)]
struct Form {
    /// What `-o json` prints.
    whole: fn(&mut SchemaGenerator) -> Schema,
    /// What `-o jsonl` prints in each line.
    line: fn(&mut SchemaGenerator) -> Schema,
}

/// An object that both formats print alike.
const fn one<T: JsonSchema>() -> Form {
    list::<T, T>()
}

/// An object with a list, whose elements are the lines of `-o jsonl`.
const fn list<Whole: JsonSchema, Line: JsonSchema>() -> Form {
    Form {
        whole: SchemaGenerator::subschema_for::<Whole>,
        line: SchemaGenerator::subschema_for::<Line>,
    }
}

const CERTIFICATES: Form = list::<access::Certificates, access::Certificate>();
const CHECKED: Form = list::<checks::CheckResults, checks::CheckResult>();
const EVENT: Form = one::<records::RecordedEvent>();
const EVENTS: Form = list::<records::RecordedEvents, records::RecordedEvent>();
const KEYS: Form = list::<keys::Keys, Key>();
const LEASES: Form = list::<leases::LeaseList, leases::Lease>();
const MEMBERS_CHANGED: Form = one::<members::MembersChanged>();
const NODES_TOLD: Form = list::<members::NodesTold, members::NodeTold>();
const RIGHTS_CHANGED: Form = one::<rights::RightsChanged>();
const TOKEN: Form = one::<members::TokenCreated>();
const TOKENS: Form = list::<members::Tokens, members::OpenToken>();
const WRITTEN: Form = one::<keys::Written>();

/// The commands that print JSON, with all their forms.
const COMMANDS: &[(&str, &[Form])] = &[
    ("apply", &[one::<files::Applied>()]),
    ("auth disable", &[one::<rights::AuthSwitched>()]),
    ("auth enable", &[one::<rights::AuthSwitched>()]),
    ("auth status", &[one::<rights::AuthStatus>()]),
    (
        "auth admins",
        &[list::<rights::Administrators, rights::Administrator>()],
    ),
    ("auth http", &[one::<rights::HttpSwitched>()]),
    (
        "backup forget-schedule",
        &[one::<files::ScheduleForgotten>()],
    ),
    ("backup inspect", &[one::<files::Backup>()]),
    ("backup save", &[one::<files::Backup>()]),
    ("bench", &[one::<bench::Benchmark>()]),
    ("cas", &[WRITTEN]),
    (
        "cert allow",
        &[list::<access::Allowance, access::NodeAllowance>()],
    ),
    ("cert inspect", &[CERTIFICATES]),
    ("cert issue", &[one::<access::CertificateIssued>()]),
    ("cert list", &[CERTIFICATES]),
    ("cert renew", &[one::<access::Renewals>()]),
    ("cert retire", &[one::<access::AuthoritiesRetired>()]),
    (
        "cert revoke",
        &[list::<access::Revocation, access::NodeRevocation>()],
    ),
    ("check", &[CHECKED]),
    ("check data", &[CHECKED]),
    ("check disk", &[CHECKED]),
    (
        "check latency",
        &[list::<checks::Latencies, checks::RequestLatency>()],
    ),
    ("check linearizable", &[CHECKED]),
    ("check net", &[CHECKED]),
    ("check perf", &[CHECKED]),
    (
        "check ping",
        &[list::<checks::RoundTrips, checks::RoundTrip>()],
    ),
    (
        "check scrub",
        &[list::<checks::ScrubResults, checks::ScrubResult>()],
    ),
    ("compact", &[one::<keys::Compaction>()]),
    ("context add", &[one::<access::ContextAdded>()]),
    ("context export", &[one::<access::ContextExported>()]),
    ("context import", &[one::<access::ContextAdded>()]),
    ("context list", &[one::<access::ContextList>()]),
    (
        "context remove",
        &[
            one::<access::ContextChanged>(),
            one::<access::WouldRemoveContext>(),
        ],
    ),
    ("context show", &[one::<access::ContextShown>()]),
    ("context use", &[one::<access::ContextChanged>()]),
    (
        "debug",
        &[
            one::<records::DebugBundleWritten>(),
            one::<records::DebugBundle>(),
        ],
    ),
    ("del", &[one::<keys::Deleted>(), one::<keys::WouldDelete>()]),
    ("edit", &[WRITTEN, one::<keys::Unchanged>()]),
    (
        "elect",
        &[one::<leases::Elected>(), one::<leases::Winner>()],
    ),
    ("export", &[list::<files::Exported, files::Pair>()]),
    (
        "get",
        &[
            one::<keys::FoundValue>(),
            one::<keys::DefaultValue>(),
            one::<keys::KeyCount>(),
            list::<keys::Items, Item>(),
            KEYS,
        ],
    ),
    ("health", &[one::<cluster::HealthVerdict>()]),
    (
        "history",
        &[
            list::<keys::History, keys::AuthoredChange>(),
            list::<past::RevisionList, past::RevisionSummary>(),
        ],
    ),
    (
        "import",
        &[
            one::<files::Imported>(),
            one::<files::WouldImport>(),
            one::<from_etcd::ImportedFromEtcd>(),
            one::<from_etcd::WouldImportFromEtcd>(),
            one::<from_etcd::EtcdLag>(),
        ],
    ),
    ("incr", &[one::<keys::Incremented>()]),
    ("init", &[one::<cluster::ClusterCreated>()]),
    ("leader show", &[one::<cluster::CurrentLeader>()]),
    ("leader transfer", &[one::<cluster::LeaderChanged>()]),
    ("lease grant", &[one::<leases::LeaseGranted>()]),
    ("lease keep-alive", &[one::<leases::LeaseRenewed>()]),
    ("lease list", &[LEASES]),
    (
        "lease revoke",
        &[
            one::<leases::LeaseRevoked>(),
            one::<leases::LeasesRevoked>(),
        ],
    ),
    ("lease show", &[LEASES]),
    ("ls", &[KEYS, list::<keys::KeyTree, keys::TreeEntry>()]),
    ("man", &[one::<files::ManualWritten>()]),
    ("member add", &[MEMBERS_CHANGED, TOKEN]),
    (
        "member list",
        &[list::<members::Members, members::Member>(), TOKENS],
    ),
    ("member promote", &[MEMBERS_CHANGED]),
    ("member remove", &[MEMBERS_CHANGED]),
    ("member replace", &[MEMBERS_CHANGED, TOKEN]),
    ("member token", &[TOKEN]),
    (
        "member update",
        &[MEMBERS_CHANGED, one::<members::AddressesTold>()],
    ),
    (
        "node discard-log",
        &[list::<members::LogsDiscarded, members::LogDiscarded>()],
    ),
    ("node drain", &[one::<members::NodeAway>(), NODES_TOLD]),
    ("node log-level", &[NODES_TOLD]),
    ("node reload", &[NODES_TOLD]),
    ("node stop", &[one::<members::NodeAway>()]),
    ("role add", &[RIGHTS_CHANGED]),
    ("role grant", &[RIGHTS_CHANGED]),
    ("role list", &[list::<rights::Roles, rights::Role>()]),
    ("role remove", &[RIGHTS_CHANGED]),
    ("role revoke", &[RIGHTS_CHANGED]),
    ("role show", &[one::<rights::Role>()]),
    ("set", &[WRITTEN]),
    (
        "status",
        &[list::<cluster::ClusterReport, cluster::NodeState>()],
    ),
    ("timeline", &[EVENTS, EVENT]),
    ("top", &[one::<cluster::LiveReport>()]),
    (
        "txn",
        &[
            one::<TransactionResult>(),
            one::<keys::TransactionText>(),
            one::<keys::TransactionLine>(),
        ],
    ),
    ("undo", &[one::<past::Undone>()]),
    ("user add", &[RIGHTS_CHANGED]),
    ("user grant", &[RIGHTS_CHANGED]),
    ("user list", &[list::<rights::Users, rights::User>()]),
    ("user password", &[RIGHTS_CHANGED]),
    ("user remove", &[RIGHTS_CHANGED]),
    ("user revoke", &[RIGHTS_CHANGED]),
    ("user show", &[one::<rights::UserShown>()]),
    ("version", &[one::<cluster::ProgramVersion>()]),
    ("watch", &[one::<keys::AuthoredChange>()]),
    ("whoami", &[one::<rights::Caller>()]),
    (
        "why leader",
        &[list::<records::WhyLeader, records::LeaderExplained>()],
    ),
    (
        "why slow",
        &[list::<records::WhySlow, records::Explained>()],
    ),
];

/// The schema of all commands. `docs/reference/kvctl.md` says how it is laid out.
pub(crate) fn generate() -> Value {
    let mut generator = SchemaSettings::draft2020_12()
        .for_serialize()
        .with_transform(RecursiveTransform(simplify))
        .into_generator();
    let mut outputs = Map::new();
    for (command, forms) in COMMANDS {
        outputs.extend(describe(command, forms, &mut generator));
    }
    let failure = [generator.subschema_for::<Failure>()];
    let failure = output("What any command prints when it fails.", &failure);
    outputs.insert("failure".to_owned(), failure);

    let reference = |name| json!({ "$ref": format!("#/$defs/{name}") });
    let any: Vec<Value> = outputs.keys().map(reference).collect();
    outputs.extend(generator.take_definitions(true));
    json!({
        "$schema": generator.settings().meta_schema,
        "title": "The output of kvctl",
        "description": "An object that kvctl prints with -o json or -o jsonl. \
            $defs has one schema for each command, such as member-list, and the schema failure.",
        "anyOf": any,
        "$defs": outputs,
    })
}

/// The schema of a command, and that of its lines if they differ.
fn describe(command: &str, forms: &[Form], generator: &mut SchemaGenerator) -> Map<String, Value> {
    let wholes: Vec<Schema> = forms.iter().map(|it| (it.whole)(generator)).collect();
    let mut lines: Vec<Schema> = forms.iter().map(|it| (it.line)(generator)).collect();
    let name = command.replace(' ', "-");
    let mut schemas = Map::new();
    if lines != wholes {
        lines.dedup();
        let description = format!("A line of `kvctl {command} -o jsonl`.");
        let schema = match command {
            // Its lines are a file for `import`, and have no version.
            "export" => json!({ "description": description, "anyOf": lines }),
            _ => output(&description, &lines),
        };
        schemas.insert(format!("{name}.jsonl"), schema);
    }
    let description = format!("What `kvctl {command} -o json` prints.");
    schemas.insert(name, output(&description, &wholes));
    schemas
}

/// One of these forms, with the field that the printer adds.
fn output(description: &str, forms: &[Schema]) -> Value {
    json!({
        "description": description,
        "type": "object",
        "properties": {
            "v": { "description": "The version of the format.", "type": "integer", "const": FORMAT_VERSION },
        },
        "required": ["v"],
        "anyOf": forms,
    })
}

/// Removes what only Rust needs, and what would refuse the fields of a later release.
fn simplify(schema: &mut Schema) {
    // Strict validators refuse formats such as `uint64`.
    schema.remove("format");
    if schema.get("additionalProperties") == Some(&Value::Bool(false)) {
        schema.remove("additionalProperties");
    }
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace("\n\n", " ").replace('\n', " ");
    }
    // A field that replaces a flattened one is listed twice.
    if let Some(Value::Array(names)) = schema.get_mut("required") {
        names.sort_by_key(ToString::to_string);
        names.dedup();
    }
}
