//! A store under load, whichever protocol it speaks.

use std::os::unix::ffi::OsStrExt as _;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::join_all;
use kvd_api::cause::Phrase;
use kvd_api::protocol::Refusal;
use kvd_client::client::ClientError;
use kvd_etcd_proto::client::tonic::Status;

use super::etcd::{self, Etcd};
use super::keys::Keys;
use super::native;
use super::plan::{Kind, Plan};
use super::room;
use super::tally::Reason;
use crate::cli::{BenchArgs, EtcdAccessArgs, Global};
use crate::command::progress::Progress;
use crate::command::shown;
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;

const KVD: &str = "kvd";
const KVD_AS_ETCD: &str = "kvd (etcd API)";
const ETCD: &str = "etcd";
/// Either of the last two.
const ETCD_API: &str = "etcd API";

pub(super) struct Store<'a> {
    pub(super) name: &'static str,
    pub(super) keys: Arc<Keys>,
    protocol: Protocol<'a>,
}

enum Protocol<'a> {
    Native(&'a Session),
    Etcd(Etcd),
}

/// The connections to one store.
pub(super) struct Connections {
    pub(super) all: Vec<Connection>,
    pub(super) at_leader: bool,
}

/// Clones share the connection.
#[derive(Clone)]
pub(super) enum Connection {
    Native(native::Connection),
    Etcd(etcd::Connection),
}

/// Why a request failed.
pub(super) enum Failure {
    Native(ClientError),
    Etcd(Status),
    /// A get did not find its key.
    Missing,
}

impl<'a> Store<'a> {
    /// The cluster, and then the store of `--etcd`.
    pub(super) async fn all(
        args: &BenchArgs,
        global: &Global,
        session: &'a Session,
    ) -> Result<Vec<Store<'a>>, Fault> {
        let cluster = if args.etcd_api.is_empty() {
            Store::new(KVD, Protocol::Native(session), args)?
        } else {
            let access = EtcdAccessArgs::default();
            let api = Etcd::new("--etcd-api", &args.etcd_api, &access, global)?;
            Store::new(name_of_api(&api, session).await?, Protocol::Etcd(api), args)?
        };
        if args.etcd.is_empty() {
            return Ok(vec![cluster]);
        }
        let etcd = Etcd::new("--etcd", &args.etcd, &args.etcd_access, global)?;
        let members = native::member_ids(session).await?;
        let name = match etcd.member_id().await? {
            Some(id) if members.contains(&id) => KVD_AS_ETCD,
            _ => ETCD,
        };
        if name == ETCD && !etcd.has_tls {
            session
                .printer
                .note("note: etcd is reached without TLS, which favours it");
        }
        Ok(vec![cluster, Store::new(name, Protocol::Etcd(etcd), args)?])
    }

    fn new(
        name: &'static str,
        protocol: Protocol<'a>,
        args: &BenchArgs,
    ) -> Result<Store<'a>, Fault> {
        let keys = Keys::new(args.prefix.as_bytes(), args.keys, args.key_bytes)?;
        Ok(Store {
            name,
            keys: Arc::new(keys),
            protocol,
        })
    }

    /// Whether it is known to be the cluster of this command.
    pub(super) fn is_cluster(&self) -> bool {
        [KVD, KVD_AS_ETCD].contains(&self.name)
    }

    /// Makes this many connections, to the leader if possible.
    pub(super) async fn connect(&self, count: u32) -> Result<Connections, Fault> {
        match &self.protocol {
            Protocol::Native(session) => native::connect(session, count).await,
            Protocol::Etcd(etcd) => etcd.connect(count).await,
        }
    }

    /// Sends one request of each kind, so that a missing right or a limit ends the run at once.
    pub(super) async fn probe(&self, plan: &Plan) -> Result<(), Fault> {
        let connections = self.connect(1).await?;
        let probed = self.probe_over(&connections.all[0], plan).await;
        connections.close().await;
        probed.map_err(|failure| match failure.fault() {
            fault if fault.code == ExitCode::NotAuthorised => {
                fault.with_help("give a --prefix below which this user may write and read")
            }
            fault => fault,
        })
    }

    async fn probe_over(&self, connection: &Connection, plan: &Plan) -> Result<(), Failure> {
        let key = self.keys.next_to_put(&mut BytesMut::new());
        let written = connection.put(&self.keys, key.clone(), &plan.value).await;
        if written.as_ref().is_err_and(Failure::is_definite) {
            self.keys.forget_written();
        }
        written?;
        if !plan.kinds().contains(&Kind::Get) {
            return Ok(());
        }
        match connection.get(key).await {
            // A local read may come before the write.
            Err(Failure::Missing) => Ok(()),
            read => read,
        }
    }

    /// Removes the keys of the run.
    pub(super) async fn clean(&self, printer: Printer) -> Result<(), Fault> {
        let progress = Progress::new(format!("{}, cleaning up", self.name), printer);
        let connections = self.connect(1).await?;
        let cleaned = self.clean_over(&connections.all[0], &progress).await;
        connections.close().await;
        cleaned.map_err(Failure::fault)
    }

    async fn clean_over(
        &self,
        connection: &Connection,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let ranges = self.keys.ranges();
        let count = ranges.len();
        for (done, (start, end)) in ranges.enumerate() {
            progress.show(done as f64 / count as f64, String::new());
            connection.delete(start, end).await?;
        }
        Ok(())
    }

    /// Tells where the keys of the run are.
    pub(super) fn left_keys(&self) -> String {
        let prefix = shown(&self.keys.prefix);
        format!("{} keeps the keys below '{prefix}'", self.name)
    }

    /// Tells where puts with an unknown outcome may leave keys after the cleaning.
    pub(super) fn late_keys(&self) -> String {
        let (name, prefix) = (self.name, shown(&self.keys.prefix));
        format!("note: {name} may still get keys below '{prefix}', from puts with unknown outcome")
    }
}

