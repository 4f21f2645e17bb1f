//! Sends the same random requests to a real etcd and to kvd, and compares the answers.
//!
//! [`differences`] lists all that may differ. `KVD_TEST_SEED` repeats a run.

mod differences;
mod generator;
mod pair;
mod report;
mod request;
mod server;
mod transactions;
mod watch_stream;
mod watches;

use kvd_tests::{Cluster, EtcdAccess, RealEtcd, open_runtime, seeded_rng};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use test_tier::{long, skip};

use generator::Generator;
use pair::{Diverged, Pair};
use report::Report;
use server::Way;
use watches::Watches;

/// Number of requests between two comparisons of the watchers. Each waits up to 100 ms for etcd.
const PERIOD: usize = 150;

/// After a write with two outcomes the run goes on with new servers, to find other faults too.
const MAX_STARTS: usize = 4;

#[test]
fn random_requests_get_the_answers_of_etcd() {
    if let Err(missing) = crate::need_etcd() {
        return skip(&missing);
    }
    // A lane mostly waits, so several of them run side by side.
    let (lanes, requests) = if long() { (4, 50_000) } else { (1, 5_000) };
    let mut rng = seeded_rng();
    let mut report = Report::default();
    std::thread::scope(|scope| {
        let seeds = (0..lanes).map(|_| rng.random());
        let threads = seeds
            .map(|seed| scope.spawn(move || lane(seed, requests)))
            .collect::<Vec<_>>();
        for thread in threads {
            report.add(thread.join().expect("a lane ends"));
        }
    });
    println!("{report}");
    report.assert_no_mismatch();
    assert!(report.compared >= lanes * requests);
    report.assert_coverage();
}

fn lane(seed: u64, requests: usize) -> Report {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut report = Report::default();
    for _ in 0..MAX_STARTS {
        let etcd = RealEtcd::start();
        let kvd = Cluster::builder().etcd(EtcdAccess::Plain).build();
        let nodes = kvd.nodes.iter().map(|node| node.etcd()).collect::<Vec<_>>();
        let generator = Generator::new(rng.random());
        let outcome = open_runtime().block_on(async {
            let mut pair = Pair::new(etcd.address, &nodes, generator, &mut report);
            compare(&mut pair, requests).await
        });
        if outcome.is_ok() {
            break;
        }
    }
    report
}

/// Goes on until the report has this number of requests.
async fn compare(pair: &mut Pair<'_>, requests: usize) -> Result<(), Diverged> {
    let mut watches = Watches::open(pair);
    while pair.report.compared < requests / 2 {
        period(pair, &mut watches).await?;
    }
    for request in generator::large_requests() {
        for way in [Way::Grpc, Way::Gateway] {
            pair.send_over(way, &request).await?;
        }
    }
    loop {
        period(pair, &mut watches).await?;
        if pair.report.compared >= requests {
            return Ok(());
        }
    }
}

async fn period(pair: &mut Pair<'_>, watches: &mut Watches) -> Result<(), Diverged> {
    for _ in 0..PERIOD {
        if pair.generator.chance(0.07) {
            watches.create_one(pair).await?;
        } else {
            let request = pair.generator.request();
            pair.send(&request).await?;
        }
    }
    watches.settle(pair).await?;
    // Earlier, a compaction would race with the delivery of events.
    if pair.generator.chance(0.7) {
        let compaction = pair.generator.compaction();
        pair.send(&compaction).await?;
    }
    Ok(())
}
