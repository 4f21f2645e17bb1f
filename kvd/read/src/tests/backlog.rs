//! Requests that wait for their turn, for their client, or for memory.

use std::pin::pin;
use std::sync::Arc;

use futures_util::FutureExt as _;
use kvd_account::{Account, Charge, Holder, Kind, Listener};
use kvd_api::protocol::Response;

use crate::Backlog;

const LARGE: usize = 100_000;

struct Request {
    client: u64,
    charge: Charge,
}

impl AsMut<Charge> for Request {
    fn as_mut(&mut self) -> &mut Charge {
        &mut self.charge
    }
}

fn request(client: u64, holder: &Arc<Holder>) -> Request {
    let charge = holder.charge(Kind::Answer, 0);
    Request { client, charge }
}

/// Returns the charge of the answer, unless it waits.
fn answer(backlog: &mut Backlog<Request>, request: Request, bytes: usize) -> Option<Charge> {
    let response = Response::Replied {
        reply: vec![0; bytes].into(),
        applied: 0,
        local: true,
    };
    let (_, counted) = backlog.count(request.client, request, response)?;
    Some(counted.into_parts().1)
}

fn without_room() -> Arc<Account> {
    let account = Arc::<Account>::default();
    account.tick(0, 0);
    account
}

#[test]
fn old_client_gets_its_turn_while_new_ones_keep_coming() {
    let (mut backlog, holder) = (Backlog::default(), Arc::<Account>::default().own());
    backlog.push(1, request(1, &holder));
    backlog.push(1, request(1, &holder));
    let serve_after_arrival = |client| {
        backlog.push(client, request(client, &holder));
        backlog.pop().map(|request| request.client)
    };
    let served: Vec<u64> = (2..7).filter_map(serve_after_arrival).collect();
    assert_eq!(served, [1, 2, 1, 3, 4]);
}

#[test]
fn client_gets_no_answer_while_it_is_behind_and_others_do() {
    let (mut backlog, account) = (Backlog::default(), Arc::<Account>::default());
    let (slow, quick) = (account.own(), account.own());
    let unread = slow.charge(Kind::Answer, 5 << 20);
    assert!(backlog.admit(1, request(1, &slow)).is_none());
    backlog.push(2, request(2, &quick));
    assert_eq!(backlog.pop().map(|request| request.client), Some(2));
    assert!(backlog.pop().is_none() && !backlog.has_more());
    drop(unread);
    assert_eq!(backlog.pop().map(|request| request.client), Some(1));
}

#[test]
fn large_answer_waits_in_one_queue_with_those_of_other_apis() {
    let (mut backlog, account) = (Backlog::default(), without_room());
    let (ours, other) = (account.own(), account.own());
    let mut earlier = pin!(other.reserve(LARGE));
    assert!(earlier.as_mut().now_or_never().is_none());
    assert!(answer(&mut backlog, request(1, &ours), LARGE).is_none());
    assert!(backlog.pop().is_none());
    let mut later = pin!(other.reserve(LARGE));
    assert!(later.as_mut().now_or_never().is_none());

    account.tick(1, 0);
    assert!(backlog.pop().is_none());
    drop(earlier.now_or_never().unwrap());
    let again = backlog.pop().unwrap();
    let charge = answer(&mut backlog, again, 2 * LARGE).unwrap();
    assert!(charge.bytes() > 2 * LARGE && later.as_mut().now_or_never().is_none());
    drop(charge);
    assert!(later.now_or_never().is_some());
}

#[test]
fn client_that_has_left_keeps_no_memory_and_no_place_in_the_queue() {
    let (mut backlog, account) = (Backlog::default(), without_room());
    assert!(
        answer(
            &mut backlog,
            request(1, &account.connect(Listener::Http)),
            LARGE
        )
        .is_none()
    );
    assert!(backlog.pop().is_none() && account.needs_room());
    backlog.forget(1);
    assert!(backlog.pop().is_none() && !account.needs_room());
    assert_eq!(account.charged(), 0);
}
