//! Tests where a token counts, and for how long.

use std::path::Path;
use std::time::Duration;

use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::transport::{Certificate, ClientTlsConfig, Endpoint};
use kvd_etcd_proto::{Empty, Error, Method, WatchCreateRequest, WatchRequest};
use kvd_tests::etcd_calls::{Watching, assert_refused, put, put_of, soon, try_put, with_cluster};
use kvd_tests::{
    Cluster, EtcdAccess, EtcdFiles, PATIENCE, etcd_client, http_request, open_runtime,
};

use super::{PASSWORD, admin, bearing, change_password, done, enable, log_in, read};

/// A client with TLS and no certificate, on a connection of its own.
pub(super) fn without_certificate(cluster: &Cluster) -> Client {
    let tls = ClientTlsConfig::new()
        .domain_name(raft_net::ANY_NODE_NAME)
        .ca_certificate(Certificate::from_pem(cluster.secret("ca.pem")));
    let endpoint = Endpoint::from_shared(format!("https://{}", cluster.nodes[0].etcd()));
    let endpoint = endpoint.expect("a URL").tls_config(tls);
    Client::new(endpoint.expect("an authority").connect_lazy())
}

/// Whether a file below a directory contains a text.
fn is_written(dir: &Path, text: &str) -> bool {
    let entries = std::fs::read_dir(dir).expect("a directory");
    entries.flatten().map(|entry| entry.path()).any(|path| {
        let has_it = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).contains(text);
        if path.is_dir() {
            is_written(&path, text)
        } else {
            path.is_file() && std::fs::read(&path).is_ok_and(has_it)
        }
    })
}

#[test]
#[ignore = "slow"]
fn token_works_on_every_node_and_after_restarts_until_the_password_changes() {
    with_cluster(3, async |cluster| {
        enable(&admin(cluster)).await;
        let token = log_in(&cluster.etcd_client(1), PASSWORD).await.unwrap();
        let at = |cluster: &Cluster, node| bearing(&cluster.etcd_client(node), &token);
        for node in 0..3 {
            put(&at(cluster, node), "app/some-key", "").await;
        }
        for node in &mut cluster.nodes {
            node.stop();
        }
        for node in &cluster.nodes {
            assert!(is_written(&node.dir, "app/some-key"));
            assert!(!is_written(&node.dir, PASSWORD) && !is_written(&node.dir, &token));
            assert!(!node.log().contains(PASSWORD) && !node.log().contains(&token));
        }
        cluster.start_all();
        for node in 0..3 {
            let app = at(cluster, node);
            soon("a read", async || read(&app, "app/").await.is_ok()).await;
            assert_refused(read(&app, "other/").await, Error::PermissionDenied);
        }

        // Even the same password ends the tokens.
        change_password(&admin(cluster), PASSWORD).await;
        for node in 0..3 {
            let written = try_put(&at(cluster, node), put_of("app/a", "")).await;
            assert_refused(written, Error::InvalidAuthToken);
        }
    });
}

