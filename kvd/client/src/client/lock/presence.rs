//! Notices when the key of a participant is gone.

use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::lock::Participant;
use kvd_api::protocol::Consistency;
use tokio::time::sleep;

use crate::client::pause::{PAUSE_MIN, Pause, is_final};
use crate::client::{Client, ClientError};

/// Returns when the key was deleted, or was taken out of its lease, or with an error that
/// repeating cannot mend.
pub(super) async fn until_gone(client: Client, own: Participant) -> Option<ClientError> {
    let mut seen = own.fence;
    let mut pause = Pause::new();
    loop {
        let range = KeyRange::Key(own.key.clone());
        let change = client.watch(range).from_revision(seen + 1).next().await;
        match &change {
            Ok(revision) if revision.changes.iter().any(|it| it.now.is_none()) => return None,
            Ok(_) => pause = Pause::new(),
            // The history may be gone, or the node may have too many watchers. A node that lags may
            // also lack a right that the client has, so the check decides.
            Err(ClientError::Refused(_) | ClientError::NotAuthorised { .. }) => pause.wait().await,
            Err(_) => {
                sleep(PAUSE_MIN).await;
                continue;
            }
        }
        match check(&client, &own, seen).await {
            Ok(Some(revision)) => seen = revision,
            Ok(None) => return None,
            Err(error) if is_final(&error) => return Some(error),
            Err(_) => pause.wait().await,
        }
    }
}

/// The newest revision, if the participant still exists. It did at the revision `seen`, so a read
/// is enough unless its key was written since.
async fn check(client: &Client, own: &Participant, seen: u64) -> Result<Option<u64>, ClientError> {
    let query = RangeQuery::key(own.key.clone());
    let read = client.read(query, Consistency::Linearizable).await?.result;
    match read.items.first() {
        None => Ok(None),
        Some(item) if item.mod_revision <= seen => Ok(Some(read.revision)),
        Some(_) => client.confirm(own).await,
    }
}
