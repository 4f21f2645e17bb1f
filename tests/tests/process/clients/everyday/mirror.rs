//! The local copy of a prefix.

use std::time::{Duration, Instant};

use kvd::client::{CertificateFiles, ClientError, Error, Kv, Mirror};
use kvd_tests::{Cluster, PATIENCE, client_options};

use super::{LONG, MANY, fill, one_node, printed, run};

async fn next_shown(mirror: &mut Mirror) -> Result<String, Error> {
    Ok(format!("{:?}", mirror.next().await?))
}

#[test]
fn mirror_reads_again_when_its_changes_were_compacted() {
    run(one_node(), async |cluster, kv| {
        kv.put("c/gone", "1").await?;
        let mut mirror = kv.mirror("c/").await?;
        let first = mirror.next().await?;
        for line in ["del c/gone", "set c/new 2", "set d 3", "set d 4", "compact"] {
            cluster.kvctl_line(line).ok();
        }
        assert_eq!(next_shown(&mut mirror).await?, r#"{"c/new": "2"}"#);
        assert!(mirror.failure().is_none());
        kv.put("c/new", "5").await?;
        assert_eq!(next_shown(&mut mirror).await?, r#"{"c/new": "5"}"#);
        assert_eq!(format!("{first:?}"), r#"{"c/gone": "1"}"#);

        kv.close().await;
        let closed = mirror.next().await;
        assert!(matches!(closed, Err(Error::Client(ClientError::Closed))));
        Ok(())
    });
}

#[test]
fn quiet_mirror_goes_on_after_a_compaction_and_after_the_loss_of_each_leader() {
    run(Cluster::start(), async |cluster, kv| {
        let mut mirror = kv.mirror("c/").await?;
        assert!(mirror.next().await?.is_empty());
        for round in ["1", "2"] {
            for _ in 0..10 {
                kv.increment("elsewhere", 1).await?;
            }
            cluster.kvctl_line("compact").ok();
            cluster.kill_leader();
            let written = kv.put("c/round", round).await?;
            while mirror.next().await?.revision() < written {}
            assert_eq!(mirror.get("c/round").unwrap().text()?, round);
            cluster.start_all();
        }
        Ok(())
    });
}

/// The deletion takes three answers, and another thread looks at the copy all the time.
#[test]
fn mirror_never_shows_a_part_of_a_revision() {
    run(one_node(), async |_, kv| {
        fill(&kv).await?;
        let mirror = kv.mirror("many/").await?;
        assert_eq!(mirror.snapshot().len(), MANY);
        let reader = tokio::task::spawn_blocking(move || {
            let (deadline, mut shown) = (Instant::now() + PATIENCE, MANY);
            while shown == MANY && Instant::now() < deadline {
                std::thread::yield_now();
                shown = mirror.snapshot().len();
            }
            shown
        });
        kv.delete_prefix("many/").await?;
        assert_eq!(reader.await.unwrap(), 0);
        Ok(())
    });
}

#[test]
fn mirror_tells_of_a_lost_right_and_goes_on_when_it_returns() {
    run(one_node(), async |cluster, kv| {
        cluster.kvctl_line("cert issue app --prefix c/ --read").ok();
        cluster.kvctl_line("auth enable").ok();
        let files = CertificateFiles {
            ca: cluster.secrets().join("ca.pem"),
            cert: cluster.home().join("app.pem"),
            key: cluster.home().join("app.key"),
        };
        let app = Kv::with_certificate_files(client_options(cluster, PATIENCE), files)?;
        let mut mirror = app.mirror("c/").await?;
        assert!(mirror.next().await?.is_empty());

        cluster.kvctl_line("user revoke app app").ok();
        let _leadership = kv.election("c/boss").campaign("me", LONG).await?;
        let error = printed(mirror.next().await.unwrap_err());
        assert!(error.starts_with("not authorised"), "{error}");
        assert!(mirror.failure().is_some() && mirror.snapshot().is_empty());

        cluster.kvctl_line("user grant app app").ok();
        while mirror.failure().is_some() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let leader = app.election("c/boss").observe().next().await?;
        assert_eq!(mirror.next().await?.iter().next(), Some(&leader.unwrap()));
        Ok(())
    });
}
