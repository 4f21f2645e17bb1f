//! The client: finds a node that answers, keeps one stream to it, and retries unanswered requests.
//!
//! Every write has a sequence number in a session that the cluster remembers, so a retried write
//! takes effect once. A call ends in one of three ways: it succeeded; it certainly had no effect;
//! or its time ran out after an attempt was sent, and its outcome is unknown
//! ([`ClientError::Unknown`]).
//!
//! A [`Client`] needs a tokio runtime; one thread is enough. All clones of a client share one
//! stream and one session. Writes take effect in the order in which they are submitted.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! // The context that `kvctl init prod ...` has created.
//! let client = kvd_client::Client::from_context("prod")?;
//! println!("{:?}", client.member_list().await?);
//! client.kv().put("color", "red").await?;
//! client.close().await;
//! # Ok(())
//! # }
//! ```
//!
//! [`Kv`] has the calls for keys, watches, leases and locks, and [`blocking::Kv`] has them for
//! programs without a runtime. [`Client`] manages the cluster. Its [`read`](Client::read) and
//! [`write`](Client::write) are the general calls.

mod address_book;
mod backups;
pub mod blocking;
mod certificate_files;
mod certificates;
mod cluster_status;
mod collections;
mod detour;
mod dial;
mod dial_attempts;
mod direct;
mod embedded;
mod engine;
mod errands;
mod error;
mod events;
mod find_members;
mod grant;
mod health;
mod keeper;
mod key_leases;
mod keys;
mod kv;
mod leases;
mod link;
mod lock;
mod pages;
mod past;
mod pause;
mod pulse;
mod requests;
mod rights;
mod routes;
mod seeds;
mod sync_future;
#[cfg(test)]
mod tests;
mod watch;

use std::sync::Arc;
use std::time::{Duration, Instant};

use kvd_api::command::{Command, CommandResult, Custom, RangeResult};
use kvd_api::protocol::{
    Member, MemberLine, MemberRequest, Outcome, Quorum, Request, Response, ScrubReport,
};
use kvd_store::machine::StateMachine;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::contexts::{self, Context};
use crate::machine::Handle;

pub use backups::BackupStream;
pub use certificate_files::CertificateFiles;
pub use cluster_status::{ClusterStatus, Concerns, NodeReport};
pub use dial::{Dial, Greeting, Pending, Target};
pub use direct::NodeError;
pub use error::{ClientError, Evidence, Finding, Reachability};
pub use health::ClusterHealth;
pub use keys::TransactionBuilder;
pub use kv::{
    Change, Election, Entries, Entry, Error, Kv, KvTransaction, Lease, Mirror, Observer, Snapshot,
    TransactionResult,
};
pub use link::{Farewell, Link};
pub use lock::Lock;
pub use pages::Pages;
pub use routes::Routes;
pub use seeds::Seeds;
pub use watch::{Revision, Watch};

pub use crate::contexts::ContextError;
#[doc(no_inline)]
pub use bytes::Bytes;
pub use kvd_api::command::{KeyRange, KeyValue, RangeQuery};
pub use kvd_api::history::KeyChange;
pub use kvd_api::protocol::{Consistency, Refusal};
pub use raft_net::{CredentialError, Credentials};

use address_book::AddressBook;

use detour::Detour;
use dial::{Network, is_socket};
use engine::{Engine, EngineOptions, EngineRequest, FailedCall, Reply};
use errands::Errands;
use requests::{Call, CallError};

/// The most writes that may be unanswered at the same time. The cluster keeps the results of twice
/// as many per session.
pub const IN_FLIGHT_MAX: usize = 512;

/// The most time of a call that is reserved for finding out why it fails.
const DIAGNOSIS_MAX: Duration = Duration::from_millis(500);

/// A longer timeout, such as `Duration::MAX`, would overflow the clock. This is 136 years.
const TIMEOUT_MAX: Duration = Duration::from_secs(u32::MAX as u64);

/// How to reach a cluster. [`Kv::new`] has an example.
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// `host:port` of nodes, or `unix:/path` of an admin socket. One that answers is enough.
    pub endpoints: Vec<String>,
    /// Certificate, key and authority. Needed for everything but the admin socket.
    pub credentials: Option<Credentials>,
    /// How long a call may take, including retries.
    pub timeout: Duration,
    /// Dial only the given endpoints and no members that they name. Use it to read the state of one
    /// node.
    pub pinned: bool,
    /// Connect to the leader before the first request. Worthwhile for many writes.
    pub prefer_leader: bool,
    /// Wait and retry when the cluster is overloaded, instead of failing the call. A write always
    /// waits for its turn at a busy follower.
    pub retry_overloaded: bool,
}

