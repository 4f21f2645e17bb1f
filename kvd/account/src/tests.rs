use std::pin::pin;
use std::task::Poll;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use kvd_api::auth::{PrincipalRef, Role};
use tokio::io::AsyncWriteExt;

use super::*;
use crate::ending::SLOW_MS;
use crate::listener::SURPLUS_MAX;

const LIMIT: usize = 4 << 20;

fn account() -> Arc<Account> {
    let account = Arc::<Account>::default();
    account.tick(LIMIT, 0);
    account
}

#[test]
fn large_answer_waits_for_room_and_a_small_one_does_not() {
    let account = account();
    let [first, second] = [Listener::Http; 2].map(|listener| account.connect(listener));
    let unread = first.charge(Kind::Answer, LIMIT).attach(b"unread");
    assert!(second.may_take(Kind::Answer, ALLOWANCE_BYTES));
    let mut large = pin!(second.reserve(2 * LIMIT));
    assert!(large.as_mut().now_or_never().is_none() && account.needs_room());
    drop((unread, first));
    assert!(large.now_or_never().is_some());
    assert_eq!(account.charged(), Listener::Http.connection_bytes());
}

#[test]
fn only_a_small_answer_passes_those_that_wait_for_room() {
    let account = account();
    let [first, second] = [Listener::Http; 2].map(|listener| account.connect(listener));
    let unread = first.charge(Kind::Answer, LIMIT);
    let mut queued = pin!(first.reserve(1));
    assert!(queued.as_mut().now_or_never().is_none());
    drop(unread);
    let is_covered = |bytes| second.charge(Kind::Answer, 0).cover(bytes);
    assert!(is_covered(SMALL_ANSWER_BYTES) && !is_covered(SMALL_ANSWER_BYTES + 1));
    assert!(queued.now_or_never().unwrap().cover(2 * LIMIT));
    assert!(is_covered(2 * LIMIT));
}

#[test]
fn batches_leave_room_for_other_answers_and_none_waits_for_ever() {
    let account = account();
    let mut held = Vec::new();
    while let Some(batch) = account.reserve_batch(LIMIT / 8).now_or_never() {
        held.push(batch);
    }
    let mut next = pin!(account.reserve_batch(LIMIT));
    assert!(next.as_mut().now_or_never().is_none() && account.needs_room());
    let other = account.own().reserve(LIMIT / 4).now_or_never();
    assert!(other.is_some());
    let _unread = account.own().charge(Kind::Answer, LIMIT / 2);
    drop(held);
    account.tick(LIMIT, 1);
    assert!(next.now_or_never().is_some());
}

#[test]
fn quota_of_a_user_counts_the_watchers_of_all_its_connections() {
    let account = account();
    let user = |name| PrincipalRef {
        role: Role::Client,
        name,
    };
    let greedy = std::iter::from_fn(|| account.add_watcher(user("greedy"), 64).ok());
    let held: Vec<_> = greedy.collect();
    assert_eq!(held.len(), 56);
    assert!(account.add_watcher(user("other"), 64).is_ok());
}

#[test]
fn client_is_behind_until_it_reads_its_answers() {
    for (account, unread_bytes) in [(Arc::default(), 5 << 20), (account(), LIMIT)] {
        let holder = Account::connect(&account, Listener::Http);
        let unread = holder.charge(Kind::Answer, unread_bytes);
        let mut caught_up = pin!(holder.caught_up());
        assert!(caught_up.as_mut().now_or_never().is_none());
        drop(unread);
        assert!(caught_up.now_or_never().is_some());
    }
}

#[test]
fn slow_readers_end_until_their_shared_value_is_free() {
    let account = account();
    let connection = account.connect(Listener::Etcd);
    let [large, small] = [LIMIT / 2, LIMIT / 4].map(|bytes| bytes::Bytes::from(vec![0; bytes]));
    let streams = [(); 6].map(|()| connection.stream());
    let values = [&large, &small].into_iter().cycle();
    let charge =
        |(stream, value): (&Arc<Holder>, &bytes::Bytes)| stream.charge_shared(value.clone());
    let _unread: Vec<_> = streams.iter().zip(values).map(charge).collect();
    account.tick(LIMIT, SLOW_MS);
    account.end_slow_readers();
    let ended = streams.map(|stream| stream.is_ended());
    assert_eq!(ended, [true, false, true, false, true, false]);
}

#[test]
fn short_messages_wait_beyond_the_spare_until_stuck_streams_have_ended() {
    let account = account();
    account.set_budget(16 * LIMIT);
    let connection = account.connect(Listener::Etcd);
    let (idle, mut unread) = (connection.stream(), Vec::new());
    while account.wait_for_short_message().now_or_never().is_some() {
        unread.push(connection.stream().charge(Kind::Answer, 4 << 10));
        assert!(account.charged() < 2 * LIMIT);
    }
    assert!(account.charged() > LIMIT);

    let mut waiting = pin!(account.wait_for_short_message());
    account.tick(LIMIT, SLOW_MS);
    account.end_slow_readers();
    assert!(waiting.as_mut().now_or_never().is_none());
    assert_eq!(account.ended_count(), 0);
    account.tick(LIMIT, 4 * SLOW_MS);
    account.end_slow_readers();
    unread.retain(|charge| !charge.holder.is_ended());
    assert!(waiting.now_or_never().is_some() && !idle.is_ended());
}

