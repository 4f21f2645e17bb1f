//! Passes datagrams between clients and nodes on loopback, so that a test can cut clients off.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::{Cluster, open_runtime};

/// The way back to a client is forgotten after this silence of the node.
const IDLE: Duration = Duration::from_secs(5);

/// The longest datagram.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;

/// One port for each node of a cluster. They are closed when this is dropped.
pub struct Relay {
    addresses: Vec<String>,
    is_cut: Arc<AtomicBool>,
    _running: oneshot::Sender<()>,
}

impl Relay {
    /// Opens the ports.
    ///
    /// # Panics
    /// There are no free ones.
    #[must_use]
    pub fn to(cluster: &Cluster) -> Relay {
        let is_cut = Arc::new(AtomicBool::new(false));
        let runtime = open_runtime();
        let mut addresses = Vec::new();
        for node in &cluster.nodes {
            let port = runtime.block_on(open_port());
            addresses.push(port.local_addr().expect("it is bound").to_string());
            runtime.spawn(forward(port, node.address, is_cut.clone()));
        }
        let (running, dropped) = oneshot::channel();
        std::thread::spawn(move || runtime.block_on(dropped));
        Relay {
            addresses,
            is_cut,
            _running: running,
        }
    }

    /// Flags that make `kvctl` use only these ports. Without the second one it would also dial the
    /// members that it learns of.
    #[must_use]
    pub fn flags(&self) -> [String; 2] {
        let endpoints = format!("--endpoints={}", self.addresses.join(","));
        [endpoints, "--consistency=local".to_owned()]
    }

    /// Drops all datagrams, or passes them again.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Relaxed);
    }
}

async fn open_port() -> Arc<UdpSocket> {
    Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a free port"))
}

async fn forward(port: Arc<UdpSocket>, node: SocketAddr, is_cut: Arc<AtomicBool>) {
    let mut ways: HashMap<SocketAddr, (Arc<UdpSocket>, JoinHandle<()>)> = HashMap::new();
    let mut bytes = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let (length, client) = port.recv_from(&mut bytes).await.expect("it is open");
        if is_cut.load(Ordering::Relaxed) {
            continue;
        }
        ways.retain(|_, (_, back)| !back.is_finished());
        if let Entry::Vacant(place) = ways.entry(client) {
            let way = open_port().await;
            let back = tokio::spawn(send_back(way.clone(), port.clone(), client, is_cut.clone()));
            place.insert((way, back));
        }
        let (way, _) = &ways[&client];
        way.send_to(&bytes[..length], node)
            .await
            .expect("loopback takes it");
    }
}

async fn send_back(
    way: Arc<UdpSocket>,
    port: Arc<UdpSocket>,
    client: SocketAddr,
    is_cut: Arc<AtomicBool>,
) {
    let mut bytes = vec![0; DATAGRAM_BYTES_MAX];
    while let Ok(Ok(length)) = timeout(IDLE, way.recv(&mut bytes)).await {
        if !is_cut.load(Ordering::Relaxed) {
            port.send_to(&bytes[..length], client)
                .await
                .expect("loopback takes it");
        }
    }
}
