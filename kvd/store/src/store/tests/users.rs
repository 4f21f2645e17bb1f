//! Changes of users, roles and denied clients: their limits, and what they do to sessions.

use kvd_api::access::{Access, Keys, Need};
use kvd_api::auth::Credential;
use kvd_api::lease::LeaseChange;
use kvd_api::rights::{self, Issued, Level, Permission, RightsChange, RightsRefusal};
use kvd_api::span::Span;
use kvd_api::transaction::{Step, Transaction};

use super::*;

mod guard;
mod roles;

fn admin() -> Principal {
    Principal::new(Role::Admin, "admin").with_credential(Credential::of_serial("ad01"))
}

impl Cluster {
    /// Makes changes as an administrator. Returns their refusal.
    fn manage(&mut self, changes: impl IntoIterator<Item = RightsChange>) -> Option<RightsRefusal> {
        let changes = Vec::from_iter(changes);
        changes.chunks(rights::CHANGES_MAX).find_map(|changes| {
            let mut write = Write::new(SessionRef::None, 0, Command::Rights(changes.to_vec()));
            write.principal = admin();
            let OpResult::RightsRefused(refusal) = done(self.send(&write)).1.results.pop()? else {
                panic!("another result");
            };
            Some(refusal)
        })
    }

    /// Auth is on, and the client `app` may use the keys under `app/`.
    pub(super) fn with_app() -> Cluster {
        let mut cluster = Cluster::new();
        cluster.start_history();
        let keys = grant("app", Span::prefix("app/".into()));
        let changes = [
            role("app"),
            keys,
            user("app"),
            give("app", "app"),
            RightsChange::Enable,
        ];
        assert_eq!(cluster.manage(changes), None);
        cluster
    }
}

fn user(name: impl ToString) -> RightsChange {
    RightsChange::EnsureUser {
        user: name.to_string(),
    }
}

fn role(name: impl ToString) -> RightsChange {
    RightsChange::AddRole {
        role: name.to_string(),
    }
}

fn give(user: impl ToString, role: impl ToString) -> RightsChange {
    RightsChange::GrantRole {
        user: user.to_string(),
        role: role.to_string(),
    }
}

fn grant(role: impl ToString, span: Span) -> RightsChange {
    let permission = Permission {
        span,
        level: Level::ReadWrite,
    };
    RightsChange::GrantKeys {
        role: role.to_string(),
        permission,
    }
}

fn deny(who: impl ToString) -> RightsChange {
    RightsChange::Deny {
        who: who.to_string(),
    }
}

/// The changes must pass, and one more must be refused for this limit.
#[track_caller]
fn assert_limit(before: Vec<RightsChange>, limit: usize, change: impl Fn(usize) -> RightsChange) {
    let mut cluster = Cluster::new();
    cluster.replicas.truncate(1);
    assert_eq!(
        cluster.manage(before.into_iter().chain((0..limit).map(&change))),
        None
    );
    let refusal = cluster.manage([change(limit)]);
    assert!(
        matches!(refusal, Some(RightsRefusal::TooMany { limit: it, .. }) if it == limit as u64),
        "{refusal:?}"
    );
}

#[test]
fn each_limit_can_be_reached_and_not_crossed() {
    let roles = |count| (0..count).map(role).chain([user("u")]).collect::<Vec<_>>();
    let key = |number: usize| Span::Key(number.to_string().into());
    assert_limit(Vec::new(), rights::USERS_MAX, user);
    assert_limit(Vec::new(), rights::ROLES_MAX, role);
    assert_limit(Vec::new(), rights::DENIED_MAX, deny);
    assert_limit(roles(2_000), rights::ROLES_OF_USER_MAX, |n| give("u", n));
    assert_limit(roles(1), rights::RANGES_OF_ROLE_MAX, |n| grant(0, key(n)));
    assert_limit(roles(1_000), rights::RANGES_MAX, |n| {
        grant(n % 1_000, key(n))
    });
}

#[test]
fn full_table_fits_into_a_frame_and_still_takes_a_revocation() {
    let mut cluster = Cluster::new();
    cluster.replicas.truncate(1);
    let long = |number: usize, bytes: usize| format!("{number:x>bytes$}");
    let wide = |n| grant("r", Span::Key(long(n, rights::BOUND_BYTES_MAX).into()));
    assert_eq!(
        cluster.manage([role("r")].into_iter().chain((0..510).map(wide))),
        None
    );
    let refusal = cluster.manage((510..520).map(wide)).unwrap();
    assert_eq!(
        refusal.to_string(),
        "too many bytes of users and roles, limit 2097152"
    );
    let issued = |n| RightsChange::NoteIssued {
        serial: long(n, 64),
        certificate: Issued {
            name: long(n, 64),
            is_admin: false,
            expires_ms: n as u64,
        },
    };
    assert_eq!(cluster.manage((0..=rights::ISSUED_MAX).map(issued)), None);
    let denials = (0..rights::DENIED_MAX).map(|n| deny(long(n, rights::DENIED_BYTES_MAX)));
    assert_eq!(cluster.manage(denials), None);
    let full = cluster.replicas[0].rights();
    assert!(!full.table().issued.contains_key(&long(0, 64)));
    let longest_stamps = 70 * (rights::ISSUED_MAX + rights::DENIED_MAX) as u64;
    assert!(
        full.encoded_bytes() + longest_stamps < 4 << 20,
        "{}",
        full.encoded_bytes()
    );
}