#[test]
fn watchers_leave_room_for_requests_and_those_for_answers() {
    let account = account();
    let holder = account.connect(Listener::Http);
    let _watchers = holder.try_charge(Kind::Watcher, LIMIT).unwrap();
    let _requests = holder.try_charge(Kind::Request, LIMIT).unwrap();
    assert!(!holder.may_take(Kind::Request, 1));
    assert_eq!(account.room(Kind::Answer), LIMIT / 4);
}

#[test]
fn only_the_largest_slow_readers_are_ended() {
    let account = account();
    let holders = [Listener::Http; 3].map(|listener| account.connect(listener));
    let [fast, large, small] = &holders;
    let sizes = [(fast, LIMIT / 3), (large, LIMIT / 4), (small, LIMIT / 8)];
    let _unread = sizes.map(|(holder, bytes)| holder.charge(Kind::Answer, bytes));
    account.end_slow_readers();
    assert_eq!(account.ended_count(), 0);
    account.tick(LIMIT, SLOW_MS);
    fast.note_sent(LIMIT);
    account.end_slow_readers();
    assert_eq!(holders.map(|it| it.is_ended()), [false, true, false]);
}

#[test]
fn client_is_no_slow_reader_while_its_answer_is_built() {
    let account = account();
    let holder = account.connect(Listener::Http);
    let building = holder.build(LIMIT);
    account.tick(LIMIT, SLOW_MS);
    account.end_slow_readers();
    assert!(!holder.is_ended());
    drop(building);
    let _unread = holder.charge(Kind::Answer, LIMIT);
    account.tick(LIMIT, 2 * SLOW_MS);
    account.end_slow_readers();
    assert!(holder.is_ended());
}

#[test]
fn connection_ends_only_if_its_ended_stream_keeps_the_memory() {
    let account = account();
    let connection = account.connect(Listener::Etcd);
    let stream = connection.stream();
    let _unread = stream.charge(Kind::Answer, LIMIT);
    account.tick(LIMIT, SLOW_MS);
    account.end_slow_readers();
    account.end_slow_readers();
    assert!(stream.is_ended() && !connection.is_ended());
    account.tick(LIMIT, 2 * SLOW_MS);
    account.end_slow_readers();
    assert!(connection.is_ended());
}

#[test]
fn connections_without_room_displace_only_each_other_at_their_listener() {
    let account = account();
    let early = account.connect(Listener::Lobby);
    let own = account.own();
    let full = own.charge(Kind::Connection, LIMIT);
    let formerly_surplus = account.connect(Listener::Lobby);
    drop(full);
    let known = account.connect(Listener::Lobby);
    let _full = own.charge(Kind::Connection, LIMIT);
    known.enter(Listener::Http);
    let late: Vec<_> = (0..=SURPLUS_MAX)
        .map(|_| account.connect(Listener::Lobby))
        .collect();
    assert!(late[0].is_dismissed() && !early.is_dismissed() && !formerly_surplus.is_dismissed());
    assert_eq!((account.turned_away_count(), account.ended_count()), (1, 0));
    let _call = late[0].charge(Kind::Request, 6 << 10);
    let _later: Vec<_> = (0..SURPLUS_MAX)
        .map(|_| account.connect(Listener::Lobby))
        .collect();
    assert!(!late[0].is_ended() && late[1].is_ended());
    account.end_largest(usize::MAX);
    assert!(early.is_ended() && !known.is_ended());
}

#[test]
fn old_views_are_ended_and_new_ones_stay() {
    let account = account();
    let [old, new] = [Listener::Http; 2].map(|listener| account.connect(listener));
    let outer = old.keep_view();
    account.set_turnover(10);
    drop(old.keep_view());
    let guards = (outer, new.keep_view());
    account.end_views(10);
    assert!(old.is_ended() && !new.is_ended());
    drop(guards);
    assert!(!account.has_views());
}

#[test]
fn connection_that_has_only_flushed_is_woken_when_it_is_ended() {
    let holder = account().connect(Listener::Http);
    let mut stream = Metered::new(tokio::io::sink(), holder.clone());
    let server = std::future::poll_fn(|context| match pin!(stream.flush()).poll(context) {
        Poll::Ready(Ok(())) => Poll::Pending,
        other => other,
    });
    // This set polls a future only after it was woken.
    let mut tasks = FuturesUnordered::from_iter([server]);
    assert!(tasks.next().now_or_never().is_none());
    holder.end();
    assert!(matches!(tasks.next().now_or_never(), Some(Some(Err(_)))));
}