impl Default for ClientOptions {
    fn default() -> ClientOptions {
        ClientOptions {
            endpoints: Vec::new(),
            credentials: None,
            timeout: Duration::from_secs(5),
            pinned: false,
            prefer_leader: false,
            retry_overloaded: false,
        }
    }
}

/// The answer to a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadAnswer {
    /// The keys, or their count.
    pub result: RangeResult,
    /// Index of the last entry that the answering node had applied.
    pub applied: u64,
    /// The answer may be stale: one node answered without asking the others.
    pub local: bool,
}

/// A connection to a cluster, with the calls that manage it. [`Client::kv`] has the everyday calls.
#[derive(Clone)]
pub struct Client {
    engine: mpsc::UnboundedSender<EngineRequest>,
    dial: Arc<dyn Dial>,
    pub(crate) options: Arc<ClientOptions>,
    seeds: Seeds,
    window: Arc<Semaphore>,
    watchers: Arc<watch::Connections>,
    beginnings: Arc<watch::Beginnings>,
    errands: Arc<Errands>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client")
            .field("endpoints", &self.options.endpoints)
            .finish_non_exhaustive()
    }
}

/// A submitted write. [`PendingWrite::result`] waits for its result.
#[derive(Debug)]
pub struct PendingWrite {
    client: Client,
    reply: oneshot::Receiver<Reply>,
    began: Instant,
    _window: OwnedSemaphorePermit,
}

impl Client {
    /// Creates a client that connects with its first request. Must be called within a tokio
    /// runtime.
    ///
    /// A member to which it cannot connect is asked through a node that has answered. So one
    /// forwarded port or one admin socket leads to all members.
    #[must_use]
    pub fn new(options: ClientOptions) -> Client {
        Client::with_seeds(options, Seeds::default())
    }

    /// Like [`Client::new`], but tries the addresses of `seeds` before the endpoints, and stores in
    /// `seeds` which members it learns of.
    #[must_use]
    pub fn with_seeds(options: ClientOptions, seeds: Seeds) -> Client {
        Client::with_routes(options, seeds, None, Routes::default())
    }

    /// Like [`Client::with_seeds`], for credentials that were read from these files. The client
    /// reads them again for each connection, so it takes up a renewed certificate and a replaced
    /// authority. It keeps what it has while the files are invalid or name another owner.
    #[must_use]
    pub fn with_certificate_files(
        options: ClientOptions,
        seeds: Seeds,
        files: CertificateFiles,
    ) -> Client {
        Client::with_routes(options, seeds, Some(files), Routes::default())
    }

    /// Like [`Client::with_certificate_files`], for clients that share what they know of the way to
    /// each member.
    #[must_use]
    pub fn with_routes(
        options: ClientOptions,
        seeds: Seeds,
        files: Option<CertificateFiles>,
        routes: Routes,
    ) -> Client {
        let network = Arc::new(Network::new(options.credentials.clone(), files));
        Client::over(Arc::new(Detour { network, routes }), options, seeds)
    }

    /// Creates a client over another transport, such as a pipe to a node in the same process.
    #[must_use]
    pub fn over(dial: Arc<dyn Dial>, options: ClientOptions, seeds: Seeds) -> Client {
        Client::start(dial, options, seeds, None)
    }

    /// `watches_for`: the client whose watches this one carries.
    fn start(
        dial: Arc<dyn Dial>,
        mut options: ClientOptions,
        seeds: Seeds,
        watches_for: Option<&Client>,
    ) -> Client {
        options.timeout = options.timeout.min(TIMEOUT_MAX);
        let (engine, inbox) = mpsc::unbounded_channel();
        let engine_options = EngineOptions {
            timeout: options.timeout,
            retry_overloaded: options.retry_overloaded,
            prefer_leader: options.prefer_leader,
            session_name: rand::random(),
            cluster: cluster_of(&options),
            seeds: seeds.clone(),
            watches_for: watches_for.map(|owner| owner.engine.downgrade()),
            reconnections: watches_for.map(|owner| owner.watchers.reconnections.clone()),
        };
        let addresses = if options.is_embedded() {
            options.endpoints.clone()
        } else {
            [seeds.addresses(), options.endpoints.clone()].concat()
        };
        let addresses = AddressBook::new(&addresses, options.pinned);
        tokio::spawn(Engine::new(dial.clone(), inbox, addresses, engine_options).run());
        Client {
            engine,
            dial,
            options: Arc::new(options),
            seeds,
            window: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
            watchers: Arc::default(),
            beginnings: Arc::default(),
            errands: Arc::new(Errands::new()),
        }
    }

