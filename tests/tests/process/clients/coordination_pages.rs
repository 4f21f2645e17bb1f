//! Runs every example in the guides to keys, watches, undoing, leases, locks and transactions twice.

use std::process::Command;
use std::time::Duration;

use kvd::client::{Error, Kv};
use kvd_tests::{
    Cluster, PATIENCE, client_options, code_blocks, http_request, open_runtime, run_command,
};

const PAGES: [&str; 5] = [
    "guides/undo.md",
    "guides/keys.md",
    "guides/watches.md",
    "guides/locks.md",
    "guides/transactions.md",
];

/// One shell runs all commands of a page, because some of them set variables.
#[test]
#[ignore = "slow"]
fn commands_succeed_twice() {
    for page in PAGES {
        let cluster = Cluster::start();
        let programs = cluster.programs.kvctl.parent().expect("a directory");
        let path = std::env::var("PATH").expect("a path");
        let script = code_blocks(page, "sh").concat();
        assert!(script.contains("kvctl"), "no commands on {page}");
        let mut shell = Command::new("sh");
        let environment = cluster.kvctl_command(&[]);
        let variables = environment.get_envs();
        shell.envs(variables.filter_map(|(name, value)| Some((name, value?))));
        shell.env("PATH", format!("{}:{path}", programs.display()));
        shell.args(["-exc", &script.repeat(2)]);
        println!("{}", run_command(shell, b"").ok());
    }
}

#[test]
fn transaction_over_http_takes_each_branch_once() {
    let blocks = code_blocks("guides/transactions.md", "text");
    let bodies = blocks
        .iter()
        .filter_map(|it| it.strip_prefix("curl ")?.split('\'').nth(1));
    let [body] = bodies.collect::<Vec<_>>()[..] else {
        panic!("the page has one request: {blocks:?}");
    };
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set stock/1 free").ok();
    for code in [200, 409] {
        let answer = http_request(cluster.nodes[0].http, "POST", "/txn", &[], body.as_bytes());
        assert_eq!(answer.expect("it runs").code, code);
    }
}

async fn lock_example(kv: &Kv) -> Result<(), Error> {
    let ttl = Duration::from_secs(10);
    let lock = kv.lock("jobs/backup", "host7", ttl).await?;
    let write = kv.txn().if_held(lock.fence()).put("backup/last", "today");
    write.run().await?;
    lock.release().await?;
    Ok(())
}

async fn election_example(kv: &Kv) -> Result<(), Error> {
    let election = kv.election("scheduler");
    let leadership = election.campaign("host7", Duration::from_secs(10)).await?;
    let mut leaders = election.observe();
    if let Some(leader) = leaders.next().await? {
        println!("{} leads", leader.text()?);
    }
    leadership.release().await?;
    Ok(())
}

async fn lease_example(kv: &Kv) -> Result<(), Error> {
    let lease = kv.lease(Duration::from_secs(10)).await?;
    kv.put_leased("hosts/host7", "up", lease.id()).await?;
    lease.revoke().await?;
    Ok(())
}

async fn transaction_example(kv: &Kv) -> Result<bool, Error> {
    let moved = kv
        .txn()
        .if_value("stock/1", "free")
        .put("stock/1", "sold")
        .put("orders/7", "stock/1")
        .run()
        .await?;
    Ok(moved.succeeded)
}

async fn one_key_example(kv: &Kv) -> Result<(), Error> {
    let is_first = kv.put_if_absent("seats/1", "free").await?;
    let is_mine = kv.compare_and_swap("seats/1", "free", "Ann").await?;
    let visits = kv.increment("visits", 1).await?;
    assert_eq!([is_first, is_mine], [visits == 1; 2]);
    Ok(())
}

async fn watch_example(kv: &Kv) -> Result<(), Error> {
    let mut watch = kv.watch_prefix("jobs/");
    kv.put("jobs/1", "new").await?;
    for change in watch.next().await? {
        match change.now {
            Some(job) => println!("{} is {}", job.key_text()?, job.text()?),
            None => println!("{} is gone", change.key.escape_ascii()),
        }
    }
    Ok(())
}

async fn mirror_example(kv: &Kv) -> Result<(), Error> {
    let mut jobs = kv.mirror("jobs/").await?;
    for job in &jobs.next().await? {
        println!("{} is {}", job.key_text()?, job.text()?);
    }
    Ok(())
}

#[test]
fn programs_succeed_twice() {
    let without_spaces = |text: &str| text.split_whitespace().collect::<String>();
    let own = without_spaces(include_str!("coordination_pages.rs"));
    for block in PAGES.iter().flat_map(|page| code_blocks(page, "rust")) {
        assert!(own.contains(&without_spaces(&block)), "not run: {block}");
    }
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("set stock/1 free").ok();
    open_runtime().block_on(async {
        let kv = Kv::new(client_options(&cluster, PATIENCE)).unwrap();
        for is_first in [true, false] {
            let run = async {
                lock_example(&kv).await?;
                election_example(&kv).await?;
                lease_example(&kv).await?;
                watch_example(&kv).await?;
                mirror_example(&kv).await?;
                one_key_example(&kv).await?;
                transaction_example(&kv).await
            };
            let moved = tokio::time::timeout(PATIENCE, run).await.unwrap();
            assert_eq!(moved.unwrap(), is_first);
        }
    });
}
