//! What ends a token, and what a user without the right to write can do with a lease.

use std::path::Path;

use kvd_tests::{EtcdHome, RealEtcd, binaries, eventually, http_request};
use serde_json::{Value, json};

use crate::namespaces::with_namespaces;

const SIMPLE: &str = "simple";
const JWT: &str = "jwt,priv-key=first,sign-method=HS256";

/// The kind of token, the commands of `root`, the flag of a restart if there is one, and whether
/// etcd and kvd take the token afterwards.
const ROWS: [(&str, &str, Option<&str>, [bool; 2]); 13] = [
    (SIMPLE, "ctl user list", None, [true, true]),
    (JWT, "ctl user list", None, [true, true]),
    (
        SIMPLE,
        "echo new | ctl user passwd ann --interactive=false",
        None,
        [false, false],
    ),
    (
        JWT,
        "echo new | ctl user passwd ann --interactive=false",
        None,
        [false, false],
    ),
    (
        SIMPLE,
        "ctl user delete ann; ctl user add ann:p; ctl user grant-role ann reader",
        None,
        [false, false],
    ),
    (
        JWT,
        "ctl user delete ann; ctl user add ann:p; ctl user grant-role ann reader",
        None,
        [false, false],
    ),
    (
        SIMPLE,
        "ctl auth disable; ctl auth enable",
        None,
        [false, false],
    ),
    (JWT, "echo other >first", Some(JWT), [false, false]),
    (JWT, "true", Some(SIMPLE), [false, false]),
    (SIMPLE, "true", Some(JWT), [false, false]),
    (JWT, "true", Some(JWT), [true, true]),
    (
        JWT,
        "ctl auth disable; ctl auth enable",
        None,
        [false, false],
    ),
    // The reference lists this difference.
    (JWT, "ctl user add bob:p", None, [false, true]),
];

fn line(kind: &str) -> String {
    format!("etcd $PORTS --data-dir d --bcrypt-cost 4 --auth-token {kind}")
}

/// Runs commands in which `ctl` is etcdctl as `root`.
fn administer(home: &EtcdHome, commands: &str) {
    let etcdctl = &RealEtcd::programs()[1];
    let flags = "--endpoints $CLIENTS --dial-timeout 60s --command-timeout 60s --user root:p";
    home.run(&format!(
        "ctl() {{ {etcdctl} {flags} \"$@\"; }}; {commands}"
    ))
    .ok();
}

fn add_users(home: &EtcdHome) {
    administer(
        home,
        "ctl role add reader; ctl role grant-permission reader read a
        for user in ann eve; do ctl user add $user:p; ctl user grant-role $user reader; done
        ctl user add root:p; ctl user grant-role root root; ctl auth enable",
    );
}

/// `None` if the call is refused.
fn post(home: &EtcdHome, token: &str, path: &str, body: &Value) -> Option<Value> {
    let headers = [("Authorization", token)];
    let headers = &headers[..usize::from(!token.is_empty())];
    let path = format!("/v3/{path}");
    let answer = http_request(
        home.clients,
        "POST",
        &path,
        headers,
        body.to_string().as_bytes(),
    );
    let answer = answer.expect("an answer");
    (answer.code == 200)
        .then(|| answer.json())
        .filter(|json| json["error"].is_null())
}

fn log_in(home: &EtcdHome, name: &str) -> String {
    let login = post(
        home,
        "",
        "auth/authenticate",
        &json!({ "name": name, "password": "p" }),
    );
    login.expect("a login")["token"]
        .as_str()
        .expect("a token")
        .to_owned()
}

fn may_read(home: &EtcdHome, token: &str) -> bool {
    post(home, token, "kv/range", &json!({ "key": "YQ==" })).is_some()
}

fn with_both(test: impl Fn(&Path, usize)) {
    with_namespaces(crate::need_etcd, || {
        test(Path::new(&RealEtcd::programs()[0]), 0);
        test(&binaries().kvd, 1);
    });
}

#[test]
fn tokens_end_as_in_etcd() {
    with_both(|program, column| {
        for (kind, commands, restart, expected) in ROWS {
            let home = EtcdHome::of(program);
            home.run("echo secret >first").ok();
            let node = home.start(&line(kind));
            add_users(&home);
            let token = log_in(&home, "ann");
            assert!(may_read(&home, &token));
            administer(&home, commands);
            let _node = match restart {
                Some(kind) => {
                    drop(node);
                    home.start(&line(kind))
                }
                None => node,
            };
            let row = format!("{program:?}, {kind}, {commands}, {restart:?}");
            assert_eq!(may_read(&home, &token), expected[column], "{row}");
        }
    });
}

#[test]
fn token_ends_with_its_lifetime() {
    with_both(|program, _| {
        let home = EtcdHome::of(program);
        home.run("echo secret >first").ok();
        let _node = home.start(&line(&format!("{JWT},ttl=5s")));
        add_users(&home);
        let token = log_in(&home, "ann");
        eventually("the end", || !may_read(&home, &token));
        eventually("a new token", || may_read(&home, &log_in(&home, "ann")));
    });
}

#[test]
fn reader_holds_a_lease_and_touches_no_key_with_it() {
    with_both(|program, column| {
        let home = EtcdHome::of(program);
        let _node = home.start(&line(SIMPLE));
        add_users(&home);
        let [ann, eve, root] = ["ann", "eve", "root"].map(|name| log_in(&home, name));
        let grant = |token| {
            let granted = post(&home, token, "lease/grant", &json!({ "TTL": 600 }));
            json!({ "ID": granted.expect("a lease")["ID"] })
        };
        let renew = |token, lease| {
            post(&home, token, "lease/keepalive", lease).map(|kept| kept["result"]["TTL"].clone())
        };
        let [own, with_key, of_root] = [&ann, &ann, &root].map(|token| grant(token));
        assert_eq!(renew(&ann, &own), Some(json!("600")));
        assert_eq!(
            post(&home, &ann, "lease/timetolive", &own).unwrap()["grantedTTL"],
            "600"
        );

        let put = json!({ "key": "Yg==", "lease": with_key["ID"] });
        assert!(post(&home, &ann, "kv/put", &put).is_none());
        post(&home, &root, "kv/put", &put).unwrap();
        assert!(post(&home, &ann, "lease/revoke", &with_key).is_none());
        if column == 1 {
            // etcd lets every user end a lease without keys, and choose an id.
            assert!(post(&home, &eve, "lease/revoke", &own).is_none());
            assert!(post(&home, &ann, "lease/revoke", &of_root).is_none());
            assert!(post(&home, &ann, "lease/grant", &json!({ "TTL": 9, "ID": 7 })).is_none());
        }
        post(&home, &ann, "lease/revoke", &own).unwrap();
        assert_eq!(renew(&ann, &own), Some(Value::Null));
    });
}

#[test]
fn readers_leave_half_of_the_leases_to_writers() {
    with_namespaces(crate::need_etcd, || {
        let home = EtcdHome::of_kvd();
        let _node = home.start(&format!("KVD_LIMITS_LEASES=10 {}", line(SIMPLE)));
        add_users(&home);
        let granted = ["ann", "root"].map(|name| {
            let token = log_in(&home, name);
            let grant =
                |_: &u8| post(&home, &token, "lease/grant", &json!({ "TTL": 600 })).is_some();
            (0..10).filter(grant).count()
        });
        assert_eq!(granted, [5, 5]);
    });
}
