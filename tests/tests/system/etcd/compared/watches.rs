//! Creates and cancels the same watchers on both sides, and compares what each one gets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use kvd_etcd_proto::{
    Empty, PutRequest, WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use serde_json::json;

use super::differences::{Answers, Difference};
use super::pair::{Diverged, Pair};
use super::request::{Request, to_value};
use super::watch_stream::{NO_WATCHER, WatchStream, revision_of};

/// The key and the watcher that show when etcd has sent everything.
const MARKER: &str = "marker";
const MARKER_ID: i64 = 1 << 40;

/// The ids of watchers that start before the compacted revision. Each is used once, because of
/// `Difference::SecondCancellation`.
const COMPACTED_IDS: Range<i64> = 1 << 32..MARKER_ID;

/// No watcher has this id.
const UNKNOWN_ID: i64 = MARKER_ID + 1;

/// A stream at each node of kvd, and one at etcd for each of them.
pub(super) struct Watches {
    streams: Vec<Twins>,
    latest_start: i64,
    compacted_ids: Range<i64>,
}

struct Twins {
    node: usize,
    etcd: WatchStream,
    kvd: WatchStream,
    watchers: BTreeMap<i64, WatchCreateRequest>,
}

impl Watches {
    pub(super) fn open(pair: &Pair<'_>) -> Watches {
        let twins = |node: usize| Twins {
            node,
            etcd: WatchStream::open(pair.etcd.client.clone()),
            kvd: WatchStream::open(pair.kvd[node].client.clone()),
            watchers: BTreeMap::new(),
        };
        Watches {
            streams: (0..pair.kvd.len()).map(twins).collect(),
            latest_start: 0,
            compacted_ids: COMPACTED_IDS,
        }
    }

    pub(super) async fn create_one(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        let mut watcher = pair.generator.watcher();
        if (1..pair.generator.compacted).contains(&watcher.start_revision) {
            watcher.watch_id = self.compacted_ids.next().expect("enough ids");
        }
        self.latest_start = self.latest_start.max(watcher.start_revision);
        let node = pair.generator.below(self.streams.len());
        self.streams[node].create(pair, watcher).await?;
        if self.latest_start <= pair.generator.revision && pair.generator.chance(0.2) {
            self.streams[node].request_progress_of_kvd(pair).await;
        }
        Ok(())
    }

    /// Compares all that the watchers must have got, and cancels about half of them.
    pub(super) async fn settle(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        self.flush(pair).await?;
        for twins in &mut self.streams {
            twins.request_progress_of_kvd(pair).await;
            twins.request_progress(pair).await?;
            twins.compare(pair);
            twins.cancel_some(pair).await?;
        }
        if pair.generator.chance(0.5) {
            compare_gateways(pair).await;
        }
        Ok(())
    }

    /// Waits until no watcher of etcd is behind.
    ///
    /// etcd serves all watchers that are behind in one pass. The first marker comes with such a
    /// pass, and the second one after it.
    async fn flush(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        put_marker(pair).await?;
        // Progress is not reported before the start of a watcher.
        while pair.generator.revision < self.latest_start {
            put_marker(pair).await?;
        }
        let watcher = WatchCreateRequest {
            key: MARKER.into(),
            start_revision: pair.generator.revision,
            watch_id: MARKER_ID,
            ..WatchCreateRequest::default()
        };
        for twins in &mut self.streams {
            twins.create(pair, watcher.clone()).await?;
        }
        self.wait_for_marker(pair).await?;
        put_marker(pair).await?;
        self.wait_for_marker(pair).await
    }

    async fn wait_for_marker(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        let revision = pair.generator.revision;
        let is_marker = |it: &WatchResponse| {
            it.watch_id == MARKER_ID && it.events.last().map(revision_of) == Some(revision)
        };
        for twins in &mut self.streams {
            twins.until(pair, "the marker", is_marker).await?;
        }
        Ok(())
    }
}

impl Twins {
    async fn create(
        &mut self,
        pair: &mut Pair<'_>,
        watcher: WatchCreateRequest,
    ) -> Result<(), Diverged> {
        pair.catch_up(self.node).await;
        self.send(pair, &creation(watcher.clone()));
        let answers = self.until(pair, "a creation", |it| it.created).await?;
        let [etcd, kvd] = answers.each_ref().map(to_value);
        let describe = || to_value(&watcher).to_string();
        pair.report
            .compare("watch create", describe, &Answers::new(etcd, kvd));
        let [id, id_of_kvd] = answers.map(|answer| answer.watch_id);
        if id != id_of_kvd {
            return Err(Diverged);
        }
        if id != NO_WATCHER {
            self.watchers.insert(id, watcher);
        }
        Ok(())
    }

    /// etcd answers only after a flush, and after the cancellation of compacted watchers.
    async fn request_progress(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        for (id, _) in self.watchers.range(COMPACTED_IDS) {
            self.send(pair, &cancellation(*id));
        }
        self.send(pair, &progress_request());
        self.until(pair, "progress", is_progress).await.map(drop)
    }

