//! Keeps the certificates of a running node current: loads changed files, and stores renewed
//! certificates, trusted authorities and revocations.
//!
//! One task does both, one step at a time, so that the certificates in use are always the ones on
//! the disk.

mod trust;

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use kvd_api::auth::Principal;
use kvd_api::control::{PreparedRenewal, SEEN_CLIENTS_MAX, SeenClient};
use kvd_api::names::{check_client_or_serial, is_certificate_file_name, is_same_client};
use kvd_api::protocol::{Refusal, Request, Response};
use kvd_client::{durable_file, key_pair};
use kvd_store::rights::Rights;
use raft_net::pki::{NewKey, is_key_of, read_certificate};
use raft_net::{CREDENTIAL_FILES, Credentials, DenyList, Endpoint};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;

use super::client_expiry::ClientExpiry;
use super::source::{Source, Stamp, file_of};
use super::{changes, expiry};
use crate::config::Config;
use crate::node::clients::Reply;
use crate::node::gate::Gate;

/// How often the files are checked. Changed files are loaded once two checks in a row find the same
/// state, because several files are usually replaced one after the other.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// How often the certificates of clients are checked. There may be thousands.
const CLIENTS_INTERVAL: Duration = Duration::from_secs(5);
/// How often the log repeats that a certificate ends soon.
const WARNING_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The successor of the node's certificate, as PEM.
struct Renewal {
    certificate: String,
    authorities: Option<String>,
    /// Its private key, if that is not the present one.
    key: Option<NewKey>,
}

enum Order {
    /// Look for changed files.
    Check,
    /// Make the changes of the authorities that the table of rights has.
    FollowTrust(trust::Noted),
    /// Load the files now.
    Load,
    LoadFrom(PathBuf, oneshot::Sender<Result<(), String>>),
    /// Answer a request whose rights are checked.
    Answer {
        by: String,
        request: Box<Request>,
        reply: Reply,
    },
}

/// A handle on the task that keeps the certificates current.
pub(crate) struct Certificates {
    orders: mpsc::UnboundedSender<Order>,
    gate: Arc<Gate>,
    clients: ClientExpiry,
    /// When that was found, and by the rights of which log index.
    clients_found: Option<(Instant, u64)>,
    warned: Option<Instant>,
    /// Whether `kvctl cert renew` does not apply.
    has_issuer: bool,
    has_etcd_port: bool,
    /// What the task was last told to follow.
    noted_trust: trust::Noted,
    unusable: watch::Receiver<Option<String>>,
}

impl Certificates {
    /// Starts the task; `loaded` is the state of the files that are in use already.
    pub(in crate::node) fn keep(
        config: &Config,
        source: Source,
        loaded: Stamp,
        gate: Arc<Gate>,
    ) -> Certificates {
        let (orders, inbox) = mpsc::unbounded_channel();
        let (tell_unusable, unusable) = watch::channel(None);
        let listeners = [config.http.listen, config.etcd.as_ref().map(|it| it.listen)];
        let keeper = Keeper {
            unusable: tell_unusable,
            source,
            listeners: listeners.iter().flatten().map(SocketAddr::ip).collect(),
            new_key: None,
            missed_trust: Vec::new(),
            trust_failure: None,
            endpoint: gate.endpoint.clone(),
            foreign: gate.foreign.subscribe(),
            seen: loaded.clone(),
            refused: None,
            loaded,
        };
        tokio::spawn(keeper.run(inbox));
        Certificates {
            orders,
            gate,
            clients: ClientExpiry::default(),
            clients_found: None,
            warned: None,
            has_issuer: config.self_start.is_some(),
            has_etcd_port: config.etcd.is_some(),
            noted_trust: Vec::new(),
            unusable,
        }
    }

    /// Loads the files now, changed or not.
    pub(crate) fn load(&self) {
        self.order(Order::Load);
    }

    /// Loads the files of a directory, which replaces the present one if they can be used.
    pub(crate) fn load_from(&self, dir: PathBuf, done: oneshot::Sender<Result<(), String>>) {
        self.order(Order::LoadFrom(dir, done));
    }

