//! The admin socket: `kvctl` on the same machine needs no certificate, because the kernel tells
//! which user connects.

use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use kvd_api::audit::Trail;
use kvd_api::auth::{Principal, Role};
use kvd_client::durable_file::lacks_modes;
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

/// Serves the socket until the node stops.
pub(crate) fn listen(
    path: &Path,
    clients: mpsc::Sender<SocketClient>,
    frame_bytes_max: usize,
    trail: Arc<dyn Trail>,
) -> Result<(), Failure> {
    let listener = bind(path)?;
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    tokio::spawn(async move {
        let mut is_logged = false;
        loop {
            let slot = slots.clone().acquire_owned().await;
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
                    listener: kvd_account::Listener::Socket,
                    trail: trail.clone(),
                    principal,
                    receiver: FrameReceiver::new(read, frame_bytes_max),
                    sender: FrameSender::new(write, frame_bytes_max),
                    slot: slot.ok(),
                };
                if clients.send(client).await.is_err() {
                    return;
                }
            }
        }
    });
    Ok(())
}

/// Tells each caller what a node without data waits for, until the future is dropped. The answer
/// stands in place of a greeting, so clients of all releases try again.
#[cfg(feature = "server")]
pub(crate) fn tell_waiting(
    path: &Path,
    why: tokio::sync::watch::Receiver<String>,
) -> Result<impl Future<Output = ()> + use<>, Failure> {
    use kvd_api::protocol::{Response, ResponseFrame};

    let mut listener = bind(path)?;
    Ok(async move {
        loop {
            let (mut stream, _) = axum::serve::Listener::accept(&mut listener).await;
            if !stream.peer_cred().is_ok_and(|it| is_admin(it.uid())) {
                continue;
            }
            let body = Response::Health {
                healthy: false,
                reasons: vec![why.borrow().clone()],
            };
            let (read, write) = stream.split();
            let tell = async {
                let limit = raft_net::limits::QUESTION_BYTES_MAX;
                FrameReceiver::new(read, limit).recv().await?;
                let answer = ResponseFrame { id: 0, body }.encode();
                FrameSender::new(write, limit).send_all(&[answer]).await
            };
            // A caller that fails sees that itself.
            let _ = tokio::time::timeout(ACCEPT_RETRY_DELAY, tell).await;
        }
    })
}

/// Replaces the file of an earlier start. This process holds the lock of the data directory, so no
/// other one serves this node.
fn bind(path: &Path) -> Result<UnixListener, Failure> {
    let bind = || {
        if path
            .symlink_metadata()
            .is_ok_and(|it| it.is_file() && it.len() > 0)
        {
            return Err(std::io::Error::other("it is a file with content"));
        }
        match std::fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            removed => removed?,
        }
        let listener = UnixListener::bind(path)?;
        match std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o660)) {
            Err(error) if !lacks_modes(&error) => Err(error),
            Ok(()) | Err(_) => Ok(listener),
        }
    };
    bind().map_err(|error| Failure::start(&format!("admin socket {}", path.display()), &error))
}

fn is_admin(uid: u32) -> bool {
    uid == 0 || uid == rustix::process::geteuid().as_raw()
}

/// Root and the daemon's own user are administrators; all other users are refused.
fn principal_of(stream: &UnixStream, trail: &dyn Trail) -> Option<Principal> {
    let uid = stream.peer_cred().ok()?.uid();
    if is_admin(uid) {
        return Some(Principal::new(Role::Admin, format!("uid-{uid}")));
    }
    tracing::warn!(uid, "admin socket: user refused");
    trail.refused(
        None,
        &format!("uid {uid} is neither root nor the user of the service"),
    );
    None
}
