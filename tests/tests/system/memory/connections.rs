//! Tests that a node serves connections until its memory is full, and tells dismissed clients why.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use kvd_api::command::KeyRange;
use kvd_api::history::{Position, WatchQuery};
use kvd_api::protocol::Request;
use kvd_etcd_proto::client::tonic::Code;
use kvd_tests::etcd_calls::{Watching, metric};
use kvd_tests::{PATIENCE, RawClient, eventually};
use test_tier::{long, skip};

use super::MIB;
use super::crowd::{Api, Crowd, Crowds, Job, Pace};
use super::data::Lot;
use super::rig::{Rig, with_groups};
use crate::etcd::tools::build_with_go;

pub(super) const TURNED_AWAY: &str = "kvd_clients_turned_away_total";
const REASON: &str = "connections for the memory budget";

/// A scenario of `tests/go` with this many clients of the first node, over TLS.
pub(super) fn go_clients(program: &Path, rig: &Rig, scenario: &str, clients: usize) -> Command {
    let (address, files) = (rig.cluster.nodes[0].etcd(), rig.cluster.etcd_files());
    let mut command = Command::new(program);
    command.arg(format!("--scenario={scenario}"));
    command.arg(format!("--clients={clients}"));
    command.arg(format!("--endpoints=https://{address}"));
    command.arg("--cacert").arg(files.ca);
    command.arg("--cert").arg(files.cert);
    command.arg("--key").arg(files.key);
    command
}

#[test]
fn idle_go_clients_are_all_served() {
    let program = match build_with_go("go-client-newest") {
        Ok(program) => program,
        Err(missing) => return skip(&missing),
    };
    // 530 MiB of values are 90 % of the limit for the data.
    let cases = [(256, 0, 2_000), (1_024, 0, 10_000), (1_024, 530, 2_000)];
    with_groups(|| {
        for &(mib, data_mib, clients) in &cases[..if long() { 3 } else { 1 }] {
            let rig = Rig::single(mib);
            Lot::new("data/", 4_000).must_reach(&rig, data_mib * MIB);
            let ran = go_clients(&program, &rig, "idle", clients).status();
            assert!(ran.unwrap().success());
            println!("{clients} clients: {:?} of {mib} MiB", rig.peaks_mib());
            assert_eq!(metric(&rig.cluster, TURNED_AWAY), 0);
            assert!(!rig.cluster.nodes[0].log().contains("memory is short"));
        }
    });
}

#[test]
fn watcher_without_room_learns_why_in_each_api_and_health_reports_it() {
    with_groups(|| {
        let rig = Rig::single(64);
        let (node, crowds) = (&rig.cluster.nodes[0], Crowds::prepare(&rig));
        crowds.send(&rig, Crowd::new(1_200, Pace::Fast, Api::Grpc, Job::Watch));
        let health = || rig.cluster.kvctl_line("health -o json").text();
        eventually("the warning", || health().contains("it turns clients away"));
        assert!(metric(&rig.cluster, TURNED_AWAY) > 0);

        // A watcher that finds room after all stays, so each one has several attempts.
        let attempt = PATIENCE / 10;
        let status = rig.insist("a watch of the etcd API", || {
            rig.wait(async {
                let mut watching = Watching::open(&rig.cluster.etcd_client(0)).await;
                tokio::time::timeout(attempt, watching.answers.message()).await
            })
        });
        let status = status.unwrap_err();
        assert_eq!(status.code(), Code::Unavailable);
        assert!(status.message().contains(REASON), "{status}");

        let told = |text: String| text.contains(REASON).then_some(()).ok_or(text);
        rig.insist("a watch over HTTP", || {
            let connect = |_| TcpStream::connect(node.http).unwrap();
            let (mut watch, mut text) = (connect(0), String::new());
            watch.set_read_timeout(Some(attempt)).unwrap();
            watch.write_all(b"GET /watch/k HTTP/1.0\r\n\r\n").unwrap();
            let _later = (0..40).map(connect).collect::<Vec<_>>();
            watch
                .read_to_string(&mut text)
                .map_err(|it| it.to_string())?;
            told(text)
        });
        rig.insist("a watch of kvd's protocol", || {
            let mut watch = RawClient::connect(node);
            watch.send(Request::Watch {
                query: WatchQuery::new(KeyRange::Key("k".into()), Position::at(1)),
                timeout_ms: attempt.as_millis() as u32,
            });
            let _later = (0..40)
                .map(|_| RawClient::connect(node))
                .collect::<Vec<_>>();
            told(format!("{:?}", watch.refusal()))
        });
        drop(crowds);
        eventually("the end of the warning", || {
            !health().contains("clients away")
        });
    });
}
