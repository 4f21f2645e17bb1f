//! Tests requests that only a hand-written client of HTTP/2 can send.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use kvd_tests::{Cluster, EtcdAccess, PATIENCE};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    [
        &[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream],
        payload,
    ]
    .concat()
}

/// Puts `a=b` with one more header. Returns the type of the frame that ends the call.
fn put_with(cluster: &Cluster, name: &str, value: &str) -> u8 {
    let mut block = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", "/etcdserverpb.KV/Put"),
        (name, value),
        ("content-type", "application/grpc"),
    ] {
        block.extend(
            [
                &[0x40, name.len() as u8],
                name.as_bytes(),
                &[value.len() as u8],
                value.as_bytes(),
            ]
            .concat(),
        );
    }
    let request = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(SETTINGS, 0, 0, b""),
        frame(HEADERS, 4, 1, &block),
        frame(DATA, 1, 1, b"\0\0\0\0\x06\x0a\x01a\x12\x01b"),
    ];
    let mut stream = TcpStream::connect(cluster.nodes[0].etcd()).expect("a connection");
    stream
        .set_read_timeout(Some(PATIENCE))
        .expect("a connection");
    stream.write_all(&request.concat()).expect("a connection");
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).expect("a connection");
        let [_, high, low, kind, flags, ..] = head;
        stream
            .read_exact(&mut vec![0; usize::from(high) << 8 | usize::from(low)])
            .expect("a connection");
        if kind == RESET || kind == HEADERS && flags & 1 == 1 {
            return kind;
        }
    }
}

fn node() -> Cluster {
    Cluster::builder().nodes(1).etcd(EtcdAccess::Plain).build()
}

#[test]
fn any_authority_is_served() {
    let cluster = node();
    for authority in [
        "#initially=[http://a:2379;http://b:2379]",
        "http://a:2379",
        "a:2379,b:2379",
        "a:1%2Cb:1",
    ] {
        assert_eq!(
            put_with(&cluster, ":authority", authority),
            HEADERS,
            "{authority}"
        );
    }
    assert_eq!(cluster.kvctl_line("get a").ok().trim(), "b");
    assert!(!cluster.nodes[0].log().contains("request refused"));
}

#[test]
fn refusals_of_the_libraries_are_logged_once_with_their_reason() {
    let cluster = node();
    for _ in 0..3 {
        assert_eq!(put_with(&cluster, ":status", "200"), RESET);
    }
    let mut stream = TcpStream::connect(cluster.nodes[0].etcd()).unwrap();
    stream
        .write_all(b"GET /version HTTP/1.1\r\nno colon\r\n\r\n")
        .unwrap();
    cluster.nodes[0].wait_logged("invalid HTTP header");
    assert_eq!(
        cluster.nodes[0].log().matches("cannot use :status").count(),
        1
    );
}

#[test]
fn no_write_begins_after_its_deadline() {
    let cluster = node();
    put_with(&cluster, "grpc-timeout", "60S");
    cluster.kvctl_line("del a").ok();
    for _ in 0..20 {
        put_with(&cluster, "grpc-timeout", "0n");
    }
    cluster.kvctl_line("set later 1").ok();
    assert_eq!(cluster.kvctl_line("get a --prefix --count").ok(), "0\n");
}