#[test]
fn refused_command_changes_nothing() {
    let mut cluster = Cluster::with_app();
    let before = cluster.replicas[0].rights().table().clone();
    let refusal = cluster.manage([user("new"), give("new", "absent")]);
    assert_eq!(refusal, Some(RightsRefusal::NoSuchRole("absent".into())));
    for name in ["", "two\nlines", &"x".repeat(256)] {
        assert!(matches!(
            cluster.manage([user(name)]),
            Some(RightsRefusal::BadName(_))
        ));
    }
    assert_eq!(cluster.replicas[0].rights().table(), &before);
}

#[test]
fn administrators_cannot_lock_themselves_out() {
    let mut cluster = Cluster::with_app();
    for own in ["admin", "00:AD:01", "uid-0", "embedded"] {
        assert_eq!(
            cluster.manage([deny(own)]),
            Some(RightsRefusal::LocksOut(own.into()))
        );
    }
    assert_eq!(cluster.manage([user("root"), give("root", "root")]), None);
    let remove = RightsChange::RemoveUser {
        user: "root".into(),
    };
    let by_root = Write::new(SessionRef::None, 0, remove.clone()).by("root");
    let needed = OpResult::RightsRefused(RightsRefusal::RootIsNeeded);
    assert_eq!(done(cluster.send(&by_root)).1.results, [needed]);
    assert_eq!(cluster.manage([remove]), None);
}

#[test]
fn session_outlasts_a_certificate_but_keeps_no_result_for_a_revoked_one() {
    let mut cluster = Cluster::with_app();
    let with = |serial, mut write: Write| {
        write.principal = write
            .principal
            .with_credential(Credential::of_serial(serial));
        write
    };
    let write = Write::new(SessionRef::Named(7), 1, increment("app/n", 1));
    let first = done(cluster.send(&with("01", write.clone())));
    cluster.manage([deny("1")]);
    cluster.restart();
    assert_eq!(done(cluster.send(&with("02", write.clone()))), first);
    let revoked = with("01", write);
    assert!(
        refused(cluster.send(&revoked))
            .to_string()
            .contains("client app was revoked")
    );
    let payload = revoked.payload(0);
    let envelope = CommandEnvelope::decode(&payload).unwrap();
    assert_eq!(cluster.replicas[0].earlier_result(&envelope), None);
}

#[test]
fn leader_can_release_the_results_of_a_revoked_client() {
    let mut cluster = Cluster::with_app();
    let (session, _) = done(cluster.send(&Write::new(SessionRef::Named(7), 1, put("app/k", "v"))));
    cluster.manage([deny("app")]);
    done(cluster.send(&Write::new(SessionRef::Id(session), 0, Command::KeepAlive).done_below(2)));
    assert_eq!(cluster.replicas[0].sessions().kept_bytes(), 0);
    refused(cluster.send(&Write::new(SessionRef::Named(8), 0, Command::KeepAlive)));
}

#[test]
fn creator_of_a_lease_is_kept_in_snapshots() {
    let mut cluster = Cluster::with_app();
    cluster.manage([user("other"), give("other", "app")]);
    cluster.run(Command::Lease(LeaseChange::Grant {
        id: 5,
        ttl_ms: 9_000,
    }));
    cluster.restart();
    let revoke = Write::new(
        SessionRef::None,
        0,
        Command::Lease(LeaseChange::Revoke { id: 5 }),
    );
    refused(cluster.send(&revoke.clone().by("other")));
    assert!(done(cluster.send(&revoke)).1.succeeded);
}

#[test]
fn refusal_keeps_a_key_from_the_shell_and_the_terminal() {
    let cluster = Cluster::with_app();
    let app = Principal::new(Role::Client, "app");
    for (key, end) in [
        (&b"x/1"[..], "kvctl role grant app x/1 --write"),
        (b"it's $(x)", r"kvctl role grant app 'it'\''s $(x)' --write"),
        (b"-x", "kvctl role grant --write -- app -x"),
        (b"\x1b[2J\xff", "kvctl role grant app <KEY> --write"),
    ] {
        let access = Access::of(Need::Write(Keys::Key(key)));
        let text = cluster.replicas[0]
            .authorize(app.borrowed(), access)
            .unwrap_err()
            .to_string();
        assert!(
            text.ends_with(end) && !text.contains(char::is_control),
            "{text}"
        );
    }
}

#[test]
fn refusal_suggests_no_role_that_may_be_shared() {
    let mut cluster = Cluster::with_app();
    cluster.manage([role("all-teams"), give("app", "all-teams")]);
    let text = refused(cluster.send(&Write::new(SessionRef::None, 0, put("x", "v")))).to_string();
    assert!(text.ends_with("kvctl role grant app x --write"), "{text}");
}

#[test]
fn key_of_another_user_cannot_take_a_lease_away() {
    let mut cluster = Cluster::with_app();
    cluster.manage([user("other"), give("other", "app")]);
    cluster.run(Command::Lease(LeaseChange::Grant {
        id: 5,
        ttl_ms: 9_000,
    }));
    let attach = |key: &'static str| {
        let put = Step::PutLeased {
            key: key.into(),
            value: Bytes::new(),
            lease: 5,
            want_previous: false,
        };
        Write::new(SessionRef::None, 0, Transaction::step(put))
    };
    done(cluster.send(&attach("app/lock")));
    refused(cluster.send(&attach("app/other").by("other")));
}
