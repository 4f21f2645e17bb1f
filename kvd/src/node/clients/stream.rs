//! The two tasks of a client's stream. Both work on batches: all requests of one read enter the
//! inbox together, and all answers that wait leave in one write.

use std::sync::Arc;

use kvd_account::{Kind, TimeSlice};
use kvd_api::auth::Principal;
use kvd_api::cause::Limit;
use kvd_api::protocol::{Refusal, RequestFrame, Response, ResponseFrame};
use raft_net::{FrameError, FrameReceiver, FrameSender};
use tokio::io::{AsyncRead, AsyncWrite};

use super::in_flight::{InFlight, is_watcher};
use super::upload::{Ended, next_request};
use crate::node::inbox::Inbox;
use crate::node::outlet::{Answers, BATCH_BYTES, WeakOutlet};
use kvd_core::driver::{ClientId, Input};

/// The most requests that follow another one into the inbox, where they share its place.
const FOLLOWING_MAX: usize = 255;

/// Watchers wait for a time slice if at least this many bytes are buffered after the first request.
const BURST_BYTES: usize = 256;

/// A stream does not keep the buffer of a longer batch.
const KEPT_BYTES: usize = 16 << 10;

/// Reads requests until the stream ends. Each one takes a permit, which its answer gives back.
pub(super) async fn read_requests<R: AsyncRead + Unpin>(
    client: ClientId,
    principal: Arc<Principal>,
    mut receiver: FrameReceiver<R>,
    outlet: &WeakOutlet,
    inbox: &Inbox,
    in_flight: &InFlight,
) {
    let ended = loop {
        if let Err(ended) =
            read_batch(client, &principal, &mut receiver, outlet, inbox, in_flight).await
        {
            break ended;
        }
    };
    match ended {
        Ended::Closed => {}
        Ended::Unfinished | Ended::Broken(_) => {
            tracing::debug!(error = %ended, "client stream ended")
        }
        Ended::Invalid(error) => {
            tracing::warn!(%error, client = %principal.user(), "invalid request: stream closed");
        }
    }
}

/// Waits for a request, and passes it on with those that have arrived behind it.
async fn read_batch<R: AsyncRead + Unpin>(
    client: ClientId,
    principal: &Arc<Principal>,
    receiver: &mut FrameReceiver<R>,
    outlet: &WeakOutlet,
    inbox: &Inbox,
    in_flight: &InFlight,
) -> Result<(), Ended> {
    in_flight.wait_for_room(outlet).await;
    let permits = &in_flight.permits;
    let (frame, bytes) = next_request(receiver, outlet, &inbox.account).await?;
    permits.acquire().await.map_err(|_| Ended::Closed)?.forget();
    let mut following = Vec::new();
    let most = if in_flight.has_memory_for(FOLLOWING_MAX) {
        FOLLOWING_MAX
    } else {
        0
    };
    let room = permits.available_permits().min(most);
    let buffered = receiver.buffered_bytes();
    let read = take_arrived(receiver, room, &mut following);
    // Only this task takes permits, so they are still there.
    permits.forget_permits(following.len());
    in_flight.add(
        1 + following.len(),
        bytes + buffered - receiver.buffered_bytes(),
    );
    // Other requests wait for memory, but watchers are taken or refused as fast as they come.
    if buffered >= BURST_BYTES && following.iter().chain([&frame]).any(is_watcher) {
        TimeSlice::wait().await;
    }
    let is_admitted = in_flight.admit(&frame, outlet);
    following.retain(|it| in_flight.admit(it, outlet));
    let frame = match is_admitted {
        true => frame,
        false if following.is_empty() => return read,
        false => following.remove(0),
    };
    let first = Input::Request {
        client,
        principal: principal.clone(),
        frame,
    };
    let sent = inbox.send_requests(first, following).await;
    sent.map_err(|_| Ended::Closed).and(read)
}

/// Decodes at most `room` requests that have been read already. They do not wait for room,
/// because one read is short unless the request before them had to.
fn take_arrived<R: AsyncRead + Unpin>(
    receiver: &mut FrameReceiver<R>,
    room: usize,
    requests: &mut Vec<RequestFrame>,
) -> Result<(), Ended> {
    while requests.len() < room
        && let Some(frame) = receiver.try_recv()?
    {
        requests.push(RequestFrame::decode(&frame)?);
    }
    Ok(())
}

