//! Tests that the answers to many readers are bounded in their sum.

use std::io::Read as _;
use std::time::{Duration, Instant};

use kvd::kv::command::Op;
use kvd_core::budget::Budget;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{LeaderRequest, LeaderResponse, Method};
use kvd_tests::etcd_calls::metric;
use kvd_tests::{Background, Cluster, RawClient, eventually};

use super::MIB;
use super::crowd::{ALL, Api, Crowd, Crowds, Job, Pace};
use super::data::{Lot, assert_remedy_helps};
use super::rig::{Rig, with_groups};

/// The time in which a crowd connects, or its answers pile up. No condition can replace it,
/// because a node is free to refuse the crowd.
const A_WHILE: Duration = Duration::from_secs(3);

/// Writes at least this many bytes before the eyes of watchers, who stay until the result is dropped.
fn write_for(rig: &Rig, watchers: Crowd, bytes: usize) -> (Crowds, Lot) {
    let crowds = Crowds::prepare(rig);
    crowds.send(rig, watchers);
    rig.endure(A_WHILE);
    let mut lot = Lot::new("k/watched/", 4_000);
    lot.must_reach(rig, bytes);
    rig.endure(A_WHILE);
    (crowds, lot)
}

/// The bytes that wait in the send buffers of a TCP port. See proc_net(5).
fn unsent_bytes(port: u16) -> usize {
    let sockets = std::fs::read_to_string("/proc/net/tcp").expect("a table of sockets");
    let unsent = |line: &str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields[1].strip_suffix(&format!(":{port:04X}"))?;
        usize::from_str_radix(fields[4].split_once(':')?.0, 16).ok()
    };
    sockets.lines().filter_map(unsent).sum()
}

#[test]
fn slow_watchers_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let watchers = Crowd::new(700, Pace::Slow, Api::Http, Job::Watch);
        // One batch is enough. A debug build needs minutes to encode 5 MiB for 700 watchers.
        let (watchers, lot) = write_for(&rig, watchers, 1);
        drop(watchers);
        lot.assert_kept(&rig);
        assert_remedy_helps(&rig, ALL);
    });
}

#[test]
fn short_events_for_thousands_of_streams_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let crowds = Crowds::prepare(&rig);
        let watchers = Crowd {
            burst: 100,
            ..Crowd::new(60, Pace::Deaf, Api::Grpc, Job::Watch)
        };
        crowds.send(&rig, watchers);
        rig.endure(A_WHILE);
        for _ in 0..20 {
            let put = || rig.wait(rig.client.put("k/watched", vec![b'v'; 3_500]));
            rig.insist("a put", put);
        }
        rig.endure(A_WHILE);
        rig.assert_alive();
    });
}

#[test]
fn observers_of_a_leader_with_a_large_value_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let observe = async |client: &Client| {
            let name = "election".into();
            let request = futures_util::stream::iter([LeaderRequest { name }]);
            let opened = client.stream::<LeaderResponse>(Method::Observe, request);
            opened.await.expect("a stream")
        };
        let connect = || rig.wait(async { rig.cluster.etcd_client(0) });
        let crowd = connect();
        let _deaf = (0..100)
            .map(|_| rig.wait(observe(&crowd)))
            .collect::<Vec<_>>();
        let campaign = rig.client.put("election/1", vec![b'v'; 1_000_000]);
        rig.wait(campaign).expect("a put");
        rig.endure(A_WHILE);

        let leader = rig.insist("the leader", || {
            let client = connect();
            rig.wait(async { observe(&client).await.message().await })
        });
        assert_eq!(leader.unwrap().kv.unwrap().value.len(), 1_000_000);
    });
}

#[test]
fn many_readers_of_a_large_value_do_not_get_the_node_killed() {
    with_groups(|| {
        let rig = Rig::single(64);
        let crowds = Crowds::prepare(&rig);
        let readers = Crowd {
            has_large_values: true,
            burst: 4,
            ..Crowd::new(150, Pace::Fast, Api::Native, Job::Get)
        };
        crowds.send(&rig, readers);
        rig.endure(A_WHILE);
        rig.until("reading", || match crowds.received_mib() {
            mib @ ..2 => Err(format!("only {mib} MiB")),
            _ => Ok(()),
        });
        rig.kvctl("status");
        rig.assert_alive();
    });
}

#[test]
fn slow_readers_of_one_value_leave_room_for_other_answers() {
    with_groups(|| {
        let rig = Rig::single(256);
        let crowds = Crowds::prepare(&rig);
        let readers = Crowd {
            has_large_values: true,
            ..Crowd::new(90, Pace::Slow, Api::Grpc, Job::Get)
        };
        crowds.send(&rig, readers);
        eventually("all to read", || crowds.received_mib() >= 6);
        let charged = metric(&rig.cluster, "kvd_memory_clients_bytes") as usize / MIB;
        assert!((4..10).contains(&charged), "{charged} MiB");
    });
}

