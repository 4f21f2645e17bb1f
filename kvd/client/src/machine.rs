//! Typed access to the state machines of a cluster.

use std::marker::PhantomData;
use std::time::Duration;

use kvd_api::command::{Command, CommandResult, Custom, OpResult};
use kvd_api::protocol::Consistency;
use kvd_api::protocol::Refusal;
use kvd_store::machine::codec;
use serde::de::DeserializeOwned;

use crate::client::{Client, ClientError};

pub use kvd_store::machine::{Json, Key, KeyRange, Never, Prefix, State, StateMachine, View};

/// Between the attempts of a command whose version not all members have announced. Those that have
/// just started do so in a moment.
const PAUSES_MS: [u64; 5] = [20, 80, 300, 600, 1_000];

/// A typed handle to a state machine of a cluster. It is cheap to clone, and all clones share the
/// client and its session.
pub struct Handle<M> {
    client: Client,
    machine: PhantomData<fn() -> M>,
}

/// Why a command has no answer. `R` is the rejection type of the state machine.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SubmitError<R> {
    /// The state machine rejected the command. Nothing was written.
    #[error("rejected: {0}")]
    Rejected(R),
    /// The command was undone because its answer or its writes exceeded a limit, or could not be
    /// read back. Nothing was written. The command is in the log, so a version that mends the cause
    /// must keep the old code for older commands: see [`State::version`].
    #[error("undone: {0}")]
    Undone(String),
    /// The command had no effect and never will.
    #[error(transparent)]
    Failed(ClientError),
    /// The command may have taken effect, or may still do so. Submitting it again would be another
    /// command. Use [`Handle::submit_named`] for a command that must be safe to repeat after the
    /// timeout of the client.
    #[error(transparent)]
    Unknown(ClientError),
    /// The command took effect, but its answer does not have the type that this program expects.
    #[error("applied, but its answer cannot be read: {0}")]
    Unreadable(String),
    /// The command cannot be encoded. Nothing was sent.
    #[error("the command cannot be sent: {0}")]
    Unencodable(String),
}

/// Why a query has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AskError {
    /// There was no reply in time, or the nodes refused the query.
    #[error(transparent)]
    Failed(ClientError),
    /// The reply does not have the type that this program expects.
    #[error("the reply cannot be read: {0}")]
    Unreadable(String),
    /// The query cannot be encoded.
    #[error("the query cannot be sent: {0}")]
    Unencodable(String),
}

/// A reply with its position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replied<T> {
    /// The reply.
    pub reply: T,
    /// Index of the last entry that the node had applied.
    pub applied: u64,
}

impl<M> Clone for Handle<M> {
    fn clone(&self) -> Handle<M> {
        Handle {
            client: self.client.clone(),
            machine: PhantomData,
        }
    }
}

impl<M: StateMachine> std::fmt::Debug for Handle<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Handle")
            .field("machine", &M::NAME)
            .finish_non_exhaustive()
    }
}

impl<M: StateMachine> Handle<M> {
    pub(crate) fn new(client: Client) -> Handle<M> {
        Handle {
            client,
            machine: PhantomData,
        }
    }

