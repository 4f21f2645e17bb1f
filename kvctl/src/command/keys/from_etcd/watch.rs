//! Receives the changes of etcd, from whichever member answers.
//!
//! The watch covers all keys even if only a prefix is copied. Its events then prove how far it has
//! come. Progress messages cannot: before 3.5.13, etcd may send them ahead of the events.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use kvd_api::cause::Phrase;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::{Status, Streaming};
use kvd_etcd_proto::{Method, WatchCreateRequest, WatchRequest, WatchResponse};

use super::batch::Batch;
use super::revisions::{OutOfOrder, Revisions};
use super::source::{RETRY_PAUSE, Source, UNBOUNDED, overtaken};
use crate::command::etcd::reason;
use crate::duration::rounded;
use crate::exit::ExitCode;
use crate::fault::Fault;

/// The longest wait of one call for a message.
const WAIT: Duration = Duration::from_millis(100);

pub(super) struct Watch<'a> {
    source: &'a Source,
    revisions: Revisions,
    open: Option<Open>,
    /// How long changes that etcd is known to have were awaited in vain.
    silence: Duration,
}

/// The watch at one member.
struct Open {
    messages: Streaming<WatchResponse>,
    /// The turn of the source in which it began.
    turn: usize,
    /// The silence before it began.
    earlier_silence: Duration,
}

impl<'a> Watch<'a> {
    pub(super) fn after(revision: u64, source: &'a Source) -> Watch<'a> {
        Watch {
            source,
            revisions: Revisions::after(revision, source.prefix().clone()),
            open: None,
            silence: Duration::ZERO,
        }
    }

    /// All changes up to this revision were returned.
    pub(super) fn revision(&self) -> u64 {
        self.revisions.complete()
    }

    /// Waits briefly for changes. etcd is known to have the revision `newest`.
    pub(super) async fn next(&mut self, newest: u64) -> Result<Vec<Batch>, Fault> {
        let mut open = match self.open.take() {
            Some(open) if open.turn == self.source.turn() => open,
            _ => self.begin().await?,
        };
        let failure = match tokio::time::timeout(WAIT, receive(&mut open.messages)).await {
            Ok(Ok(message)) => return self.take(message, open),
            Ok(Err(status)) => {
                tokio::time::sleep(RETRY_PAUSE).await;
                Some(reason(&status))
            }
            Err(_) => None,
        };
        self.count_silence(newest)?;
        match failure.or_else(|| self.stall(&open)) {
            Some(why) => self.source.leave(open.turn, &why),
            None => self.open = Some(open),
        }
        Ok(Vec::new())
    }

    async fn begin(&mut self) -> Result<Open, Fault> {
        let start = self.revisions.restart();
        let create = async |client| create(client, start).await;
        let (created, messages) = self.source.call(create).await?;
        if created.canceled {
            return Err(refusal(&created));
        }
        Ok(Open {
            messages,
            turn: self.source.turn(),
            earlier_silence: self.silence,
        })
    }

    fn take(&mut self, message: WatchResponse, mut open: Open) -> Result<Vec<Batch>, Fault> {
        if message.canceled {
            return Err(refusal(&message));
        }
        self.silence = Duration::ZERO;
        open.earlier_silence = Duration::ZERO;
        self.open = Some(open);
        Ok(self.revisions.take(message.events, message.fragment)?)
    }

    fn count_silence(&mut self, newest: u64) -> Result<(), Fault> {
        if self.revision() < newest {
            self.silence += WAIT;
        }
        if self.silence < self.source.patience {
            return Ok(());
        }
        let revision = self.revision();
        let silence = rounded(self.silence);
        let what = format!("etcd has sent no change for {silence}");
        let known = format!("it is at revision {newest}, and its watch is at {revision}");
        Err(Fault::etcd_unreachable(what).with_known(known))
    }

    /// Why to try another member, if this one answers calls but holds back its changes.
    fn stall(&self, open: &Open) -> Option<String> {
        let silence = self.silence - open.earlier_silence;
        let why = || format!("its watch has been silent for {}", rounded(silence));
        (silence >= self.source.silence_max()).then(why)
    }
}

impl From<OutOfOrder> for Fault {
    fn from(OutOfOrder { expected, found }: OutOfOrder) -> Fault {
        let what = format!("etcd has sent revision {found} in place of {expected}");
        Fault::new(ExitCode::Refused, what)
    }
}

/// Returns the answer to the creation, and the messages that follow it.
async fn create(
    client: Client,
    start: u64,
) -> Result<(WatchResponse, Streaming<WatchResponse>), Status> {
    let request = WatchRequest {
        create_request: Some(WatchCreateRequest {
            key: UNBOUNDED,
            range_end: UNBOUNDED,
            start_revision: start.cast_signed(),
            fragment: true,
            ..WatchCreateRequest::default()
        }),
        ..WatchRequest::default()
    };
    let requests = stream::iter([request]).chain(stream::pending());
    let mut messages = client.stream(Method::Watch, requests).await?;
    Ok((receive(&mut messages).await?, messages))
}

async fn receive(messages: &mut Streaming<WatchResponse>) -> Result<WatchResponse, Status> {
    let message = messages.message().await?;
    message.ok_or_else(|| Status::unavailable("it has ended the watch"))
}

fn refusal(canceled: &WatchResponse) -> Fault {
    if canceled.compact_revision != 0 {
        return overtaken();
    }
    let why = crate::command::shown(canceled.cancel_reason.as_bytes());
    let what = format!("etcd refuses the watch: {why}");
    if Phrase::WatchDenied.matches(&why) {
        Fault::new(ExitCode::NotAuthorised, what)
            .with_help("--follow needs the right to read all keys, also with --prefix")
    } else {
        Fault::new(ExitCode::Refused, what)
    }
}
