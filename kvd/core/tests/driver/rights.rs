//! Rights on nodes that lag behind, and beside older members.

use kvd_api::auth::{Credential, Principal, Role};
use kvd_api::command::{Command, KeyRange, RangeQuery};
use kvd_api::history::{Position, WatchQuery};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Consistency, Refusal, Request};
use kvd_api::rights::{Level, Permission, RightsChange};
use kvd_api::span::Span;
use kvd_core::driver::Note;

use crate::freeing::run_as_admin;
use crate::history::{cluster, set};
use crate::world::{World, Write, put};

const NOON_MS: u64 = 1_797_000_000_000;

fn app() -> Principal {
    Principal::new(Role::Client, "app").with_credential(Credential::of_serial("a1"))
}

fn change(world: &mut World, changes: Vec<RightsChange>) {
    let request = run_as_admin(world, Command::Rights(changes));
    assert!(world.written(request).succeeded);
}

/// Lets `app` use all keys.
fn grant_all() -> Vec<RightsChange> {
    let name = || "app".to_owned();
    let permission = Permission {
        span: Span::prefix("".into()),
        level: Level::ReadWrite,
    };
    vec![
        RightsChange::EnsureUser { user: name() },
        RightsChange::AddRole { role: name() },
        RightsChange::GrantKeys {
            role: name(),
            permission,
        },
        RightsChange::GrantRole {
            user: name(),
            role: name(),
        },
    ]
}

fn read(consistency: Consistency) -> Request {
    Request::Read {
        consistency,
        query: RangeQuery::key("k"),
        timeout_ms: 9_000,
    }
}

fn write() -> Request {
    Write::bare(put("k", "by app")).request()
}

#[track_caller]
fn assert_not_authorised(world: &World, request: u64) {
    let refusal = world.refusal(request);
    assert!(
        matches!(refusal, Refusal::NotAuthorised { .. }),
        "{refusal}"
    );
}

#[test]
fn node_that_has_not_heard_of_a_revocation_serves_nothing_through_the_cluster() {
    for who in ["app", "00:A1"] {
        let mut world = cluster();
        set(&mut world, "k", "old");
        run_as_admin(
            &mut world,
            Command::Lease(LeaseChange::Grant {
                id: 5,
                ttl_ms: 90_000,
            }),
        );
        world.lose_appends(1, 3);
        change(&mut world, vec![RightsChange::Deny { who: who.into() }]);
        let renewal = Request::KeepLease {
            id: 5,
            timeout_ms: 9_000,
        };
        let requests = [write(), renewal, read(Consistency::Linearizable)];
        let requests = requests.map(|request| world.ask_as(3, app(), request));
        world.run(2);
        assert_eq!(world.node(3).driver.store().rights().changed_at(), 0);
        world.allow_appends();
        world.run(60);
        requests
            .into_iter()
            .for_each(|it| assert_not_authorised(&world, it));
        assert_eq!(world.value(1, "k").unwrap(), "old");
    }
}

#[test]
fn write_is_refused_if_it_follows_the_revocation_in_the_log() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    let deny = Write::bare(RightsChange::Deny { who: "a1".into() });
    world.ask_as(1, Principal::new(Role::Admin, "root"), deny.request());
    let request = world.ask_as(1, app(), write());
    world.settle();
    assert_not_authorised(&world, request);
    assert_eq!(world.value(1, "k").unwrap(), "old");
}

#[test]
fn node_that_has_not_heard_of_a_new_right_does_not_refuse_it() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    change(&mut world, vec![RightsChange::Enable]);
    world.run(20);
    world.lose_appends(1, 3);
    change(&mut world, grant_all());
    let requests = [write(), read(Consistency::Linearizable)].map(|it| world.ask_as(3, app(), it));
    world.run(2);
    world.allow_appends();
    world.run(60);
    assert!(world.written(requests[0]).succeeded);
    assert_eq!(world.found(requests[1]).0.len(), 1);
}

#[test]
fn waiting_watch_ends_with_its_right() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    let query = WatchQuery::new(KeyRange::All, Position::at(2));
    let request = world.ask_as(
        1,
        app(),
        Request::Watch {
            query,
            timeout_ms: 90_000,
        },
    );
    change(&mut world, grant_all());
    assert!(world.is_unanswered(request));
    let removal = RightsChange::RemoveRole { role: "app".into() };
    change(&mut world, vec![RightsChange::Enable, removal]);
    assert_not_authorised(&world, request);
}

#[test]
fn node_that_replays_its_log_serves_no_local_read_under_earlier_rights() {
    let mut world = cluster();
    set(&mut world, "k", "old");
    let next = world.node(1).driver.store().applied_index() + 1;
    world.handle(1, Note::RightsSeenAt(next).into());
    let early = world.ask_as(1, app(), read(Consistency::Local));
    assert!(matches!(
        world.refusal_at_once(1, early),
        Refusal::NoLeader { .. }
    ));
    set(&mut world, "k", "new");
    let late = world.ask_as(1, app(), read(Consistency::Local));
    world.settle();
    assert_eq!(world.found(late).0, ["new"]);
}

#[test]
fn entry_has_the_credential_and_the_history_has_only_the_name() {
    let mut world = cluster();
    world.handle(1, Note::TimeOfDay(NOON_MS).into());
    world.ask_as(1, app(), write());
    world.turn(1);
    let sent = format!("{:?}", world.wire);
    assert!(sent.contains("app\\x1fc"), "{sent}");
    world.settle();
    let store = world.node(1).driver.store();
    let authorship = store.authorship(store.revision()).unwrap();
    assert_eq!(authorship.author.name, "app");
    assert_eq!(authorship.unix_ms, NOON_MS);
}
