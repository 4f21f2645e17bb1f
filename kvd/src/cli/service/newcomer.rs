//! Runs a [`Newcomer`] on the port of the node, until the data directory can be started.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures_util::future::join_all;
use kvd_api::protocol::MemberAddress;
use kvd_core::peers::newcomer::{Newcomer, Round, Settings, Step, Wait};
use kvd_core::peers::wire::inquiry::{self, Reply};
use kvd_core::peers::wire::standing::{self, Standing};
use kvd_core::storage::identity;
use raft_log::fs::OsFs;
use raft_net::{ClusterId, Endpoint, Identity, NetEvent};
use sd_notify::NotifyState;
use tokio::sync::mpsc;

use super::{Signals, extension_us, has_valid_certificate, notify};
use crate::config::{Config, SelfStart};
use crate::exit::Failure;
use crate::offline::draft::{EmptyDir, Interrupted};
use crate::offline::issuer::Issuer;
use crate::offline::restore::backup;

const PAUSE: Duration = Duration::from_millis(250);
const ANSWER_PATIENCE: Duration = Duration::from_secs(2);
/// Longer than a resolver needs to turn to its second server.
const DNS_PATIENCE: Duration = Duration::from_secs(8);
/// How long closed connections may keep the port.
const PORT_PATIENCE: Duration = Duration::from_secs(15);
/// How often the log repeats why the node waits.
const REMINDER: Duration = Duration::from_secs(30);

/// Returns the cluster of the data directory, once it has one. `None` if a signal ended the wait.
pub(super) async fn find_place(
    config: &Config,
    signals: &mut Signals,
) -> Result<Option<ClusterId>, Failure> {
    loop {
        match search(config, signals).await {
            Ok(true) => break,
            Ok(false) => return Ok(None),
            Err(Interrupted::Changed) => {
                let data = config.node.data.display();
                tracing::warn!(%data, "the data directory has changed, and is read again");
            }
            Err(Interrupted::Failed(failure)) => return Err(failure),
        }
    }
    match identity::look(&OsFs, &config.node.data) {
        Err(error @ identity::IdentityError::Missing { .. }) => {
            Err(Failure::from(error).with_help(super::START_EMPTY))
        }
        owner => Ok(Some(owner?.cluster)),
    }
}

/// Waits under a new id until the directory can be started. Returns false if a signal ended the wait.
async fn search(config: &Config, signals: &mut Signals) -> Result<bool, Interrupted> {
    let start = config.self_start.as_ref().expect("the node has no bundle");
    let own = MemberAddress {
        name: config.node.name.clone(),
        id: rand::random_range(1..=u64::MAX),
        address: start.address.clone(),
    };
    let node = Identity::Node {
        cluster: ClusterId::NONE,
        name: own.name.clone(),
        id: own.id,
    };
    let issuer = Issuer::new(start, node, config.access)?;
    if !has_valid_certificate(|| issuer.issue(), signals).await {
        return Ok(false);
    }
    let credentials = issuer.issue().map_err(|error| issuer.failure(error))?;
    let Some(dir) = EmptyDir::open(config)? else {
        if start.from_backup.is_some() {
            tracing::warn!("cluster.from_backup is not used, because this node has data");
        }
        return Ok(true);
    };
    let settings = Settings {
        cluster_name: config.cluster.name.clone(),
        cluster: (config.cluster.id != ClusterId::NONE).then_some(config.cluster.id.0),
        own,
        listed: config.cluster.members.clone(),
        service: start.service.clone(),
    };
    let opened = Endpoint::open(config.node.listen, credentials);
    let (endpoint, events) = opened.map_err(Failure::from)?;
    let search = Search {
        newcomer: Newcomer::new(settings, dir.draft()),
        start,
        dir,
        issuer,
        endpoint,
        events,
        begun: Instant::now(),
        logged: None,
    };
    let found = tokio::select! {
        found = search.run() => found,
        _ = signals.end() => return Ok(false),
    };
    if !matches!(found, Err(Interrupted::Failed(_))) {
        wait_for_port(config.node.listen).await;
    }
    found.map(|()| true)
}

async fn wait_for_port(address: SocketAddr) {
    let closed = Instant::now();
    while UdpSocket::bind(address).is_err() && closed.elapsed() < PORT_PATIENCE {
        tokio::time::sleep(PAUSE / 10).await;
    }
}

struct Search<'a> {
    newcomer: Newcomer,
    start: &'a SelfStart,
    dir: EmptyDir<'a>,
    issuer: Issuer,
    endpoint: Endpoint,
    events: mpsc::Receiver<NetEvent>,
    begun: Instant,
    logged: Option<(String, Instant)>,
}

