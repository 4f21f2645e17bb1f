//! The requests of crowds that use the HTTP API.

use bytes::Bytes;

use super::stream::Pieces;
use super::{ALL, Job, LEASE_SECONDS, Shared};

pub(super) fn request(shared: &Shared) -> Pieces {
    let key = shared.key();
    let bare = |line: String| framed(&line, "", Vec::new());
    match shared.crowd.job {
        Job::Idle | Job::Get => bare(format!("GET /get/{key}")),
        Job::Watch => bare(format!("GET /watch/{ALL}?prefix&prev")),
        Job::List => bare(format!("GET /get/{ALL}?prefix")),
        Job::Lease => bare(format!("POST /lease?ttl={LEASE_SECONDS}s")),
        Job::Overwrite | Job::Add => {
            framed(&format!("PUT /set/{key}"), "", vec![shared.value.clone()])
        }
        Job::Txn => {
            let put = r#"{"put":{"key":"k/job","value":"1"}}"#;
            let body = format!(r#"{{"then":[{{"get":{{"key":"{key}"}}}},{put}]}}"#);
            let header = format!("Idempotency-Key: {}\r\n", rand::random::<u64>());
            framed("POST /txn", &header, vec![body.into()])
        }
        Job::Export | Job::Backup => unreachable!("HTTP does not offer it"),
    }
}

pub(super) fn framed(line: &str, headers: &str, mut body: Pieces) -> Pieces {
    let length: usize = body.iter().map(Bytes::len).sum();
    let head =
        format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n{headers}\r\n");
    body.insert(0, head.into());
    body
}
