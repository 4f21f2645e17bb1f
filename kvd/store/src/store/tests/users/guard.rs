//! What the guard changes: revoked keys, the role `root`, plain HTTP and the authors of values.

use kvd_api::auth::CertifiedKey;

use super::*;

const NOW_S: u32 = 1_800_000_000;

impl Cluster {
    fn guard(&mut self) {
        let guard = Command::Guard {
            unix_ms: u64::from(NOW_S) * 1_000,
            closes_http: true,
        };
        done(self.send(&Write::internal(guard)));
    }

    fn serves(&mut self, who: &Principal, command: impl Into<Command>) -> bool {
        let mut write = Write::new(SessionRef::None, 0, command);
        write.principal = who.clone();
        matches!(self.send(&write), Applied::Done { .. })
    }

    /// Who of these may write after a restart.
    fn writers<const N: usize>(&mut self, all: [Principal; N]) -> [bool; N] {
        self.restart();
        all.map(|who| self.serves(&who, put("k", "v")))
    }
}

fn holder(name: &str, serial: &str, id: u64, since_s: u32) -> Principal {
    Principal::new(Role::Client, name).with_certificate(serial, Some(CertifiedKey { id, since_s }))
}

fn issued(serial: &str) -> RightsChange {
    let certificate = Issued {
        name: "app".into(),
        is_admin: false,
        expires_ms: u64::MAX,
    };
    RightsChange::NoteIssued {
        serial: serial.into(),
        certificate,
    }
}

#[test]
fn name_that_an_older_release_revoked_frees_only_new_certificates() {
    let mut cluster = Cluster::new();
    cluster.manage([deny("app")]);
    cluster.guard();
    cluster.manage([RightsChange::Allow { who: "app".into() }]);
    // That release notes a renewal as a pair, and a new certificate alone.
    cluster.manage([issued("a1"), issued("a2")]);
    cluster.manage([issued("a3")]);
    let all = [
        ("a1", NOW_S),
        ("a2", NOW_S),
        ("a3", NOW_S),
        ("a4", NOW_S + 1),
    ];
    let all = all.map(|(serial, since_s)| holder("app", serial, 1, since_s));
    assert_eq!(cluster.writers(all), [false, false, true, true]);
}

#[test]
fn serial_number_stands_for_its_key_and_a_name_for_no_serial_number() {
    let mut cluster = Cluster::new();
    cluster.guard();
    let key = CertifiedKey { id: 1, since_s: 0 };
    let note = RightsChange::NoteKey {
        serial: "a1".into(),
        key,
        is_new: false,
    };
    cluster.manage([note, deny("a1"), user("db"), deny("db")]);
    let all = [holder("app", "a2", 1, 0), holder("app", "db", 2, 0)];
    assert_eq!(cluster.writers(all), [false, true]);
}

#[test]
fn root_without_auth_and_closed_http_begin_with_the_guard() {
    let mut cluster = Cluster::new();
    cluster.manage([user("job"), give("job", "root")]);
    let job = holder("job", "a1", 1, 0);
    let local = Principal::new(Role::Http, "http").with_credential(Credential::PlainHttp);
    assert!(!cluster.serves(&job, role("r")) && cluster.serves(&local, put("k", "v")));
    cluster.guard();
    assert!(cluster.serves(&job, role("r")) && !cluster.serves(&local, put("k", "v")));
}

#[test]
fn users_are_held_to_their_roles_without_auth_from_version_10_on() {
    for holds_users in [true, false] {
        let mut cluster = Cluster::with_app();
        cluster.guard();
        cluster.manage([
            RightsChange::Disable,
            user("monitor"),
            user("job"),
            give("job", "root"),
        ]);
        let clients = ["app", "monitor", "job", "stranger"].map(|name| holder(name, "a1", 1, 0));
        assert_eq!(cluster.writers(clients.clone()), [true; 4]);

        done(cluster.send(&Write::internal(Command::BeginVersion10 { holds_users })));
        let expected = [!holds_users, !holds_users, true, true];
        assert_eq!(cluster.writers(clients.clone()), expected);
        assert!(cluster.serves(&clients[0], put("app/k", "v")));

        // A leader with the other profile changes nothing.
        let holds_users = !holds_users;
        done(cluster.send(&Write::internal(Command::BeginVersion10 { holds_users })));
        assert_eq!(cluster.writers(clients), expected);
    }
}

#[test]
fn author_is_kept_in_snapshots_and_costs_at_most_eight_bytes() {
    let mut cluster = Cluster::new();
    let fill = |cluster: &mut Cluster| {
        for key in ["a", "b", "c"] {
            cluster.run(put(key, "v"));
        }
        cluster.restart();
        cluster.replicas[1].data_sizes().total()
    };
    let without = fill(&mut cluster);
    cluster.guard();
    assert!(fill(&mut cluster) <= without + 3 * 8);
    let (_, found) = cluster.replicas[1].authored(&KeyRange::All).unwrap();
    assert_eq!(
        (found.author.user(), found.unix_ms / 1_000),
        ("app", NOW_S.into())
    );
    let largest = crate::mark::Mark((1 << 56) - 1);
    assert_eq!(postcard::to_slice(&largest, &mut [0; 16]).unwrap().len(), 8);
}
