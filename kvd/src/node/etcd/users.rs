//! Who is at the other end of a connection, and for how long.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use kvd_api::auth::{ANONYMOUS_ADMIN, Credential, Principal, Role};
use raft_net::pki::CertificateFacts;
use raft_net::{CertificateDer, Endpoint, Foreign, SecureStream};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::config::EtcdConfig;
use crate::node::tls::certified::certified;

const PROTOCOLS: &[&[u8]] = &[b"h2", b"http/1.1", b"http/1.0"];

/// The administrator among the users of a foreign authority, as in etcd.
const ROOT: &str = "root";

/// The longest common name. Every write of a user carries it.
const NAME_BYTES_MAX: usize = 255;

/// How often a certificate is checked at least. The clock may jump past its end.
const RECHECK_EVERY: Duration = Duration::from_secs(60);

/// The users of the listener.
pub(super) struct Users {
    /// Everybody without TLS; `None` if TLS is required.
    pub(super) plain: Option<Principal>,
    endpoint: Arc<Endpoint>,
    foreign: watch::Receiver<Foreign>,
}

impl Users {
    pub(super) fn new(
        config: &EtcdConfig,
        endpoint: Arc<Endpoint>,
        foreign: watch::Receiver<Foreign>,
    ) -> Users {
        let plain = match config.anonymous_admin {
            true => Principal::new(Role::Admin, ANONYMOUS_ADMIN),
            false => Principal::new(Role::Http, "http"),
        };
        Users {
            plain: config.allows_plain().then_some(plain),
            endpoint,
            foreign,
        }
    }

    /// Takes the TLS handshake. The caller limits the time.
    pub(super) async fn secure(&self, stream: TcpStream) -> io::Result<SecureStream<TcpStream>> {
        let foreign = self.foreign.borrow().clone();
        let endpoint = &self.endpoint;
        endpoint.secure_foreign(stream, PROTOCOLS, &foreign).await
    }

    /// The user who owns a chain at this moment, or why it is refused.
    pub(super) fn owner(&self, chain: &[CertificateDer<'static>]) -> Result<Principal, String> {
        // The issuer decides: a foreign authority can write any identity into a certificate.
        let credentials = self.endpoint.credentials();
        if credentials.has_issued(chain) {
            return certified(&self.endpoint, chain).map_err(|why| why.trim_end().to_owned());
        }
        let user = match chain.first() {
            Some(own) if self.foreign.borrow().has_issued(chain) => {
                foreign_user(own, &self.endpoint)
                    .inspect(|user| self.endpoint.note_foreign_client(user.user(), own))
            }
            _ => Err("it has expired, or its authority is not trusted".to_owned()),
        };
        user.map_err(|why| format!("certificate refused: {why}"))
    }

    /// Waits until a chain is refused, and returns why.
    pub(super) async fn refusal(&self, chain: &[CertificateDer<'static>]) -> String {
        let (mut reloads, mut foreign) = (self.endpoint.reloads(), self.foreign.clone());
        loop {
            if let Err(why) = self.owner(chain) {
                return why;
            }
            tokio::select! {
                Ok(()) = reloads.changed() => {}
                Ok(()) = foreign.changed() => {}
                () = tokio::time::sleep(time_to_recheck(chain)) => {}
            }
        }
    }
}

/// The user that the common name of a foreign certificate stands for.
fn foreign_user(
    certificate: &CertificateDer<'_>,
    endpoint: &Endpoint,
) -> Result<Principal, String> {
    let facts = CertificateFacts::of(certificate).map_err(|error| error.to_string())?;
    let name = &facts.name;
    if name.is_empty() {
        return Err("it has no common name".to_owned());
    }
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(format!(
            "its common name has a control character or more than {NAME_BYTES_MAX} bytes"
        ));
    }
    let credentials = endpoint.credentials();
    let is_entry = |entry: &str| entry == name || facts.has_serial(entry);
    if credentials.deny_list().entries().any(is_entry) || endpoint.has_revoked(name, certificate) {
        return Err(format!("{name} is on the deny list"));
    }
    let role = match name == ROOT {
        true => Role::Admin,
        false => Role::Client,
    };
    Ok(Principal::new(role, name).with_credential(Credential::of_serial(&facts.serial)))
}

fn time_to_recheck(chain: &[CertificateDer<'static>]) -> Duration {
    let ends = chain.iter().flat_map(CertificateFacts::of);
    let left = ends.map(|it| it.validity.not_after.duration_since(SystemTime::now()));
    let left = left.map(Result::unwrap_or_default);
    // A certificate is still valid during its last second.
    left.fold(RECHECK_EVERY, Duration::min) + Duration::from_secs(1)
}
