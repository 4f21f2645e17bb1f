//! Answers `Request::Callers`: who gets in at this node without an entry in the table of rights.

use std::path::PathBuf;
use std::sync::Arc;

use kvd_api::control::Callers;
use kvd_api::protocol::Response;

use super::{Gate, Proof};
use crate::config::{Config, EtcdConfig, Trust};

/// The ways in that the configuration opens. None of them changes without a restart.
pub(super) fn of(config: &Config) -> Callers {
    let shown = |path: &PathBuf| path.display().to_string();
    let plain_etcd = config.etcd.as_ref().filter(|it| it.allows_anonymous());
    let ports = |etcd: &EtcdConfig| match &config.as_etcd {
        Some(it) => it
            .open_ports()
            .map(|it| it.to_string())
            .collect::<Vec<_>>()
            .join(", "),
        None => etcd.listen.to_string(),
    };
    Callers {
        seen: Vec::new(),
        socket: config.node.socket.as_ref().map(shown),
        client_ca: config
            .etcd
            .as_ref()
            .and_then(|it| it.client_ca.as_ref())
            .map(shown),
        anonymous_admin: plain_etcd
            .filter(|it| it.anonymous_admin)
            .map(ports)
            .filter(|it| !it.is_empty()),
        open_http: config
            .http
            .listen
            .filter(|it| it.ip().is_loopback())
            .map(|it| it.to_string()),
        open_etcd: plain_etcd.map(ports).filter(|it| !it.is_empty()),
    }
}

pub(super) fn warnings(config: &Config) -> Vec<String> {
    if let Some(as_etcd) = &config.as_etcd {
        let ports = as_etcd.open_ports().filter(|it| !it.ip().is_loopback());
        let has_open_peers = config
            .self_start
            .as_ref()
            .is_some_and(|it| it.trust == Trust::Anybody);
        let peers =
            "peers are not authenticated: give them certificates, or set KVD_CLUSTER_SECRET_FILE";
        return ports
            .map(|it| format!("while auth is off, every caller at {it} is an administrator"))
            .chain(has_open_peers.then(|| peers.to_owned()))
            .collect();
    }
    let settings = config.etcd.iter().flat_map(|it| {
        [
            (it.allow_without_tls, "allow_without_tls"),
            (it.allow_without_cert, "allow_without_cert"),
        ]
    });
    let effect = "while auth is off, whoever reaches the etcd port may use all keys";
    settings
        .filter(|(is_set, _)| *is_set)
        .map(|(_, name)| format!("etcd.{name} is set: {effect}"))
        .collect()
}

impl Gate {
    pub(in crate::node) fn tell_callers(
        self: Arc<Gate>,
        has_auth: bool,
        lists_seen: bool,
        reply: impl FnOnce(Response) + Send + 'static,
    ) {
        let mut callers = self.doors.clone();
        let is_closed = self
            .identify(Proof::PlainHttp)
            .is_ok_and(|it| self.is_closed_to(it.principal.borrowed()));
        callers.open_http.take_if(|_| has_auth || is_closed);
        callers.open_etcd.take_if(|_| has_auth);
        callers.anonymous_admin.take_if(|_| has_auth);
        tokio::task::spawn_blocking(move || {
            if lists_seen {
                callers.seen = self.report();
            }
            reply(Response::Callers(Box::new(callers)));
        });
    }
}
