//! A cluster with every listener, and holders of every kind of proof.

use std::net::{Ipv4Addr, SocketAddr};

use kvd::node::Proof;
use kvd_client::durable_file;
use kvd_tests::{Cluster, ClusterBuilder, EtcdAccess, Ran, http_request};
use raft_net::pki::{Authority, CertificateFacts, Validity, read_certificate};
use tokio::runtime::Runtime;

use super::CERTIFICATE;
use super::ways::Way;

pub(super) const PASSWORD_TEXT: &str = "correct horse";

/// The HTTP endpoint of n1 has TLS, and that of n2 is plain. The key `secret` has a value.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    foreign: Authority,
    /// Its thread keeps connections alive.
    pub(super) runtime: Runtime,
}

/// Somebody with one proof. The texts are PEM, and empty without a certificate.
#[derive(Clone)]
pub(super) struct Holder {
    pub(super) name: String,
    pub(super) proof: Proof<'static>,
    pub(super) ca: String,
    pub(super) cert: String,
    pub(super) key: String,
    pub(super) token: Option<String>,
}

impl Holder {
    pub(super) fn serial(&self) -> String {
        facts(&self.cert).serial
    }
}

fn facts(pem: &str) -> CertificateFacts {
    CertificateFacts::of_pem(pem.as_bytes())
        .expect("a certificate")
        .remove(0)
}

impl Site {
    pub(super) fn start() -> Site {
        Site::start_with(Cluster::builder())
    }

