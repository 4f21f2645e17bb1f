//! Tests the everyday client and its blocking form against real nodes.

mod blocking;
mod coordination;
mod keys;
mod mirror;

use std::time::Duration;

use kvd::client::{Error, Kv};
use kvd_tests::{Cluster, PATIENCE, client_options, open_runtime};

/// No test waits for a lease with this time to live, so only a revocation ends it.
const LONG: Duration = Duration::from_secs(3600);

/// More keys than two answers hold.
const MANY: usize = 2100;

fn one_node() -> Cluster {
    Cluster::builder().nodes(1).build()
}

/// Runs a test with a client. Its tasks stand still while the test runs `kvctl`.
fn run(mut cluster: Cluster, test: impl AsyncFnOnce(&mut Cluster, Kv) -> Result<(), Error>) {
    open_runtime().block_on(async {
        let kv = Kv::new(client_options(&cluster, PATIENCE)).expect("valid options");
        let ended = tokio::time::timeout(PATIENCE * 2, test(&mut cluster, kv)).await;
        ended.expect("the test ends").expect("its calls succeed");
    });
}

/// Writes [`MANY`] keys below `many/`.
async fn fill(kv: &Kv) -> Result<(), Error> {
    for first in (0..MANY).step_by(100) {
        let keys = (first..first + 100).map(|number| format!("many/{number:04}"));
        keys.fold(kv.txn(), |txn, key| txn.put(key, "old"))
            .run()
            .await?;
    }
    Ok(())
}

/// What a program prints when `main` returns this error.
fn printed(error: impl Into<Box<dyn std::error::Error>>) -> String {
    format!("{:?}", error.into())
}
