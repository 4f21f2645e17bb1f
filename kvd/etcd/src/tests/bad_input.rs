//! Tests requests that no library would send.

use kvd_etcd_proto::client::tonic::Code;
use kvd_etcd_proto::{Compare, Error, Method, RequestOp, TxnRequest, TxnResponse, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::calls::*;
use super::served::with_server;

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
    with_server(async |server| {
        let client = server.client();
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
        let gateway = async |body: &[u8]| server.http("POST", "/v3/kv/txn", &[], body).await;
        assert_eq!(gateway(&json::encode(&nested(40))).await.status(), 200);
        let deep = gateway(&json::encode(&nested(100))).await;
        assert!(deep.status() == 400 && deep.body().contains(Error::TooManyOps.text()));
    });
}

/// Such comparisons run in the loop of every node.
#[test]
fn comparisons_of_too_many_keys_are_refused() {
    with_server(async |server| {
        let client = server.client();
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
    with_server(async |server| {
        let put_path = Method::Put.path();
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
            let grpc = [("Content-Type", "application/grpc")];
            let answer = server.http("POST", path, &grpc, body).await;
            let status = answer.headers().get("grpc-status");
            assert_eq!(status, Some(&(code as i32).into()), "{body:?}: {answer:?}");
        }
        for body in ["{", "[]", r#"{"key":7}"#, r#"{"key":"*"}"#, "}"] {
            let answer = server
                .http("POST", "/v3/kv/put", &[], body.as_bytes())
                .await;
            assert_eq!(answer.status(), 400, "{body}");
        }

        let mut stream = server.connect();
        stream
            .write_all(&[&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &[0xff; 9]].concat())
            .await
            .unwrap();
        stream
            .read_to_end(&mut Vec::new())
            .await
            .expect("the server closes the connection");
        assert_eq!(put(&server.client(), "a", "").await, 2);
    });
}

#[test]
fn web_pages_can_neither_write_nor_read() {
    with_server(async |server| {
        let body = json::encode(&put_of("a", ""));
        let page = [("Origin", "https://page.example")];
        let posted = server.http("POST", "/v3/kv/put", &page, &body).await;
        assert_eq!(posted.status(), 403);
        let got = server.http("GET", "/v3/kv/put", &[], &body).await;
        assert_eq!(got.status(), 405);
        assert_eq!(range(&server.client(), prefixed("a")).await.count, 0);

        let mut stream = server.connect();
        let request = b"GET /metrics HTTP/1.0\r\nHost: page.example\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        assert!(answer.starts_with("HTTP/1.0 401"), "{answer}");
    });
}
