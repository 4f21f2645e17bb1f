//! `GET /cluster`: the whole cluster, in the form of `kvctl status -o json`.

use axum::Json;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use kvd_api::health::{Contact, Health, Survey, assess, grouped};
use kvd_api::protocol::{Concern, MemberAddress, Refusal, Response};
use kvd_api::status::NodeStatus;
use serde_json::{Value, json};

use super::{Endpoint, refused};

pub(super) async fn cluster(endpoint: Endpoint) -> HttpResponse {
    let site = &endpoint.site;
    let Some(overview) = site.asker.survey().await else {
        return refused(Response::Refused(Refusal::Stopping));
    };
    let survey = overview.survey();
    let health = assess(&survey);
    let nodes = overview.members.iter().map(|it| node_json(it, &survey));
    let json = json!({
        "v": 1,
        "node": site.node,
        "cluster": {
            "id": site.cluster.id.to_string(),
            "name": site.cluster.name,
            "healthy": health.serves(),
            "state": health.state,
            "quorum": health.voters.quorum(),
            "voters_healthy": health.voters.well,
            "leader": health.leader,
            "term": health.term,
        },
        "health": health,
        "nodes": nodes.collect::<Vec<Value>>(),
        "warnings": warnings(&health, &survey),
    });
    Json(json).into_response()
}

/// Why the cluster is unavailable, one line for each problem or note with all members that it
/// concerns, and the missing links.
fn warnings(health: &Health, survey: &Survey) -> Vec<String> {
    let troubles = health.problems.iter().chain(&health.slow);
    let troubles = troubles.map(|(member, text)| Concern {
        member: member.clone(),
        text: text.clone(),
    });
    let mut all: Vec<Concern> = troubles.chain(survey.notes.iter().cloned()).collect();
    // The alarm about two lines is also a note.
    all.retain(|it| health.cause.as_ref() != Some(&it.text));
    let (cause, links) = (health.cause.iter(), health.missing_links.iter());
    cause
        .cloned()
        .chain(grouped(&all))
        .chain(links.cloned())
        .collect()
}

pub(super) fn node_json(member: &MemberAddress, survey: &Survey) -> Value {
    let contact = survey.members.get(&member.name);
    let mut value = match contact.and_then(Contact::status) {
        Some(status) => json!(status),
        None => silent_json(member, contact),
    };
    let vitals = survey.vitals(&member.name).cloned().unwrap_or_default();
    value["halted"] = json!(vitals.is_halted);
    value["storage"]["slow"] = json!(vitals.slow_sync_ms.is_some());
    value["round_trips_us"] = json!(vitals.round_trips_us);
    value
}

fn silent_json(member: &MemberAddress, contact: Option<&Contact>) -> Value {
    let mut value = json!(NodeStatus {
        name: member.name.clone(),
        id: format!("{:016x}", member.id),
        address: member.address.clone(),
        ..NodeStatus::default()
    });
    value["error"] = if let Some(Contact::Silent(why)) = contact {
        json!(why)
    } else {
        json!("sends no report: it is busy, or has no link to this node")
    };
    value
}