    async fn request_progress_of_kvd(&mut self, pair: &mut Pair<'_>) {
        self.kvd.send(&progress_request());
        let revision = match self.kvd.until(is_progress).await {
            Ok(answer) => json!(answer.header.map(|header| header.revision)),
            Err(why) => json!(why),
        };
        // etcd's log lacks this answer.
        self.kvd.logs.entry(NO_WATCHER).or_default().pop();
        let mut answers = Answers::new(pair.generator.revision.into(), revision);
        answers.removed.push(Difference::DroppedProgress);
        let describe = || format!("{:?}", self.watchers);
        pair.report.compare("progress", describe, &answers);
    }

    async fn cancel_some(&mut self, pair: &mut Pair<'_>) -> Result<(), Diverged> {
        let ids = self.watchers.keys().copied();
        let ids = ids
            .filter(|id| *id == MARKER_ID || pair.generator.chance(0.6))
            .collect::<BTreeSet<_>>();
        for watch_id in [UNKNOWN_ID].into_iter().chain(ids.iter().copied()) {
            self.send(pair, &cancellation(watch_id));
        }
        // The marker's watcher is the last one, so the others are answered before it.
        let mut open = ids.clone();
        open.retain(|id| !COMPACTED_IDS.contains(id));
        let is_last =
            move |it: &WatchResponse| it.canceled && open.remove(&it.watch_id) && open.is_empty();
        self.until(pair, "cancellations", is_last).await?;
        self.compare(pair);
        self.watchers.retain(|id, _| !ids.contains(id));
        Ok(())
    }

    fn send(&self, pair: &mut Pair<'_>, request: &WatchRequest) {
        pair.report.count_watch_request(request);
        self.etcd.send(request);
        self.kvd.send(request);
    }

    async fn until(
        &mut self,
        pair: &mut Pair<'_>,
        what: &str,
        fits: impl FnMut(&WatchResponse) -> bool + Clone,
    ) -> Result<[WatchResponse; 2], Diverged> {
        let etcd = self.etcd.until(fits.clone()).await;
        let etcd = etcd.unwrap_or_else(|why| panic!("etcd, waiting for {what}: {why}"));
        match self.kvd.until(fits).await {
            Ok(kvd) => Ok([etcd, kvd]),
            Err(why) => {
                let answers = Answers::new(to_value(&etcd), json!({"message": why}));
                let describe = || format!("{:?}", self.watchers);
                pair.report
                    .compare(&format!("waiting for {what}"), describe, &answers);
                Err(Diverged)
            }
        }
    }

    fn compare(&mut self, pair: &mut Pair<'_>) {
        let ids = self.etcd.logs.keys().chain(self.kvd.logs.keys());
        let compacted = pair.generator.compacted;
        for id in ids.copied().collect::<BTreeSet<_>>() {
            let [etcd, kvd] = [&mut self.etcd, &mut self.kvd]
                .map(|stream| stream.logs.remove(&id).unwrap_or_default());
            if id != MARKER_ID {
                pair.report.count_watch_answers(&etcd);
            }
            let mut answers = Answers::new(etcd.into(), kvd.into());
            if COMPACTED_IDS.contains(&id) {
                answers.reconcile_ended()
            } else {
                answers.reconcile_events(compacted)
            }
            let describe = || {
                let watcher = to_value(&self.watchers.get(&id).cloned());
                format!("watcher {id}: {watcher} (compacted {compacted})")
            };
            pair.report.compare("watch", describe, &answers);
        }
    }
}

fn creation(watcher: WatchCreateRequest) -> WatchRequest {
    WatchRequest {
        create_request: Some(watcher),
        ..WatchRequest::default()
    }
}

fn cancellation(watch_id: i64) -> WatchRequest {
    WatchRequest {
        cancel_request: Some(WatchCancelRequest { watch_id }),
        ..WatchRequest::default()
    }
}

fn progress_request() -> WatchRequest {
    WatchRequest {
        progress_request: Some(Empty {}),
        ..WatchRequest::default()
    }
}

fn is_progress(answer: &WatchResponse) -> bool {
    answer.watch_id == NO_WATCHER
}

async fn put_marker(pair: &mut Pair<'_>) -> Result<(), Diverged> {
    let put = PutRequest {
        key: MARKER.into(),
        ..PutRequest::default()
    };
    pair.send(&Request::Put(put)).await
}

/// Watches the last revisions of all keys.
async fn compare_gateways(pair: &mut Pair<'_>) {
    let last = pair.generator.revision;
    let request = creation(WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: (last - 20).max(pair.generator.compacted + 1),
        prev_kv: true,
        ..WatchCreateRequest::default()
    });
    let node = pair.generator.below(pair.kvd.len());
    let (etcd, kvd) = tokio::join!(
        pair.etcd.watch_gateway(&request, last),
        pair.kvd[node].watch_gateway(&request, last)
    );
    assert!(etcd["events"].is_array(), "{etcd}");
    pair.report.count("watch over Gateway");
    let describe = || to_value(&request).to_string();
    pair.report
        .compare("watch over Gateway", describe, &Answers::new(etcd, kvd));
}