    /// The client that the handle uses.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Submits a command and waits until it is committed and applied. Returns the answer of the
    /// state machine.
    ///
    /// Works with any node. The client retries through elections and lost connections until its
    /// timeout. The command takes effect at most once.
    ///
    /// ```
    /// # use kvd_client::machine::StateMachine;
    /// # async fn example<Counter>(counter: kvd_client::machine::Handle<Counter>) -> Result<(), Box<dyn std::error::Error>>
    /// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
    /// use kvd_client::machine::SubmitError;
    ///
    /// match counter.submit(&7).await {
    ///     Ok(sum) => println!("the sum is {sum}"),
    ///     Err(SubmitError::Rejected(why)) => println!("nothing was added: {why}"),
    ///     Err(other) => return Err(other.into()),
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`SubmitError`]. After [`SubmitError::Unknown`] the command may have taken effect.
    pub async fn submit(
        &self,
        command: &M::Command,
    ) -> Result<M::Answer, SubmitError<M::Rejection>> {
        let command = custom::<M>(command)?;
        self.send(command, None).await
    }

    /// Like [`Handle::submit`], but with a name. Submitting the command again with the same name,
    /// even from another process after a crash, returns the first answer and has no further effect.
    /// The cluster remembers the name for an hour of its time after the last use.
    ///
    /// # Errors
    /// See [`SubmitError`].
    pub async fn submit_named(
        &self,
        command: &M::Command,
        name: u128,
    ) -> Result<M::Answer, SubmitError<M::Rejection>> {
        let command = custom::<M>(command)?;
        self.send(command, Some(name)).await
    }

    async fn send(
        &self,
        command: Command,
        name: Option<u128>,
    ) -> Result<M::Answer, SubmitError<M::Rejection>> {
        let began = tokio::time::Instant::now();
        let is_in_time = |pause: &Duration| began.elapsed() + *pause < self.client.options.timeout;
        let mut pauses = PAUSES_MS.into_iter().map(Duration::from_millis);
        loop {
            let written = match name {
                Some(name) => self.client.write_named(command.clone(), name).await,
                None => self.client.write(command.clone()).await,
            };
            match (written, pauses.next().filter(is_in_time)) {
                (Err(ClientError::Refused(Refusal::OlderMembers { .. })), Some(pause)) => {
                    tokio::time::sleep(pause).await
                }
                (written, _) => return answer(written),
            }
        }
    }

    /// Waits until the cluster takes commands of this version: all members have it, or one such
    /// command was committed. Before that, they fail without an effect.
    ///
    /// # Errors
    /// There was no quorum for the timeout of the client, or the node is older than kvd 0.1.2.
    pub async fn wait_for_version(&self, version: u32) -> Result<(), ClientError> {
        while !self.client.await_machine(M::NAME, version, 0).await? {}
        Ok(())
    }

    /// Asks again after each change of the state machine, until `accepts` takes the reply. Changes
    /// that follow each other closely may be seen as one. Without a change it asks again every few
    /// seconds, because any write moves [`View::log_time_ms`] on.
    ///
    /// ```
    /// # use kvd_client::machine::{AskError, Handle, StateMachine};
    /// # async fn example<Queue: StateMachine<Question = (), Reply = u64>>(queue: Handle<Queue>) -> Result<(), AskError> {
    /// queue.wait_until(&(), |jobs| *jobs > 0).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As for [`Handle::ask`] and [`Handle::wait_for_version`]. The wait itself has no timeout.
    pub async fn wait_until(
        &self,
        question: &M::Question,
        mut accepts: impl FnMut(&M::Reply) -> bool,
    ) -> Result<M::Reply, AskError> {
        loop {
            let Replied { reply, applied } =
                self.ask_at(question, Consistency::Linearizable).await?;
            if accepts(&reply) {
                return Ok(reply);
            }
            let changed = self.client.await_machine(M::NAME, 0, applied + 1);
            changed.await.map_err(AskError::Failed)?;
        }
    }

    /// Queries the state machine. The reply includes the effect of every command that was answered
    /// before.
    ///
    /// ```
    /// # use kvd_client::machine::StateMachine;
    /// # async fn example<Counter>(counter: kvd_client::machine::Handle<Counter>) -> Result<(), Box<dyn std::error::Error>>
    /// # where Counter: StateMachine<Command = u64, Answer = u64, Rejection = String, Question = (), Reply = u64> {
    /// let sum = counter.submit(&7).await?;
    /// assert!(counter.ask(&()).await? >= sum);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// See [`AskError`].
    pub async fn ask(&self, question: &M::Question) -> Result<M::Reply, AskError> {
        let replied = self.ask_at(question, Consistency::Linearizable).await?;
        Ok(replied.reply)
    }

    /// Queries only the connected node. This works without a quorum, but the reply may be stale.
    ///
    /// # Errors
    /// See [`AskError`].
    pub async fn ask_local(&self, question: &M::Question) -> Result<Replied<M::Reply>, AskError> {
        self.ask_at(question, Consistency::Local).await
    }

    async fn ask_at(
        &self,
        question: &M::Question,
        consistency: Consistency,
    ) -> Result<Replied<M::Reply>, AskError> {
        let encoded = codec::encode_checked(question)
            .map_err(|error| AskError::Unencodable(error.to_string()))?;
        let asked = Custom {
            machine: M::NAME.to_owned(),
            version: M::version_of_question(question),
            command: encoded.into(),
        };
        let (reply, applied) = self
            .client
            .ask_machine(asked, consistency)
            .await
            .map_err(AskError::Failed)?;
        let reply = codec::decode_received(&reply)
            .map_err(|error| AskError::Unreadable(error.to_string()))?;
        Ok(Replied { reply, applied })
    }
}

fn custom<M: StateMachine>(command: &M::Command) -> Result<Command, SubmitError<M::Rejection>> {
    let encoded = codec::encode_checked(command)
        .map_err(|error| SubmitError::Unencodable(error.to_string()))?;
    Ok(Command::Custom(Custom {
        machine: M::NAME.to_owned(),
        version: M::version_of(command),
        command: encoded.into(),
    }))
}

fn answer<A: DeserializeOwned, R: DeserializeOwned>(
    written: Result<CommandResult, ClientError>,
) -> Result<A, SubmitError<R>> {
    let result = match written {
        Ok(result) => result,
        Err(error @ ClientError::Unknown { .. }) => return Err(SubmitError::Unknown(error)),
        Err(error) => return Err(SubmitError::Failed(error)),
    };
    let unreadable = |error: codec::CodecError| SubmitError::Unreadable(error.to_string());
    match result.results.into_iter().next() {
        Some(OpResult::Answered { answer }) => codec::decode_received(&answer).map_err(unreadable),
        Some(OpResult::Rejected { rejection }) => match codec::decode_received(&rejection) {
            Ok(rejection) => Err(SubmitError::Rejected(rejection)),
            Err(error) => Err(SubmitError::Undone(format!("rejected; {error}"))),
        },
        Some(OpResult::WriteRefused { why }) => Err(SubmitError::Undone(why)),
        Some(OpResult::AnswerTooLarge { limit_bytes }) => Err(SubmitError::Undone(format!(
            "its answer exceeds the limit of {limit_bytes} bytes"
        ))),
        other => Err(SubmitError::Unreadable(format!(
            "the result is of another kind: {other:?}"
        ))),
    }
}