/// Writes answers until the node ends the stream or the client cannot be reached.
pub(super) async fn write_answers<W: AsyncWrite + Unpin>(
    mut sender: FrameSender<W>,
    mut answers: Answers,
    in_flight: Arc<InFlight>,
) {
    let written = tokio::select! {
        biased;
        () = in_flight.holder.ended() => Ok(()),
        written = write_all(&mut sender, &mut answers, &in_flight) => written,
    };
    if let Err(error) = written {
        tracing::debug!(%error, "client went away before its answers");
    }
    // No permit comes back. Without this the reader could wait for one for ever, and the
    // node would never learn that the client has disconnected.
    in_flight.permits.close();
}

async fn write_all<W: AsyncWrite + Unpin>(
    sender: &mut FrameSender<W>,
    answers: &mut Answers,
    in_flight: &InFlight,
) -> Result<(), FrameError> {
    while let Some(first) = answers.recv().await {
        let mut count = permits_of(&first);
        in_flight.note_answer(first.id);
        queue(sender, &first)?;
        while sender.queued_bytes() < BATCH_BYTES
            && let Some(answer) = answers.try_recv()
        {
            count += permits_of(&answer);
            in_flight.note_answer(answer.id);
            queue(sender, &answer)?;
        }
        let holder = &in_flight.holder;
        let encoded = holder.charge(Kind::Answer, sender.queued_bytes());
        sender
            .send_queued_with(|bytes| holder.note_sent(bytes))
            .await?;
        if encoded.bytes() > KEPT_BYTES {
            sender.shrink();
        }
        in_flight.remove(count);
    }
    // The node has ended the stream. What was written must arrive before the connection closes.
    sender.finish().await
}

/// The permits that a frame gives back.
fn permits_of(frame: &ResponseFrame) -> usize {
    usize::from(frame.id != ResponseFrame::SIGN_OF_LIFE)
}

