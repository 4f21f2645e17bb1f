//! Reads and writes objects in the namespace of this pod.

use std::error::Error;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use http_body_util::BodyExt as _;
use hyper::{Method, Request, StatusCode, header};
use hyper_util::rt::{TokioExecutor, TokioIo};
use raft_net::ForeignClient;
use serde_json::{Map, Value, json};
use tokio::net::TcpStream;

use crate::fault::Fault;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const PATIENCE: Duration = Duration::from_secs(30);
/// The label that names the cluster for which a job has made an object.
const OWNER: &str = "app.kubernetes.io/part-of";
const MAKER: &str = "app.kubernetes.io/managed-by";

/// A kind of objects.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    group: &'static str,
    plural: &'static str,
}

pub(super) const SECRETS: Kind = Kind {
    group: "api",
    plural: "secrets",
};
pub(super) const PODS: Kind = Kind {
    group: "api",
    plural: "pods",
};
pub(super) const CONFIG_MAPS: Kind = Kind {
    group: "api",
    plural: "configmaps",
};
pub(super) const CLAIMS: Kind = Kind {
    group: "api",
    plural: "persistentvolumeclaims",
};
pub(super) const STATEFUL_SETS: Kind = Kind {
    group: "apis/apps",
    plural: "statefulsets",
};
pub(super) const CRON_JOBS: Kind = Kind {
    group: "apis/batch",
    plural: "cronjobs",
};
pub(super) const REVISIONS: Kind = Kind {
    group: "apis/apps",
    plural: "controllerrevisions",
};

impl Kind {
    pub(super) async fn get(self, name: &str) -> Result<Option<Value>, Fault> {
        match self
            .call(Method::GET, &format!("/{name}"), String::new())
            .await?
        {
            (StatusCode::NOT_FOUND, _) => Ok(None),
            answer => success(answer).map(Some),
        }
    }

    pub(super) async fn list(self, selector: &str) -> Result<Vec<Value>, Fault> {
        let query = format!("?labelSelector={selector}");
        match success(self.call(Method::GET, &query, String::new()).await?)?.get("items") {
            Some(Value::Array(items)) => Ok(items.clone()),
            _ => Err(Fault::no("Kubernetes has sent no list")),
        }
    }

    /// Makes or changes an object. Unlike the right to post, the right to do this can be limited to
    /// names.
    pub(super) async fn apply(self, object: &Value) -> Result<(), Fault> {
        let rest = format!("/{}?fieldManager=kvctl&force=true", name_of(object));
        success(self.call(Method::PATCH, &rest, object.to_string()).await?).map(drop)
    }

    async fn call(
        self,
        method: Method,
        rest: &str,
        body: String,
    ) -> Result<(StatusCode, Value), Fault> {
        let outcome = tokio::time::timeout(PATIENCE, self.exchange(method, rest, body)).await;
        let outcome = outcome.unwrap_or_else(|_| Err("no answer".into()));
        outcome.map_err(|why| Fault::no(format!("the API of Kubernetes cannot be used: {why}")))
    }

    async fn exchange(
        self,
        method: Method,
        rest: &str,
        body: String,
    ) -> Result<(StatusCode, Value), Box<dyn Error>> {
        let variable = |name| std::env::var(name).map_err(|error| format!("{name}: {error}"));
        let file = |name| {
            let path = format!("{ACCOUNT}/{name}");
            std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))
        };
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port: u16 = variable("KUBERNETES_SERVICE_PORT")?.parse()?;
        let authority = if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        };
        let (Kind { group, plural }, namespace) = (self, file("namespace")?);
        let request = Request::builder()
            .method(method)
            .uri(format!(
                "https://{authority}/{group}/v1/namespaces/{namespace}/{plural}{rest}"
            ))
            .header(header::AUTHORIZATION, format!("Bearer {}", file("token")?))
            .header(header::CONTENT_TYPE, "application/apply-patch+yaml")
            .body(body)?;

        let tls = ForeignClient::new(&file("ca.crt")?, None)?;
        let stream = tls
            .secure(host, TcpStream::connect(authority).await?)
            .await?;
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
                .await?;
        // The request reports a failure of the connection.
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = serde_json::from_slice(&body.collect().await?.to_bytes());
        Ok((
            head.status,
            body.map_err(|error| format!("{}: {error}", head.status))?,
        ))
    }
}

fn success((status, body): (StatusCode, Value)) -> Result<Value, Fault> {
    if status.is_success() {
        return Ok(body);
    }
    let why = body["message"].as_str().unwrap_or_default();
    Err(Fault::no(format!("Kubernetes answers {status}: {why}")))
}

pub(super) fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(super) fn new_secret(name: &str, owner: &str, kind: &str, files: &[(&str, &str)]) -> Value {
    let data = files
        .iter()
        .map(|&(file, text)| (file.to_owned(), BASE64_STANDARD.encode(text).into()));
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "labels": {OWNER: owner, MAKER: "kvctl"}},
        "type": kind,
        "data": data.collect::<Map<_, _>>(),
    })
}

/// Whether [`new_secret`] has made it for this owner.
pub(super) fn is_owned(secret: &Value, owner: &str) -> bool {
    let labels = &secret["metadata"]["labels"];
    labels[OWNER] == owner && labels[MAKER] == "kvctl"
}

pub(super) fn file_in(secret: &Value, name: &str) -> Option<Vec<u8>> {
    BASE64_STANDARD.decode(secret["data"][name].as_str()?).ok()
}
