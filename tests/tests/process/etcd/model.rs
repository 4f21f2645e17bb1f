//! Compares the lists and watches of all three APIs with a plain list of changes, under random writes,
//! cuts and slow readers.

use std::collections::BTreeMap;

use bytes::Bytes;
use kvd_api::command::{Command, KeyRange, RangeQuery};
use kvd_api::history::{HistoryChange, Position, WatchQuery};
use kvd_api::protocol::{Consistency, Refusal, Request, Response};
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::{EventType, RangeRequest, SortOrder, WatchCreateRequest};
use kvd_tests::etcd_calls::{Watching, delete, prefixed, put, range, revision, with_cluster};
use kvd_tests::{HttpEvent, NodeProcess, RawClient, http_events, seeded_rng};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

/// The last one is written only to end a check.
const PREFIXES: [&str; 4] = ["a/", "a/1", "b/", "c/"];
const APIS: usize = 3;

/// A revision, a key, and its new value.
type Change = (u64, String, Option<String>);

/// A watcher of one API.
enum Source {
    Own(RawClient, WatchQuery),
    Http(Box<dyn Iterator<Item = HttpEvent>>),
    Etcd(Box<Watching>),
}

struct Watcher {
    source: Source,
    prefix: &'static str,
    /// The first revision that it has not had.
    next: u64,
}

struct Model<'a> {
    node: &'a NodeProcess,
    client: Client,
    changes: Vec<Change>,
    newest: u64,
    oldest: u64,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("the test writes text")
}

impl Source {
    /// `None` if the watcher is told that its revision is compacted.
    async fn next(&mut self) -> Option<Vec<Change>> {
        match self {
            Source::Own(client, query) => {
                client.send(Request::Watch {
                    query: query.clone(),
                    timeout_ms: 1_000,
                });
                let answer = match client.receive().body {
                    Response::Changes(answer) => answer,
                    Response::Refused(Refusal::NoSuchRevision { .. }) => return None,
                    other => panic!("{other:?}"),
                };
                query.from = answer.next;
                let changes = answer.changes.into_iter();
                Some(
                    changes
                        .map(|change| {
                            (
                                change.revision,
                                text(&change.key),
                                change.now.map(|now| text(&now.value)),
                            )
                        })
                        .collect(),
                )
            }
            Source::Http(events) => {
                let event = events.next()?;
                let json: serde_json::Value = serde_json::from_str(&event.data).unwrap_or_default();
                let change = |change: &serde_json::Value| {
                    let field = |name: &str| change[name].as_str().map(str::to_owned);
                    (
                        change["revision"].as_u64().expect("a number"),
                        field("key").expect("a key"),
                        field("value"),
                    )
                };
                Some(json.as_array().into_iter().flatten().map(change).collect())
            }
            Source::Etcd(watching) => {
                let answer = watching.next().await;
                let change = |event: kvd_etcd_proto::Event| {
                    let item = event.kv.expect("an item");
                    let value = (event.kind == EventType::Put as i32).then(|| text(&item.value));
                    (item.mod_revision as u64, text(&item.key), value)
                };
                (answer.compact_revision == 0)
                    .then(|| answer.events.into_iter().map(change).collect())
            }
        }
    }
}

