//! Sends a request to etcd and to any node of kvd, and compares the answers.

use std::net::SocketAddr;

use kvd_etcd_proto::{LeaseId, RangeRequest};
use serde_json::{Value, json};

use super::differences::{Answers, instead_for_etcd, only_for_kvd};
use super::generator::{FLEETING_LEASES, Generator};
use super::report::Report;
use super::request::{Request, number};
use super::server::{Server, Way};

/// The servers are not in the same state, so that further answers would tell nothing.
pub(super) struct Diverged;

pub(super) struct Pair<'a> {
    pub(super) etcd: Server,
    pub(super) kvd: Vec<Server>,
    /// For each node, whether it has shown that it has the last write.
    is_current: Vec<bool>,
    pub(super) generator: Generator,
    pub(super) report: &'a mut Report,
}

impl<'a> Pair<'a> {
    pub(super) fn new(
        etcd: SocketAddr,
        kvd: &[SocketAddr],
        generator: Generator,
        report: &'a mut Report,
    ) -> Pair<'a> {
        Pair {
            etcd: Server::new(etcd),
            kvd: kvd.iter().copied().map(Server::new).collect(),
            is_current: vec![false; kvd.len()],
            generator,
            report,
        }
    }

    pub(super) async fn send(&mut self, request: &Request) -> Result<(), Diverged> {
        let way = if self.generator.chance(0.1) {
            Way::Gateway
        } else {
            Way::Grpc
        };
        self.send_over(way, request).await
    }

    pub(super) async fn send_over(&mut self, way: Way, request: &Request) -> Result<(), Diverged> {
        let node = self.generator.below(self.kvd.len());
        if let Some((difference, error)) = only_for_kvd(request) {
            let expected = json!({"code": error.code() as i32, "message": error.text()});
            let mut answers = Answers::new(expected, self.kvd[node].ask(Way::Grpc, request).await);
            answers.removed.push(difference);
            return self.judge(request, Way::Grpc, &answers).await;
        }
        let answers = self.ask(node, way, request).await;
        self.generator.observe(request, &answers.etcd);
        self.report.count_request(request, way, &answers.etcd);
        self.judge(request, way, &answers).await
    }

    /// Makes a node apply the last write, which may have gone through another one.
    pub(super) async fn catch_up(&mut self, node: usize) {
        if !std::mem::replace(&mut self.is_current[node], true) {
            let range = RangeRequest {
                key: "any".into(),
                ..RangeRequest::default()
            };
            let answer = self.kvd[node].ask(Way::Grpc, &Request::Range(range)).await;
            assert!(answer["header"].is_object(), "{answer}");
        }
    }

    async fn ask(&mut self, node: usize, way: Way, request: &Request) -> Answers {
        if request.may_lag() {
            self.catch_up(node).await;
        }
        let servers = [&self.etcd, &self.kvd[node]];
        let (difference, instead) = instead_for_etcd(request).unzip();
        let (etcd, kvd) = tokio::join!(
            servers[0].ask(way, instead.as_ref().unwrap_or(request)),
            servers[1].ask(way, request)
        );
        if matches!(request, Request::Grant(grant) if FLEETING_LEASES.contains(&grant.id)) {
            tokio::join!(end_lease(servers[0], &etcd), end_lease(servers[1], &kvd));
        }
        if request.may_write() && kvd["header"].is_object() {
            self.is_current.fill(false);
            self.is_current[node] = true;
        }
        let mut answers = Answers::new(etcd, kvd);
        answers.removed.extend(difference);
        answers.reconcile(request);
        answers
    }

    async fn judge(
        &mut self,
        request: &Request,
        way: Way,
        answers: &Answers,
    ) -> Result<(), Diverged> {
        let what = format!("{} over {way:?}", request.route());
        let (revision, compacted) = (self.generator.revision, self.generator.compacted);
        let describe = || {
            let json = request.json();
            let json = String::from_utf8_lossy(&json);
            format!("{json} (revision {revision}, compacted {compacted})")
        };
        let are_equal = self.report.compare(&what, describe, answers);
        if are_equal || !request.may_write() || self.have_equal_states().await {
            Ok(())
        } else {
            Err(Diverged)
        }
    }

    async fn have_equal_states(&mut self) -> bool {
        let everything = Request::Range(RangeRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            ..RangeRequest::default()
        });
        let keys = self.ask(0, Way::Grpc, &everything).await;
        let leases = self.ask(0, Way::Grpc, &Request::Leases).await;
        keys.etcd == keys.kvd && leases.etcd == leases.kvd
    }
}

/// The answer is not compared, because the lease may have expired.
async fn end_lease(server: &Server, granted: &Value) {
    let id = number(&granted["ID"]);
    if id != 0 {
        server
            .ask(Way::Grpc, &Request::Revoke(LeaseId { id }))
            .await;
    }
}
