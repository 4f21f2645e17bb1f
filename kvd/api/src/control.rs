//! Requests that control one running node. They need no quorum and are not replicated.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::auth::CertifiedKey;
use crate::bounded::vec_at_most;

/// The most configuration keys in one list of [`Reloaded`].
const KEYS_CEILING: usize = 1024;

/// The most addresses in a [`PreparedRenewal`].
const LISTENERS_CEILING: usize = 16;

/// The most certificates in the answer to
/// [`Request::SeenClients`](crate::protocol::Request::SeenClients).
pub const SEEN_CLIENTS_MAX: usize = 4096;

/// The administrator that the jobs of the Helm chart act as. Each job signs a certificate for itself,
/// so a node remembers only the last one.
pub const CHART_ADMIN: &str = "kvd-chart";

/// What an administrator tells a node. Each order may be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NodeOrder {
    /// Reads the configuration and the certificates again. Nothing changes if one of them is
    /// invalid.
    Reload,
    /// Hands leadership over, leaves elections to other nodes, and reports that the node is not
    /// ready. The node still votes and answers requests. A restart ends this.
    Drain,
    /// Ends [`NodeOrder::Drain`].
    Undrain,
    /// Changes what the process logs.
    LogLevel {
        /// A level such as `debug`, or a filter such as `info,raft_net=debug`.
        filter: String,
        /// The time after which the last filter without a time returns.
        for_ms: Option<u64>,
    },
    /// Stops the node as SIGTERM does.
    Stop,
}

/// The configuration keys that a reload found changed, such as `limits.value_bytes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reloaded {
    /// Their new values are in use.
    #[serde(deserialize_with = "vec_at_most::<_, _, KEYS_CEILING>")]
    pub applied: Vec<String>,
    /// Their old values stay in use until the node restarts.
    #[serde(deserialize_with = "vec_at_most::<_, _, KEYS_CEILING>")]
    pub need_restart: Vec<String>,
}

/// A change of the certificate authorities that a node trusts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustChange {
    /// The certificate of one authority, in PEM.
    pub authority: String,
    /// The authority is added; otherwise it is removed.
    pub trusted: bool,
    /// The signature of an authority that the node trusts. Without it, an administrator could
    /// install an authority of their own, and make certificates that outlast a revocation.
    pub signature: bytes::Bytes,
}

/// What the next certificate of a node should hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PreparedRenewal {
    /// The public half of a new key, as a `SubjectPublicKeyInfo` in DER, if one was asked for.
    pub key: Option<bytes::Bytes>,
    /// The addresses on which the node serves HTTP and the etcd API.
    #[serde(deserialize_with = "vec_at_most::<_, _, LISTENERS_CEILING>")]
    pub listeners: Vec<IpAddr>,
}

/// The certificate of a client that has connected to a node, or has been refused by it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenClient {
    /// The name of the client.
    pub name: String,
    /// The serial number, in hexadecimal digits.
    pub serial: String,
    /// It is the certificate of an administrator.
    pub is_admin: bool,
    /// When it last had a connection, in milliseconds since 1970.
    pub last_ms: u64,
}

/// What only one node knows about callers.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Callers {
    /// The certificates that it has seen since its start; the last one first.
    #[serde(deserialize_with = "vec_at_most::<_, _, SEEN_CLIENTS_MAX>")]
    pub seen: Vec<SeenCertificate>,
    /// The path of its admin socket.
    pub socket: Option<String>,
    /// The file of `etcd.client_ca`.
    pub client_ca: Option<String>,
    /// The address at which `etcd.anonymous_admin` holds.
    pub anonymous_admin: Option<String>,
    /// The address at which plain HTTP serves all keys without a login.
    pub open_http: Option<String>,
    /// The address at which the etcd API does that.
    pub open_etcd: Option<String>,
}

/// A [`SeenClient`] with the details of its certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenCertificate {
    /// The owner.
    pub client: SeenClient,
    /// The key.
    pub key: CertifiedKey,
    /// The end of the certificate, in milliseconds since 1970.
    pub expires_ms: u64,
    /// The serial number of the cluster's authority that has issued it, if the node trusts that.
    pub authority: Option<String>,
    /// The node refuses it for its end, its authority or a revocation list of that.
    pub is_refused: bool,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::golden;
    use crate::protocol::{Request, RequestFrame, Response, ResponseFrame};

    #[test]
    fn requests_and_responses_keep_their_bytes() {
        let level = NodeOrder::LogLevel {
            filter: "debug".into(),
            for_ms: Some(300),
        };
        let orders = [
            NodeOrder::Reload,
            NodeOrder::Drain,
            NodeOrder::Undrain,
            level,
            NodeOrder::Stop,
        ];
        let trust = Request::Trust(TrustChange {
            authority: "pem".into(),
            trusted: true,
            signature: "signed".into(),
        });
        let seen = Request::HasSeen { who: "bob".into() };
        let requests = orders.map(Request::Control).into_iter();
        let requests = requests
            .chain([trust, Request::DenyList, seen, Request::Line])
            .chain([
                Request::PrepareRenewal { new_key: true },
                Request::HasMet { member: 7 },
                Request::RelayMemberChange {
                    change: crate::protocol::MemberRequest::Remove { name: "n4".into() },
                    timeout_ms: 300,
                },
            ])
            .map(|body| {
                (
                    format!("{body:?}"),
                    RequestFrame { id: 1, body }.encode().to_vec(),
                )
            });
        let responses = [
            Response::Reloaded(Reloaded {
                applied: vec!["a.b".into()],
                need_restart: vec!["c.d".into()],
            }),
            Response::DenyList {
                lines: "bob\n".into(),
            },
            Response::Seen { seen: true },
            Response::Line {
                name: Some("initial".into()),
            },
            Response::PreparedRenewal(PreparedRenewal {
                key: Some("key".into()),
                listeners: vec![[10, 0, 0, 1].into()],
            }),
        ];
        let responses = responses.map(|body| {
            (
                format!("{body:?}"),
                ResponseFrame { id: 1, body }.encode().to_vec(),
            )
        });
        golden::check(
            concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/control.txt"),
            &requests.chain(responses).collect::<Vec<_>>(),
        );
    }
}
