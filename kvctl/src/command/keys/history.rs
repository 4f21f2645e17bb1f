//! `kvctl history`: all kept versions of a key, the oldest first.

use std::ffi::OsString;

use bytes::Bytes;
use kvd_api::command::{KeyRange, RangeQuery};
use kvd_api::protocol::Consistency;
use kvd_client::client::Client;
use serde_json::Value;

use super::change::{Details, Shown};
use super::watch::refused;
use crate::command::{Answer, argument, shown};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::failure::ErrorKind;
use crate::document::keys::History;
use crate::fault::Fault;
use crate::output::View;

pub(crate) async fn run(key: OsString, authors: bool, session: &Session) -> Result<Answer, Fault> {
    let key = argument(key);
    let previous = false;
    let client = session.client();
    let kept = kept_changes(&client, &key, Details { previous, authors }).await;
    client.close().await;
    let kept = kept?;
    if kept.is_empty() {
        let why = format!("{} has no kept versions", shown(&key));
        return Err(Fault::no(why)
            .with_kind(ErrorKind::NoSuchKey {
                key: key[..].into(),
            })
            .with_known("kvctl get shows the present value of a key that was not changed lately"));
    }
    Ok(Answer::done(Kept(kept)))
}

async fn kept_changes(client: &Client, key: &Bytes, details: Details) -> Result<Vec<Shown>, Fault> {
    // Reading the key tests the right to it, also if no revision is kept.
    let query = RangeQuery {
        count_only: true,
        ..RangeQuery::key(key.clone())
    };
    let newest = client
        .read(query, Consistency::Linearizable)
        .await?
        .result
        .revision;
    let oldest = client.oldest_revision().await?;
    let watch = client.watch(KeyRange::Key(key.clone()));
    let mut watch = details.ask_for(watch).from_revision(oldest);
    let mut kept = Vec::new();
    while let Some(revision) = watch.next_until(newest).await.map_err(refused)? {
        let authorship = revision.authorship.as_ref();
        kept.extend(
            revision
                .changes
                .into_iter()
                .map(|it| details.of(it, authorship)),
        );
    }
    if kept.is_empty()
        && details.authors
        && let Some((present, author)) = client.authored(key.clone()).await?
    {
        kept.push(details.of(present.into(), Some(&author)));
    }
    Ok(kept)
}

/// The kept versions of a key.
struct Kept(Vec<Shown>);

impl View for Kept {
    fn human(&self) -> Vec<u8> {
        self.plain()
    }

    fn plain(&self) -> Vec<u8> {
        self.0.iter().flat_map(Shown::plain).collect()
    }

    fn json(&self) -> Value {
        let changes = self.0.iter().map(Shown::document).collect();
        History { changes }.to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("changes")
    }
}
