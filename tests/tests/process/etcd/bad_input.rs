//! Tests requests that no library would send.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{Compare, Error, Method, RequestOp, TxnRequest, TxnResponse, json};
use kvd_tests::{PATIENCE, http_request};

use super::calls::*;

fn nested(levels: usize) -> TxnRequest {
    (1..levels).fold(TxnRequest::default(), |inner, _| TxnRequest {
        success: vec![RequestOp {
            request_txn: Some(inner.into()),
            ..RequestOp::default()
        }],
        ..TxnRequest::default()
    })
}

#[test]
fn oversize_and_deep_requests_get_the_refusals_of_etcd() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        let large = |bytes| try_put(&client, put_of("k", vec![0; bytes]));
        assert_refused(large(3 << 19).await, Error::RequestTooLarge);
        let status = large(20 << 20).await.unwrap_err();
        assert_eq!(status.code(), Code::ResourceExhausted);
        assert!(
            status
                .message()
                .ends_with("larger than max (20971528 vs. 2097152)"),
            "{status}"
        );

        let txn = async |request| client.call::<TxnResponse>(Method::Txn, request).await;
        assert!(txn(nested(40)).await.unwrap().succeeded);
        assert_refused(txn(nested(100)).await, Error::TooManyOps);
        let gateway = |body: &[u8]| {
            http_request(cluster.nodes[0].etcd(), "POST", "/v3/kv/txn", &[], body).unwrap()
        };
        assert_eq!(gateway(&json::encode(&nested(40))).code, 200);
        let deep = gateway(&json::encode(&nested(100)));
        assert!(deep.code == 400 && deep.text().contains(Error::TooManyOps.text()));
    });
}

/// Such comparisons run in the loop of every node.
#[test]
fn comparisons_of_too_many_keys_are_refused() {
    with_cluster(1, async |cluster| {
        let client = cluster.etcd_client(0);
        fill(&client, "k", 2_048, "".into()).await;
        let all = prefixed("k");
        let compare = Compare {
            key: all.key,
            range_end: all.range_end,
            version: 1,
            ..Compare::default()
        };
        let step = RequestOp {
            request_put: Some(put_of("other", "").into()),
            ..RequestOp::default()
        };
        let txn = TxnRequest {
            compare: vec![compare; 128],
            success: vec![step],
            failure: Vec::new(),
        };
        let run = async || client.call::<TxnResponse>(Method::Txn, txn.clone()).await;
        assert!(run().await.unwrap().succeeded);
        put(&client, "k", "").await;
        assert_refused(run().await, Error::TooManyOps);
    });
}

/// A refusal of gRPC is in the headers, so HTTP/1.1 can carry these calls.
#[test]
fn broken_frames_and_unknown_calls_are_refused() {
    with_cluster(1, async |cluster| {
        let (to, put_path) = (cluster.nodes[0].etcd(), Method::Put.path());
        let cases: [(&str, &[u8], Code); 7] = [
            ("/etcdserverpb.KV/Sing", b"\0\0\0\0\0", Code::Unimplemented),
            ("/", b"", Code::Unimplemented),
            (put_path, b"", Code::Internal),
            (put_path, b"\0\0\0\0\x09\x0a", Code::Internal),
            (put_path, b"\0\0\0\0\x02\xff\xff", Code::Internal),
            (put_path, b"\x01\0\0\0\0", Code::Unimplemented),
            (put_path, b"\0\xff\xff\xff\xff", Code::ResourceExhausted),
        ];
        for (path, body, code) in cases {
            let answer = http_request(
                to,
                "POST",
                path,
                &[("Content-Type", "application/grpc")],
                body,
            );
            let head = answer.unwrap().head;
            assert!(
                head.contains(&format!("grpc-status: {}\r", code as i32)),
                "{body:?}: {head}"
            );
        }
        for body in ["{", "[]", r#"{"key":7}"#, r#"{"key":"*"}"#, "}"] {
            let answer = http_request(to, "POST", "/v3/kv/put", &[], body.as_bytes()).unwrap();
            assert_eq!(answer.code, 400, "{body}");
        }

        let mut stream = TcpStream::connect(to).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
            .write_all(&[&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &[0xff; 9]].concat())
            .unwrap();
        stream
            .read_to_end(&mut Vec::new())
            .expect("the server closes the connection");
        assert_eq!(put(&cluster.etcd_client(0), "a", "").await, 2);
    });
}

#[test]
fn web_pages_can_neither_write_nor_read() {
    with_cluster(1, async |cluster| {
        let (to, body) = (cluster.nodes[0].etcd(), json::encode(&put_of("a", "")));
        let page = [("Origin", "https://page.example")];
        assert_eq!(
            http_request(to, "POST", "/v3/kv/put", &page, &body)
                .unwrap()
                .code,
            403
        );
        assert_eq!(
            http_request(to, "GET", "/v3/kv/put", &[], &body)
                .unwrap()
                .code,
            405
        );
        assert_eq!(range(&cluster.etcd_client(0), prefixed("a")).await.count, 0);

        let mut stream = TcpStream::connect(to).unwrap();
        write!(
            stream,
            "GET /metrics HTTP/1.0\r\nHost: page.example\r\n\r\n"
        )
        .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with("HTTP/1.0 401"), "{answer}");
    });
}