    /// Makes the changes of the authorities in the table of rights, whenever they are others.
    pub(crate) fn follow_trust(&mut self, noted: &trust::Noted) {
        if self.noted_trust != *noted {
            self.noted_trust.clone_from(noted);
            self.order(Order::FollowTrust(noted.clone()));
        }
    }

    fn order(&self, order: Order) {
        // The task ends only with the runtime.
        let _ = self.orders.send(order);
    }

    /// Answers a request about certificates.
    pub(crate) fn handle(&self, principal: &Principal, request: &Request, reply: Reply) {
        let by = principal.user().to_owned();
        let request = Box::new(request.clone());
        self.order(Order::Answer { by, request, reply });
    }

    /// Returns when the first certificate ends on which a client depends.
    pub(crate) fn look_at_clients(&mut self, rights: &Rights) -> Option<SystemTime> {
        if self.clients_found.is_none_or(|(at, index)| {
            at.elapsed() >= CLIENTS_INTERVAL || index != rights.changed_at()
        }) {
            self.clients = ClientExpiry::find(rights.table(), &self.gate, SystemTime::now());
            self.clients_found = Some((Instant::now(), rights.changed_at()));
        }
        self.clients.first_end
    }

    /// Warnings about certificates that end soon, which the log repeats once a day, and about files
    /// that cannot be loaded.
    pub(crate) fn warnings(&mut self) -> Vec<String> {
        let foreign = self.gate.foreign.borrow().clone();
        let credentials = self.gate.endpoint.credentials();
        let find = if self.has_issuer {
            expiry::mounted_warnings
        } else {
            expiry::warnings
        };
        let mut warnings = find(&credentials, SystemTime::now());
        warnings.extend(self.clients.warning.clone());
        warnings.extend(expiry::foreign_warnings(&foreign, SystemTime::now()));
        if self.has_etcd_port {
            warnings.extend(changes::removed_secret(&credentials, &foreign));
        }
        if warnings.is_empty() {
            self.warned = None;
        } else if self
            .warned
            .is_none_or(|warned| warned.elapsed() >= WARNING_INTERVAL)
        {
            self.warned = Some(Instant::now());
            for warning in &warnings {
                tracing::warn!("{warning}");
            }
        }
        let unusable = [
            self.unusable.borrow().clone(),
            self.gate.foreign_failure.lock().clone(),
        ];
        warnings.extend(unusable.iter().flatten().map(|why| {
            format!("its certificate files cannot be loaded, so it may not start again: {why}")
        }));
        warnings
    }
}

/// The task.
struct Keeper {
    source: Source,
    /// The addresses on which the node serves HTTP and the etcd API.
    listeners: Vec<IpAddr>,
    /// The key that waits for its certificate. It is stored only together with that.
    new_key: Option<NewKey>,
    /// The changes in the table of rights, until they are made.
    missed_trust: trust::Noted,
    /// Why that has failed, as it was logged.
    trust_failure: Option<String>,
    endpoint: Arc<Endpoint>,
    foreign: watch::Receiver<raft_net::Foreign>,
    /// The files at the last check.
    seen: Stamp,
    /// The files in use.
    loaded: Stamp,
    /// The files that were logged as unusable.
    refused: Option<Stamp>,
    /// Why the files in `dir` could not be loaded at the last attempt.
    unusable: watch::Sender<Option<String>>,
}