/// Lets the answers of a crowd pile up until at least this much is charged, and the charge stops
/// growing. Returns the largest charge.
fn pile_up(rig: &Rig, crowd: Crowd, least_mib: usize) -> usize {
    let crowds = Crowds::prepare(rig);
    Lot::new("k/ballast/", 4_000).must_reach(rig, 30 * MIB);
    crowds.send(rig, crowd);
    let mut largest_mib = 0;
    let mut has_grown = Instant::now();
    rig.until("the charge to settle", || {
        let charged_mib = metric(&rig.cluster, "kvd_memory_clients_bytes") as usize / MIB;
        if charged_mib > largest_mib {
            largest_mib = charged_mib;
            has_grown = Instant::now();
        }
        let has_settled = largest_mib >= least_mib && has_grown.elapsed() > A_WHILE;
        has_settled.then_some(()).ok_or(largest_mib)
    });
    rig.kvctl("status");
    largest_mib
}

#[test]
fn unread_results_of_transactions_stay_within_the_account() {
    let writers = Crowd {
        has_large_values: true,
        burst: 16,
        ..Crowd::new(64, Pace::Slow, Api::Http, Job::Txn)
    };
    with_groups(|| {
        let rig = Rig::single(128);
        pile_up(&rig, writers, 30);
        // Above this mark all writers wait, and the node ends clients to get below it.
        let exhausted_mib = Budget((rig.mib * MIB) as u64).exhausted_bytes() as usize / MIB;
        let peak_mib = rig.peaks_mib()[0];
        assert!(peak_mib < exhausted_mib, "{peak_mib} MiB");
    });
}

#[test]
fn unread_pieces_of_backups_stay_within_the_account() {
    let readers = Crowd {
        burst: 250,
        ..Crowd::new(4, Pace::Deaf, Api::Native, Job::Backup)
    };
    with_groups(|| {
        // A node with less memory would hide a fault, because it would end these readers.
        let rig = Rig::single(256);
        // Each reader has about 4 MiB on its connection, and 4 MiB that wait. A backup has 30 MiB.
        let charged_mib = pile_up(&rig, readers, 16);
        assert!(charged_mib < 48, "{charged_mib} MiB");
        // Pieces that are not charged would show only here.
        let peak_mib = rig.peaks_mib()[0];
        assert!(peak_mib < rig.mib / 2, "{peak_mib} MiB");
    });
}

#[test]
fn slow_backup_gets_no_put_refused() {
    const VALUE_BYTES: usize = 32_000;
    with_groups(|| {
        // A snapshot would keep old values too.
        let builder = Cluster::builder()
            .nodes(1)
            .set("snapshot", "every_bytes", "1GiB");
        let rig = Rig::start(256, builder);
        let mut lot = Lot::new("k/kept/", VALUE_BYTES);
        lot.fill(&rig);
        let (mut unread, output) = std::io::pipe().unwrap();
        let save = rig.cluster.kvctl_command(&["backup", "save", "--stdout"]);
        let mut backup = Background::with_output(save, output);
        unread.read_exact(&mut [0]).unwrap();
        let mut writer = RawClient::connect(&rig.cluster.nodes[0]);
        for number in 0..lot.keys {
            let (key, value) = (lot.key(number), vec![b'v'; VALUE_BYTES].into());
            writer.write(Op::Put {
                key,
                value,
                want_previous: false,
            });
            assert_eq!(writer.refusal(), None, "put {number}");
        }
        std::io::copy(&mut unread, &mut std::io::sink()).unwrap();
        assert_eq!(backup.end(), Some(7), "both copies of the data cannot fit");
    });
}

/// Version 1 of control groups does not count these buffers, so the test adds them itself.
#[test]
fn unread_answers_in_the_kernel_stay_within_the_budget() {
    with_groups(|| {
        // Buffers grow to this size on a fast link. The setting ends with the test's network.
        std::fs::write("/proc/sys/net/ipv4/tcp_wmem", "4096 4194304 4194304").unwrap();
        for api in [Api::Gateway, Api::Http] {
            let rig = Rig::single(64);
            let (_watchers, lot) =
                write_for(&rig, Crowd::new(20, Pace::Deaf, api, Job::Watch), 5 * MIB);
            lot.assert_kept(&rig);
            let node = &rig.cluster.nodes[0];
            let kernel = (unsent_bytes(node.etcd().port()) + unsent_bytes(node.http.port())) / MIB;
            let own = node.memory_bytes() as usize / MIB;
            assert!(
                own + kernel < rig.mib,
                "{api:?}: {own} MiB, and {kernel} MiB in the kernel"
            );
        }
    });
}

/// The connections leave the least room for answers. Lists wait for it in the queue of the account,
/// and watchers in the driver, as the read does.
#[test]
fn large_read_gets_its_turn_among_lists_and_watchers() {
    with_groups(|| {
        let rig = Rig::single(128);
        let crowds = Crowds::prepare(&rig);
        let mut lot = Lot::new("k/kept/", MIB);
        lot.must_reach(&rig, 28 * MIB);
        let lists = Crowd {
            burst: 15,
            ..Crowd::new(256, Pace::Slow, Api::Grpc, Job::List)
        };
        let watchers = Crowd::new(1_024, Pace::Fast, Api::Http, Job::Watch);
        let writers = Crowd {
            has_large_values: true,
            ..Crowd::new(8, Pace::Fast, Api::Grpc, Job::Overwrite)
        };
        for crowd in [lists, watchers, writers] {
            crowds.send(&rig, crowd);
        }
        for _ in 0..4 {
            rig.endure(A_WHILE);
            let found = rig.wait(rig.client.get(lot.key(0))).expect("an answer");
            assert_eq!(found.map(|item| item.value.len()), Some(MIB));
        }
    });
}
