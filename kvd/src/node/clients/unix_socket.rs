//! The admin socket: `kvctl` on the same machine needs no certificate, because the kernel tells
//! which user connects.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvd_api::audit::Trail;
use kvd_api::auth::{Principal, Role};
use raft_net::{FrameReceiver, FrameSender};
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{Semaphore, mpsc};

use super::NewClient;
use crate::exit::Failure;

/// Connections that are served at a time. Further ones wait, so that they never take the file
/// descriptors that the log needs.
const CONNECTIONS_MAX: usize = 128;

/// How long to wait after a connection could not be accepted.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(500);

/// A client on the socket.
pub(crate) type SocketClient = NewClient<OwnedReadHalf, OwnedWriteHalf>;

/// Serves the socket until the node stops. The file of an earlier start is replaced: this process
/// holds the lock of the data directory, so no other process serves this node.
pub(crate) fn listen(
    path: &Path,
    clients: mpsc::Sender<SocketClient>,
    frame_bytes_max: usize,
    trail: Arc<dyn Trail>,
) -> Result<(), Failure> {
    match std::fs::remove_file(path) {
        Ok(()) => {}
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
        Err(error) => {
            return Err(Failure::start(
                &format!("admin socket {}", path.display()),
                &error,
            ));
        }
    }
    let bound = UnixListener::bind(path).and_then(|listener| {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660))?;
        Ok(listener)
    });
    let listener = bound
        .map_err(|error| Failure::start(&format!("admin socket {}", path.display()), &error))?;
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    tokio::spawn(async move {
        let mut is_logged = false;
        loop {
            let place = places.clone().acquire_owned().await;
            let stream = match listener.accept().await {
                Ok((stream, _)) => {
                    is_logged = false;
                    stream
                }
                Err(error) => {
                    // Most likely there are no file descriptors left. The socket is needed all the
                    // more once that is over.
                    if !std::mem::replace(&mut is_logged, true) {
                        tracing::warn!(%error, "admin socket: connection not accepted");
                    }
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };
            if let Some(principal) = principal_of(&stream, &*trail) {
                let (read, write) = stream.into_split();
                let client = NewClient {
                    door: kvd_account::Door::Socket,
                    trail: trail.clone(),
                    principal,
                    receiver: FrameReceiver::new(read, frame_bytes_max),
                    sender: FrameSender::new(write, frame_bytes_max),
                    place: place.ok(),
                };
                if clients.send(client).await.is_err() {
                    return;
                }
            }
        }
    });
    Ok(())
}

/// Root and the daemon's own user are administrators; all other users are refused.
fn principal_of(stream: &UnixStream, trail: &dyn Trail) -> Option<Principal> {
    let uid = stream.peer_cred().ok()?.uid();
    let own = rustix::process::geteuid().as_raw();
    if uid == 0 || uid == own {
        return Some(Principal::new(Role::Admin, format!("uid-{uid}")));
    }
    tracing::warn!(uid, "admin socket: user refused");
    trail.refused(
        None,
        &format!("uid {uid} is neither root nor the user of the service"),
    );
    None
}