impl Keeper {
    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<Order>) {
        let mut clock = tokio::time::interval(CHECK_INTERVAL);
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let order = tokio::select! {
                order = orders.recv() => order,
                _ = clock.tick() => Some(Order::Check),
            };
            let Some(order) = order else { return };
            self.obey(order).await;
            self.catch_up().await;
        }
    }

    async fn obey(&mut self, order: Order) {
        let before = self.endpoint.credentials();
        match order {
            Order::Check => self.check().await,
            // The error is logged.
            Order::Load => drop(self.load_from(self.source.dir.clone()).await),
            // The caller may have stopped waiting.
            Order::LoadFrom(dir, done) => drop(done.send(self.load_from(dir).await)),
            Order::FollowTrust(_) if self.source.issuer.is_some() => {}
            Order::FollowTrust(noted) => self.missed_trust = noted,
            Order::Answer { by, request, reply } => {
                let answer = self.answer(&by, *request).await;
                if let Err(reason) = &answer {
                    tracing::warn!(by, reason, "request about certificates refused");
                }
                self.log_changes(&by, &before);
                return reply.send_result(answer);
            }
        }
        self.log_changes(changes::FILES, &before);
    }

    fn log_changes(&self, by: &str, before: &Credentials) {
        changes::log(
            by,
            before,
            &self.endpoint.credentials(),
            &self.foreign.borrow(),
        );
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "other requests go to the driver"
    )]
    async fn answer(&mut self, by: &str, request: Request) -> Result<Response, String> {
        let present = self.endpoint.credentials();
        match request {
            Request::PrepareRenewal { .. }
            | Request::RenewCertificate { .. }
            | Request::Trust(_)
            | Request::TrustOnly { .. }
                if let Some(issuer) = &self.source.issuer =>
            {
                Err(format!(
                    "its certificates follow {}",
                    issuer.path().display()
                ))
            }
            Request::Certificate => {
                let certificate = Bytes::copy_from_slice(present.certificate());
                Ok(Response::Certificate { certificate })
            }
            Request::DenyList => {
                let lines = present
                    .deny_list()
                    .entries()
                    .flat_map(|entry| [entry, "\n"]);
                Ok(Response::DenyList {
                    lines: lines.collect(),
                })
            }
            Request::HasSeen { who } => Ok(Response::Seen {
                seen: self.endpoint.has_seen_client(&who),
            }),
            Request::PrepareRenewal { new_key } => self.prepare(new_key),
            Request::RenewCertificate {
                certificate,
                authorities,
            } => {
                self.renew(Renewal {
                    key: self.new_key_of(&certificate),
                    certificate,
                    authorities,
                })
                .await
            }
            Request::Deny { who } => {
                tracing::info!(by, who, "a client is to be refused");
                self.deny(who).await
            }
            Request::Allow { who } => {
                tracing::info!(by, ?who, "a client is taken from the deny file");
                in_background(&self.source.dir, move |dir| remove_denied(dir, &who)).await?;
                self.load_stored().await
            }
            Request::SeenClients => Ok(seen_clients(&self.endpoint)),
            Request::Trust(change) => self.change_trust(change).await,
            Request::TrustOnly {
                authority,
                signature,
            } => self.trust_only(authority, signature).await,
            _ => Ok(Response::Refused(Refusal::Unsupported)),
        }
    }

    /// Loads changed files once they stay the same. Unusable files are tried again at each check: a
    /// certificate may become valid later.
    async fn check(&mut self) {
        let found = in_background(&self.source, Source::stamp).await;
        let is_settled = found == self.seen;
        self.seen = found;
        let has_failed = self.unusable.borrow().is_some();
        if is_settled && (has_failed || self.seen != self.loaded) {
            // The error is logged.
            let _ = self.load().await;
        }
    }

    /// Loads files on request. A failure is logged even if it was logged before.
    async fn load_from(&mut self, dir: PathBuf) -> Result<(), String> {
        self.refused = None;
        let before = std::mem::replace(&mut self.source.dir, dir);
        let unusable_before = self.unusable.borrow().clone();
        let loaded = self.load().await;
        if loaded.is_err() && self.source.dir != before {
            self.source.dir = before;
            self.unusable.send_replace(unusable_before);
        }
        loaded
    }

    async fn load(&mut self) -> Result<(), String> {
        let present = self.endpoint.credentials();
        let load = move |it: &Source| (it.stamp(), it.reload(&present));
        let (stamp, loaded) = in_background(&self.source, load).await;
        let loaded = loaded.map_err(|error| (file_of(&error), error.to_string()));
        let used = loaded.and_then(|new| {
            let reloaded = self.endpoint.reload_and_retire(new);
            reloaded.map_err(|error| ("node.pem", error.to_string()))
        });
        match used {
            Ok(()) => {
                tracing::info!("certificates reloaded");
                self.refused = None;
                self.loaded = stamp;
                self.unusable.send_replace(None);
                Ok(())
            }
            Err((file, reason)) => {
                let file = self.source.path_of(file);
                if self.refused.as_ref() != Some(&stamp) {
                    tracing::error!(file = %file.display(), reason, "the certificates in use stay");
                    self.refused = Some(stamp);
                    self.load_withdrawals().await;
                }
                let why = format!("{}: {reason}", file.display());
                self.unusable.send_replace(Some(why.clone()));
                Err(why)
            }
        }
    }

    /// A mistake in a certificate must not keep in whom the deny file or a list for peers withdraws.
    async fn load_withdrawals(&self) {
        let present = self.endpoint.credentials();
        let load = move |source: &Source| source.reload_withdrawals(present);
        let credentials = in_background(&self.source, load).await;
        if let Err(error) = self.endpoint.reload(credentials) {
            tracing::error!(%error, "the deny file and the revocation lists in use stay");
        }
    }

    fn prepare(&mut self, new_key: bool) -> Result<Response, String> {
        let mut prepared = PreparedRenewal::default();
        prepared.listeners.clone_from(&self.listeners);
        if new_key {
            let key = self.new_key.take().map_or_else(NewKey::generate, Ok);
            let key = self.new_key.insert(key.map_err(|error| error.to_string())?);
            prepared.key = Some(Bytes::copy_from_slice(key.public()));
        }
        Ok(Response::PreparedRenewal(prepared))
    }

    /// The key that waits, if this is its certificate.
    fn new_key_of(&self, certificate: &str) -> Option<NewKey> {
        let key = self.new_key.as_ref()?;
        let certificate = read_certificate(certificate).ok()?;
        is_key_of(key.pem(), &certificate).then(|| key.clone())
    }

    /// Stores a renewed certificate and uses it.
    async fn renew(&mut self, renewal: Renewal) -> Result<Response, String> {
        let authorities = renewal.authorities.as_ref().map(String::as_bytes);
        let present = self.endpoint.credentials();
        let certificate = renewal.certificate.as_bytes();
        let renewed = match &renewal.key {
            Some(key) => present.renewed_with_key(certificate, authorities, key.pem().as_bytes()),
            None => present.renewed(certificate, authorities),
        };
        renewed.map_err(|error| error.to_string())?;
        let has_new_key = renewal.key.is_some();
        in_background(&self.source.dir, move |dir| store(dir, &renewal)).await?;
        self.new_key.take_if(|_| has_new_key);
        self.load_stored().await
    }

    /// Adds a client to the deny list and uses the list.
    async fn deny(&mut self, who: String) -> Result<Response, String> {
        self.check_client(&who)?;
        in_background(&self.source.dir, move |dir| add_denied(dir, &who)).await?;
        self.load_stored().await
    }

    /// Refuses what cannot be a client. A denied node would be cut off from its cluster.
    fn check_client(&self, who: &str) -> Result<(), String> {
        check_client_or_serial(who)?;
        if let Some(node) = self.endpoint.node_known_as(who) {
            return Err(format!(
                "{who} stands for the node {node}; kvctl member remove {node} removes it"
            ));
        }
        if self.endpoint.credentials().has_authority_with_serial(who) {
            return Err(format!(
                "{who} stands for an authority; kvctl cert renew --authority replaces it"
            ));
        }
        if is_certificate_file_name(who) && !self.endpoint.has_seen_client(who) {
            Err(format!("{who} is the name of a file, not of a client"))
        } else {
            Ok(())
        }
    }

    async fn load_stored(&mut self) -> Result<Response, String> {
        match self.load().await {
            Ok(()) => Ok(Response::Done),
            Err(why) => Err(format!("it was stored but cannot be used: {why}")),
        }
    }
}