#[test]
fn shared_value_is_charged_once_until_its_last_reader_has_it() {
    let account = account();
    let value = bytes::Bytes::from(vec![0; LIMIT / 4]);
    let [first, last] = [(); 2].map(|()| account.own().charge_shared(value.clone()));
    assert_eq!(account.charged(), value.len());
    drop(first);
    assert_eq!(account.charged(), value.len());
    drop(last);
    assert_eq!(account.charged(), 0);
}

#[test]
fn unread_answers_keep_out_neither_a_connection_nor_a_short_list() {
    let account = account();
    account.set_budget(4 * LIMIT);
    let _watchers = account.own().charge(Kind::Watcher, LIMIT / 2);
    let _unread = account.own().charge(Kind::Answer, LIMIT / 2);
    assert!(account.room(Kind::Watcher) > 0);
    let stream = account.connect(Listener::Etcd).stream();
    assert!(stream.reserve(50_000).now_or_never().is_some());
    stream.note_sent(LIMIT);
    assert!(stream.reserve(50_000).now_or_never().is_none());
}

#[tokio::test(start_paused = true)]
async fn silent_upload_ends_early_only_if_there_is_no_room_to_set_it_aside() {
    let account = account();
    account.set_budget(32 * LIMIT);
    let mut silent = Vec::new();
    for _ in 0..3 {
        let mut upload = account.upload(LIMIT);
        upload.take().await;
        silent.push(tokio::spawn(
            async move { upload.bear_silence(LIMIT - 1).await },
        ));
    }
    account.upload(LIMIT).take().await;
    silent.pop().unwrap().await.unwrap();
    assert!(silent.iter().all(|it| !it.is_finished()));
}

#[test]
fn late_crowd_shares_one_allowance_and_goes_before_a_larger_earlier_client() {
    let account = account();
    account.set_budget(64 * LIMIT);
    account.tick(64 * LIMIT, 0);
    let all: Vec<_> = (0..4_000)
        .map(|_| account.connect(Listener::Etcd))
        .collect();
    let _watchers = all[0].charge(Kind::Watcher, 4 * ALLOWANCE_BYTES);
    account.tick(account.charged(), 0);
    let call = |it: &Arc<Holder>| it.try_charge(Kind::Request, 20 << 10);
    let _calls: Vec<_> = all[1..].iter().map(call).collect();
    assert!(account.held(Kind::Request) < 4 * LIMIT);
    assert!(call(&all[0]).is_some());
    account.dismiss_connections(LIMIT);
    // The measurement lags, so it asks again at each tick.
    (0..100).for_each(|_| account.end_largest(LIMIT));
    assert!(account.ended_count() < 500);
    assert!(!all[0].is_dismissed() && !all[0].is_ended());
    assert!(all[3_999].is_dismissed() && all[3_999].is_ended());
}

#[test]
fn connection_with_an_unanswered_write_is_closed_only_at_the_critical_mark() {
    let crowd = |account: &Arc<Account>| {
        (0..3 * SURPLUS_MAX)
            .map(|_| account.connect(Listener::Etcd))
            .collect::<Vec<_>>()
    };
    type Ending<'a> = &'a dyn Fn(&Arc<Account>);
    let endings: [Ending<'_>; 4] = [
        &|account| account.end_readers(LIMIT),
        &|account| account.end_largest(4 * LIMIT),
        &|account| account.end_views(1),
        &|account| drop(crowd(account)),
    ];
    for end in endings {
        for is_critical in [false, true] {
            let account = account();
            let _full = account.own().charge(Kind::Connection, LIMIT);
            let writer = account.connect(Listener::Etcd);
            let _held = (writer.charge(Kind::Answer, LIMIT), writer.keep_view());
            account.set_critical(is_critical);
            let write = writer.begin_write();
            let is_closed = || {
                end(&account);
                writer.is_ended()
            };
            assert_eq!(is_closed(), is_critical);
            drop(write);
            assert_eq!(is_closed(), is_critical, "its answer is on the way");
            assert!(is_critical || writer.is_dismissed());
            account.tick(LIMIT, SLOW_MS);
            writer.end();
            assert!(writer.is_ended());
        }
    }
}

#[test]
fn limit_for_answers_holds_back_nothing_else() {
    let account = account();
    let others = || [Kind::Connection, Kind::Watcher, Kind::Request].map(|kind| account.room(kind));
    let before = others();
    account.set_answer_limit(LIMIT / 2);
    assert_eq!((account.room(Kind::Answer), others()), (LIMIT / 2, before));
}

#[test]
fn dismissed_connections_get_time_to_leave_while_there_is_spare_room() {
    let (account, limit) = (account(), 8 * LIMIT);
    account.tick(limit, SLOW_MS);
    let _full = account.own().charge(Kind::Connection, limit / 2);
    let connect = |_| account.connect(Listener::Etcd);
    let crowd: Vec<_> = (0..3 * SURPLUS_MAX).map(connect).collect();
    assert!(crowd[0].is_dismissed() && account.ended_count() == 0);
    account.tick(limit, 2 * SLOW_MS);
    let _next = connect(0);
    assert!(crowd[0].is_ended());
}
