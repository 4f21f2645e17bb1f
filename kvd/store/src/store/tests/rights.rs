use kvd_api::auth::{PrincipalRef, Role};
use kvd_api::golden::every_request;
use kvd_api::protocol::Refusal;

use crate::store::Store;

const OPEN_TO_ALL: &str = "Hello OpenSession Write Read Status Members Health MemberTable Ask \
    Concerns Scan ScanOn Certificate Events ReadAt Watch KeepLease Leases HistoryLimits Line \
    Vitals Survey OwnRights WatchAuthors Memory Authored Tunnel AwaitMachine LeaseLimit \
    ReadWithLeases Settings HoldsUsers Patience TcpLinks Reach Former Latest";
const OPERATING: &str = "DiscardLog TransferLeader ChangeMembers Scrub RenewCertificate \
    FindMembers Deny Control Trust DenyList HasSeen PrepareRenewal HasMet RelayMemberChange \
    TrustOnly Allow SeenClients Callers Imports";
const BACKING_UP: &str = "Backup BackupOn";

/// What a client that sends this request is told that it may not do.
fn forbidden_to_clients(request: &str) -> Option<&'static str> {
    let groups = [
        (OPEN_TO_ALL, None),
        (OPERATING, Some("change how the cluster runs")),
        ("Rights Guard", Some("manage users, roles and revocations")),
        (BACKING_UP, Some("take backups")),
    ];
    let has_it = |(names, _): &(&str, _)| names.split(' ').any(|name| name == request);
    let group = groups.into_iter().find(has_it);
    group.unwrap_or_else(|| panic!("who may send {request}?")).1
}

#[test]
fn each_role_has_its_rights_for_every_request() {
    let store = Store::new(kvd_api::limits::StoreLimits::default());
    let requests = every_request();
    assert!(requests.len() >= 35, "{requests:?}");
    for (name, request) in requests {
        for (role, client) in [
            (Role::Client, Some("client")),
            (Role::Http, Some("HTTP client")),
            (Role::Admin, None),
            (Role::Internal, None),
        ] {
            let refusal = client.zip(forbidden_to_clients(&name)).map(|(who, what)| {
                let why = format!("{who} ada may not {what}");
                Refusal::NotAuthorised { why }
            });
            let decided = store.authorize(PrincipalRef { role, name: "ada" }, request.row().access);
            assert_eq!(decided.err(), refusal, "{name} of {role:?}");
        }
    }
}
