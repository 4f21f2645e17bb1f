//! Gives a node without a bundle its credentials: from the shared secret, or from mounted files.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use kvd_client::bootstrap::node_hosts;
use kvd_core::storage::identity;
use raft_log::fs::OsFs;
use raft_net::pki::{NewKey, SharedSecret};
use raft_net::{Access, CertificateDer, CredentialError, Credentials, Identity};

use crate::config::{Config, SelfStart, Trust};
use crate::exit::{ExitCode, Failure};

/// The names that Kubernetes gives to CA, certificate and key.
pub(crate) const MOUNTED: [&str; 3] = ["ca.crt", "tls.crt", "tls.key"];

const PLACEHOLDER: &str = "a line has characters outside hex and base64, so it may be a \
    placeholder or be in quotes; `openssl rand -hex 32` prints a secret";

/// Signs for nodes that are started as etcd. It never leaves this process, so no client is from its CA.
static OWN_SECRET: LazyLock<String> = LazyLock::new(SharedSecret::generate);

/// Which secrets may have characters outside hex and base64.
#[derive(Clone, Copy)]
pub(crate) enum Placeholders<'a> {
    /// A cluster that exists must go on with the secret that it has.
    Any,
    /// Only a secret whose CA is in this list.
    Only(&'a [CertificateDer<'static>]),
}

#[derive(Clone, Debug)]
pub(crate) struct Issuer {
    trust: Trust,
    cluster_name: String,
    node: Identity,
    access: Access,
    hosts: Vec<String>,
    /// For certificates from the secret. It outlasts a change of the secret, and so do the links.
    key: NewKey,
}

impl Issuer {
    pub(crate) fn new(
        start: &SelfStart,
        node: Identity,
        access: Access,
    ) -> Result<Issuer, Failure> {
        Ok(Issuer {
            trust: start.trust.clone(),
            cluster_name: start.cluster_name.clone(),
            node,
            access,
            hosts: node_hosts(&start.address, start.hosts.clone(), &[]),
            key: NewKey::generate().map_err(|error| Failure::start("a key", &error))?,
        })
    }

    /// The issuer for the owner of the data directory; `None` for a node with a bundle.
    pub(crate) fn of_member(config: &Config) -> Result<Option<Issuer>, Failure> {
        let Some(start) = &config.self_start else {
            return Ok(None);
        };
        let identity::Owner {
            cluster,
            cluster_name,
            name,
            node: id,
            ..
        } = identity::look(&OsFs, &config.node.data)?;
        if (cluster, &name) != (config.cluster.id, &config.node.name) {
            let what = format!(
                "the data belongs to {name} of cluster {cluster}, not to {} of cluster {}",
                config.node.name, config.cluster.id
            );
            let failure = Failure::new(ExitCode::Configuration, what).in_file(&config.node.data);
            return Err(
                failure.with_help("mount the right volume, or correct node.name or cluster.id")
            );
        }
        // The name decides which clients get in, so it is that of the data.
        let start = SelfStart {
            cluster_name,
            ..start.clone()
        };
        Issuer::new(&start, Identity::Node { cluster, name, id }, config.access).map(Some)
    }

    /// The file or directory that the user has named.
    pub(crate) fn path(&self) -> &Path {
        match &self.trust {
            Trust::Secret(path) | Trust::Mounted(path) => path,
            Trust::Hosts(tls) => &tls.certificate,
            Trust::Anybody => Path::new("a secret in memory"),
        }
    }

    /// The files that [`Issuer::issue`] reads.
    pub(crate) fn files(&self) -> Vec<PathBuf> {
        match &self.trust {
            Trust::Secret(file) => vec![file.clone()],
            Trust::Mounted(dir) => MOUNTED.map(|name| dir.join(name)).into(),
            Trust::Hosts(tls) => [&tls.ca, &tls.certificate, &tls.key]
                .into_iter()
                .chain(&tls.revoked)
                .cloned()
                .collect(),
            Trust::Anybody => Vec::new(),
        }
    }

    /// A certificate from the secret is valid whatever a clock says. Dates would protect nothing:
    /// its key never leaves the process, which has the secret.
    pub(crate) fn issue(&self) -> Result<Credentials, CredentialError> {
        self.issue_with(Placeholders::Any)
    }

    pub(crate) fn issue_with(
        &self,
        taken: Placeholders<'_>,
    ) -> Result<Credentials, CredentialError> {
        let unusable = |reason| CredentialError::Unreadable {
            path: self.path().to_owned(),
            reason,
            os_error: None,
        };
        let sign = |secret: SharedSecret| {
            secret
                .credentials(&self.node, &self.key, SharedSecret::validity(), &self.hosts)
                .map_err(|error| unusable(error.to_string()))
        };
        let own = || {
            sign(
                SharedSecret::parse(OWN_SECRET.as_bytes(), self.node.cluster())
                    .map_err(unusable)?,
            )
        };
        let issued = match &self.trust {
            Trust::Secret(_) if self.lacks_secret() => Err(CredentialError::Malformed {
                what: "cluster.secret_file",
                reason: "it names no file that this user can see".to_owned(),
            }),
            Trust::Secret(file) => {
                let secret = SharedSecret::load(file, self.access, self.node.cluster())?;
                if matches!(taken, Placeholders::Only(trusted) if secret.has_placeholder(trusted)) {
                    return Err(unusable(PLACEHOLDER.to_owned()));
                }
                sign(secret)
            }
            Trust::Hosts(tls) => own()?.with_foreign_peers(Some(tls)),
            Trust::Anybody => own()?.with_foreign_peers(None),
            Trust::Mounted(dir) => {
                let [ca, certificate, key] = MOUNTED.map(|name| dir.join(name));
                Credentials::load_as(
                    &self.node,
                    &self.cluster_name,
                    [&ca, &certificate, &key],
                    self.access,
                )
            }
        };
        issued.map(Credentials::with_newcomers)
    }

    /// Logs what is wrong with a secret that a start takes all the same.
    pub(crate) fn warn(&self) {
        let Trust::Secret(file) = &self.trust else {
            return;
        };
        if let Some(warning) = self.access.warning(file) {
            tracing::warn!("{warning}");
        }
        if let Err(error) = self.issue_with(Placeholders::Only(&[])) {
            tracing::warn!(%error, "replace the secret");
        }
    }

    /// The failure of a start.
    pub(crate) fn failure(&self, error: CredentialError) -> Failure {
        let help = match (&error, &self.trust) {
            (CredentialError::WidePermissions { .. }, _) => {
                "give it mode 0600, or mode 0440 with node.access = \"group\"; on a share without \
                 Unix modes, set node.access = \"any\""
            }
            (_, Trust::Anybody) => return error.into(),
            (_, Trust::Hosts(_)) => "check the flags that begin with --peer",
            (_, Trust::Secret(_)) => {
                "`kvd secret FILE` makes a secret; all nodes need the same one"
            }
            (_, Trust::Mounted(_)) => {
                "check cluster.name; the guide to an own CA says what the certificates need"
            }
        };
        let failure = Failure::from(error).with_help(help);
        if self.lacks_secret() {
            failure
        } else {
            failure.in_file(self.path())
        }
    }

    /// The setting is not printed then, because it may have the secret in place of a name.
    fn lacks_secret(&self) -> bool {
        matches!(&self.trust, Trust::Secret(file) if !file.exists())
    }
}
