//! `PUT /set/{key}`: writes a key, with or without a lease.

mod expiring;

use axum::Json;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_api::command::{Command, CommandResult, Compare, Op, OpResult};
use kvd_api::transaction::{Step, Transaction};
use serde_json::json;

use super::body::WholeBody;
use super::conditions::{Condition, Parsed, conditions, etag, number};
use super::lease::ttl_ms;
use super::target::Target;
use super::value::value_of;
use super::writer::{WriteError, Writer};

const PARAMETERS: &str = "if-absent, if-version=N, ttl=DURATION, lease=ID, key=KEY";

/// How long the key lives.
#[derive(Clone, Copy)]
enum Life {
    Unlimited,
    Lease(u64),
    /// The key gets a lease of its own.
    TtlMs(u64),
}

/// A write, and what must hold for it.
struct Put {
    key: Bytes,
    value: Bytes,
    compare: Vec<Compare>,
}

/// The result of the last command, and the lease that it gave the key.
type Written = (CommandResult, Option<u64>);

impl Life {
    fn take_from(target: &mut Target) -> Parsed<Life> {
        match (target.take("ttl")?, target.take("lease")?) {
            (None, None) => Ok(Life::Unlimited),
            (Some(ttl), None) => ttl_ms(&ttl).map(Life::TtlMs),
            (None, Some(id)) => number("lease", &id).map(Life::Lease),
            (Some(_), Some(_)) => Err("give ttl or lease, not both".to_owned()),
        }
    }
}

impl Put {
    async fn run(self, mut writer: Writer, life: Life) -> Result<Written, WriteError> {
        match life {
            Life::Unlimited => {
                let op = Op::Put {
                    key: self.key,
                    value: self.value,
                    want_previous: false,
                };
                Ok((writer.run_if(self.compare, op).await?, None))
            }
            Life::Lease(id) => Ok((writer.run(&self.with_lease(id)).await?, Some(id))),
            Life::TtlMs(ttl_ms) => expiring::put(writer, self, ttl_ms).await,
        }
    }

    fn with_lease(&self, lease: u64) -> Command {
        let step = Step::PutLeased {
            key: self.key.clone(),
            value: self.value.clone(),
            lease,
            want_previous: false,
        };
        let when = self.compare.iter().cloned().map(Into::into).collect();
        Transaction::new(when, vec![step], Vec::new()).into()
    }
}

pub(super) async fn set(
    mut writer: Writer,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    WholeBody(body): WholeBody,
) -> Result<HttpResponse, WriteError> {
    let mut target = Target::parse_write(&uri, PARAMETERS)?;
    let life = Life::take_from(&mut target)?;
    let conditions = conditions(&target.parameters, &headers, PARAMETERS)?;
    let key = target.key;
    if key.is_empty() {
        return Err("the path lacks a key".to_owned().into());
    }
    let Ok(value) = value_of(&method, &headers, body).await else {
        let hint = "send the value itself, as curl -X PUT --data-binary @FILE does, and not a multipart form\n";
        return Ok((StatusCode::UNSUPPORTED_MEDIA_TYPE, hint).into_response());
    };
    let put = Put {
        compare: writer.compare(&key, &value, &conditions).await?,
        key,
        value,
    };
    answer(put.run(writer, life).await?, &conditions)
}

fn answer((result, lease): Written, conditions: &[Condition]) -> Result<HttpResponse, WriteError> {
    let Some(OpResult::Put { version, .. }) = result.results.first() else {
        return Err(WriteError::of(&result, conditions));
    };
    let mut body = json!({ "version": version, "revision": result.revision });
    if let Some(lease) = lease {
        body["lease"] = lease.into();
    }
    Ok(([(header::ETAG, etag(result.revision))], Json(body)).into_response())
}
