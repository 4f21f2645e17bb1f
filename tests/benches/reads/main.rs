//! Measures long reads and watches beside etcd: `cargo bench -p kvd-tests --bench reads [-- SCALE [GROUP...]]`
//!
//! Each group of rows gets a new node of kvd and a new etcd. A figure is the processor time of the
//! server for one job. `SCALE` multiplies all sizes.

mod lists;
mod watches;

use std::net::SocketAddr;
use std::time::Duration;

use kvd_etcd_proto::client::Client;
use kvd_tests::{
    Cluster, EtcdAccess, RealEtcd, bench_arguments, etcd_client, machine_facts, open_runtime,
};

const GROUPS: [&str; 10] = [
    "delete", "revoke", "ranges", "past", "deleted", "newer", "sort", "history", "resume", "export",
];

/// A server, and what it has needed for each job.
struct Server<'a> {
    client: Client,
    pid: u32,
    /// `None` for etcd.
    kvd: Option<&'a Cluster>,
    address: SocketAddr,
    scale: usize,
    rows: Vec<(&'static str, Duration)>,
}

impl Server<'_> {
    /// Does a job several times, and notes the mean. The job gets the number of its round.
    async fn measure(
        &mut self,
        name: &'static str,
        rounds: u32,
        mut job: impl AsyncFnMut(&Client, i64),
    ) {
        let before = self.processor_time();
        for round in 0..rounds {
            job(&self.client, round.into()).await;
        }
        self.rows
            .push((name, (self.processor_time() - before) / rounds));
    }

    /// The time of all threads that exist.
    fn processor_time(&self) -> Duration {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid)).expect("it runs");
        let files = threads
            .flatten()
            .flat_map(|thread| std::fs::read_to_string(thread.path().join("schedstat")));
        let first_number = |text: String| text.split(' ').next()?.parse().ok();
        files
            .filter_map(first_number)
            .map(Duration::from_nanos)
            .sum()
    }

    async fn run(mut self, group: &str) -> Vec<(&'static str, Duration)> {
        match group {
            "delete" => watches::beside_delete(&mut self).await,
            "revoke" => watches::beside_revoke(&mut self).await,
            "ranges" => watches::put_beside_ranges(&mut self).await,
            "past" => lists::far_past(&mut self).await,
            "deleted" => lists::deleted(&mut self).await,
            "newer" => lists::many_beside_newer_keys(&mut self).await,
            "sort" => lists::sorts(&mut self).await,
            "history" => lists::history(&mut self).await,
            _ => panic!("the groups are {GROUPS:?}"),
        }
        self.rows
    }
}

fn main() {
    let words = bench_arguments();
    let scale = words
        .first()
        .map_or(1, |text| text.parse().expect("a scale"));
    let mut groups: Vec<&str> = words.iter().skip(1).map(String::as_str).collect();
    if groups.is_empty() {
        groups.extend(GROUPS);
    }
    print!("{}", machine_facts());
    println!("| row | kvd, ms | etcd, ms | kvd / etcd |\n|---|---|---|---|");
    for group in groups {
        match group {
            "resume" => open_runtime().block_on(watches::resume(scale)),
            "export" => open_runtime().block_on(lists::export(scale)),
            _ => open_runtime().block_on(compare(group, scale)),
        }
    }
}

async fn compare(group: &str, scale: usize) {
    let builder = Cluster::builder()
        .as_shipped()
        .nodes(1)
        .etcd(EtcdAccess::Plain);
    let cluster = builder.set("limits", "watchers", 100_000).build();
    let etcd = RealEtcd::start_with(&["--unsafe-no-fsync=false"]);
    let node = &cluster.nodes[0];
    let ours = Server {
        client: cluster.etcd_client(0),
        pid: node.pid().expect("it runs"),
        kvd: Some(&cluster),
        address: node.http,
        scale,
        rows: Vec::new(),
    };
    let theirs = Server {
        client: etcd_client(&etcd.url(), None),
        pid: etcd.pid(),
        kvd: None,
        address: etcd.address,
        scale,
        rows: Vec::new(),
    };
    for ((name, ours), (_, theirs)) in ours
        .run(group)
        .await
        .into_iter()
        .zip(theirs.run(group).await)
    {
        let [ours, theirs] = [ours, theirs].map(|time| time.as_secs_f64() * 1e3);
        println!(
            "| {name} | {ours:.2} | {theirs:.2} | {:.2} |",
            ours / theirs
        );
    }
}
