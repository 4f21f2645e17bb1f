//! Tests the large answers that are not ranges of keys. A few bytes ask for each of them.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::iter;
use kvd_api::command::{Op, Txn};
use kvd_api::history::HistoryChange;
use kvd_api::protocol::{Consistency, Request};
use kvd_api::rights::{Level, Permission, RightsChange};
use kvd_api::span::Span;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::{Status, Streaming};
use kvd_etcd_proto::{
    AuthName, AuthRole, AuthRoleGetResponse, AuthRolesResponse, AuthUserListResponse, Empty,
    LeaderRequest, LeaderResponse, Method, WatchCreateRequest, WatchRequest, WatchResponse,
};
use kvd_tests::RawClient;
use prost::Message;

use super::rig::{Rig, with_groups};

/// The time in which unread answers pile up. No condition can replace it, because a node is free to
/// refuse the calls.
const A_WHILE: Duration = Duration::from_secs(2);

fn connect(rig: &Rig) -> Client {
    rig.wait(async { rig.cluster.etcd_client(0) })
}

/// Makes many calls, which stay open until the result is dropped.
fn leave_unread<Answer: Message + Default + 'static>(
    rig: &Rig,
    method: Method,
    request: &(impl Message + Clone + 'static),
) -> Vec<Result<Streaming<Answer>, Status>> {
    let clients = (0..10).map(|_| connect(rig)).collect::<Vec<_>>();
    let crowd = clients.iter().cycle().take(800);
    let calls = crowd.map(|client| client.stream(method, iter([request.clone()])));
    let unread = rig.wait(join_all(calls));
    rig.endure(A_WHILE);
    unread
}

/// Returns the answer to a call of which many others have left theirs unread.
fn ask_after_crowd<Answer: Message + Default + 'static>(
    rig: &Rig,
    method: Method,
    request: impl Message + Clone + 'static,
) -> Answer {
    let _unread = leave_unread::<Answer>(rig, method, &request);
    rig.insist("an answer", || {
        rig.wait(connect(rig).call(method, request.clone()))
    })
}

fn change_rights(rig: &Rig, changes: impl Iterator<Item = RightsChange>) {
    for batch in changes.collect::<Vec<_>>().chunks(50) {
        let changed = rig.wait(rig.client.change_rights(batch.to_vec()));
        changed.expect("an answer").expect("a change of rights");
    }
}

/// Adds a role whose 200 permissions take 800 KB.
fn add_large_role(rig: &Rig, role: &str) {
    let grant = |number| RightsChange::GrantKeys {
        role: role.into(),
        permission: Permission {
            span: Span::Key(format!("{number:04000}").into()),
            level: Level::Read,
        },
    };
    let add = RightsChange::AddRole { role: role.into() };
    change_rights(rig, [add].into_iter().chain((0..200).map(grant)));
}

fn long_name(number: usize) -> String {
    format!("n{number:0127}")
}

#[test]
fn questions_for_a_leader_with_a_large_value_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let campaign = rig.client.put("election/1", vec![b'v'; 1_000_000]);
        rig.wait(campaign).expect("a put");
        let name = "election".into();
        let leader: LeaderResponse = ask_after_crowd(&rig, Method::Leader, LeaderRequest { name });
        assert_eq!(leader.kv.unwrap().value.len(), 1_000_000);
    });
}

#[test]
fn readers_of_a_large_role_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        add_large_role(&rig, "large");
        let role = "large".into();
        let read: AuthRoleGetResponse = ask_after_crowd(&rig, Method::RoleGet, AuthRole { role });
        assert_eq!(read.perm.len(), 200);
    });
}

#[test]
fn readers_of_many_users_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let add = |user| RightsChange::EnsureUser { user };
        change_rights(&rig, (0..4_000).map(long_name).map(add));
        let list: AuthUserListResponse = ask_after_crowd(&rig, Method::UserList, Empty {});
        assert_eq!(list.users, (0..4_000).map(long_name).collect::<Vec<_>>());
    });
}

#[test]
fn readers_of_many_roles_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let add = |role| RightsChange::AddRole { role };
        change_rights(&rig, (0..4_000).map(long_name).map(add));
        let list: AuthRolesResponse = ask_after_crowd(&rig, Method::RoleList, Empty {});
        assert_eq!(list.roles, (0..4_000).map(long_name).collect::<Vec<_>>());
    });
}

#[test]
fn readers_of_a_user_with_many_roles_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let give = |role: String| {
            let add = RightsChange::AddRole { role: role.clone() };
            let user = "app".into();
            [add, RightsChange::GrantRole { user, role }]
        };
        let add = RightsChange::EnsureUser { user: "app".into() };
        let roles = (0..1_024).map(long_name).flat_map(give);
        change_rights(&rig, [add].into_iter().chain(roles));
        let name = "app".into();
        let user: AuthRolesResponse = ask_after_crowd(&rig, Method::UserGet, AuthName { name });
        assert_eq!(user.roles, (0..1_024).map(long_name).collect::<Vec<_>>());
    });
}

#[test]
fn unread_tables_of_rights_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let add = |user| RightsChange::EnsureUser { user };
        change_rights(&rig, (0..4_000).map(long_name).map(add));
        let mut deaf = RawClient::connect(&rig.cluster.nodes[0]);
        for _ in 0..200 {
            deaf.send(Request::Rights {
                consistency: Consistency::Local,
                timeout_ms: 10_000,
            });
        }
        rig.endure(A_WHILE);
        let read = || rig.wait(rig.client.rights(Consistency::Linearizable));
        assert_eq!(rig.insist("the table", read).users.len(), 4_000);
    });
}

/// The node builds the events of that revision from the present keys.
#[test]
fn watchers_that_resume_at_a_dropped_revision_get_their_events_in_slices() {
    with_groups(|| {
        // A node with less memory would hide a fault, because it would close these connections.
        let rig = Rig::single(512);
        let put = |number| Op::Put {
            key: format!("k/{number:04000}").into(),
            value: "".into(),
            want_previous: false,
        };
        let puts = Txn {
            compare: Vec::new(),
            then: (0..128).map(put).collect::<Vec<_>>(),
            otherwise: Vec::new(),
        };
        let written = rig
            .wait(rig.client.write(puts.into()))
            .expect("puts")
            .revision;
        rig.wait(rig.client.put("later", "")).expect("a put");
        let revision = written + 1;
        let cut = rig.client.change_history(HistoryChange::Cut { revision });
        rig.wait(cut).expect("a cut");

        let create = WatchCreateRequest {
            key: "k/".into(),
            range_end: "k0".into(),
            start_revision: written.cast_signed(),
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest {
            create_request: Some(create),
            ..WatchRequest::default()
        };
        let _unread = leave_unread::<WatchResponse>(&rig, Method::Watch, &request);
        // A copy of the events for each stream would take 390 MiB, and a few slices take 100.
        let peak_mib = rig.peaks_mib()[0];
        assert!(peak_mib < 200, "{peak_mib} MiB");
        let resumed = rig.insist("the events", || {
            let client = connect(&rig);
            rig.wait(async {
                let opened = client.stream::<WatchResponse>(Method::Watch, iter([request.clone()]));
                let mut answers = opened.await?;
                let _created = answers.message().await?;
                answers.message().await
            })
        });
        assert_eq!(resumed.expect("a message").events.len(), 128);
    });
}