    /// Uses another certificate from the next connection on. A program that runs for longer than
    /// its certificate is valid calls this with the renewed one; requests in flight are not
    /// affected. A client that was made from files reads them no more.
    ///
    /// The certificate must have the same owner, because the session belongs to the owner.
    pub fn use_credentials(&self, credentials: Credentials) {
        self.dial.use_credentials(credentials);
    }

    /// A client for the cluster of a context, as `kvctl --context NAME` uses it. It takes up
    /// renewed certificates, as [`Client::with_certificate_files`] does.
    ///
    /// ```no_run
    /// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
    /// let client = kvd_client::Client::from_context("prod")?;
    /// client.kv().put("color", "red").await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// There is no such context, or its files cannot be read.
    pub fn from_context(name: &str) -> Result<Client, ContextError> {
        Client::from_context_with_timeout(name, ClientOptions::default().timeout)
    }

    fn from_context_with_timeout(name: &str, timeout: Duration) -> Result<Client, ContextError> {
        let file = contexts::default_file().ok_or(ContextError::NoPlace)?;
        let known = contexts::read_known(&file)?.contexts.remove(name);
        let known = known.ok_or_else(|| ContextError::Unknown { name: name.into() })?;
        let seeds = Seeds::new(known.addresses());
        let Context { ca, cert, key, .. } = known.context;
        let files = CertificateFiles { ca, cert, key };
        let options = ClientOptions {
            credentials: Some(files.load()?),
            timeout,
            ..ClientOptions::default()
        };
        Ok(Client::with_certificate_files(options, seeds, files))
    }

    /// Connects if necessary, and returns the greeting of the node.
    ///
    /// # Errors
    /// No node could be reached, or the certificate was rejected.
    pub async fn connect(&self) -> Result<Greeting, ClientError> {
        let began = Instant::now();
        let (reply, answer) = oneshot::channel();
        let timeout = self.options.timeout;
        self.send(EngineRequest::Greeting { timeout, reply })?;
        let answer = answer.await.map_err(|_| ClientError::Closed)?;
        answer.map_err(|mut findings| {
            // The first dials may still be on their way.
            if findings.is_empty() {
                let addresses = AddressBook::new(&self.addresses(), true).targets();
                findings.extend(addresses.into_iter().map(|target| Finding {
                    found: self.dial.silence_of(&target),
                    endpoint: target.address,
                    node: None,
                }));
            }
            unreachable_error(findings, began.elapsed())
        })
    }

    fn addresses(&self) -> Vec<String> {
        [self.seeds.addresses(), self.options.endpoints.clone()].concat()
    }

    /// Submits a write and waits for its result.
    ///
    /// # Errors
    /// See [`ClientError`]. After [`ClientError::Unknown`] the write may have taken effect; after
    /// any other error it has not.
    pub async fn write(&self, command: Command) -> Result<CommandResult, ClientError> {
        let command = command.encode();
        self.write_call(Call::Write { command }).await
    }

    /// Like [`Client::write`], but in a session of this name. Repeating the write with the same
    /// name, even from another process, returns the first result and has no further effect, for as
    /// long as the cluster remembers the session. A result of more than 1 KiB may be dropped
    /// earlier: the repetition then has no effect either, and its outcome is unknown.
    ///
    /// # Errors
    /// As for [`Client::write`].
    pub async fn write_named(
        &self,
        command: Command,
        name: u128,
    ) -> Result<CommandResult, ClientError> {
        let command = command.encode();
        self.write_call(Call::NamedWrite { command, name }).await
    }

    /// As [`Client::submit`] and [`PendingWrite::result`], without a clone of the client.
    async fn write_call(&self, call: Call) -> Result<CommandResult, ClientError> {
        self.beginnings.settle(self).await?;
        let _window = self
            .window
            .acquire()
            .await
            .map_err(|_| ClientError::Closed)?;
        command_result(self.request(call).await?)
    }