/// Queues an answer, or a refusal if no frame holds it. Otherwise the connection would end, and the
/// client would ask again for ever.
fn queue<W: AsyncWrite + Unpin>(
    sender: &mut FrameSender<W>,
    answer: &ResponseFrame,
) -> Result<(), FrameError> {
    let queued = sender.queue(|buffer| answer.encode_into(buffer));
    let Err(FrameError::TooLarge { bytes, limit }) = queued else {
        return queued;
    };
    let mut refusal = Limit::Answer.too_large(bytes, limit);
    if let Response::Written { .. } = answer.body {
        let why = format!("the write was applied, but its {refusal}");
        refusal = Refusal::OutcomeUnknown { why };
    }
    let id = answer.id;
    let body = Response::Refused(refusal);
    sender.queue(|buffer| ResponseFrame { id, body }.encode_into(buffer))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use kvd_api::auth::Role;
    use kvd_api::command::KeyRange;
    use kvd_api::history::{Position, WatchQuery};
    use kvd_api::protocol::Request;

    use super::*;
    use crate::node::clients::{Clients, IN_FLIGHT_MAX, NewClient};
    use crate::node::outlet::Outlet;

    const FRAME_BYTES: usize = 1 << 20;

    #[tokio::test]
    async fn client_with_a_full_window_is_let_go_when_its_answers_cannot_be_written() {
        let (theirs, requests) = tokio::io::duplex(FRAME_BYTES);
        let (answers, nobody) = tokio::io::duplex(64);
        drop(nobody);
        let (inbox, mut events) = Inbox::new(2 * IN_FLIGHT_MAX, Default::default());
        let mut clients = Clients::default();
        let client = NewClient {
            trail: clients.audit.trail("test", None, None),
            listener: kvd_account::Listener::Quic,
            principal: Principal::new(Role::Client, "app"),
            receiver: FrameReceiver::new(requests, FRAME_BYTES),
            sender: FrameSender::new(answers, FRAME_BYTES),
            slot: None,
        };
        clients.serve(client, inbox);
        let frame = |id| {
            let body = Request::Status;
            RequestFrame { id, body }.encode()
        };
        let frames: Vec<Bytes> = (0..=IN_FLIGHT_MAX as u64).map(frame).collect();
        let mut theirs = FrameSender::new(theirs, FRAME_BYTES);
        theirs.send_all(&frames).await.unwrap();
        let mut last = None;
        let mut taken = 0;
        while taken < IN_FLIGHT_MAX {
            let queued = events.recv().await.unwrap();
            let Input::Request { client, .. } = queued.event else {
                panic!("{queued:?}");
            };
            last = Some(client);
            taken += 1 + queued.following.len();
        }
        assert_eq!(taken, IN_FLIGHT_MAX);
        let body = Response::Done;
        clients.answer(last.unwrap(), ResponseFrame { id: 0, body });
        let gone = tokio::time::timeout(Duration::from_secs(30), events.recv()).await;
        let gone = gone.map(|queued| queued.map(|queued| queued.event));
        assert!(matches!(gone, Ok(Some(Input::ClientGone(_)))), "{gone:?}");
    }

    fn in_flight() -> InFlight {
        InFlight::new(Arc::<kvd_account::Account>::default().own())
    }

    #[tokio::test]
    async fn answers_that_nobody_reads_are_not_encoded_ahead() {
        let (answers, _unread) = tokio::io::duplex(64);
        let (outlet, mut waiting) = Outlet::new(Arc::<kvd_account::Account>::default().own(), 1);
        let why = "x".repeat(BATCH_BYTES / 4);
        for id in 0..100 {
            let why = why.clone();
            let body = Response::Refused(Refusal::BadRequest { why });
            assert!(outlet.send(ResponseFrame { id, body }));
        }
        let in_flight = in_flight();
        in_flight.permits.forget_permits(usize::MAX);
        let mut sender = FrameSender::new(answers, FRAME_BYTES);
        let writing = write_all(&mut sender, &mut waiting, &in_flight);
        let stuck = tokio::time::timeout(Duration::from_millis(50), writing).await;
        assert!(stuck.is_err(), "{stuck:?}");
        let left = std::iter::from_fn(|| waiting.try_recv()).count();
        assert!(left >= 95, "{left} are left");
        assert_eq!(
            in_flight.permits.available_permits(),
            0,
            "nothing was delivered"
        );
    }

    #[tokio::test]
    async fn burst_of_watchers_lets_other_tasks_run_first() {
        for (count, waits) in [(1, false), (100, true)] {
            let (theirs, requests) = tokio::io::duplex(FRAME_BYTES);
            let frame = |id| {
                let query = WatchQuery::new(KeyRange::All, Position::at(1));
                let body = match id {
                    0 if count > 1 => Request::Status,
                    _ => Request::Watch {
                        query,
                        timeout_ms: 1,
                    },
                };
                RequestFrame { id, body }.encode()
            };
            let frames = (0..count).map(frame).collect::<Vec<_>>();
            FrameSender::new(theirs, FRAME_BYTES)
                .send_all(&frames)
                .await
                .unwrap();
            let ((inbox, _events), in_flight) = (Inbox::new(8, Default::default()), in_flight());
            let principal = Arc::new(Principal::new(Role::Client, "app"));
            let receiver = FrameReceiver::new(requests, FRAME_BYTES);
            let outlet = Outlet::new(in_flight.holder.clone(), 1).0.downgrade();
            let other = tokio::spawn(async {});
            read_requests(
                ClientId(1),
                principal,
                receiver,
                &outlet,
                &inbox,
                &in_flight,
            )
            .await;
            assert_eq!(other.is_finished(), waits);
        }
    }

    #[tokio::test]
    async fn requests_before_an_invalid_one_are_taken_in_order_and_later_ones_are_not() {
        let (theirs, requests) = tokio::io::duplex(FRAME_BYTES);
        let (inbox, mut events) = Inbox::new(8, Default::default());
        let frame = |id| {
            let body = Request::Status;
            RequestFrame { id, body }.encode()
        };
        let frames = [frame(1), frame(2), frame(3), Bytes::new(), frame(4)];
        let mut theirs = FrameSender::new(theirs, FRAME_BYTES);
        theirs.send_all(&frames).await.unwrap();
        let principal = Arc::new(Principal::new(Role::Client, "app"));
        let receiver = FrameReceiver::new(requests, FRAME_BYTES);
        let outlet = Outlet::new(Arc::<kvd_account::Account>::default().own(), 1)
            .0
            .downgrade();
        read_requests(
            ClientId(1),
            principal,
            receiver,
            &outlet,
            &inbox,
            &in_flight(),
        )
        .await;
        let queued = events.try_recv().unwrap();
        assert!(matches!(queued.event, Input::Request { frame, .. } if frame.id == 1));
        let following: Vec<u64> = queued.following.iter().map(|frame| frame.id).collect();
        assert_eq!(following, [2, 3]);
        assert!(events.try_recv().is_err());
    }
}