#[test]
fn token_counts_in_every_form_and_before_the_certificate() {
    with_cluster(1, async |cluster| {
        let (admin, plain) = (admin(cluster), cluster.etcd_client(0));
        assert_refused(log_in(&plain, PASSWORD).await, Error::AuthNotEnabled);
        enable(&admin).await;
        assert_refused(read(&plain, "app/").await, Error::UserEmpty);
        assert_refused(try_put(&plain, put_of("a", "")).await, Error::UserEmpty);
        assert_refused(log_in(&plain, "wrong").await, Error::AuthFailed);
        let stale = bearing(&admin, "stale");
        assert_refused(read(&stale, "app/").await, Error::InvalidAuthToken);
        let token = log_in(&stale, PASSWORD).await.unwrap();
        let limited = read(&bearing(&admin, &token), "other/").await;
        assert_refused(limited, Error::PermissionDenied);

        for value in [token.clone(), format!("Bearer {token}")] {
            let app = plain.clone().with("authorization", value.parse().unwrap());
            read(&app, "app/").await.unwrap();
        }
        for name in ["Authorization", "Grpc-Metadata-Token"] {
            let (to, body) = (cluster.nodes[0].etcd(), br#"{"key":"YXBwL2E="}"#);
            let answer = http_request(to, "POST", "/v3/kv/put", &[(name, &token)], body);
            assert_eq!(answer.unwrap().code, 200, "{name}");
        }

        // Libraries log in again only if the watcher is refused, not the stream.
        let mut stream = Watching::open(&stale).await;
        stream.send(WatchRequest {
            create_request: Some(WatchCreateRequest::default()),
            ..WatchRequest::default()
        });
        let reason = stream.next().await.cancel_reason;
        assert!(reason.ends_with("invalid auth token"), "{reason}");

        done(admin.call(Method::AuthDisable, Empty {}).await);
        for token in ["stale", &token] {
            read(&bearing(&plain, token), "other/").await.unwrap();
        }
    });
}

#[test]
#[ignore = "slow"]
fn caller_without_a_certificate_is_served_only_with_a_password_and_while_auth_is_on() {
    with_cluster(1, async |cluster| {
        let (admin, guest) = (admin(cluster), || without_certificate(cluster));
        enable(&admin).await;
        assert_refused(read(&guest(), "app/").await, Error::UserEmpty);
        let token = log_in(&admin, PASSWORD).await.unwrap();
        let mut stream = Watching::open(&bearing(&guest(), &token)).await;
        stream.create("app/", WatchCreateRequest::default()).await;

        put(&admin, "app/a", "").await;
        assert_eq!(stream.next().await.events.len(), 1);

        done(admin.call(Method::AuthDisable, Empty {}).await);
        assert!(stream.next().await.canceled);
        let status = read(&bearing(&guest(), &token), "app/").await.unwrap_err();
        assert!(status.message().contains("needs a client certificate"));
        let closed = tokio::time::timeout(PATIENCE, stream.answers.message()).await;
        closed.unwrap().unwrap_err();
    });
}

#[test]
fn logins_take_the_places_of_clients() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let cluster = builder.set("limits", "etcd_clients", 2).build();
    open_runtime().block_on(async {
        let admin = admin(&cluster);
        enable(&admin).await;
        let first = without_certificate(&cluster);
        let token = log_in(&first, PASSWORD).await.unwrap();
        let second = bearing(&without_certificate(&cluster), &token);
        let status = read(&second, "app/").await.unwrap_err();
        assert!(status.message().contains("etcd_clients is 2"), "{status}");
        read(&bearing(&first, &token), "app/").await.unwrap();
    });
}

#[test]
fn token_does_not_help_a_revoked_certificate() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let issued = cluster.authority().issue_client("gone", 9).unwrap();
        let files = EtcdFiles {
            cert: cluster.home().join("gone.pem"),
            key: cluster.home().join("gone.key"),
            ..cluster.etcd_files()
        };
        std::fs::write(&files.cert, &issued.cert_pem).unwrap();
        std::fs::write(&files.key, &issued.key_pem).unwrap();
        let url = format!("https://{}", cluster.nodes[0].etcd());
        let connect = || etcd_client(&url, Some(&files));
        let token = log_in(&connect(), PASSWORD).await.unwrap();
        let open = bearing(&connect(), &token);
        read(&open, "app/").await.unwrap();

        cluster.kvctl_line("cert revoke gone --yes").ok();
        read(&open, "app/").await.unwrap_err();
        read(&bearing(&connect(), &token), "app/")
            .await
            .unwrap_err();
        log_in(&connect(), PASSWORD).await.unwrap_err();
    });
}

#[test]
fn restore_keeps_the_password_and_ends_its_tokens() {
    with_cluster(1, async |cluster| {
        enable(&admin(cluster)).await;
        let old = log_in(&cluster.etcd_client(0), PASSWORD).await.unwrap();
        let file = cluster.home().join("backup");
        cluster
            .kvctl(&["backup", "save", file.to_str().unwrap()])
            .ok();
        let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
        let restored = builder.restored_from(&file).build();
        let plain = restored.etcd_client(0);
        let new = log_in(&plain, PASSWORD).await.unwrap();
        read(&bearing(&plain, &new), "app/").await.unwrap();
        let refused = read(&bearing(&plain, &old), "app/").await;
        assert_refused(refused, Error::InvalidAuthToken);
    });
}

#[test]
#[ignore = "slow"]
fn token_lasts_while_it_is_used_but_not_beyond_its_password() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Plain);
    let cluster = builder.set("limits", "token_lifetime", "3s").build();
    open_runtime().block_on(async {
        let plain = cluster.etcd_client(0);
        enable(&plain).await;
        let app = bearing(&plain, &log_in(&plain, PASSWORD).await.unwrap());
        let idle = bearing(&plain, &log_in(&plain, PASSWORD).await.unwrap());
        for round in 0..40 {
            tokio::time::sleep(Duration::from_millis(100)).await;
            read(&app, "app/").await.unwrap();
            if round == 5 {
                read(&idle, "app/").await.unwrap();
            }
        }
        assert_refused(read(&idle, "app/").await, Error::InvalidAuthToken);
        change_password(&admin(&cluster), PASSWORD).await;
        assert_refused(read(&app, "app/").await, Error::InvalidAuthToken);
    });
}