impl Search<'_> {
    async fn run(mut self) -> Result<(), Interrupted> {
        let id = self.newcomer.own().id;
        let mut has_written = false;
        loop {
            let unusable = self.read_files().err();
            let round = self.round().await;
            self.dir.check()?;
            match self.newcomer.decide(&round) {
                Ok(Step::Found(plan)) => {
                    tracing::info!(cluster = %ClusterId(plan.cluster), backup = plan.backup, "founding");
                    self.dir
                        .found(id, plan, self.start.from_backup.as_deref())?;
                }
                Ok(Step::Join(view)) => {
                    tracing::info!(cluster = %ClusterId(view.cluster), "joining as a learner");
                    return self.dir.join(id, view);
                }
                Ok(Step::Run) => return Ok(()),
                Err(wait) => self.report(&wait, unusable),
            }
            if let Some(application) = self.newcomer.inquiry()
                && !std::mem::replace(&mut has_written, true)
            {
                self.dir.prove_writable(application.cluster, id)?;
            }
        }
    }

    /// Follows the backup and the certificates: the wait may be long, and they may be its cause.
    fn read_files(&mut self) -> anyhow::Result<()> {
        self.newcomer.backup =
            self.start
                .from_backup
                .as_ref()
                .map(|file| match backup::read_header(file) {
                    Ok(header) => Ok(backup::describe(&header)),
                    Err(error) => Err(format!("{}: {error}", file.display())),
                });
        Ok(self.endpoint.reload(self.issuer.issue()?)?)
    }

    /// Asks everywhere, and answers meanwhile.
    async fn round(&mut self) -> Round {
        let (endpoint, question) = (&self.endpoint, &inquiry::encode(self.newcomer.inquiry()));
        let mut asking = join_all(self.newcomer.addresses().into_iter().map(
            |address| async move {
                tokio::time::sleep(PAUSE).await;
                let outcomes = ask_all(endpoint, &address, question).await;
                (address, outcomes)
            },
        ));
        let found = loop {
            tokio::select! {
                found = &mut asking => break found,
                Some(event) = self.events.recv() => answer(&mut self.newcomer, event),
            }
        };
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        Round {
            found: found.into_iter().collect(),
            uptime: self.begun.elapsed(),
            unix_us: now.as_micros() as u64,
            random: rand::random(),
        }
    }

    fn report(&mut self, wait: &Wait, unusable: Option<anyhow::Error>) {
        let status = format!("waiting: {wait}");
        notify(&[
            NotifyState::Status(&status),
            NotifyState::ExtendTimeoutUsec(extension_us()),
            NotifyState::Watchdog,
        ]);
        if self
            .logged
            .as_ref()
            .is_some_and(|(last, at)| *last == status && at.elapsed() < REMINDER)
        {
            return;
        }
        match wait {
            Wait::Founding | Wait::Applied => tracing::info!("{status}"),
            _ => tracing::warn!("{status}"),
        }
        if let Some(error) = unusable {
            tracing::error!(%error, "the certificates in use stay");
        }
        self.logged = Some((status, Instant::now()));
    }
}

/// Asks at each IP address behind an address.
async fn ask_all(
    endpoint: &Endpoint,
    address: &str,
    question: &Bytes,
) -> Vec<Result<Reply, String>> {
    let mut remotes: Vec<_> =
        match tokio::time::timeout(DNS_PATIENCE, tokio::net::lookup_host(address)).await {
            Ok(Ok(remotes)) => remotes.collect(),
            Ok(Err(error)) => return vec![Err(error.to_string())],
            Err(_) => return vec![Err("DNS does not answer".to_owned())],
        };
    remotes.sort();
    let ask = async |remote: String| {
        let answer = endpoint
            .ask(&remote, question.clone(), ANSWER_PATIENCE)
            .await;
        let payload = answer
            .map_err(|error| error.to_string())?
            .payload
            .unwrap_or_default();
        inquiry::decode(&payload).map_err(|error| error.to_string())
    };
    join_all(remotes.iter().map(|remote| ask(remote.to_string()))).await
}

fn answer(newcomer: &mut Newcomer, event: NetEvent) {
    let NetEvent::Question(question) = event else {
        return;
    };
    if question.asker().cluster() == ClusterId::NONE {
        return question.answer(inquiry::encode(&newcomer.reply()));
    }
    match standing::decode(&question.payload) {
        Ok(Some(member)) if member.line.is_some() => newcomer.hear_of(&member.members),
        // A draft, or `kvd recover`.
        Ok(_) => {}
        // A newer release, which may have data.
        Err(_) => newcomer.hear_of(&[]),
    }
    question.answer(standing::encode(Some(&Standing::default())));
}
