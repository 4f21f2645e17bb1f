//! The port of `http.metrics_listen`: probes and metrics for anybody, without TLS.
//!
//! A connection has a seat in a [`Lobby`] for one request, so it takes no slot from clients.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use axum::serve::IncomingStream;
use kvd_account::{Listener, Lobby};
use kvd_etcd::Phase;

use super::caller::{Caller, shield};
use super::connections::Connection;
use super::probe::probe;
use super::{BACKLOG, Endpoint, Site, close, metrics_text, report};
use crate::exit::Failure;
use crate::node::entrance::{Entrance, bind};
use crate::node::gate::nobody;

const PATHS: &str = "this port serves only GET of /metrics, /livez, /readyz and /health\n";

struct Port {
    entrance: Entrance,
    lobby: Lobby,
}

/// Opens the port.
pub(crate) fn serve(listen: SocketAddr, site: Arc<Site>) -> Result<(), Failure> {
    let (account, farewell) = (site.asker.connector.account(), site.farewell.clone());
    let entrance = bind(listen, BACKLOG)
        .and_then(|listener| Entrance::new(listener, account.clone(), farewell.clone()))
        .map_err(|error| {
            Failure::start(&format!("metrics listener {listen}"), &error)
                .with_help("set http.metrics_listen to a free port of this machine")
        })?;
    let port = Port {
        entrance,
        lobby: Lobby::default(),
    };
    let router = Router::new().fallback(answer).with_state(site);
    let server = axum::serve(port, router.into_make_service_with_connect_info::<Caller>());
    let stopping = async move { farewell.reached(Phase::Closing).await };
    tokio::spawn(report(server.with_graceful_shutdown(stopping)));
    Ok(())
}

async fn answer(
    State(site): State<Arc<Site>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
) -> HttpResponse {
    let endpoint = Endpoint::new(site, nobody(), caller);
    let is_read = [Method::GET, Method::HEAD].contains(request.method());
    let response = if is_read && request.uri().path() == "/metrics" {
        metrics_text(endpoint, request.into_parts().0.headers).await
    } else {
        let answer = probe(endpoint, request).await;
        answer.unwrap_or_else(|| (StatusCode::NOT_FOUND, PATHS).into_response())
    };
    close(shield(response).await)
}

impl axum::serve::Listener for Port {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        let (stream, remote, presence) = self.entrance.accept().await;
        let seat = self.lobby.enter(remote.ip()).await;
        let holder = self.entrance.account.connect(Listener::Lobby);
        (
            Connection::new(stream, Some(seat), holder, presence),
            remote,
        )
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.entrance.address)
    }
}

impl Connected<IncomingStream<'_, Port>> for Caller {
    /// With an empty chain, even a caller on loopback has no rights.
    fn connect_info(stream: IncomingStream<'_, Port>) -> Caller {
        Caller::new(Some(Arc::default()), *stream.remote_addr(), stream.io())
    }
}
