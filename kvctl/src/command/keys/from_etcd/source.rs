//! Calls to etcd. A call that fails or hangs is repeated at the next address.

use std::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::{Duration, Instant};

use bytes::Bytes;
use kvd_api::command::KeyRange;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::metadata::AsciiMetadataValue;
use kvd_etcd_proto::client::tonic::{Code, Status};
use kvd_etcd_proto::{
    AuthStatusResponse, AuthUserListResponse, Empty, Error, KeyValue, LeaseLeasesResponse,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, Method, RangeRequest, RangeResponse,
};
use tokio::sync::Mutex;

use crate::command::etcd::{Access, is_denial, reason, root_cause};
use crate::duration::rounded;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

/// As the first key and as the end of a range, it stands for no bound.
pub(super) const UNBOUNDED: Bytes = Bytes::from_static(b"\0");
/// The pause before a call is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The etcd that is copied.
pub(super) struct Source {
    access: Access,
    prefix: Bytes,
    /// How long etcd may be away.
    pub(super) patience: Duration,
    printer: Printer,
    /// Counts the changes of the address, and so selects the present one.
    turn: Cell<usize>,
    /// The last connection, and the turn in which it was made.
    connection: Mutex<Option<(usize, Client)>>,
    /// Known from the first answer on.
    cluster_id: OnceCell<u64>,
}

impl Source {
    pub(super) fn new(
        access: Access,
        prefix: Bytes,
        patience: Duration,
        printer: Printer,
    ) -> Source {
        Source {
            access,
            prefix,
            patience,
            printer,
            turn: Cell::new(0),
            connection: Mutex::new(None),
            cluster_id: OnceCell::new(),
        }
    }

    /// The prefix of the keys that are copied; empty for all.
    pub(super) fn prefix(&self) -> &Bytes {
        &self.prefix
    }

    /// The first key and the end of their range, as etcd wants them.
    pub(super) fn bounds(&self) -> (Bytes, Bytes) {
        match KeyRange::Prefix(self.prefix.clone()).bounds() {
            _ if self.prefix.is_empty() => (UNBOUNDED, UNBOUNDED),
            (_, Bound::Excluded(end)) => (self.prefix.clone(), end),
            _ => (self.prefix.clone(), UNBOUNDED),
        }
    }

    /// How long one address may be silent before the next one is tried.
    pub(super) fn silence_max(&self) -> Duration {
        self.patience / 3
    }

    pub(super) fn turn(&self) -> usize {
        self.turn.get()
    }

    /// The newest revision, which a quorum confirms.
    pub(super) async fn revision(&self) -> Result<u64, Fault> {
        let header = self
            .range(self.header_request())
            .await?
            .header
            .unwrap_or_default();
        Ok(header.revision.cast_unsigned())
    }

    /// A cheap read that the user has the right to.
    fn header_request(&self) -> RangeRequest {
        RangeRequest {
            key: self.bounds().0,
            count_only: true,
            ..RangeRequest::default()
        }
    }

    /// The id of etcd's cluster, once it has answered.
    pub(super) fn id(&self) -> u64 {
        self.cluster_id.get().copied().unwrap_or(0)
    }

    /// Reads the values of some neighbouring keys.
    pub(super) async fn values(
        &self,
        keys: &[Bytes],
        revision: u64,
    ) -> Result<Vec<KeyValue>, Fault> {
        let request = RangeRequest {
            key: keys[0].clone(),
            range_end: successor(&keys[keys.len() - 1]),
            revision: revision.cast_signed(),
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs)
    }

    /// The present value of a key.
    pub(super) async fn get(&self, key: Bytes) -> Result<Option<KeyValue>, Fault> {
        let request = RangeRequest {
            key,
            ..RangeRequest::default()
        };
        Ok(self.range(request).await?.kvs.pop())
    }

    pub(super) async fn range(&self, request: RangeRequest) -> Result<RangeResponse, Fault> {
        self.call(async |client| client.call(Method::Range, request.clone()).await)
            .await
    }

    /// The ids of the leases that one member knows; `None` if this user may not list them.
    pub(super) async fn leases(&self) -> Result<Option<BTreeSet<i64>>, Fault> {
        let list = async |client: Client| match client.call(Method::LeaseLeases, Empty {}).await {
            Ok(LeaseLeasesResponse { leases, .. }) => {
                Ok(Some(leases.iter().map(|lease| lease.id).collect()))
            }
            Err(status) if status.code() == Code::PermissionDenied => Ok(None),
            Err(status) => Err(status),
        };
        self.call(list).await
    }

    /// Whether etcd has auth on. Before 3.5 it cannot tell, and then its users count.
    pub(super) async fn has_auth(&self) -> Result<bool, Fault> {
        let ask = async |client: Client| match client.call(Method::AuthStatus, Empty {}).await {
            Ok(AuthStatusResponse { enabled, .. }) => Ok(Some(enabled)),
            Err(status) if status.code() == Code::PermissionDenied => Ok(Some(true)),
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(status),
        };
        match self.call(ask).await? {
            Some(is_enabled) => Ok(is_enabled),
            None => self.has_users().await,
        }
    }

    /// Whether etcd has users. It refuses to list them only if it has some.
    pub(super) async fn has_users(&self) -> Result<bool, Fault> {
        let list = async |client: Client| match client.call(Method::UserList, Empty {}).await {
            Ok(AuthUserListResponse { users, .. }) => Ok(!users.is_empty()),
            Err(status) if status.code() == Code::PermissionDenied => Ok(true),
            Err(status) => Err(status),
        };
        self.call(list).await
    }