    /// Submits a write without waiting for its result. It takes effect after all writes that were
    /// submitted before. Waits while [`IN_FLIGHT_MAX`] writes are unanswered.
    ///
    /// # Errors
    /// The client was closed, or the command is too large for a request. The first write after
    /// [`Client::watch`] reads where the watch begins, and can fail as [`Client::read`] does.
    pub async fn submit(&self, command: Command) -> Result<PendingWrite, ClientError> {
        let command = command.encode();
        self.beginnings.settle(self).await?;
        let permit = self.window.clone().acquire_owned().await;
        let window = permit.map_err(|_| ClientError::Closed)?;
        Ok(PendingWrite {
            client: self.clone(),
            began: Instant::now(),
            reply: self.call(Call::Write { command })?,
            _window: window,
        })
    }

    /// Reads keys.
    ///
    /// # Errors
    /// See [`ClientError`]. A read changes nothing, so it never fails with
    /// [`ClientError::Unknown`].
    pub async fn read(
        &self,
        query: RangeQuery,
        consistency: Consistency,
    ) -> Result<ReadAnswer, ClientError> {
        let answer = self.request(Call::Read { consistency, query }).await?;
        read_answer(answer)
    }

    /// Reads many keys page by page, at most `limit` of them. All pages show the same state.
    #[must_use]
    pub fn pages(&self, query: RangeQuery, consistency: Consistency, limit: Option<u64>) -> Pages {
        Pages::new(self.clone(), query, consistency, limit)
    }

    /// Returns a typed handle to a state machine of the cluster.
    ///
    /// ```
    /// # use kvd_client::machine::StateMachine;
    /// # async fn example<Counter>(client: kvd_client::Client) -> Result<(), Box<dyn std::error::Error>>
    /// # where Counter: StateMachine<Question = (), Reply = u64> {
    /// let counter = client.machine::<Counter>();
    /// println!("the sum is {}", counter.ask(&()).await?);
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn machine<M: StateMachine>(&self) -> Handle<M> {
        Handle::new(self.clone())
    }

    /// Queries a state machine. Returns the encoded reply and the index of the last entry that the
    /// machine had applied.
    pub(crate) async fn ask_machine(
        &self,
        question: Custom,
        consistency: Consistency,
    ) -> Result<(Bytes, u64), ClientError> {
        let call = Call::Question {
            consistency,
            question,
        };
        let Response::Replied { reply, applied, .. } = self.request(call).await? else {
            return Err(unexpected());
        };
        Ok((reply, applied))
    }

    /// Waits briefly for a state machine. Returns whether the conditions hold.
    pub(crate) async fn await_machine(
        &self,
        machine: &str,
        version: u32,
        changed_from: u64,
    ) -> Result<bool, ClientError> {
        let timeout_ms = u32::try_from(self.options.timeout.as_millis() / 2).unwrap_or(u32::MAX);
        let request = Request::AwaitMachine {
            machine: machine.to_owned(),
            version,
            changed_from,
            timeout_ms,
        };
        let Response::Replied { reply, .. } = self.request(Call::Other(request)).await? else {
            return Err(unexpected());
        };
        Ok(!reply.is_empty())
    }

