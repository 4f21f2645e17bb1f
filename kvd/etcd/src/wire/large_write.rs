//! Holds the client of a large write up until the node has memory for it.
//!
//! A call that is not read fills its window, and with it a part of the window of its connection. If
//! too many did, the calls that have their memory could never finish. So a further write is read at
//! once, and counts among the unfinished requests until it is answered.

use std::sync::Arc;

use kvd_account::{Charge, Kind};
use kvd_etcd_proto::Error;
use tokio::sync::OwnedSemaphorePermit;
use tonic::Status;

use super::{Bounds, late, take_bytes};
use crate::node::Share;

/// The memory of one write, until this is dropped.
pub(super) struct LargeWrite {
    bounds: Arc<Bounds>,
    /// The length of the request, and how much of it has arrived.
    pub(super) bytes: usize,
    pub(super) received: usize,
    upload: Box<dyn Share>,
    /// Takes the place of the upload, if the write could not wait.
    unfinished: Option<(OwnedSemaphorePermit, Charge)>,
}

impl LargeWrite {
    pub(super) fn new(bounds: Arc<Bounds>, bytes: usize, received: usize) -> LargeWrite {
        LargeWrite {
            upload: bounds.node.share(bytes),
            bounds,
            bytes,
            received,
            unfinished: None,
        }
    }

    /// Waits for `more` of the request, and for the memory to keep it.
    pub(super) async fn receive<T>(&mut self, more: impl Future<Output = T>) -> Result<T, Status> {
        self.take_memory().await?;
        let more = tokio::select! {
            biased;
            more = more => more,
            () = self.upload.bear_silence(self.received) => return Err(late()),
        };
        self.take_memory().await?;
        Ok(more)
    }

    /// Takes the memory for bytes that arrive although the write has no room.
    fn charge(&self, bytes: usize) -> Result<(OwnedSemaphorePermit, Charge), Status> {
        let holder = &self.bounds.holder;
        let permit = take_bytes(&self.bounds.all_receiving, bytes).ok();
        permit
            .zip(holder.try_charge(Kind::Request, bytes))
            .ok_or_else(|| {
                holder.account().note_turned_away();
                Error::TooManyRequests.into()
            })
    }

    async fn take_memory(&mut self) -> Result<(), Status> {
        if self.unfinished.is_some() || self.upload.try_take() {
            return Ok(());
        }
        let (bounds, call_bytes) = (&self.bounds, self.bounds.windows.call_bytes);
        let unread = u32::try_from(self.bytes).map_or(call_bytes, |it| it.min(call_bytes));
        let Ok(_window) = bounds.held_up.try_acquire_many(unread) else {
            self.unfinished = Some(self.charge(self.bytes)?);
            return Ok(());
        };
        let _unread = self.charge(unread as usize)?;
        self.upload.take().await;
        Ok(())
    }
}
