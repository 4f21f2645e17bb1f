//! Leases, locks and elections, also together with `kvctl`.

use std::time::Duration;

use futures_util::FutureExt as _;
use kvd::client::{ClientError, Error, Kv, Observer};
use kvd_tests::{Background, PATIENCE, client_options};
use rustix::process::Signal;

use super::{LONG, one_node, run};

const SHORT: Duration = Duration::from_secs(2);

async fn next_leader(leaders: &mut Observer) -> Result<Option<String>, Error> {
    let leader = leaders.next().await?;
    leader.map(|it| it.text().map(str::to_owned)).transpose()
}

#[test]
fn lease_outlives_its_time_to_live_and_tells_of_an_outage_and_a_revocation() {
    run(one_node(), async |cluster, kv| {
        let lease = kv.lease(SHORT).await?;
        kv.put_leased("kept", "up", lease.id()).await?;
        let written = kv.put_with_ttl("unkept", "up", SHORT * 2).await?;
        kv.watch("unkept").from_revision(written + 1).next().await?;
        assert_eq!(kv.count("unkept").await?, 0);
        assert_eq!(kv.count("kept").await?, 1);

        cluster.nodes[0].pause();
        lease.lost().await;
        assert!(lease.is_lost());
        cluster.nodes[0].resume();

        let lease = kv.lease(SHORT * 5).await?;
        assert!(!lease.is_lost());
        kv.client().revoke_lease(lease.id()).await?;
        lease.lost().await;
        lease.revoke().await
    });
}

#[test]
fn dropped_lease_deletes_its_keys() {
    run(one_node(), async |_, kv| {
        let lease = kv.lease(Duration::MAX).await?;
        let written = kv.put_leased("k", "up", lease.id()).await?;
        drop(lease);
        let mut watch = kv.watch("k").from_revision(written + 1).with_previous();
        let change = watch.next().await?.into_iter().next().unwrap();
        assert_eq!(change.now, None);
        assert_eq!(change.previous.unwrap().text()?, "up");
        Ok(())
    });
}

#[test]
fn lock_excludes_other_clients_and_kvctl() {
    run(one_node(), async |cluster, kv| {
        let lock = kv.try_lock("job", "first", LONG).await?.unwrap();
        assert!(kv.try_lock("job", "second", LONG).await?.is_none());
        let patience = Duration::from_millis(50);
        assert!(
            kv.lock_timeout("job", "third", LONG, patience)
                .await?
                .is_none()
        );
        cluster
            .kvctl_line("lock job --no-wait -- true")
            .expect_code(4);
        assert!(!lock.is_lost());

        kv.delete(lock.key()).await?;
        lock.lost().await;
        assert!(lock.is_lost());
        assert!(!lock.set_value("late").await?);
        assert!(matches!(
            kv.lock("", "x", LONG).await,
            Err(Error::EmptyName)
        ));
        Ok(())
    });
}

#[test]
fn observer_follows_the_leaders_of_programs_and_of_kvctl_and_ignores_data() {
    run(one_node(), async |cluster, kv| {
        let election = kv.election("boss");
        let mut leaders = election.observe();
        assert_eq!(next_leader(&mut leaders).await?, None);
        kv.put("boss/abc", "data that is named like a candidate")
            .await?;

        let mut other = Background::start(cluster.kvctl_command(&["elect", "boss", "shell"]));
        assert_eq!(next_leader(&mut leaders).await?.unwrap(), "shell");
        let (leadership, stopped) = tokio::join!(election.campaign("rust", LONG), async {
            while kv.count("boss/").await? < 3 {}
            other.send(Signal::TERM);
            next_leader(&mut leaders).await
        });
        let leadership = leadership?;
        assert_eq!(stopped?.unwrap(), "rust");
        assert_eq!(cluster.kvctl_line("elect boss --show").ok().trim(), "rust");

        assert!(leadership.set_value("moved").await?);
        assert_eq!(next_leader(&mut leaders).await?.unwrap(), "moved");
        let leader = election.leader().await?.unwrap();
        assert_eq!(leader.create_revision, leadership.fence());
        leadership.release().await?;
        cluster.kvctl_line("set other 1").ok();
        cluster.kvctl_line("set other 2").ok();
        cluster.kvctl_line("compact").ok();
        assert_eq!(next_leader(&mut leaders).await?, None);
        Ok(())
    });
}

