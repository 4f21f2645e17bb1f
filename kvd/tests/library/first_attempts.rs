//! What a programmer writes first compiles and works.

use std::fmt::Debug;

use kvd::Node;
use kvd::bootstrap::load_admin;
use kvd::client::{ClientOptions, Entries, Error, Lock, Mirror, Observer, Watch, blocking};

use super::support::{Cluster, Count, Counter, PATIENCE};

#[test]
fn handles_fit_into_the_shared_state_of_a_program() {
    fn shared<T: Debug + Send + Sync>() {}
    shared::<(Node, Watch, Observer, Mirror, Lock, Entries)>();
}

#[test]
fn blocking_client_reaches_a_machine() -> Result<(), Error> {
    let cluster = Cluster::start(1);
    let kv = blocking::Kv::new(ClientOptions {
        endpoints: vec![cluster.nodes[0].as_ref().unwrap().address().to_string()],
        credentials: Some(load_admin(&cluster.dir().join("keys")).unwrap()),
        timeout: PATIENCE,
        ..ClientOptions::default()
    })?;
    let counter = kv.client().machine::<Counter>();
    assert_eq!(kv.block_on(counter.submit(&Count::One)), Ok(1));
    Ok(())
}

#[tokio::test]
async fn keys_are_listed_beyond_one_page_and_tested_for_their_lease() -> Result<(), Error> {
    let cluster = Cluster::start(1);
    let kv = cluster.client(0).kv();
    assert_eq!(kv.last_key("job/").await?, None);
    let keys: Vec<_> = (0..1_100).map(|it| format!("job/{it:04}")).collect();
    for some in keys.chunks(100) {
        let puts = some.iter().fold(kv.txn(), |txn, key| txn.put(key, "v"));
        puts.run().await?;
    }
    let lock = kv.lock("lock", "me", PATIENCE).await?;
    assert_eq!(kv.keys("job/").await?, keys);
    assert_eq!(kv.last_key("job/").await?.unwrap(), "job/1099");
    assert!(kv.has_lease(lock.key(), lock.lease()).await?);
    assert!(!kv.has_lease("job/0000", lock.lease()).await?);
    Ok(lock.release().await?)
}