impl Model<'_> {
    fn keys(&self, prefix: &str, revision: u64) -> Vec<(String, String)> {
        let changes = self
            .changes
            .iter()
            .filter(|(at, key, _)| *at <= revision && key.starts_with(prefix));
        let last: BTreeMap<_, _> = changes.map(|(_, key, value)| (key, value)).collect();
        last.into_iter()
            .filter_map(|(key, value)| Some((key.clone(), value.clone()?)))
            .collect()
    }

    async fn put(&mut self, key: String, value: String) {
        self.newest = put(&self.client, &key, value.clone()).await as u64;
        self.changes.push((self.newest, key, Some(value)));
    }

    async fn delete(&mut self, prefix: &str) {
        let keys = self.keys(prefix, self.newest);
        self.newest = revision(delete(&self.client, prefix).await.header) as u64;
        self.changes
            .extend(keys.into_iter().map(|(key, _)| (self.newest, key, None)));
    }

    fn cut(&mut self, revision: u64) {
        let mut client = RawClient::connect(self.node);
        client.write(Command::History(HistoryChange::Cut { revision }));
        assert!(matches!(client.receive().body, Response::Written { .. }));
        self.oldest = revision;
    }

    async fn check_lists(&self, prefix: &'static str, revision: u64) {
        let expected = self.keys(prefix, revision);
        let mut client = RawClient::connect(self.node);
        let mut query = RangeQuery::new(KeyRange::Prefix(prefix.into()));
        query.limit = 70;
        let mut own = Vec::new();
        loop {
            client.send(Request::ReadAt {
                revision,
                consistency: Consistency::Local,
                query: query.clone(),
                timeout_ms: 5_000,
            });
            let Response::Past { items, after } = client.receive().body else {
                panic!("no page")
            };
            own.extend(
                items
                    .iter()
                    .map(|item| (text(&item.key), text(&item.value))),
            );
            query.after = after;
            if query.after.is_none() {
                break;
            }
        }
        assert_eq!(own, expected);

        let (mut http, mut next) = (
            Vec::new(),
            Some(format!("/get/{prefix}?prefix&rev={revision}")),
        );
        while let Some(path) = next {
            let page = self.node.get(&path).expect("it runs").json();
            let field = |item: &serde_json::Value, name: &str| {
                item[name].as_str().expect("text").to_owned()
            };
            let items = page["items"].as_array().expect("a list").iter();
            http.extend(items.map(|item| (field(item, "key"), field(item, "value"))));
            next = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(http, expected);

        let request = RangeRequest {
            revision: revision as i64,
            sort_order: SortOrder::Descend as i32,
            ..prefixed(prefix)
        };
        let answer = range(&self.client, request).await;
        let etcd = answer
            .kvs
            .iter()
            .rev()
            .map(|item| (text(&item.key), text(&item.value)));
        assert_eq!(
            (answer.count as usize, etcd.collect()),
            (expected.len(), expected)
        );
    }

    async fn watch(&self, api: usize, prefix: &'static str, next: u64) -> Watcher {
        let source = match api {
            0 => {
                let range = KeyRange::Prefix(Bytes::from_static(prefix.as_bytes()));
                Source::Own(
                    RawClient::connect(self.node),
                    WatchQuery::new(range, Position::at(next)),
                )
            }
            1 => match http_events(
                self.node.http,
                &format!("/watch/{prefix}?prefix&rev={next}"),
                &[],
            ) {
                Ok(events) => Source::Http(Box::new(events)),
                Err(error) if error.to_string().contains(" 410 ") => {
                    Source::Http(Box::new(std::iter::empty()))
                }
                Err(error) => panic!("{error}"),
            },
            _ => {
                let mut watching = Watching::open(&self.client).await;
                let options = WatchCreateRequest {
                    start_revision: next as i64,
                    ..Default::default()
                };
                watching.create(prefix, options).await;
                Source::Etcd(watching.into())
            }
        };
        Watcher {
            source,
            prefix,
            next,
        }
    }

    /// Reads up to a new change. Returns whether the watcher goes on. It may be refused only if a change
    /// that it has not had was dropped.
    async fn check_watcher(&mut self, watcher: &mut Watcher) -> bool {
        self.put(format!("{}-end", watcher.prefix), "end".to_owned())
            .await;
        let is_due =
            |(at, key, _): &&Change| *at >= watcher.next && key.starts_with(watcher.prefix);
        let mut expected: Vec<Change> = self.changes.iter().filter(is_due).cloned().collect();
        while !expected.is_empty() {
            let Some(changes) = watcher.source.next().await else {
                assert!(expected[0].0 < self.oldest, "{:?} is kept", expected[0]);
                return false;
            };
            assert!(
                expected.starts_with(&changes),
                "{changes:?} instead of {:?}",
                expected[0]
            );
            expected.drain(..changes.len());
        }
        watcher.next = self.newest + 1;
        true
    }
}

#[test]
#[ignore = "slow"]
fn all_apis_list_and_watch_as_a_plain_map() {
    with_cluster(1, async |cluster| {
        let mut rng = seeded_rng();
        let mut model = Model {
            node: &cluster.nodes[0],
            client: cluster.etcd_client(0),
            changes: Vec::new(),
            newest: 0,
            oldest: 0,
        };
        model.put("first".to_owned(), "1".to_owned()).await;
        model.cut(model.newest);
        let mut slow = Vec::new();
        for api in 0..APIS {
            slow.push(model.watch(api, "a/", model.newest).await);
        }
        for round in 0..60 {
            // A long run of puts fills the buffers of a slow reader, and its deletion is a large revision.
            let prefix = *PREFIXES[..3].choose(&mut rng).unwrap();
            let puts = if round % 15 == 2 {
                400
            } else {
                rng.random_range(0..6)
            };
            for _ in 0..puts {
                let value = "v".repeat(*[1, 30, 3_000].choose(&mut rng).unwrap());
                model
                    .put(format!("{prefix}{}", rng.random_range(0..500)), value)
                    .await;
            }
            match rng.random_range(0..6) {
                0 => model.delete(prefix).await,
                1 | 2 => model.cut(rng.random_range(model.oldest..=model.newest)),
                _ => {}
            }
            let prefix = *PREFIXES.choose(&mut rng).unwrap();
            model
                .check_lists(prefix, rng.random_range(model.oldest..=model.newest))
                .await;

            let api = round % APIS;
            let from = model.oldest.saturating_sub(rng.random_range(0..20)).max(2);
            let mut resumed = model.watch(api, prefix, from).await;
            model.check_watcher(&mut resumed).await;
            if round % 10 == 9 && !model.check_watcher(&mut slow[api]).await {
                slow[api] = model.watch(api, "a/", model.newest + 1).await;
            }
        }
    });
}
