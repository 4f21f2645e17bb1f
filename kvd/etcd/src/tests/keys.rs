//! Tests reads and writes.

use kvd_etcd_proto::{
    HeaderResponse, LeaseId, Method, PutRequest, RangeRequest, RangeResponse, RangeStreamResponse,
    RequestOp, SortOrder, TxnRequest, TxnResponse, json,
};

use super::calls::*;
use super::served::with_server;

#[test]
fn put_without_options_takes_the_key_from_its_lease() {
    with_server(async |server| {
        let client = server.client();
        let lease = grant(&client).await;
        let leased = PutRequest {
            lease,
            ..put_of("a", "old")
        };
        let created = try_put(&client, leased).await.unwrap();
        assert_eq!(put(&client, "a", "new").await, created + 1);
        let revoked = client.call::<HeaderResponse>(Method::LeaseRevoke, LeaseId { id: lease });
        revoked.await.unwrap();
        let found = &range(&client, prefixed("a")).await.kvs[0];
        let facts = (found.create_revision, found.version, found.lease);
        assert_eq!(facts, (created, 2, 0));
    });
}

/// The lists are too long for one slice, on several levels of the answer.
#[test]
fn long_lists_are_the_same_in_every_form_of_answer() {
    with_server(async |server| {
        let client = server.client();
        fill(&client, "k", 6_000, vec![7; 100].into()).await;
        let whole = range(&client, prefixed("k")).await;
        assert_eq!(
            (whole.kvs.len(), whole.count, whole.more),
            (6_000, 6_000, false)
        );

        let mut parts = client
            .stream(
                Method::RangeStream,
                futures_util::stream::iter([prefixed("k")]),
            )
            .await
            .unwrap();
        let (mut joined, mut count) = (RangeResponse::default(), 0);
        while let Some(RangeStreamResponse { range_response }) = parts.message().await.unwrap() {
            assert_eq!(joined.header, None);
            let part = range_response.unwrap();
            joined = RangeResponse {
                kvs: [joined.kvs, part.kvs].concat(),
                ..part
            };
            count += 1;
        }
        assert!(count > 1 && joined == whole);

        let read = |order: SortOrder| RequestOp {
            request_range: Some(
                RangeRequest {
                    sort_order: order as i32,
                    ..prefixed("k")
                }
                .into(),
            ),
            ..RequestOp::default()
        };
        let of = |success| TxnRequest {
            success,
            ..TxnRequest::default()
        };
        let inner = RequestOp {
            request_txn: Some(of(vec![read(SortOrder::Descend)]).into()),
            ..RequestOp::default()
        };
        let txn = of(vec![read(SortOrder::None), inner]);
        let body = json::encode(&txn);
        let http = server.http("POST", "/v3/kv/txn", &[], &body).await;
        let answer: TxnResponse = client.call(Method::Txn, txn).await.unwrap();
        assert!(json::decode(http.body().as_bytes()) == Ok(answer.clone()));
        let kvs = |txn: &TxnResponse| txn.responses[0].response_range.clone().unwrap().kvs;
        let mut descending = kvs(answer.responses[1].response_txn.as_ref().unwrap());
        descending.reverse();
        assert!(kvs(&answer) == whole.kvs && descending == whole.kvs);
    });
}