    pub(super) fn start_with(builder: ClusterBuilder) -> Site {
        let builder =
            builder
                .nodes(2)
                .etcd(EtcdAccess::Plain)
                .set("etcd", "client_ca", "clients.pem");
        let cluster = builder
            .set("etcd", "client_crl", "clients.crl")
            .not_started()
            .build();
        let everywhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, cluster.nodes[0].http.port()));
        cluster.nodes[0].configure(&[("http", "listen", everywhere.to_string().into())]);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let mut site = Site {
            foreign: Authority::create(cluster.id, "foreign", 999).expect("an authority"),
            runtime: runtime.expect("a runtime"),
            cluster,
        };
        site.write_to_nodes("clients.pem", site.foreign.ca_pem());
        site.write_revocation_list(None);
        site.cluster.nodes.iter_mut().for_each(|node| node.start());
        for line in [
            "health --wait 60s",
            "set secret hunter1",
            "role add all",
            "role grant all --all-keys",
        ] {
            site.run(line);
        }
        site
    }

    #[track_caller]
    pub(super) fn run(&self, line: &str) -> Ran {
        self.cluster
            .kvctl_line(&format!("--timeout 30s {line}"))
            .expect_code(0)
    }

    pub(super) fn write_later_secret(&self) {
        self.run("set secret hunter2");
    }

    pub(super) fn write_to_nodes(&self, file: &str, text: &str) {
        for node in &self.cluster.nodes {
            durable_file::replace(&node.dir.join(file), text.as_bytes(), 0o600)
                .expect("the test owns it");
        }
    }

    pub(super) fn write_revocation_list(&self, revoked: Option<&Holder>) {
        let (day, mut issuer) = (
            |day| rcgen::date_time_ymd(2026, 1, day),
            rcgen::CertificateParams::default(),
        );
        issuer
            .distinguished_name
            .push(rcgen::DnType::CommonName, facts(self.foreign.ca_pem()).name);
        let issuer = rcgen::Issuer::new(
            issuer,
            rcgen::KeyPair::from_pem(self.foreign.key_pem()).expect("a key"),
        );
        let entry = |holder: &Holder| {
            let digits = format!("{:0>40}", holder.serial());
            let bytes = (0..40)
                .step_by(2)
                .flat_map(|at| u8::from_str_radix(&digits[at..at + 2], 16));
            rcgen::RevokedCertParams {
                serial_number: bytes.collect::<Vec<_>>().into(),
                revocation_time: day(1),
                reason_code: None,
                invalidity_date: None,
            }
        };
        let list = rcgen::CertificateRevocationListParams {
            this_update: day(1),
            next_update: day(2),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: revoked.map(entry).into_iter().collect(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        self.write_to_nodes(
            "clients.crl",
            &list
                .signed_by(&issuer)
                .and_then(|it| it.pem())
                .expect("a list"),
        );
    }

    pub(super) fn add_user(&self, name: &str) {
        self.run(&format!("user add {name}"));
        self.run(&format!("user grant {name} all"));
    }

    pub(super) fn set_password(&self, name: &str) {
        let words = ["user", "password", name, "--password-stdin"];
        self.cluster
            .kvctl_with(&words, PASSWORD_TEXT.as_bytes())
            .ok();
    }

    /// A new user of all keys. The cluster is not told of its certificate.
    pub(super) fn holder(&self, name: &str, proof: Proof<'static>) -> Holder {
        self.add_user(name);
        self.with_proof(name, proof)
    }

    pub(super) fn with_proof(&self, name: &str, proof: Proof<'static>) -> Holder {
        let (mut ca, mut cert, mut key, mut token) = Default::default();
        match proof {
            Proof::Certificate(_) | Proof::ForeignCertificate(_) => {
                self.with_issuer(proof, |issuer| {
                    let issued = issuer.issue_client(name, 90).expect("a certificate");
                    (ca, cert, key) = (issuer.ca_pem().to_owned(), issued.cert_pem, issued.key_pem);
                })
            }
            Proof::Password(..) => {
                self.set_password(name);
                let body =
                    serde_json::json!({ "user": name, "password": PASSWORD_TEXT }).to_string();
                let answer = http_request(
                    self.cluster.nodes[1].http,
                    "POST",
                    "/login",
                    &[],
                    body.as_bytes(),
                );
                token = Some(
                    answer.expect("an answer").json()["token"]
                        .as_str()
                        .expect("a token")
                        .to_owned(),
                );
            }
            Proof::PlainHttp | Proof::PlainEtcd { .. } | Proof::AnonymousTls { .. } => {}
        }
        Holder {
            name: name.to_owned(),
            proof,
            ca,
            cert,
            key,
            token,
        }
    }

    /// Another certificate for the same key.
    pub(super) fn renewed(&self, holder: &Holder, validity: Validity) -> Holder {
        let present = read_certificate(&holder.cert).expect("a certificate");
        let cert = self
            .with_issuer(holder.proof, |it| it.renew(&present, validity))
            .expect("a renewal");
        Holder {
            cert,
            ..holder.clone()
        }
    }

    fn with_issuer<T>(&self, proof: Proof<'_>, sign: impl FnOnce(&Authority) -> T) -> T {
        let own = matches!(proof, Proof::Certificate(_)).then(|| self.cluster.authority());
        sign(own.as_ref().unwrap_or(&self.foreign))
    }

    /// Writes `NAME.pem` and `NAME.key`.
    pub(super) fn store(&self, holder: &Holder) {
        for (ending, text) in [("pem", &holder.cert), ("key", &holder.key)] {
            let file = self
                .cluster
                .home()
                .join(format!("{}.{ending}", holder.name));
            durable_file::replace(&file, text.as_bytes(), 0o600).expect("the test owns it");
        }
    }

    /// Whoever copies those files at this moment.
    pub(super) fn copy_of(&self, name: &str) -> Holder {
        let read = |ending| {
            std::fs::read_to_string(self.cluster.home().join(format!("{name}.{ending}")))
                .expect("a file")
        };
        Holder {
            name: name.to_owned(),
            proof: CERTIFICATE,
            ca: self.cluster.secret("ca.pem"),
            cert: read("pem"),
            key: read("key"),
            token: None,
        }
    }

    /// The ways on which a new connection reads the secret with this proof.
    pub(super) fn ways_in(&self, holder: &Holder) -> Vec<Way> {
        Way::all()
            .filter(|way| way.carries(holder.proof) && way.reads(self, holder))
            .collect()
    }

    #[track_caller]
    pub(super) fn assert_served(&self, holder: &Holder) {
        let ways: Vec<_> = Way::all().filter(|way| way.takes(holder.proof)).collect();
        kvd_tests::eventually(&format!("{} to get in by {ways:?}", holder.name), || {
            self.ways_in(holder) == ways
        });
    }
}
