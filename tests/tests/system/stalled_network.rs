//! Distant clients return to a restarted node while its port drops all packets for three seconds.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd::client::{Client, ClientOptions};
use kvd_tests::{
    Cluster, EtcdHome, Https, PATIENCE, Presented, RealEtcd, binaries, client_options, eventually,
    free_port, open_runtime, run_command,
};
use test_tier::{long, need_programs};
use tokio::net::UdpSocket;

use crate::etcd::tools;
use crate::namespaces::with_namespaces;

const ROUND_TRIP: Duration = Duration::from_millis(150);
const TTL: Duration = Duration::from_secs(30);

/// The pause of a client between two renewals.
const PAUSE: Duration = Duration::from_secs(1);

const CERTIFICATES: &str =
    "new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    $new -subj /CN=ca -keyout ca.key -out ca.pem
    $new -subj /CN=own -CA ca.pem -CAkey ca.key -keyout own.key -out own.pem \
        -addext basicConstraints=CA:false -addext subjectAltName=IP:127.0.0.1";

/// Lets the first clients begin their handshakes, and then drops the packets to the port.
fn stall(protocol: &str, port: u16) {
    let rule = format!("INPUT -p {protocol} --dport {port} -j DROP");
    let mut shell = Command::new("sh");
    shell.args([
        "-ec",
        &format!("sleep 0.5; iptables -A {rule}; sleep 3; iptables -D {rule}"),
    ]);
    run_command(shell, b"").ok();
}

/// The long tier has 3,000 clients, and does the same with etcd.
#[test]
fn go_clients_get_in_and_keep_their_leases() {
    let needs = || {
        need_programs(&["iptables", "openssl"])?;
        tools::build_with_go("go-client-newest")?;
        crate::need_etcd()
    };
    with_namespaces(needs, || {
        if long() {
            with_go_clients(Path::new(&RealEtcd::programs()[0]), 3_000);
        }
        with_go_clients(&binaries().kvd, if long() { 3_000 } else { 300 });
    });
}

fn with_go_clients(program: &Path, count: usize) {
    let home = EtcdHome::of(program);
    home.run(CERTIFICATES).ok();
    let line = "KVD_LIMITS_MEMORY_BYTES=1GiB etcd --listen-client-urls https://$CLIENTS --advertise-client-urls https://$CLIENTS
        --cert-file own.pem --key-file own.key --trusted-ca-file ca.pem --client-cert-auth";
    let flags = "--endpoints https://$CLIENTS --cacert ca.pem --cert own.pem --key own.key";
    let node = home.start(line);
    let go = tools::build_with_go("go-client-newest").expect("it was built");
    let clients = home.spawn(&format!(
        "{go:?} --scenario distant --clients {count} {flags}"
    ));
    let expect = |text: &str| {
        let line = clients.line();
        assert!(line.ends_with(text), "{program:?}: {line}");
    };
    expect("connected");
    drop(node);
    let _node = home.start(line);
    let restarted = Instant::now();
    stall("tcp", home.clients.port());
    let etcdctl = &RealEtcd::programs()[1];
    home.run(&format!(
        "{etcdctl} {flags} --dial-timeout 60s --command-timeout 60s put app/keys/event 1"
    ))
    .ok();
    expect("all are in");
    println!(
        "{program:?}: {count} clients were in after {:.1?}",
        restarted.elapsed()
    );
    expect("no lease is lost");
}

fn grant_leases(cluster: &Cluster, count: usize) -> Vec<u64> {
    open_runtime().block_on(async {
        let client = Client::new(client_options(cluster, PATIENCE));
        let mut leases = Vec::new();
        for _ in 0..count {
            leases.push(client.grant_lease(TTL).await.expect("a lease"));
        }
        leases
    })
}

/// Restarts the node, and has each client renew its lease until that succeeds after the stall.
fn renew_through_a_stall(
    cluster: &mut Cluster,
    leases: &[u64],
    (protocol, port): (&str, u16),
    renew: impl Fn(u64) -> bool + Sync,
) {
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    let restarted = Instant::now();
    let is_over = std::sync::OnceLock::new();
    std::thread::scope(|scope| {
        for lease in leases {
            scope.spawn(|| {
                eventually("a renewal after the stall", || {
                    std::thread::sleep(PAUSE.mul_f64(rand::random()));
                    let counts = is_over.get().is_some();
                    renew(*lease) && counts
                });
            });
        }
        stall(protocol, port);
        is_over.get_or_init(|| ());
    });
    println!(
        "{} clients were in after {:.1?}",
        leases.len(),
        restarted.elapsed()
    );
}

#[test]
fn http_clients_get_in_and_keep_their_leases() {
    with_namespaces(
        || need_programs(&["iptables"]),
        || {
            let mut cluster = Cluster::builder().nodes(1).build();
            let to = SocketAddr::from(([127, 0, 0, 1], free_port()));
            // An address on loopback has no TLS.
            let listen = format!("0.0.0.0:{}", to.port());
            cluster.nodes[0].configure(&[("http", "listen", listen.into())]);
            let [ca, cert, key] =
                &["ca.pem", "admin.pem", "admin.key"].map(|name| cluster.secret(name));
            let leases = grant_leases(&cluster, 500);
            renew_through_a_stall(&mut cluster, &leases, ("tcp", to.port()), |lease| {
                let answer =
                    Https::connect(to, ca, Presented::Pem { cert, key }).and_then(|connection| {
                        // The handshake begins with the request.
                        std::thread::sleep(ROUND_TRIP);
                        connection.last_request("POST", &format!("/lease/{lease}/renew"), &[], b"")
                    });
                answer.is_ok_and(|answer| answer.code == 200)
            });
        },
    );
}

#[test]
fn rust_clients_get_in_and_keep_their_leases() {
    with_namespaces(
        || need_programs(&["iptables"]),
        || {
            let mut cluster = Cluster::builder().nodes(1).build();
            let to = cluster.nodes[0].address;
            let leases = grant_leases(&cluster, 200);
            let runtime = tokio::runtime::Builder::new_multi_thread()
                .enable_all()
                .build()
                .unwrap();
            let _entered = runtime.enter();
            let connect = |lease: &u64| {
                let options = ClientOptions {
                    endpoints: vec![runtime.block_on(distant_relay(to)).to_string()],
                    ..client_options(&cluster, TTL / 3)
                };
                (*lease, Client::new(options))
            };
            let clients = leases
                .iter()
                .map(connect)
                .collect::<std::collections::HashMap<_, _>>();
            renew_through_a_stall(&mut cluster, &leases, ("udp", to.port()), |lease| {
                runtime.block_on(clients[&lease].keep_lease(lease)).is_ok()
            });
        },
    );
}

/// Passes the datagrams of one client on, each after half a round trip.
async fn distant_relay(node: SocketAddr) -> SocketAddr {
    let socket = Arc::new(UdpSocket::bind("127.0.0.1:0").await.expect("a free port"));
    let address = socket.local_addr().expect("it is bound");
    tokio::spawn(async move {
        let mut buffer = vec![0; 8 << 10];
        let mut client = None;
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let to = if from == node {
                client.expect("the client speaks first")
            } else {
                client = Some(from);
                node
            };
            let (socket, datagram) = (socket.clone(), buffer[..length].to_vec());
            tokio::spawn(async move {
                tokio::time::sleep(ROUND_TRIP / 2).await;
                socket.send_to(&datagram, to).await
            });
        }
    });
    address
}
