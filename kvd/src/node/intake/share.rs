//! The memory for one request, from its first bytes to its answer.

use std::time::Duration;

use bytes::Bytes;
use kvd_api::protocol::{Request, RequestFrame};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::Intake;
use crate::node::outlet::WeakOutlet;

/// How long a request may take to arrive, apart from the time that it waits for its share.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);

/// A request whose sender is silent for this long makes way. It is short, because the requests of a
/// dead client get their shares one after the other.
const SILENCE_SHORT: Duration = Duration::from_millis(100);

/// The same for a sender that has gone on before, so that a distant one need not queue after each
/// round trip. Also the silence after which a request ends that cannot be set aside.
const SILENCE_LONG: Duration = Duration::from_secs(1);

/// What any connection may hold in its buffers. It does not count when a request is set aside.
const CONNECTION_BYTES: usize = 128 << 10;

/// The time between two signs of life. Clients leave after 300 ms of silence.
const SIGN_EVERY: Duration = Duration::from_millis(100);

/// The memory for one request. It is returned when this is dropped.
#[derive(Debug)]
pub(in crate::node) struct Share {
    intake: Intake,
    parts: u32,
    permit: Option<OwnedSemaphorePermit>,
    /// Covers the bytes that have arrived, while the request is set aside.
    aside: Option<OwnedSemaphorePermit>,
    /// The silence after which the request makes way.
    patience: Duration,
    complete_by: Instant,
    client: Option<WeakOutlet>,
    /// Sends signs of life, if the request had to wait.
    _signs: Option<JoinSet<()>>,
}

/// The sender has taken too long, so the request ends.
#[derive(Debug, thiserror::Error)]
#[error("the request did not arrive in time")]
pub(in crate::node) struct Late;

/// Bytes that keep a share until their last user drops them.
struct Held {
    bytes: Bytes,
    _share: Share,
}

impl Share {
    pub(super) fn new(intake: Intake, parts: u32, client: Option<WeakOutlet>) -> Share {
        Share {
            intake,
            parts,
            permit: None,
            aside: None,
            patience: SILENCE_SHORT,
            complete_by: Instant::now() + ARRIVAL_MAX,
            client,
            _signs: None,
        }
    }

    /// Takes the memory if that needs no waiting. Returns whether the request has it.
    pub(in crate::node) fn try_take(&mut self) -> bool {
        if self.permit.is_none() && self.parts > 0 {
            let taken = self.intake.parts.clone().try_acquire_many_owned(self.parts);
            let Ok(permit) = taken else { return false };
            (self.permit, self.aside) = (Some(permit), None);
        }
        true
    }

    /// Waits until the request has its memory. Call it before each [`Share::receive`], and after the
    /// last one.
    pub(in crate::node) async fn take(&mut self) {
        if self.try_take() {
            return;
        }
        if let Some(client) = self.client.take() {
            self._signs = Some(send_signs(client));
        }
        let begun = Instant::now();
        let permit = self.intake.parts.clone().acquire_many_owned(self.parts);
        let permit = permit.await.expect("the semaphore is never closed");
        (self.permit, self.aside) = (Some(permit), None);
        self.complete_by += begun.elapsed();
    }

    /// Waits for `more` of the request, of which `received` bytes have arrived.
    pub(in crate::node) async fn receive<T>(
        &mut self,
        received: usize,
        more: impl Future<Output = T>,
    ) -> Result<T, Late> {
        tokio::select! {
            biased;
            more = more => Ok(more),
            () = self.bear_silence(received) => Err(Late),
        }
    }

    /// Runs while the sender is silent, and returns when the request must end.
    pub(in crate::node) async fn bear_silence(&mut self, received: usize) {
        let begun = Instant::now();
        sleep_until(self.complete_by.min(begun + self.patience)).await;
        while self.permit.is_some() && Instant::now() < self.complete_by {
            // A request that waits takes all parts that are free.
            let is_in_the_way = self.intake.parts.available_permits() == 0;
            if is_in_the_way && !self.set_aside(received) && begun.elapsed() >= SILENCE_LONG {
                return;
            }
            sleep(SILENCE_SHORT).await;
        }
        sleep_until(self.complete_by).await;
    }

    /// Returns whether there was room.
    fn set_aside(&mut self, received: usize) -> bool {
        let intake = &self.intake;
        let parts = intake.parts_for(received.saturating_sub(CONNECTION_BYTES));
        self.aside = intake.aside.clone().try_acquire_many_owned(parts).ok();
        if self.aside.is_some() {
            (self.permit, self.patience) = (None, SILENCE_LONG);
        }
        self.aside.is_some()
    }

    /// The same bytes, which keep this share as long as they live.
    pub(in crate::node) fn attach(self, bytes: Bytes) -> Bytes {
        match self.permit {
            Some(_) => Bytes::from_owner(Held {
                bytes,
                _share: self,
            }),
            None => bytes,
        }
    }

    /// A write keeps its share until it is answered. Other requests may wait for hours, and give it
    /// back at once.
    pub(in crate::node) fn attach_to_write(self, frame: &mut RequestFrame) {
        if let Request::Write { command, .. } = &mut frame.body {
            *command = self.attach(std::mem::take(command));
        }
    }
}

/// Sends signs of life until the result is dropped.
fn send_signs(client: WeakOutlet) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        sleep(SIGN_EVERY).await;
        while client.send_sign_of_life() {
            sleep(SIGN_EVERY).await;
        }
    });
    task
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
