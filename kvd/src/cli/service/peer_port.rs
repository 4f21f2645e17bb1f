//! Peers use UDP, where etcd uses TCP. The TCP port of the same number tells why a peer is silent.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const ANSWER: &str = "HTTP/1.0 501 Not Implemented\r\n\r\nThis is kvd, whose peers use UDP.\n";
const PATIENCE: Duration = Duration::from_millis(500);

/// Answers until the process ends. The node works without it.
pub(in crate::cli) fn answer(listen: SocketAddr) {
    let serve = |listener: TcpListener| {
        std::thread::Builder::new()
            .name("kvd-peer-tcp".into())
            .spawn(move || {
                loop {
                    match listener.accept() {
                        // The caller may have left.
                        Ok((stream, _)) => drop(reply(stream)),
                        Err(_) => std::thread::sleep(PATIENCE),
                    }
                }
            })
    };
    if let Err(error) = TcpListener::bind(listen).and_then(serve) {
        tracing::warn!(%listen, %error, "the peer port is not opened for TCP");
    }
}

fn reply(mut stream: std::net::TcpStream) -> io::Result<usize> {
    stream.write_all(ANSWER.as_bytes())?;
    // An unread request would reset the connection.
    stream.set_read_timeout(Some(PATIENCE / 5))?;
    stream.read(&mut [0; 4096])
}

/// Why a peer does not answer over UDP; `None` if it does not over TCP either.
pub(super) async fn cause(address: &str) -> Option<&'static str> {
    let ask = async {
        let (mut stream, mut answer) = (TcpStream::connect(address).await.ok()?, Vec::new());
        stream
            .write_all(b"GET /version HTTP/1.0\r\n\r\n")
            .await
            .ok()?;
        // A server with TLS may reset the connection.
        let _ = stream.take(1024).read_to_end(&mut answer).await;
        Some(answer)
    };
    let answer = tokio::time::timeout(PATIENCE, ask).await.ok()??;
    Some(match &*String::from_utf8_lossy(&answer) {
        ANSWER => {
            "kvd answers there over TCP, but not over UDP; open or publish the port for UDP too"
        }
        text if text.contains("etcdserver") => {
            "a real etcd runs there, which cannot share a cluster with kvd; move all members at once, with a snapshot"
        }
        _ => {
            "another program answers there over TCP; if it is a real etcd, move all members at once, with a snapshot"
        }
    })
}
