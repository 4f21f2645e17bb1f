//! `GET /page.json`: everything that the live page shows, except the keys.
//!
//! All open pages share one answer, so their number does not matter to the other members.

mod events;
mod links;
mod missing;
mod present;
mod stretch;
mod view;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::http::header;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use bytes::Bytes;
use kvd_api::protocol::{MemberAddress, Refusal, Request, Response};
use tokio::sync::Mutex;
use tokio::time::Instant;

use self::view::View;
use super::{Endpoint, Site, refused};

/// How long an answer is used again. Less than the pause of a page, which thus never gets the same
/// answer twice.
const FRESH: Duration = Duration::from_millis(700);

/// The last answer, and when it was made.
#[derive(Default)]
pub(crate) struct LiveCache(Mutex<Option<(Instant, Bytes)>>);

pub(super) async fn live(endpoint: Endpoint) -> HttpResponse {
    // Only the loop can decide rights. The vitals need the same right as the shared answer, and
    // involve no other member.
    if let refusal @ Response::Refused(_) = endpoint.ask(Request::Vitals).await {
        return refused(refusal);
    }
    match shared_answer(&endpoint.site).await {
        Some(json) => ([(header::CONTENT_TYPE, "application/json")], json).into_response(),
        None => refused(Response::Refused(Refusal::Stopping)),
    }
}

/// `None` if the node has ended.
async fn shared_answer(site: &Arc<Site>) -> Option<Bytes> {
    let mut last = site.live.0.lock().await;
    if let Some((made, json)) = &*last
        && made.elapsed() < FRESH
    {
        return Some(json.clone());
    }
    let view = look(site).await?;
    // The endpoint shares its thread with the consensus.
    let json = tokio::task::spawn_blocking(move || Bytes::from(view.into_json().to_string()));
    let json = json.await.ok()?;
    *last = Some((Instant::now(), json.clone()));
    Some(json)
}

async fn look(site: &Site) -> Option<View> {
    let overview = site.asker.survey().await?;
    let gathered = |member: &MemberAddress| {
        if member.id == overview.own {
            site.recent.of_this_node()
        } else {
            site.recent.of_peer(member.id).unwrap_or_default()
        }
    };
    let members = overview.members.iter();
    Some(View {
        cluster: site.cluster.name.clone(),
        node: site.node.clone(),
        survey: overview.survey(),
        members: members.map(|it| (it.clone(), gathered(it))).collect(),
        now_us: kvd_timeline::micros(SystemTime::now()),
    })
}
