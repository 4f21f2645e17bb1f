//! Signing with the shared secret.

use std::path::{Path, PathBuf};

use raft_net::pki::SharedSecret;
use raft_net::{Access, ClusterId};

use super::denials::{answering, name_of};
use crate::command::admin::authorities::describe;
use crate::connect::Session;
use crate::fault::Fault;

/// The shared secret of the node whose environment this process has, unless a key is named.
pub(crate) fn file(ca_key: Option<&Path>) -> Option<PathBuf> {
    let file = std::env::var_os("KVD_CLUSTER_SECRET_FILE")?;
    (!file.is_empty() && ca_key.is_none()).then(|| file.into())
}

/// Reads the secret, and checks that no node would refuse what it signs.
pub(crate) async fn load(file: &Path, session: &Session) -> Result<SharedSecret, Fault> {
    if !file.exists() {
        // The value may be the secret itself.
        return Err(Fault::usage(
            "KVD_CLUSTER_SECRET_FILE names no file that this user can see",
        ));
    }
    // The node has this file too, and its setting says what the volume can do.
    let access = match std::env::var("KVD_NODE_ACCESS").as_deref() {
        Ok("any") => Access::Any,
        _ => Access::Group,
    };
    let client = session.client();
    let cluster = ClusterId(client.connect().await?.cluster);
    let secret = SharedSecret::load(file, access, cluster).map_err(Fault::usage)?;
    let signer = describe(secret.signer().ca_pem())?;
    for node in answering(&client.cluster_status().await) {
        if client
            .authorities(node)
            .await
            .is_ok_and(|it| !it.contains(&signer))
        {
            return Err(Fault::no(format!(
                "{} does not trust the first secret in {}",
                name_of(node),
                file.display()
            ))
            .with_help(
                "nodes load a changed file within seconds; kvctl health says if they cannot",
            ));
        }
    }
    client.close().await;
    Ok(secret)
}