#[test]
fn leader_is_found_at_any_moment_of_a_handover_without_a_gap() {
    run(one_node(), async |_, kv| {
        let election = kv.election("boss");
        let mut leadership = election.campaign("first", LONG).await?;
        let hand_over = async {
            for _ in 0..40 {
                let (next, released) = tokio::join!(election.campaign("next", LONG), async {
                    while kv.count("boss/").await? < 2 {}
                    Ok::<_, Error>(leadership.release().await?)
                });
                leadership = released.and(next)?;
            }
            Ok(())
        };
        let look = async || loop {
            assert!(election.leader().await?.is_some());
        };
        tokio::select! {
            ended = hand_over => ended,
            ended = look() => ended,
            ended = look() => ended,
        }
    });
}

#[test]
fn lock_with_a_timeout_is_none_only_if_another_holds_it() {
    run(one_node(), async |cluster, kv| {
        let free = kv.lock_timeout("job", "", LONG, Duration::ZERO).await?;
        assert!(free.is_some());
        cluster.nodes[0].kill();
        let kv = Kv::new(client_options(cluster, SHORT * 2))?;
        let outage = kv.lock_timeout("other", "", LONG, Duration::ZERO).await;
        assert!(matches!(outage, Err(Error::Client(_))), "{outage:?}");
        Ok(())
    });
}

#[test]
fn observer_answers_although_each_call_is_cancelled() {
    run(one_node(), async |_, kv| {
        let election = kv.election("boss");
        let _leadership = election.campaign("ann", LONG).await?;
        let mut leaders = election.observe();
        let leader = loop {
            match next_leader(&mut leaders).now_or_never() {
                Some(leader) => break leader?,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        };
        assert_eq!(leader.unwrap(), "ann");
        Ok(())
    });
}

#[test]
fn close_revokes_what_was_dropped() {
    run(one_node(), async |cluster, kv| {
        for is_lock in [false, true] {
            let ending = Kv::new(client_options(cluster, PATIENCE))?;
            if is_lock {
                drop(ending.lock("job", "", LONG).await?)
            } else {
                drop(ending.lease(LONG).await?)
            }
            tokio::join!(ending.close(), ending.close());
            while !kv.client().leases(0, 1).await?.0.is_empty() {}
        }
        Ok(())
    });
}

#[test]
fn close_ends_watches_that_wait_and_those_that_have_not_begun() {
    run(one_node(), async |cluster, kv| {
        let is_closed = |error| error == Some(ClientError::Closed);
        let written = kv.put("k", "").await?;
        let mut waiting = kv.watch("k").from_revision(written);
        waiting.next().await?;
        let (ended, ()) = tokio::join!(waiting.next(), kv.close());
        assert!(is_closed(ended.err()));

        let other = Kv::new(client_options(cluster, PATIENCE))?;
        let mut fresh = other.watch("k").from_revision(written);
        other.close().await;
        assert!(is_closed(fresh.next().await.err()));
        Ok(())
    });
}

#[test]
fn refused_key_with_a_time_to_live_leaves_no_lease_whatever_the_timeout() {
    run(one_node(), async |cluster, _| {
        let kv = Kv::new(client_options(cluster, Duration::MAX))?;
        assert!(kv.put_with_ttl([7; 5000], "", LONG).await.is_err());
        assert_eq!(kv.client().leases(0, 1).await?.0, []);
        Ok(())
    });
}
