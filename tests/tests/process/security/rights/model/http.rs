//! The acts as HTTP requests, with and without TLS.

use kvd_tests::{Https, Presented, http_request};
use serde_json::json;

use super::Answer;
use super::acts::{Act, Range, value_of};
use super::rules::Caller;
use super::world::{Way, World};

pub(super) fn ask(
    world: &World,
    (way, caller): (Way, Caller),
    act: &Act,
    about: (u64, u64),
) -> Option<Answer> {
    let (method, path, body) = request(act, about)?;
    let bearer = format!("Bearer {}", world.token);
    let mut headers = vec![("Content-Type", "application/json")];
    headers.extend((caller == Caller::Tom).then_some(("Authorization", &*bearer)));
    let answer = if way == Way::Http {
        http_request(
            world.cluster.nodes[0].http,
            method,
            &path,
            &headers,
            body.as_bytes(),
        )
    } else {
        let presented = world
            .certificates
            .get(&caller)
            .map_or(Presented::Nothing, |own| Presented::Pem {
                cert: &own.cert_pem,
                key: &own.key_pem,
            });
        let connected = Https::connect(world.https, &world.cluster.secret("ca.pem"), presented);
        connected.and_then(|it| it.last_request(method, &path, &headers, body.as_bytes()))
    };
    let (is_refused, text) = match answer {
        Ok(answer) => (
            matches!(answer.code, 401 | 403),
            format!("{} {}", answer.code, answer.text()),
        ),
        Err(error) => (true, error.to_string()),
    };
    Some(Answer { is_refused, text })
}

/// Method, path and body.
fn request(act: &Act, (lease, revision): (u64, u64)) -> Option<(&'static str, String, String)> {
    let get = |path: String| ("GET", path, String::new());
    let txn = |body: serde_json::Value| ("POST", "/txn".to_owned(), body.to_string());
    Some(match *act {
        Act::Get(range) => get(format!("/get/{}", target(range, "consistency=local")?)),
        Act::Past(range) => get(format!(
            "/get/{}",
            target(range, &format!("rev={revision}"))?
        )),
        Act::Watch(Range::Key(key)) => get(format!("/history/{key}")),
        Act::Put {
            key,
            previous: false,
        } => ("PUT", format!("/set/{key}"), value_of(key)),
        Act::Delete {
            range: Range::Key(key),
            previous: false,
        } => ("DELETE", format!("/del/{key}"), String::new()),
        Act::Delete {
            range: range @ Range::Prefix(prefix),
            previous: false,
        } if range != Range::ALL => ("DELETE", format!("/del/{prefix}?prefix"), String::new()),
        Act::Increment(key) => txn(json!({"then": [{"incr": {"key": key}}]})),
        Act::Txn {
            compared,
            put,
            read: Range::Key(read),
        } => txn(json!({
            "if": [{"exists": compared}],
            "then": [{"put": {"key": put, "value": value_of(put)}}],
            "else": [{"get": {"key": read}}],
        })),
        Act::Grant => ("POST", "/lease?ttl=1s".to_owned(), String::new()),
        Act::Attach(key) => ("PUT", format!("/set/{key}?lease={lease}"), value_of(key)),
        Act::Renew => ("POST", format!("/lease/{lease}/renew"), String::new()),
        Act::Revoke => ("DELETE", format!("/lease/{lease}"), String::new()),
        Act::ListLeases => get("/lease".to_owned()),
        _ => return None,
    })
}

fn target(range: Range, parameter: &str) -> Option<String> {
    match range {
        Range::Key(key) => Some(format!("{key}?{parameter}")),
        Range::Prefix(prefix) => Some(format!("{prefix}?prefix&{parameter}")),
        Range::Between(..) | Range::From(_) => None,
    }
}