impl Connections {
    pub(super) async fn close(self) {
        join_all(self.all.into_iter().map(Connection::close)).await;
    }
}

impl Connection {
    /// Writes one of `keys`, and tells them if the outcome is unknown.
    pub(super) async fn put(&self, keys: &Keys, key: Bytes, value: &Bytes) -> Result<(), Failure> {
        let written = match self {
            Connection::Native(it) => it.put(key, value.clone()).await.map_err(Failure::Native),
            Connection::Etcd(it) => it.put(key, value.clone()).await.map_err(Failure::Etcd),
        };
        if written.as_ref().is_err_and(|it| !it.is_definite()) {
            keys.note_unknown_put();
        }
        written
    }

    pub(super) async fn get(&self, key: Bytes) -> Result<(), Failure> {
        let exists = match self {
            Connection::Native(it) => it.get(key).await?,
            Connection::Etcd(it) => it.get(key).await?,
        };
        exists.then_some(()).ok_or(Failure::Missing)
    }

    async fn delete(&self, start: Bytes, end: Bytes) -> Result<(), Failure> {
        match self {
            Connection::Native(it) => Ok(it.delete(start, end).await?),
            Connection::Etcd(it) => Ok(it.delete(start, end).await?),
        }
    }

    async fn close(self) {
        if let Connection::Native(connection) = self {
            connection.close().await;
        }
    }
}

impl Failure {
    pub(super) fn is_out_of_memory(&self) -> bool {
        match self {
            Failure::Native(ClientError::Refused(refusal)) => refusal.is_out_of_memory(),
            Failure::Etcd(status) => Phrase::OutOfMemory.matches(status.message()),
            _ => false,
        }
    }

    /// Whether the same request may pass in a moment.
    pub(super) fn is_overload(&self) -> bool {
        match self {
            _ if self.is_out_of_memory() => false,
            Failure::Native(error) => {
                matches!(error, ClientError::Refused(Refusal::Overloaded { .. }))
            }
            Failure::Etcd(status) => etcd::is_overload(status),
            Failure::Missing => false,
        }
    }

    /// Whether a write that fails in this way certainly had no effect.
    fn is_definite(&self) -> bool {
        match self {
            Failure::Native(error) => !matches!(error, ClientError::Unknown { .. }),
            Failure::Etcd(status) => etcd::is_definite(status),
            Failure::Missing => true,
        }
    }

    pub(super) fn reason(self, kind: Kind, keys: &Keys) -> Reason {
        Reason {
            is_definite: kind == Kind::Get || self.is_definite(),
            text: keys.without_numbers(&self.fault().what),
        }
    }

    /// The error of a run that has written keys before this failure.
    pub(super) fn end_of_run(self) -> Fault {
        if self.is_out_of_memory() {
            self.fault()
                .among_other_writes()
                .with_own_remedy(room::HELP)
        } else {
            self.fault().among_other_writes()
        }
    }

    pub(super) fn fault(self) -> Fault {
        match self {
            Failure::Native(error) => error.into(),
            Failure::Etcd(status) => etcd::fault(&status),
            Failure::Missing => Fault::no("a key that was written is missing"),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        Failure::Native(error)
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Failure {
        Failure::Etcd(status)
    }
}

/// What answers at `--etcd-api`. The load needs nothing but that API, so it also runs if the
/// cluster cannot be asked for its members.
async fn name_of_api(api: &Etcd, session: &Session) -> Result<&'static str, Fault> {
    let Some(id) = api.member_id().await? else {
        return Ok(ETCD_API);
    };
    Ok(match native::member_ids(session).await {
        Ok(members) if members.contains(&id) => KVD_AS_ETCD,
        Ok(_) => ETCD,
        Err(fault) => {
            let note = fault.as_note("it is not known whether --etcd-api leads to the cluster");
            session.printer.note(note);
            ETCD_API
        }
    })
}
