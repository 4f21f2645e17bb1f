//! Tests that a revocation ends open connections on all listeners.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use kvd_tests::{Cluster, EtcdAccess, Https, PATIENCE, Presented, open_runtime, wait_for};

use super::{Holder, deny_file};

/// The documented time within which the connections of a revoked client end.
const PROMISED: Duration = Duration::from_secs(10);

const ETCD_WATCH: &str = r#"{"create_request":{"key":"c2VjcmV0"}}"#;

/// An idle connection and a watch over HTTPS, and the same over the etcd API.
fn open_all(cluster: &Cluster, holder: &Holder) -> Vec<Https> {
    let (node, length) = (&cluster.nodes[0], ETCD_WATCH.len());
    let get = |path: &str| format!("GET {path} HTTP/1.1\r\nHost: node.kvd\r\n\r\n");
    let head = format!("POST /v3/watch HTTP/1.1\r\nHost: node.kvd\r\nContent-Length: {length}");
    let requests = [
        (node.http, get("/version"), "200 OK"),
        (node.http, get("/watch/secret"), "200 OK"),
        (node.etcd(), get("/version"), "200 OK"),
        (
            node.etcd(),
            format!("{head}\r\n\r\n{ETCD_WATCH}"),
            "created",
        ),
    ];
    let (cert, key) = (&*holder.issued.cert_pem, &*holder.issued.key_pem);
    let open = |(to, request, answer): &(SocketAddr, String, &str)| {
        let presented = Presented::Pem { cert, key };
        let mut connection = Https::connect(*to, &cluster.secret("ca.pem"), presented).ok()?;
        connection.send(request).ok()?;
        connection.read_until(answer).ok()?;
        Some(connection)
    };
    let opened = |request| wait_for("a connection", PATIENCE, || open(request));
    requests.iter().map(opened).collect()
}

#[test]
fn idle_connections_and_streams_end_and_get_no_later_write() {
    let builder = Cluster::builder().nodes(1).etcd(EtcdAccess::Tls);
    let mut cluster = builder.not_started().build();
    let everywhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, cluster.nodes[0].http.port()));
    cluster.nodes[0].configure(&[("http", "listen", everywhere.to_string().into())]);
    cluster.nodes[0].start();
    cluster.kvctl_line("health --wait 60s").ok();
    let [named, numbered, renewed] = ["ann", "bob", "bob"].map(|it| Holder::new(&cluster, it));
    let mut open = open_all(&cluster, &named);
    open.extend(open_all(&cluster, &numbered));
    let mut kept = open_all(&cluster, &renewed);

    let runtime = open_runtime();
    let connect = |it: &Holder| runtime.block_on(it.connect(&cluster, 0)).unwrap();
    let streams = [connect(&named), connect(&numbered)];
    cluster.kvctl_line("cert revoke ann").ok();
    cluster.kvctl(&["cert", "revoke", &numbered.serial()]).ok();
    assert!(named.is_refused(&cluster, 0) && numbered.is_refused(&cluster, 0));
    cluster.kvctl_line("set secret hunter2").ok();
    let since = Instant::now();

    for mut stream in streams {
        let ended = runtime.block_on(stream.receiver.recv()).unwrap_err();
        // This client has not run since the revocation. If it sends before it reads, the node has
        // forgotten the connection and resets it.
        let why = ended.to_string();
        assert!(
            why.contains("deny list") || why.contains("restarted"),
            "{why}"
        );
    }
    for mut connection in open {
        let end = connection.read_until("never sent").unwrap_err();
        assert_ne!(end.kind(), ErrorKind::WouldBlock, "it is open");
        let read = end.to_string();
        // The etcd API sends values in base64.
        assert!(
            !read.contains("hunter2") && !read.contains("aHVudGVy"),
            "{read}"
        );
    }
    println!("all ended after {:?}", since.elapsed());
    assert!(since.elapsed() < PROMISED, "{:?}", since.elapsed());
    kept[1].read_until("hunter2").unwrap();
    kept[3].read_until("aHVudGVy").unwrap();

    // Only the table has them, and a reload of the files keeps them.
    assert!(!deny_file(&cluster, 0).contains("ann"));
    cluster.kvctl_line("cert renew").ok();
    assert!(named.is_refused(&cluster, 0) && !renewed.is_refused(&cluster, 0));
}