    /// Returns the members that the connected node knows, and the id of the leader.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn members(&self) -> Result<(Vec<Member>, Option<u64>), ClientError> {
        let answer = self.request(Call::Other(Request::Members)).await?;
        let Response::Members { members, leader } = answer else {
            return Err(unexpected());
        };
        Ok((members, leader))
    }

    /// Returns the members that the connected node knows, with their states, and the quorum.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn member_list(&self) -> Result<MemberList, ClientError> {
        let answer = self.request(Call::Other(Request::MemberTable)).await?;
        let Response::MemberTable {
            members,
            leader,
            quorum,
        } = answer
        else {
            return Err(unexpected());
        };
        Ok(MemberList {
            members,
            leader,
            quorum,
        })
    }

    /// Changes the members in one step. Returns the quorum before and after the change, once the
    /// change is in force and committed. A new member is a learner then, and becomes a voter when
    /// it has caught up.
    ///
    /// # Errors
    /// See [`ClientError`]. If the outcome is unknown, it is safe to request the same change again.
    pub async fn change_members(
        &self,
        changes: Vec<MemberRequest>,
        dry_run: bool,
    ) -> Result<(Quorum, Quorum), ClientError> {
        let request = Request::ChangeMembers {
            changes,
            dry_run,
            timeout_ms: self.node_timeout_ms(),
        };
        let answer = self.for_leader().request(Call::Other(request)).await?;
        let Response::MembersChanged { before, after } = answer else {
            return Err(unexpected());
        };
        Ok((before, after))
    }

    /// Returns whether the cluster accepts writes, as the connected node sees it, and the reasons
    /// if it does not.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn health(&self) -> Result<(bool, Vec<String>), ClientError> {
        let answer = self.request(Call::Other(Request::Health)).await?;
        let Response::Health { healthy, reasons } = answer else {
            return Err(unexpected());
        };
        Ok((healthy, reasons))
    }

    /// Transfers leadership to the node of this name, or to the most suitable one.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn transfer_leader(&self, to: Option<String>) -> Result<(), ClientError> {
        self.for_leader().done(Request::TransferLeader { to }).await
    }

    /// Takes a snapshot on the connected node and discards the log before it.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn discard_log(&self) -> Result<(), ClientError> {
        self.done(Request::DiscardLog).await
    }

    /// Reads the whole log of the connected node and reports the damaged entries.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn scrub(&self) -> Result<ScrubReport, ClientError> {
        let answer = self.request(Call::Other(Request::Scrub)).await?;
        let Response::Scrubbed(report) = answer else {
            return Err(unexpected());
        };
        Ok(report)
    }

    async fn done(&self, request: Request) -> Result<(), ClientError> {
        let answer = self.request(Call::Other(request)).await?;
        let Response::Done = answer else {
            return Err(unexpected());
        };
        Ok(())
    }

    /// Asks every member directly for its status.
    pub async fn cluster_status(&self) -> ClusterStatus {
        self.cluster_status_within(self.options.timeout).await
    }

    /// Asks the nodes that answered a status request which problems they see with other members.
    pub async fn concerns(&self, status: &ClusterStatus) -> Concerns {
        self.concerns_within(status, self.options.timeout).await
    }

    async fn concerns_within(&self, status: &ClusterStatus, budget: Duration) -> Concerns {
        let cluster = cluster_of(&self.options);
        let answered = status.nodes.iter().filter(|node| node.status.is_ok());
        let mut targets: Vec<Target> = answered.map(NodeReport::target).collect();
        // A client of the admin socket may have no certificate for the network.
        let mut addresses = self.addresses();
        // An endpoint without a report may lead to the same node in another line.
        let has_report = |address: &String| status.nodes.iter().any(|it| it.address == *address);
        let is_left_out = |it: &String| self.options.endpoints.contains(it) && !has_report(it);
        addresses.retain(|address| is_socket(address) || is_left_out(address));
        let target = |address| Target {
            address,
            node: None,
        };
        targets.extend(addresses.into_iter().map(target));
        cluster_status::concerns(self.dial.clone(), targets, cluster, budget).await
    }

    async fn cluster_status_within(&self, budget: Duration) -> ClusterStatus {
        cluster_status::cluster_status(
            self.dial.clone(),
            &self.options.endpoints,
            &self.seeds,
            cluster_of(&self.options),
            budget,
        )
        .await
    }

    /// Closes the connection. Unanswered requests end as if their time had run out.
    pub async fn close(&self) {
        let (done, closed) = oneshot::channel();
        if self.send(EngineRequest::Close(done)).is_ok() {
            // The engine may have ended already.
            let _ = closed.await;
        }
        // Afterwards, because watches open connections for as long as the client is open.
        for watcher in self.watchers.clients() {
            Box::pin(watcher.close()).await;
        }
    }

    fn send(&self, request: EngineRequest) -> Result<(), ClientError> {
        self.engine.send(request).map_err(|_| ClientError::Closed)
    }

    fn call(&self, call: Call) -> Result<oneshot::Receiver<Reply>, ClientError> {
        call.check_size().map_err(ClientError::Refused)?;
        let (reply, answer) = oneshot::channel();
        let timeout = self.options.timeout - self.diagnosis_time();
        self.send(EngineRequest::Call {
            call,
            timeout,
            reply,
        })?;
        Ok(answer)
    }

    async fn request(&self, call: Call) -> Result<Response, ClientError> {
        let began = Instant::now();
        self.response(self.call(call)?, began).await
    }

    async fn response(
        &self,
        reply: oneshot::Receiver<Reply>,
        began: Instant,
    ) -> Result<Response, ClientError> {
        match reply.await.map_err(|_| ClientError::Closed)? {
            Ok(response) => Ok(response),
            // Boxed, so that its state does not make the future of every call large.
            Err(failed) => Err(Box::pin(self.explain(failed, began)).await),
        }
    }

    /// The time of a call that a node may use.
    fn node_timeout_ms(&self) -> u32 {
        let timeout = self.options.timeout - self.diagnosis_time();
        u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX)
    }

    /// The time of a call that is reserved for finding out why it fails.
    fn diagnosis_time(&self) -> Duration {
        (self.options.timeout / 5).min(DIAGNOSIS_MAX)
    }

    /// Turns a failed request into an error that says which nodes answered.
    async fn explain(&self, failed: FailedCall, began: Instant) -> ClientError {
        let refusal = match failed.error {
            CallError::Refused(Refusal::NotAuthorised { why }) => {
                let evidence = Evidence {
                    findings: failed.findings,
                    waited: began.elapsed(),
                    voters: None,
                };
                return ClientError::NotAuthorised { why, evidence };
            }
            CallError::Refused(refusal) => return ClientError::Refused(refusal),
            CallError::Unknown(why) => {
                let evidence = self.evidence(began).await;
                return ClientError::Unknown { why, evidence };
            }
            CallError::TimedOut(refusal) => refusal,
        };
        if refusal.is_none() && failed.findings.iter().any(is_rejection) {
            return unreachable_error(failed.findings, began.elapsed());
        }
        let mut evidence = self.evidence(began).await;
        if refusal.is_none() && evidence.answered() == 0 {
            merge(&mut evidence, failed.findings);
            return unreachable_error(evidence.findings, evidence.waited);
        }
        match refusal {
            Some(refusal @ Refusal::Overloaded { .. }) => ClientError::Refused(refusal),
            Some(refusal) => ClientError::NoQuorum {
                detail: detail_of(&refusal),
                evidence,
            },
            None => ClientError::NoQuorum {
                detail: "no answer in time".to_owned(),
                evidence,
            },
        }
    }

    async fn evidence(&self, began: Instant) -> Evidence {
        let status = self.cluster_status_within(self.diagnosis_time()).await;
        status.evidence(began.elapsed())
    }
}

