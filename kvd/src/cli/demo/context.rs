//! The context `demo`, with which `kvctl` finds the cluster while it runs. A second demo gets
//! `demo-2`.

use std::net::{SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};

use kvd_client::bootstrap;
use kvd_client::contexts::{self, Context, ContextError};

const NAME: &str = "demo";

/// A context that is removed when this is dropped.
pub(super) struct DemoContext {
    file: PathBuf,
    name: String,
    own: Context,
}

impl DemoContext {
    /// Writes the context without changing the default one. `None` if the user has no file for
    /// contexts.
    pub(super) fn write(endpoints: Vec<String>, dir: &Path) -> Option<DemoContext> {
        let file = contexts::default_file()?;
        let own = bootstrap::admin_context(dir, endpoints);
        let written = contexts::update(&file, |all| {
            let names = (2..).map(|number| format!("{NAME}-{number}"));
            // A demo that was killed may have had the ports on which this one listens.
            let is_left = |old: &Context| old.endpoints == own.endpoints || is_dead(old);
            let is_free = |name: &String| all.contexts.get(name).is_none_or(is_left);
            let mut names = [NAME.to_owned()].into_iter().chain(names);
            let name = names
                .find(is_free)
                .expect("there are more names than demos");
            all.contexts.insert(name.clone(), own.clone());
            Ok::<String, ContextError>(name)
        });
        match written {
            Ok(name) => Some(DemoContext { file, name, own }),
            Err(error) => {
                tracing::warn!(%error, "context for kvctl not written");
                None
            }
        }
    }

    /// The name of the context.
    pub(super) fn name(&self) -> &str {
        &self.name
    }
}

/// Whether no program listens at any of its addresses: a demo that was killed could not remove its
/// context.
fn is_dead(context: &Context) -> bool {
    let is_taken = |endpoint: &String| {
        let address = endpoint.parse::<SocketAddr>();
        address.is_ok_and(|address| UdpSocket::bind(address).is_err())
    };
    !context.endpoints.iter().any(is_taken)
}

impl Drop for DemoContext {
    fn drop(&mut self) {
        let removed = contexts::update(&self.file, |all| {
            // Another demo may have taken the name since.
            if all.contexts.get(&self.name) == Some(&self.own) {
                all.contexts.remove(&self.name);
            }
            Ok::<(), ContextError>(())
        });
        if let Err(error) = removed {
            tracing::warn!(%error, "the context of the demo was not removed");
        }
    }
}