fn seen_clients(endpoint: &Endpoint) -> Response {
    let mut seen = endpoint.seen_clients();
    seen.sort_by_key(|it| std::cmp::Reverse(it.last));
    let reported = |it: raft_net::SeenClient| {
        let since = it
            .last
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        SeenClient {
            name: it.name,
            serial: it.serial,
            is_admin: it.is_admin,
            last_ms: u64::try_from(since.as_millis()).unwrap_or(u64::MAX),
        }
    };
    let clients = seen
        .into_iter()
        .take(SEEN_CLIENTS_MAX)
        .map(reported)
        .collect();
    Response::SeenClients { clients }
}

/// Adds a line to the deny list, unless it is there already.
fn add_denied(dir: &Path, who: &str) -> Result<(), String> {
    let file = dir.join("deny");
    let mut text = read_deny_file(&file)?;
    if DenyList::parse(&text).contains(who) {
        return Ok(());
    }
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text.push_str(who);
    text.push('\n');
    std::fs::create_dir_all(dir).map_err(|error| failed(dir, &error))?;
    durable_file::update(&file, text.as_bytes(), 0o644).map_err(|error| failed(&file, &error))
}

/// Removes the lines of a client from the deny list. Other lines and their comments stay.
fn remove_denied(dir: &Path, who: &str) -> Result<(), String> {
    let file = dir.join("deny");
    let text = read_deny_file(&file)?;
    let stays = |line: &&str| {
        !DenyList::parse(line)
            .entries()
            .any(|it| is_same_client(it, who))
    };
    let rest: String = text.split_inclusive('\n').filter(stays).collect();
    if rest == text {
        return Ok(());
    }
    durable_file::update(&file, rest.as_bytes(), 0o644).map_err(|error| failed(&file, &error))
}

