//! The blocking client. These tests have no runtime.

use std::time::Duration;

use kvd::client::Error;
use kvd::client::blocking::Kv;
use kvd_tests::{PATIENCE, client_options, eventually};

use super::{LONG, one_node};

#[test]
fn calls_block_from_several_threads() -> Result<(), Error> {
    let cluster = one_node();
    let kv = Kv::new(client_options(&cluster, PATIENCE))?;
    let (mut watch, mut mirror) = (kv.watch_prefix("n/"), kv.mirror("n/")?);
    assert!(mirror.next()?.is_empty());
    assert!(mirror.next_timeout(Duration::from_millis(10))?.is_none());
    assert!(watch.next_timeout(Duration::from_millis(10))?.is_none());
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| kv.increment("n/sum", 1).unwrap());
        }
    });
    let txn = kv.txn().if_value("n/sum", "4").put_json("n/list", &[1, 2]);
    assert!(txn.run()?.succeeded);
    assert_eq!(kv.get_json("n/list")?, Some(vec![1, 2]));
    let listed = kv.scan("n/").collect::<Result<Vec<_>, _>>()?;
    assert_eq!(listed.len(), 2);
    eventually("a current copy", || mirror.snapshot().iter().eq(&listed));
    let first = watch.next()?.into_iter().next().unwrap();
    assert_eq!(first.now.unwrap().text()?, "1");
    Ok(())
}

#[test]
fn lease_is_renewed_while_the_program_makes_no_call() -> Result<(), Error> {
    let cluster = one_node();
    let kv = Kv::new(client_options(&cluster, PATIENCE))?;
    let lease = kv.lease(Duration::from_secs(2))?;
    kv.put_leased("kept", "up", lease.id())?;
    drop(kv);
    cluster.kvctl_line("set unkept up --ttl 4s").ok();
    eventually("the end of a longer lease", || {
        cluster.kvctl_line("get unkept").text().is_empty()
    });
    cluster.kvctl_line("get kept").ok();
    lease.revoke()?;
    cluster.kvctl_line("get kept").expect_code(1);
    Ok(())
}

#[test]
fn program_that_ends_gives_up_its_leadership() -> Result<(), Error> {
    let cluster = one_node();
    let election = Kv::new(client_options(&cluster, PATIENCE))?.election("boss");
    let leadership = election.campaign("me", LONG)?;
    assert_eq!(election.observe().next()?.unwrap().text()?, "me");
    drop((election, leadership));
    eventually("nobody leads", || {
        cluster.kvctl_line("elect boss --show").text().is_empty()
    });
    Ok(())
}
