//! Runs the commands of one request that writes.
//!
//! Without an `Idempotency-Key` they have no session, and the node never repeats one that may have
//! had an effect. With a key they are the commands 1, 2, 3... of its session. A repetition of the
//! request gets the first results for those that have run, and goes on with the others. Each command
//! must therefore follow from the request and from the results before it, and from nothing else.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response as HttpResponse};
use bytes::Bytes;
use kvd_account::Kind;
use kvd_api::command::{
    Command, CommandResult, Compare, Op, OpResult, RangeQuery, RangeResult, Txn, command_crc,
};
use kvd_api::envelope::SessionRef;
use kvd_api::protocol::{Consistency, Outcome, Refusal, Request, Response};
use kvd_read::answer_bytes;

use super::conditions::Condition;
use super::idempotency::Keyed;
use super::{Endpoint, JSON_GROWTH, Site, TIMEOUT_MS, bad_request, explained, refused, unexpected};

/// The node, as one request writes to it.
pub(super) struct Writer {
    pub(super) endpoint: Endpoint,
    keyed: Option<Keyed>,
    /// The number of commands that have a result.
    done: u64,
}

/// Why a write has no ordinary answer.
#[derive(Debug)]
pub(super) enum WriteError {
    BadRequest(String),
    /// A condition does not hold.
    Condition(StatusCode),
    /// The answer to the request as a whole.
    Refused(Refusal),
    /// The answer to one attempt of a request with a key. Another attempt may have had an effect.
    Attempt(Refusal),
    /// The memory is full. The text says what takes it.
    Full(Refusal, String),
    /// The answer of the node does not fit the request.
    Unexpected,
}

impl Writer {
    pub(super) fn has_key(&self) -> bool {
        self.keyed.is_some()
    }

    /// Runs the next command. A refusal does not use up its place in the session.
    pub(super) async fn run(&mut self, command: &Command) -> Result<CommandResult, WriteError> {
        let request = self.request(command, TIMEOUT_MS);
        let _unanswered = self.endpoint.holder.begin_write();
        let response = if command.needs_history() {
            self.endpoint.ask_with_history(request).await
        } else {
            self.endpoint.ask(request).await
        };
        if let Response::Refused(refusal) = &response
            && refusal.is_out_of_memory()
            && !self.has_key()
            && let Response::Memory(memory) = self.endpoint.ask(Request::Memory).await
        {
            return Err(WriteError::Full(refusal.clone(), memory.explain(refusal)));
        }
        self.wait_for_room(&response).await;
        let Response::Written { result, .. } = response else {
            return Err(self.error(response));
        };
        self.done += 1;
        Ok(result)
    }

    /// Waits until a result may become JSON. The driver paces only the answers to reads.
    async fn wait_for_room(&self, response: &Response) {
        let (holder, bytes) = (&self.endpoint.holder, answer_bytes(response));
        if !holder.may_take(Kind::Answer, bytes * JSON_GROWTH) {
            // As an answer it would take the room that it waits for.
            let _waiting = holder.charge(Kind::Request, bytes);
            drop(holder.reserve(0).await);
        }
    }

    /// Whether this node has the result of the next command from an earlier attempt with the key.
    /// The command does not run, because it gets no time.
    pub(super) async fn has_run(&self, command: &Command) -> bool {
        self.has_key() && {
            let response = self.endpoint.ask(self.request(command, 0)).await;
            matches!(response, Response::Written { .. })
        }
    }

    fn request(&self, command: &Command, timeout_ms: u32) -> Request {
        let command = command.encode();
        let (session, sequence, done_below) = match &self.keyed {
            Some(keyed) => (SessionRef::Named(keyed.session), self.done + 1, 1),
            None => (SessionRef::None, 0, 0),
        };
        Request::Write {
            session,
            sequence,
            done_below,
            crc: command_crc(&command),
            command,
            timeout_ms,
        }
    }

    /// The error for another answer of the node than the expected one.
    pub(super) fn error(&self, response: Response) -> WriteError {
        let Response::Refused(refusal) = response else {
            return WriteError::Unexpected;
        };
        if self.has_key() {
            WriteError::Attempt(refusal)
        } else {
            WriteError::Refused(refusal)
        }
    }

    /// Runs one step if all conditions hold.
    pub(super) async fn run_if(
        &mut self,
        compare: Vec<Compare>,
        op: Op,
    ) -> Result<CommandResult, WriteError> {
        let command = if compare.is_empty() {
            Command::Op(op)
        } else {
            Command::Txn(Txn {
                compare,
                then: vec![op],
                otherwise: Vec::new(),
            })
        };
        self.run(&command).await
    }