    /// A lease as the leader knows it, with its keys if asked; `None` if it has ended.
    pub(super) async fn lease(
        &self,
        id: i64,
        keys: bool,
    ) -> Result<Option<LeaseTimeToLiveResponse>, Fault> {
        let request = LeaseTimeToLiveRequest { id, keys };
        let ask =
            async |client: Client| client.call(Method::LeaseTimeToLive, request.clone()).await;
        let lease: LeaseTimeToLiveResponse = self.call(ask).await?;
        // The remaining time cannot tell: it is negative while a lease waits to be revoked.
        Ok((lease.granted_ttl > 0).then_some(lease))
    }

    /// Repeats `request` until it succeeds, etcd refuses it, or the patience is used up. Before the
    /// first answer of etcd, each address is tried only once.
    pub(super) async fn call<T>(
        &self,
        request: impl AsyncFn(Client) -> Result<T, Status>,
    ) -> Result<T, Fault> {
        let (began, was_reached) = (Instant::now(), self.cluster_id.get().is_some());
        let mut failures = BTreeMap::new();
        loop {
            let turn = self.turn();
            let status = match self.attempt(turn, &request).await {
                Ok(answer) => return Ok(answer),
                Err(status) => status,
            };
            if let Some(fault) = refusal(&status) {
                return Err(fault);
            }
            let why = reason(&status);
            // One note for each address and call is enough.
            match failures.insert(self.place(turn), why.clone()) {
                None if was_reached => self.leave(turn, &why),
                _ => self.advance(turn),
            }
            let is_late = !was_reached || began.elapsed() >= self.patience;
            if is_late && failures.len() == self.access.members.len() {
                return Err(self.unreachable(&failures));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Says why the address of this turn has failed, and goes on to the next one.
    pub(super) fn leave(&self, turn: usize, why: &str) {
        if self.turn() == turn {
            let [failed, next] = [turn, turn + 1].map(|it| self.address(it));
            self.printer
                .note(format_args!("note: etcd at {failed}: {why}; trying {next}"));
        }
        self.advance(turn);
    }

    /// Concurrent calls fail together, and must not skip addresses.
    fn advance(&self, turn: usize) {
        self.turn.set(self.turn().max(turn + 1));
    }

    fn place(&self, turn: usize) -> usize {
        turn % self.access.members.len()
    }

    fn address(&self, turn: usize) -> &str {
        &self.access.members[self.place(turn)].address
    }

    async fn attempt<T>(
        &self,
        turn: usize,
        request: &impl AsyncFn(Client) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let limit = self.silence_max();
        let attempt = async { request(self.client(turn).await?).await };
        let late = || Status::deadline_exceeded(format!("no answer within {}", rounded(limit)));
        let answer = tokio::time::timeout(limit, attempt).await;
        answer.unwrap_or_else(|_| Err(late()))
    }

    async fn client(&self, turn: usize) -> Result<Client, Status> {
        let mut connection = self.connection.lock().await;
        if let Some((_, client)) = connection.as_ref().filter(|(made, _)| *made >= turn) {
            return Ok(client.clone());
        }
        let channel = self.access.members[self.place(turn)].connect().await;
        let channel = channel.map_err(|error| Status::unavailable(root_cause(&error)))?;
        // A member that is cut off from its leader then ends its watches.
        let client =
            Client::new(channel).with("hasleader", AsciiMetadataValue::from_static("true"));
        // A token that expires fails a call, and the next connection gets a new one.
        let client = self.access.log_in(client).await?;
        self.check_cluster(&client, turn).await?;
        *connection = Some((turn, client.clone()));
        Ok(client)
    }

    /// The revisions of another cluster would mean other changes.
    async fn check_cluster(&self, client: &Client, turn: usize) -> Result<(), Status> {
        let answer: RangeResponse = client.call(Method::Range, self.header_request()).await?;
        let id = answer.header.unwrap_or_default().cluster_id;
        let first = *self.cluster_id.get_or_init(|| id);
        if id == first {
            return Ok(());
        }
        let address = self.address(turn);
        let why = format!("{address} belongs to the cluster {id:x}, not to {first:x}");
        Err(Status::unavailable(why))
    }

    fn unreachable(&self, failures: &BTreeMap<usize, String>) -> Fault {
        let mut fault = Fault::etcd_unreachable("etcd does not answer");
        for (place, why) in failures {
            fault = fault.with_known(format!("{}: {why}", self.address(*place)));
        }
        fault.with_help(
            "check the addresses, and for TLS --etcd-ca, --etcd-cert and --etcd-key; --timeout waits longer",
        )
    }
}

/// The first key after this one.
pub(super) fn successor(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}

/// The error when etcd has dropped a revision that the import needs.
pub(super) fn overtaken() -> Fault {
    Fault::new(
        ExitCode::Refused,
        "etcd has compacted revisions that were not copied yet",
    )
    .with_help("let etcd keep its history for longer than the import needs to catch up")
}

/// The error for an answer that every member would give.
fn refusal(status: &Status) -> Option<Fault> {
    if is_denial(status) {
        let what = format!("etcd refuses this client: {}", reason(status));
        let help = "check --etcd-user and its password, and that the user may read these keys";
        return Some(Fault::new(ExitCode::NotAuthorised, what).with_help(help));
    }
    (Error::of(status) == Some(Error::Compacted)).then(overtaken)
}
