//! Changes the authorities in `ca.pem`: on request, and as the table of rights says.
//!
//! Each change needs the signature of an authority that the node trusts at that moment. It is
//! checked against the files, because the next start reads those.

use std::path::Path;

use kvd_api::control::TrustChange;
use kvd_api::protocol::Response;
use kvd_api::rights::Stamp;
use kvd_client::durable_file;
use raft_net::{Access, Credentials, TrustError};

use super::{Keeper, failed, file_of, in_background};

/// The changes in the table of rights, the oldest first.
pub(super) type Noted = Vec<(TrustChange, Stamp)>;

/// Makes the next text of `ca.pem` from the stored credentials and the present text.
trait Edit: FnOnce(&Credentials, &str) -> Result<String, TrustError> + Send + 'static {}

impl<T: FnOnce(&Credentials, &str) -> Result<String, TrustError> + Send + 'static> Edit for T {}

impl Keeper {
    pub(super) async fn change_trust(&mut self, change: TrustChange) -> Result<Response, String> {
        self.edit_trust(move |stored, present| changed(stored, present, &change))
            .await
    }

    pub(super) async fn trust_only(
        &mut self,
        authority: String,
        signature: bytes::Bytes,
    ) -> Result<Response, String> {
        // The table may be older than this request.
        self.missed_trust.clear();
        self.edit_trust(move |stored, _| stored.trust_only(&authority, &signature))
            .await
    }

    async fn edit_trust(&mut self, edit: impl Edit) -> Result<Response, String> {
        let access = self.source.access;
        in_background(&self.source.dir, move |dir| store(dir, access, edit)).await?;
        self.load_stored().await
    }

    /// Makes the noted changes that this node has missed. After a failure the next check goes on.
    pub(super) async fn catch_up(&mut self) {
        match self.make_missed_changes().await {
            Ok(()) => {
                self.missed_trust.clear();
                self.trust_failure = None;
            }
            Err(why) if self.trust_failure.as_ref() == Some(&why) => {}
            Err(why) => {
                tracing::error!(reason = why, "a change of the CAs was not stored");
                self.trust_failure = Some(why);
            }
        }
    }

    /// Removals come first, so that a retired authority brings in no other one. They come last too,
    /// because their signer may be new to this node.
    async fn make_missed_changes(&mut self) -> Result<(), String> {
        let noted = self.missed_trust.clone();
        let with = |trusted| noted.iter().filter(move |(it, _)| it.trusted == trusted);
        let ordered: Vec<_> = with(false).chain(with(true)).chain(with(false)).collect();
        for (change, stamp) in ordered {
            let before = self.endpoint.credentials();
            let (access, change) = (self.source.access, change.clone());
            // A change that this node refuses is void: its signer may have been retired.
            let edit = move |stored: &Credentials, present: &str| {
                changed(stored, present, &change).or_else(|_| Ok(present.to_owned()))
            };
            if in_background(&self.source.dir, move |dir| store(dir, access, edit)).await? {
                self.load_stored().await?;
                self.log_changes(&stamp.by, &before);
            }
        }
        Ok(())
    }
}

fn changed(
    stored: &Credentials,
    present: &str,
    change: &TrustChange,
) -> Result<String, TrustError> {
    stored.change_trust(
        present,
        &change.authority,
        change.trusted,
        &change.signature,
    )
}

/// Returns whether the file has changed.
fn store(dir: &Path, access: Access, edit: impl Edit) -> Result<bool, String> {
    let file = dir.join("ca.pem");
    let stored = Credentials::load_with(dir, access)
        .map_err(|error| format!("{}: {error}", dir.join(file_of(&error)).display()))?;
    let present = raft_net::pem::read_to_string(&file).map_err(|error| failed(&file, &error))?;
    let next = edit(&stored, &present).map_err(|error| format!("{}: {error}", file.display()))?;
    if next == present {
        return Ok(false);
    }
    durable_file::update(&file, next.as_bytes(), 0o644).map_err(|error| failed(&file, &error))?;
    Ok(true)
}