    /// The conditions for the commands of a request that writes `value` to `key`, with its mark.
    pub(super) async fn compare(
        &mut self,
        key: &Bytes,
        value: &[u8],
        conditions: &[Condition],
    ) -> Result<Vec<Compare>, WriteError> {
        let mark = self.keyed.as_ref().map(|keyed| keyed.mark(value));
        let mut present = None;
        if conditions.iter().any(Condition::has_choice) {
            let query = RangeQuery {
                keys_only: true,
                ..RangeQuery::key(key.clone())
            };
            let found = match &mark {
                Some(mark) => self.read_in_session(query, mark.clone()).await?,
                None => self.read(query).await?,
            };
            present = found.items.first().map(|item| item.mod_revision);
        }
        let compare = conditions.iter().map(|it| it.compare(key, present));
        Ok(compare.chain(mark).collect())
    }

    /// A repetition reads what the first attempt has read.
    async fn read_in_session(
        &mut self,
        query: RangeQuery,
        mark: Compare,
    ) -> Result<RangeResult, WriteError> {
        let mut result = self.run_if(vec![mark], Op::Range(query)).await?;
        let Some(OpResult::Range(found)) = result.results.pop() else {
            return Err(WriteError::Unexpected);
        };
        Ok(found)
    }

    async fn read(&self, query: RangeQuery) -> Result<RangeResult, WriteError> {
        let request = Request::Read {
            consistency: Consistency::Linearizable,
            query,
            timeout_ms: TIMEOUT_MS,
        };
        let response = self.endpoint.ask(request).await;
        let Response::Range { result, .. } = response else {
            return Err(self.error(response));
        };
        Ok(result)
    }
}

impl FromRequestParts<Arc<Site>> for Writer {
    type Rejection = HttpResponse;

    async fn from_request_parts(parts: &mut Parts, site: &Arc<Site>) -> Result<Self, HttpResponse> {
        Ok(Writer {
            endpoint: Endpoint::from_request_parts(parts, site).await?,
            keyed: Keyed::of(parts).map_err(|why| bad_request(&why))?,
            done: 0,
        })
    }
}

impl WriteError {
    /// Why a command with these conditions has not run its steps.
    pub(super) fn of(result: &CommandResult, conditions: &[Condition]) -> WriteError {
        // Conditions in headers have a status code of their own.
        let code = conditions.iter().map(|it| it.otherwise).max();
        match (result.refusal(), code) {
            (Some(refusal), _) => WriteError::Refused(refusal),
            (None, Some(code)) if !result.succeeded => WriteError::Condition(code),
            (None, _) => WriteError::Unexpected,
        }
    }

    pub(super) fn refusal(&self) -> Option<&Refusal> {
        match self {
            WriteError::Refused(refusal)
            | WriteError::Attempt(refusal)
            | WriteError::Full(refusal, _) => Some(refusal),
            WriteError::BadRequest(_) | WriteError::Condition(_) | WriteError::Unexpected => None,
        }
    }
}

impl From<String> for WriteError {
    fn from(why: String) -> WriteError {
        WriteError::BadRequest(why)
    }
}

impl IntoResponse for WriteError {
    fn into_response(self) -> HttpResponse {
        match self {
            WriteError::BadRequest(why) => bad_request(&why),
            WriteError::Condition(code) => {
                let text = "a condition of the request does not hold; nothing was written\n";
                (code, text).into_response()
            }
            WriteError::Refused(refusal) => refused(Response::Refused(refusal)),
            WriteError::Attempt(refusal) => refused_attempt(&refusal),
            WriteError::Full(refusal, text) => explained(&refusal, text + "\n"),
            WriteError::Unexpected => unexpected(),
        }
    }
}

fn refused_attempt(refusal: &Refusal) -> HttpResponse {
    if *refusal == Refusal::SequenceReused {
        let text = "this Idempotency-Key was used for another request; use a new one\n";
        return (StatusCode::UNPROCESSABLE_ENTITY, text).into_response();
    }
    if *refusal == Refusal::SequenceDone {
        let text = "a request with this Idempotency-Key has run, but there was no room to keep \
                    its answer; it was not run again\n";
        return (StatusCode::GONE, text).into_response();
    }
    let advice = match refusal.outcome() {
        Outcome::Unknown => "repeat the request with the same Idempotency-Key",
        Outcome::Definite => "an earlier attempt with this Idempotency-Key may have taken effect",
    };
    explained(refusal, format!("{refusal}; {advice}\n"))
}
