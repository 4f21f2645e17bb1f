//! Keys, prefixes, lists, transactions and errors.

use std::time::Duration;

use futures_util::{FutureExt, TryStreamExt};
use kvd::client::{ClientOptions, ContextError, Entry, Error, Kv};
use kvd_tests::{Cluster, client_options};
use serde::{Deserialize, Serialize};

use super::{MANY, fill, one_node, printed, run};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Limits {
    connections: u32,
}

/// A task must be `Send`, and it borrows its key.
async fn lookup(kv: Kv, name: String) -> Result<Option<String>, Error> {
    kv.get_text(name.as_str()).await
}

#[test]
fn values_are_text_bytes_or_json_and_a_wrong_form_names_the_key() {
    run(one_node(), async |cluster, kv| {
        let key = format!("user/{}", 1);
        kv.put(&key, "x").await?;
        let found = tokio::spawn(lookup(kv.clone(), key.clone())).await.unwrap();
        assert_eq!(found?.as_deref(), Some("x"));
        assert!(kv.delete(&key).await? && !kv.delete(&key).await?);
        assert_eq!(kv.get(&key).await?, None);

        kv.put(b"raw", [0xff]).await?;
        assert_eq!(kv.get("raw").await?.unwrap().value, [0xff][..]);
        let error = kv.get_text("raw").await.unwrap_err();
        assert_eq!(printed(error), "key raw: the value is not UTF-8");

        let limits = Limits { connections: 7 };
        kv.put_json("limits", &limits).await?;
        let stored = cluster.kvctl_line("get limits").ok();
        assert_eq!(stored.trim(), r#"{"connections":7}"#);
        assert_eq!(kv.get_json("limits").await?, Some(limits));
        let error = kv.get_json::<Vec<u8>>("limits").await.unwrap_err();
        assert!(printed(error).starts_with("key limits: the value is not the expected JSON"));
        Ok(())
    });
}

#[test]
fn swaps_counters_and_transactions_change_only_what_they_may() {
    run(one_node(), async |cluster, kv| {
        assert!(!kv.compare_and_swap("seat", "", "Ann").await?);
        assert!(kv.put_if_absent("seat", "free").await?);
        assert!(kv.compare_and_swap("seat", "free", "Ann").await?);
        assert!(!kv.compare_and_swap("seat", "free", "Bob").await?);
        assert!(!kv.put_if_absent("seat", "Bob").await?);

        cluster.kvctl_line("incr visits").ok();
        assert_eq!(kv.increment("visits", 4).await?, 5);
        let overflow = kv.increment("visits", i64::MAX).await.unwrap_err();
        assert!(printed(overflow).starts_with("key visits: the sum"));
        let text = kv.increment("seat", 1).await.unwrap_err();
        assert!(printed(text).starts_with("key seat: the value is not a decimal"));

        let txn = kv.txn().if_absent("seat").delete("visits").otherwise();
        let txn = txn
            .increment("visits", -1)
            .get("visits")
            .get("no")
            .get("seat");
        let result = txn.run().await?;
        let reads = result.reads.iter();
        let reads: Vec<_> = reads.map(|it| it.as_ref()?.text().ok()).collect();
        assert_eq!(reads, [Some("4"), None, Some("Ann")]);
        assert!(!result.succeeded);
        Ok(())
    });
}

#[test]
fn prefix_is_read_counted_and_deleted_but_an_empty_one_deletes_nothing() {
    run(one_node(), async |_, kv| {
        fill(&kv).await?;
        kv.put("many0", "beside").await?;
        assert_eq!(kv.count("many/").await?, MANY as u64);
        assert_eq!(kv.get_prefix("many/").await?.len(), MANY);
        assert!(matches!(
            kv.delete_prefix("").await,
            Err(Error::EmptyPrefix)
        ));
        let txn = kv.txn().put("new", "x").delete_prefix("").run();
        assert!(matches!(txn.await, Err(Error::EmptyPrefix)));
        assert_eq!(kv.count("").await?, MANY as u64 + 1);
        assert_eq!(kv.delete_prefix("many/").await?, MANY as u64);
        let left: Vec<Entry> = kv.scan("").try_collect().await?;
        assert_eq!(left, [kv.get("many0").await?.unwrap()]);
        Ok(())
    });
}

#[test]
fn list_stays_at_its_revision_through_writes_cancelled_calls_and_a_lost_node() {
    run(one_node(), async |cluster, kv| {
        for is_node_lost in [false, true] {
            fill(&kv).await?;
            let mut entries = kv.scan("many/");
            let mut keys = vec![entries.next().await?.unwrap().key];
            let revision = entries.revision().unwrap();
            assert_eq!(kv.put("many/2099", "new").await?, revision + 1);
            kv.delete_prefix("many/1").await?;
            if is_node_lost {
                cluster.nodes[0].kill();
                cluster.start_all();
            }
            while let Some(entry) = match entries.next().now_or_never() {
                Some(ready) => ready?,
                None => entries.next().await?,
            } {
                assert_eq!(entry.value, "old");
                keys.push(entry.key);
            }
            let expected: Vec<_> = (0..MANY).map(|it| format!("many/{it:04}")).collect();
            assert_eq!(keys, expected);
        }
        Ok(())
    });
}

#[test]
fn list_that_has_lost_its_revision_never_seems_complete() {
    run(one_node(), async |cluster, kv| {
        fill(&kv).await?;
        let mut entries = kv.scan("many/");
        entries.next().await?;
        kv.put("other", "1").await?;
        kv.put("other", "2").await?;
        cluster.kvctl_line("compact").ok();
        cluster.nodes[0].kill();
        cluster.start_all();
        while let Ok(entry) = entries.next().await {
            assert!(entry.is_some());
        }
        let error = printed(entries.next().await.unwrap_err());
        assert!(error.contains("is not kept"), "{error}");
        Ok(())
    });
}

#[test]
fn errors_that_main_returns_are_sentences() {
    let unknown = || ContextError::Unknown {
        name: "demo".into(),
    };
    let advice = "there is no context demo; start `kvd dev`, which adds it";
    assert_eq!(printed(unknown()), advice);
    assert_eq!(printed(Error::from(unknown())), advice);
    let nowhere = Kv::new(ClientOptions::default()).unwrap_err();
    assert!(printed(nowhere).contains("ClientOptions::endpoints"));

    let cluster = Cluster::builder().nodes(1).not_started().build();
    let options = client_options(&cluster, Duration::from_millis(300));
    assert!(printed(Kv::new(options.clone()).unwrap_err()).contains("blocking::Kv"));
    run(cluster, async |cluster, _| {
        let kv = Kv::new(options)?;
        let error = kv.put("k", "v").await.unwrap_err();
        assert!(!error.is_outcome_unknown());
        let start = format!("nobody could be reached ({}", cluster.nodes[0].address);
        for text in [
            printed(error),
            printed(kv.client().get("k").await.unwrap_err()),
        ] {
            assert!(text.starts_with(&start), "{text}");
        }
        Ok(())
    });
}
