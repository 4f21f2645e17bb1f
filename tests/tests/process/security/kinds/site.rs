//! A cluster of one node with all listeners.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime};

use kvd_tests::{Https, Presented, Ran, SelfStarted, eventually, free_port, retry};

use super::Row;
use super::company::{Ca, in_days};

pub(super) const ALL_WAYS: [&str; 3] = ["quic", "https", "etcd"];
pub(super) const NO_WAY: [&str; 0] = [];

/// The key `k` has the value `v`.
pub(super) struct Site {
    pub(super) cluster: SelfStarted,
    pub(super) row: Row,
    pub(super) root: Ca,
    /// An intermediate CA below `root`.
    pub(super) issuer: Ca,
    pub(super) http: SocketAddr,
    pub(super) etcd: SocketAddr,
}

#[track_caller]
pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text}");
}

impl Site {
    pub(super) fn start(row: Row) -> Site {
        Site::start_with(row, |_| {})
    }

    pub(super) fn start_with(row: Row, prepare: impl FnOnce(&mut Site)) -> Site {
        let mut site = Site::not_started(row);
        prepare(&mut site);
        site.restart();
        site.ok("kvctl set k v");
        site
    }

    pub(super) fn not_started(row: Row) -> Site {
        let [http, etcd] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
        let root = Ca::new("root", None, in_days(999));
        let issuer = Ca::new("issuer", Some(&root), in_days(500));
        let mut site = Site {
            cluster: SelfStarted::alone(),
            row,
            root,
            issuer,
            http,
            etcd,
        };
        site.set("KVD_CLUSTER_NAME", "prod");
        // An address on loopback has no TLS.
        site.set("KVD_HTTP_LISTEN", &format!("0.0.0.0:{}", http.port()));
        site.set("KVD_ETCD_LISTEN", &etcd.to_string());
        (row.found)(&mut site, None);
        site
    }

    pub(super) fn restart(&mut self) {
        self.cluster.nodes.clear();
        self.cluster.start(&[1]);
        eventually("the node to serve", || {
            self.run("kvctl auth status --timeout 2s").code == 0
        });
    }

    pub(super) fn set(&mut self, variable: &'static str, value: &str) {
        self.cluster.settings.insert(variable, value.into());
    }

    pub(super) fn administer_as(&mut self, name: &str) {
        self.set("KVCTL_ENDPOINTS", &self.cluster.address(1));
        self.set("KVCTL_CA", self.row.ca);
        self.set("KVCTL_CERT", &format!("{name}.pem"));
        self.set("KVCTL_KEY", &format!("{name}.key"));
    }

    pub(super) fn run(&self, line: &str) -> Ran {
        self.cluster.run(1, line)
    }

    #[track_caller]
    pub(super) fn ok(&self, line: &str) -> String {
        self.run(line).ok()
    }

    /// Returns the error of a line that must end with this code.
    #[track_caller]
    pub(super) fn fails(&self, code: i32, line: &str) -> String {
        self.run(line).expect_code(code).stderr
    }

    #[track_caller]
    pub(super) fn wait_logged(&self, text: &str) {
        self.cluster.nodes[&1].wait_for_note(text);
    }

    pub(super) fn health_says(&self, text: &str) -> bool {
        self.run("kvctl health 2>&1").text().contains(text)
    }

    pub(super) fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.cluster.file(file)).expect("a text")
    }

    pub(super) fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        kvd_client::durable_file::replace(&self.cluster.file(file), content.as_ref(), 0o600)
            .expect("the test owns it");
    }

    pub(super) fn issue(&self, name: &str) {
        (self.row.issue)(self, "client", name);
    }

    /// The command with which a client connects.
    pub(super) fn kvctl_as(&self, name: &str) -> String {
        let (address, ca) = (self.cluster.address(1), self.row.ca);
        format!("kvctl -e {address} --ca {ca} --cert {name}.pem --key {name}.key")
    }

    fn connect(&self, to: SocketAddr, name: &str) -> Https {
        let [cert, key] = &["pem", "key"].map(|it| self.read(&format!("{name}.{it}")));
        Https::connect(to, &self.read(self.row.ca), Presented::Pem { cert, key })
            .expect("the port is open")
    }

    /// The listeners at which a client reads `k`.
    pub(super) fn ways_in(&self, name: &str) -> Vec<&'static str> {
        let asks = |to, method, path, body: &str| {
            let answer = self
                .connect(to, name)
                .last_request(method, path, &[], body.as_bytes());
            answer.is_ok_and(|it| it.code == 200)
        };
        let served = [
            self.run(&format!("{} get k", self.kvctl_as(name))).code == 0,
            asks(self.http, "GET", "/get/k", ""),
            asks(self.etcd, "POST", "/v3/kv/range", r#"{"key":"aw=="}"#),
        ];
        ALL_WAYS
            .into_iter()
            .zip(served)
            .filter_map(|(way, is_served)| is_served.then_some(way))
            .collect()
    }

    /// Checks that the open connections of a client end at the time that `sign` is given.
    pub(super) fn assert_connections_end(&self, name: &str, sign: impl Fn(SystemTime)) {
        let mut life = Duration::from_secs(2);
        retry("the client to connect in time", || {
            life *= 2;
            let end = SystemTime::now() + life;
            sign(end);
            let mut watch = self
                .cluster
                .spawn(2, &format!("exec {} watch k", self.kvctl_as(name)));
            let mut open = [self.http, self.etcd].map(|to| self.connect(to, name));
            let is_served =
                |it: &mut Https| it.status_line("/metrics").is_ok_and(|it| !it.is_empty());
            if !open.iter_mut().all(is_served) || self.ways_in(name) != ALL_WAYS {
                return false;
            }
            eventually("the watch to end", || watch.status().is_some());
            eventually("the connections to end", || !open.iter_mut().any(is_served));
            assert!(SystemTime::now() + Duration::from_secs(1) >= end);
            true
        });
        assert_eq!(self.ways_in(name), NO_WAY);
    }

    /// Has the key of a client signed anew, so that no date keeps it out.
    pub(super) fn renew_later(&self, name: &str) {
        let later = SystemTime::now() + Duration::from_secs(2);
        eventually("a later second", || SystemTime::now() > later);
        (self.row.sign_until)(self, name, in_days(99));
    }
}
