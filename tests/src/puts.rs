//! A fixed number of puts, for tests that count what they cost.

use bytes::Bytes;
use kvd::client::Client;
use tokio::task::JoinSet;

use crate::{Cluster, PATIENCE, client_options, open_runtime};

/// Puts `in_flight` times `each` new keys below a prefix, with values of 256 bytes, through one
/// client of the leader.
///
/// # Panics
/// A put fails.
pub fn put_new_keys(cluster: &Cluster, prefix: &str, in_flight: u64, each: u64) {
    let value = Bytes::from(vec![7; 256]);
    let mut options = client_options(cluster, PATIENCE);
    options.prefer_leader = true;
    open_runtime().block_on(async {
        let client = Client::new(options);
        let mut writers = JoinSet::new();
        for writer in 0..in_flight {
            let (client, value, prefix) = (client.clone(), value.clone(), prefix.to_owned());
            writers.spawn(async move {
                for number in 0..each {
                    let key = format!("{prefix}/{writer}/{number}");
                    client.put(key, value.clone()).await.expect("a put");
                }
            });
        }
        writers.join_all().await;
    });
}
