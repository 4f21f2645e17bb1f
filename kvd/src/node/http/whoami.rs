//! `GET /whoami`: who the caller is and what it may do, in the form of `kvctl whoami -o json`.

use axum::Json;
use axum::extract::RawQuery;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::access::Keys;
use kvd_api::auth::Role;
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_api::rights::{OwnRights, Permission};
use kvd_client::text::json::bytes_value;
use serde_json::{Value, json};

use super::conditions::{Parsed, consistency, parameters, unknown};
use super::{Endpoint, TIMEOUT_MS, bad_request, refused};

pub(super) async fn whoami(endpoint: Endpoint, RawQuery(query): RawQuery) -> HttpResponse {
    let consistency = match wanted_consistency(query.as_deref()) {
        Ok(consistency) => consistency,
        Err(why) => return bad_request(&why),
    };
    let request = Request::OwnRights {
        consistency,
        timeout_ms: TIMEOUT_MS,
    };
    match endpoint.ask(request).await {
        Response::OwnRights(rights) => {
            Json(rights_json(&rights, endpoint.is_closed)).into_response()
        }
        response => refused(response),
    }
}

fn wanted_consistency(query: Option<&str>) -> Parsed<Consistency> {
    let mut wanted = Consistency::Linearizable;
    for (name, value) in parameters(query)? {
        if name != "consistency" {
            return Err(unknown(&name, "consistency"));
        }
        wanted = consistency(&value)?;
    }
    Ok(wanted)
}

fn rights_json(rights: &OwnRights, is_closed: bool) -> Value {
    let roles = || rights.roles.iter().flatten();
    let permissions =
        roles().flat_map(|(role, all)| all.iter().map(|it| permission_json(role, it)));
    let permissions: Vec<Value> = permissions.collect();
    let access = match () {
        () if rights.is_admin => "everything",
        () if !rights.needs_roles() && !is_closed => "all-keys",
        () if permissions.is_empty() => "status",
        () => "roles",
    };
    let kind = match rights.principal.role {
        Role::Http => "anonymous",
        role => role.as_str(),
    };
    json!({
        "v": 1,
        "name": rights.principal.user(),
        "kind": kind,
        "enabled": rights.is_enabled,
        "access": access,
        "user": rights.roles.is_some(),
        "roles": roles().map(|(role, _)| role).collect::<Vec<_>>(),
        "permissions": permissions,
    })
}

fn permission_json(role: &str, permission: &Permission) -> Value {
    let (kind, key, end) = match Keys::from(&permission.span).simplified() {
        Keys::Prefix(all @ []) => ("all-keys", all, None),
        Keys::Prefix(prefix) => ("prefix", prefix, None),
        Keys::Key(key) => ("key", key, None),
        Keys::Between(start, end) => ("range", start, Some(end)),
        Keys::From(start) => ("from-key", start, None),
    };
    json!({
        "role": role,
        "read": permission.level.reads(),
        "write": permission.level.writes(),
        "kind": kind,
        "key": bytes_value(key),
        "end": end.map(bytes_value),
    })
}
