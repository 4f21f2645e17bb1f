//! Random histories are compared at each stop: on etcd, on kvd, and on etcd again.

use futures_util::{StreamExt as _, stream};
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{
    AuthenticateRequest, AuthenticateResponse, CompactionRequest, Event, HeaderResponse, KeyValue,
    Method, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use kvd_tests::etcd_calls::{delete, fill, grant, prefixed, put, put_of, range, revision, try_put};
use kvd_tests::{EtcdHome, PATIENCE, open_runtime};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::{ETCD, KVD, client, home, home_with, stop, within};

const RIGHTS: &str = "ctl user add root:r; ctl role add root; ctl user grant-role root root
    ctl user add ada:pässword; ctl user add cert --no-password; ctl role add app; ctl user grant-role ada app
    ctl role grant-permission app read k/1 --prefix; ctl role grant-permission app write k/2
    ctl role grant-permission app readwrite x --from-key; ctl auth enable";

/// Prints leases and rights, and tries the rights.
const TABLES: &str = r#"export ETCDCTL_USER=root:r
    for id in $(ctl lease list | sed 1d | sort); do ctl lease timetolive $id | cut -d, -f1; done
    for user in $(ctl user list); do ctl user get $user; done
    ctl role list; ctl role get app
    export ETCDCTL_USER=ada:pässword; ctl get k/1 --prefix --keys-only
    if ctl get k/2 || ETCDCTL_USER=ada:wrong ctl get k/1 || ETCDCTL_USER= ctl get k/1; then exit 1; fi"#;

/// Returns the revision of the last compaction, or 1.
async fn write(client: &Client, random: &mut StdRng) -> i64 {
    let (leases, mut compacted) = ([0, 0, grant(client).await, grant(client).await], 1);
    for _ in 0..300 {
        let key = format!("k/{}", random.random_range(0..60));
        match random.random_range(0..100) {
            0 => {
                _ = put(
                    client,
                    &format!("k/large{}", key.len()),
                    vec![7; random.random_range(0..1_400_000)],
                )
                .await
            }
            1 => {
                compacted = put(client, &key, "").await;
                let request = CompactionRequest {
                    revision: compacted,
                    physical: true,
                };
                let _: HeaderResponse = client
                    .call(Method::Compact, request)
                    .await
                    .expect("a compaction");
            }
            2..10 => fill(client, &key, random.random_range(2..40), "many".into()).await,
            10..25 => drop(delete(client, &key).await),
            _ => {
                let put = put_of(
                    &key,
                    vec![random.random::<u8>(); random.random_range(0..6_000)],
                );
                try_put(
                    client,
                    PutRequest {
                        lease: leases[random.random_range(0..4)],
                        ..put
                    },
                )
                .await
                .expect("a put");
            }
        }
    }
    put(client, "k/last", "").await;
    compacted
}

async fn root(home: &EtcdHome) -> Client {
    let login = AuthenticateRequest {
        name: "root".into(),
        password: "r".into(),
    };
    let answer: AuthenticateResponse = client(home)
        .call(Method::Authenticate, login)
        .await
        .expect("a login");
    client(home).with("token", answer.token.parse().expect("a token is text"))
}

async fn keys(client: &Client, at: i64) -> (i64, Vec<KeyValue>) {
    let all = range(
        client,
        RangeRequest {
            revision: at,
            ..prefixed("k/")
        },
    )
    .await;
    (revision(all.header), all.kvs)
}

async fn events(client: &Client, start_revision: i64) -> Vec<Event> {
    let (last, _) = keys(client, 0).await;
    let RangeRequest { key, range_end, .. } = prefixed("k/");
    let create_request = Some(WatchCreateRequest {
        key,
        range_end,
        start_revision,
        prev_kv: true,
        ..Default::default()
    });
    // etcd opens the stream only with its first answer.
    let requests = stream::iter([WatchRequest {
        create_request,
        ..Default::default()
    }])
    .chain(stream::pending());
    let mut watch = client
        .stream::<WatchResponse>(Method::Watch, requests)
        .await
        .expect("a stream");
    let mut events = Vec::<Event>::new();
    while events
        .last()
        .and_then(|it| it.kv.as_ref())
        .is_none_or(|it| it.mod_revision < last)
    {
        events.extend(
            watch
                .message()
                .await
                .expect("no error")
                .expect("no end")
                .events,
        );
    }
    events
}

/// Closes its connections afterwards, because etcd waits for them when it stops.
fn as_root<T>(home: &EtcdHome, work: impl AsyncFnOnce(&Client) -> T) -> T {
    open_runtime().block_on(async {
        tokio::time::timeout(PATIENCE, work(&root(home).await))
            .await
            .expect("in time")
    })
}

fn there_and_back(home: &EtcdHome, program: &str, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let present = || {
        (
            as_root(home, async |it| keys(it, 0).await),
            home.run(TABLES).ok(),
        )
    };
    let past = |at| as_root(home, async |it| (keys(it, at).await, events(it, at).await));

    let etcd = home.start(&format!(
        "{} --snapshot-count {}",
        ETCD.replace("real", program),
        [70, 10_000][seed as usize % 2]
    ));
    home.run(RIGHTS).ok();
    let compacted = as_root(home, async |it| write(it, &mut random).await);
    // etcd 3.4 has these questions in its log, so a put must follow them.
    let tables = home.run(TABLES).ok();
    as_root(home, async |it| put(it, "k/last", "").await);
    let on_etcd = (
        (as_root(home, async |it| keys(it, 0).await), tables),
        past(compacted),
    );
    stop(etcd);

    let kvd = home.start(KVD);
    assert!((present(), past(compacted)) == on_etcd, "seed {seed}");
    as_root(home, async |it| write(it, &mut random).await);
    home.run("export ETCDCTL_USER=root:r; ctl user add new:n; ctl user grant-role new app; ctl del k/last; ctl snapshot save s").ok();
    let on_kvd = present();
    stop(kvd);

    home.run("etcdutl snapshot status s; rm -r d; etcdutl snapshot restore s --data-dir d")
        .ok();
    let etcd = home.start(ETCD);
    assert!(present() == on_kvd, "seed {seed}");
    // bbolt must be able to change and shrink our trees.
    let last = as_root(home, async |it| revision(delete(it, "k/").await.header));
    home.run(&format!(
        "ctl --user root:r compact --physical {last}; ctl --user new:n put x 1"
    ))
    .ok();
    stop(etcd);
    home.run("etcdutl snapshot status d/member/snap/db; rm -r d")
        .ok();
}

fn rounds(program: &str) -> impl FnOnce(&EtcdHome) {
    let (first, count) = (
        test_tier::seed("KVD_TEST_SEED"),
        if test_tier::long() { 6 } else { 1 },
    );
    move |home| {
        (0..count).for_each(|round| there_and_back(home, program, first.wrapping_add(round)))
    }
}

#[test]
fn of_etcd_3_7() {
    within(home(), rounds("real"));
}

#[test]
fn of_etcd_3_5() {
    within(home_with("etcd-3.5", "go"), rounds("old"));
}

#[test]
fn of_debian() {
    within(home_with("etcd-debian", "apt-get"), rounds("old"));
}