fn read_deny_file(file: &Path) -> Result<String, String> {
    match std::fs::read(file).and_then(|bytes| DenyList::text_of(&bytes)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| failed(file, &error)),
    }
}

/// Why a file in the directory of the certificates could not be read or written.
fn failed(file: &Path, error: &io::Error) -> String {
    let is_closed = [ErrorKind::ReadOnlyFilesystem, ErrorKind::PermissionDenied];
    let help = if is_closed.contains(&error.kind()) {
        "; a systemd unit needs ReadWritePaths= with this directory, and the service must own \
         it"
    } else {
        ""
    };
    format!("{}: {error}{help}", file.display())
}

/// Writes a renewed certificate after checking that it fits the other files: somebody may be
/// replacing them at the same time.
fn store(dir: &Path, renewal: &Renewal) -> Result<(), String> {
    let [ca, certificate, key, _] = CREDENTIAL_FILES.map(|name| dir.join(name));
    let read = |file: &Path| std::fs::read(file).map_err(|error| failed(file, &error));
    let authorities = match &renewal.authorities {
        Some(text) => text.clone().into_bytes(),
        None => read(&ca)?,
    };
    let new = &renewal.certificate;
    let key_pem = match &renewal.key {
        Some(new_key) => new_key.pem().into(),
        None => read(&key)?,
    };
    Credentials::from_pem(&authorities, new.as_bytes(), &key_pem)
        .map_err(|error| format!("it does not fit the files in {}: {error}", dir.display()))?;
    if renewal.authorities.is_some() {
        durable_file::update(&ca, &authorities, 0o644).map_err(|error| failed(&ca, &error))?;
    }
    let stored = match &renewal.key {
        Some(new_key) => key_pair::store_with_key(&certificate, &key, new, new_key),
        None => key_pair::store_certificate(&certificate, new),
    };
    stored.map_err(|error| failed(&error.file, &error.source))
}

/// Runs file operations on a thread that may wait for the disk.
async fn in_background<P: Clone + Send + 'static, T: Send + 'static>(
    place: &P,
    work: impl FnOnce(&P) -> T + Send + 'static,
) -> T {
    let place = place.clone();
    let done = tokio::task::spawn_blocking(move || work(&place)).await;
    done.expect("looking at certificates does not panic")
}
