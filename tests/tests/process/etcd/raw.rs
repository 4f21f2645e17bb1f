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

/// A header with its name written out, which the dynamic table takes.
fn header(name: &str, value: &str) -> Vec<u8> {
    let lengths = [name.len() as u8, value.len() as u8];
    [
        &[0x40, lengths[0]],
        name.as_bytes(),
        &lengths[1..],
        value.as_bytes(),
    ]
    .concat()
}

fn connect(cluster: &Cluster) -> TcpStream {
    let mut stream = TcpStream::connect(cluster.nodes[0].etcd()).expect("a connection");
    stream
        .set_read_timeout(Some(PATIENCE))
        .expect("a connection");
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let greeting = [preface, frame(SETTINGS, 0, 0, b"")].concat();
    stream.write_all(&greeting).expect("a connection");
    stream
}

/// Puts `a=b` with these compressed headers. Returns the type of the frame that ends the call.
fn put(stream: &mut TcpStream, id: u8, headers: &[u8]) -> u8 {
    let request = [
        frame(HEADERS, 4, id, headers),
        frame(DATA, 1, id, b"\0\0\0\0\x06\x0a\x01a\x12\x01b"),
    ];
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

fn headers_of_a_put(name: &str, value: &str) -> Vec<u8> {
    let headers = [
        header(":method", "POST"),
        header(":scheme", "http"),
        header(":path", "/etcdserverpb.KV/Put"),
        header(name, value),
        header("content-type", "application/grpc"),
    ];
    headers.concat()
}

/// As [`put`], on a new connection and with one more header.
fn put_with(cluster: &Cluster, name: &str, value: &str) -> u8 {
    put(&mut connect(cluster), 1, &headers_of_a_put(name, value))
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
        "",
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
fn authority_from_a_table_of_headers_is_served() {
    let cluster = node();
    let mut stream = connect(&cluster);
    let first = headers_of_a_put(":authority", "a:2379");
    assert_eq!(put(&mut stream, 1, &first), HEADERS);
    // From index 62 on, the dynamic table has those five headers, the last one first.
    let (before, after) = (&b"\xc2\xc1\xc0"[..], &b"\xbe"[..]);
    let calls = [
        // The empty one of the static table, as jetcd sends it with DNS SRV.
        [before, b"\x81", after],
        [before, b"\xbf", after],
        [before, b"\x0f\x30\x03a,b", after],
        // The table takes this one, which raises the other indexes.
        [before, b"\x7f\0\x03a,b", b"\xbf"],
        [b"\xc3\xc2\xc1", b"\xbe", b"\xbf"],
    ];
    for (id, headers) in (3..).step_by(2).zip(calls) {
        cluster.kvctl_line("del a").ok();
        assert_eq!(put(&mut stream, id, &headers.concat()), HEADERS, "{id}");
        assert_eq!(cluster.kvctl_line("get a").ok().trim(), "b");
    }
}

#[test]
fn malformed_headers_close_the_connection_and_are_logged() {
    let cluster = node();
    let mut stream = connect(&cluster);
    stream.write_all(&frame(HEADERS, 4, 1, b"\x41")).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
    cluster.nodes[0].wait_logged("malformed headers");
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