/// The members that one node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberList {
    /// All members.
    pub members: Vec<MemberLine>,
    /// Id of the leader, if the node knows it.
    pub leader: Option<u64>,
    /// The size of the quorum, and how many voters are reachable.
    pub quorum: Quorum,
}

impl PendingWrite {
    /// Waits for the result.
    ///
    /// # Errors
    /// As for [`Client::write`].
    pub async fn result(self) -> Result<CommandResult, ClientError> {
        command_result(self.client.response(self.reply, self.began).await?)
    }
}

fn cluster_of(options: &ClientOptions) -> Option<u32> {
    let credentials = options.credentials.as_ref()?;
    let cluster = credentials.identity().cluster();
    (cluster != raft_net::ClusterId::NONE).then_some(cluster.0)
}

/// The text of a refusal in a "no quorum" error.
fn detail_of(refusal: &Refusal) -> String {
    match refusal.outcome() {
        Outcome::Definite => refusal.to_string(),
        Outcome::Unknown => "no answer in time".to_owned(),
    }
}

fn is_rejection(finding: &Finding) -> bool {
    matches!(finding.found, Reachability::CertificateRejected(_))
}

/// Adds the findings of a call for endpoints that the status request did not reach.
fn merge(evidence: &mut Evidence, findings: Vec<Finding>) {
    for finding in findings {
        let known = evidence
            .findings
            .iter_mut()
            .find(|known| known.endpoint == finding.endpoint);
        match known {
            // A reason says more than a timeout.
            Some(known) if known.found.is_timeout() && finding.found != Reachability::TimedOut => {
                known.found = finding.found;
            }
            Some(_) => {}
            None => evidence.findings.push(finding),
        }
    }
}

fn unreachable_error(findings: Vec<Finding>, waited: Duration) -> ClientError {
    let rejected = findings.iter().find(|finding| is_rejection(finding));
    let why = rejected.map(ToString::to_string);
    let evidence = Evidence {
        findings,
        waited,
        voters: None,
    };
    match why {
        Some(why) => ClientError::NotAuthorised { why, evidence },
        None => ClientError::Unreachable(evidence),
    }
}

fn command_result(response: Response) -> Result<CommandResult, ClientError> {
    let Response::Written { result, .. } = response else {
        return Err(unexpected());
    };
    Ok(result)
}

fn read_answer(response: Response) -> Result<ReadAnswer, ClientError> {
    let Response::Range {
        result,
        applied,
        local,
    } = response
    else {
        return Err(unexpected());
    };
    Ok(ReadAnswer {
        result,
        applied,
        local,
    })
}

/// The node speaks the protocol, but its answer does not match the request.
fn unexpected() -> ClientError {
    ClientError::Refused(Refusal::Unsupported)
}
