//! The cluster, its callers, and the changes that are made to both the table and the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};

use kvd_api::command::{Command, CommandResult, KeyRange, Op, RangeQuery};
use kvd_api::lease::LeaseChange;
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_api::rights::{Level, PasswordHash, Permission, RightsChange};
use kvd_api::transaction::{Step, Transaction};
use kvd_tests::{Cluster, EtcdFiles, free_port};
use raft_net::pki::{CertificateFacts, IssuedCertificate};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::acts::{Act, KEYS, Range, any_key, value_of};
use super::native::{self, Connections, TIMEOUT_MS};
use super::rules::{Caller, Grant, Lease, Rules, USERS};
use super::{Answer, etcd, http};

const ROLES: &[&str] = &["red", "green", "blue"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    Quic,
    Socket,
    Http,
    Https,
    Grpc,
    Gateway,
}

/// kvd's own protocol has the most kinds of requests.
pub(super) const WAYS: &[Way] = &[
    Way::Quic,
    Way::Quic,
    Way::Quic,
    Way::Quic,
    Way::Socket,
    Way::Http,
    Way::Https,
    Way::Https,
    Way::Grpc,
    Way::Grpc,
    Way::Gateway,
];

impl Way {
    pub(super) fn callers(self) -> &'static [Caller] {
        use Caller::{Ada, Admin, Anonymous, Bob, OldAdmin, Stranger, Tom};
        match self {
            Way::Quic => &[Admin, OldAdmin, Ada, Ada, Bob, Stranger],
            Way::Socket => &[Admin],
            Way::Http | Way::Gateway => &[Tom, Tom, Anonymous],
            Way::Https => &[Admin, OldAdmin, Ada, Bob, Tom, Stranger],
            Way::Grpc => &[Admin, OldAdmin, Ada, Bob, Tom, Stranger, Anonymous],
        }
    }
}

pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) rules: Rules,
    /// The HTTP endpoint of n2. That of n1 has no TLS.
    pub(super) https: SocketAddr,
    pub(super) certificates: BTreeMap<Caller, IssuedCertificate>,
    pub(super) token: String,
    pub(super) connections: Connections,
    pub(super) etcd_clients: etcd::Clients,
    last_lease: u64,
}

impl World {
    pub(super) async fn start() -> World {
        let (cluster, https) = two_nodes();
        let hash = PasswordHash::new(b"password").expect("a hash");
        let secret = hash.check(b"password").expect("the same password");
        let token = hash.token(&secret, (cluster.id.0, "tom"), u64::MAX);
        let mut world = World {
            certificates: issue_certificates(&cluster),
            token: token.expect("a token"),
            rules: Rules::default(),
            connections: Connections::default(),
            etcd_clients: etcd::Clients::default(),
            // No other number in an answer has these digits.
            last_lease: 7_707_707_000_000,
            cluster,
            https,
        };
        let roles = ROLES.iter().map(|role| RightsChange::AddRole {
            role: role.to_string(),
        });
        let users = USERS.iter().map(|user| RightsChange::AddUser {
            user: user.name(),
            password: (*user == Caller::Tom).then(|| hash.clone()),
        });
        world
            .run(Command::Rights(roles.chain(users).collect()))
            .await;
        world.fill().await;
        world
    }

    /// `None` if this way has no such request.
    pub(super) async fn ask(
        &mut self,
        (way, caller): (Way, Caller),
        act: &Act,
        (lease, revision): (Option<&Lease>, u64),
        rng: &mut StdRng,
    ) -> Option<Answer> {
        // A node gives out no token while auth is off.
        if caller == Caller::Tom && !self.rules.is_enabled {
            return None;
        }
        let node = rng.random_range(0..2);
        let about = (lease.map_or(0, |it| it.id), revision);
        match way {
            Way::Quic | Way::Socket => {
                let request = native::request(act, about, lease.map_or(0, |it| it.fence), rng)?;
                Some(native::ask(self, (way, caller), node, request).await)
            }
            Way::Http | Way::Https => http::ask(self, (way, caller), act, about),
            Way::Grpc | Way::Gateway => etcd::ask(self, (way, caller), node, act, about).await,
        }
    }

    /// Auth is off in the first and the last rounds. Two callers are revoked in the last quarter.
    pub(super) async fn change_table(&mut self, round: usize, rounds: usize, rng: &mut StdRng) {
        let mut changes: Vec<_> = (0..3).map(|_| self.change_keys(rng)).collect();
        changes.extend((0..2).map(|_| self.change_roles(rng)));
        self.rules.is_enabled = (3..rounds - 2).contains(&round);
        changes.push(if self.rules.is_enabled {
            RightsChange::Enable
        } else {
            RightsChange::Disable
        });
        if round == rounds / 4 * 3 {
            self.rules.revoked.extend([Caller::Bob, Caller::OldAdmin]);
            let old =
                CertificateFacts::of_pem(self.certificates[&Caller::OldAdmin].cert_pem.as_bytes());
            let serial = old.expect("a certificate").remove(0).serial;
            changes.extend([Caller::Bob.name(), serial].map(|who| RightsChange::Deny { who }));
        }
        self.run(Command::Rights(changes)).await;
    }

    fn change_keys(&mut self, rng: &mut StdRng) -> RightsChange {
        let name = *ROLES.choose(rng).expect("a role");
        let (role, grants) = (name.to_owned(), self.rules.grants.entry(name).or_default());
        if grants.len() >= 3 {
            let span = grants.remove(0).range.span();
            return RightsChange::RevokeKeys { role, span };
        }
        let (range, levels) = (
            Range::random(rng),
            [Level::Read, Level::Write, Level::ReadWrite],
        );
        let level = *levels.choose(rng).expect("a level");
        grants.retain(|it| it.range.span() != range.span());
        grants.push(Grant {
            range,
            reads: level != Level::Write,
            writes: level != Level::Read,
        });
        let permission = Permission {
            span: range.span(),
            level,
        };
        RightsChange::GrantKeys { role, permission }
    }

    fn change_roles(&mut self, rng: &mut StdRng) -> RightsChange {
        let caller = *USERS.choose(rng).expect("a user");
        let roles = self.rules.roles_of.entry(caller).or_default();
        let name = if roles.contains("root") || rng.random_bool(0.08) {
            "root"
        } else {
            ROLES.choose(rng).expect("a role")
        };
        let (user, role) = (caller.name(), name.to_owned());
        // Users mostly keep their roles, so that their ranges have to be joined.
        if roles.contains(name) && (name == "root" || rng.random_bool(0.4)) {
            roles.remove(name);
            return RightsChange::RevokeRole { user, role };
        }
        roles.insert(name);
        RightsChange::GrantRole { user, role }
    }

    /// A lease of a user or of the administrator, with up to three new keys. Those of locks
    /// are named after it.
    pub(super) async fn new_lease(&mut self, has_locks: bool, rng: &mut StdRng) -> Lease {
        self.last_lease += 1;
        let id = self.last_lease;
        let is_by_ada = rng.random() && self.rules.allows(Caller::Ada, &Act::Grant, None);
        let creator = if is_by_ada {
            Caller::Ada
        } else {
            Caller::Admin
        };
        let grant = native::write(&Command::Lease(LeaseChange::Grant {
            id,
            ttl_ms: 3_600_000,
        }));
        let granted = native::ask(self, (Way::Quic, creator), 0, grant).await;
        assert!(granted.text.contains("LeaseGranted"), "{granted:?}");
        let named = |key| {
            if has_locks {
                &*format!("{key}/{id:x}").leak()
            } else {
                key
            }
        };
        let keys: BTreeSet<_> = (0..rng.random_range(0..4))
            .map(|_| named(any_key(rng)))
            .collect();
        let deletes = keys
            .iter()
            .map(|key| Step::Op(native::delete(KeyRange::Key((*key).into()), false)));
        self.run(steps(deletes.collect())).await;
        let puts = keys.iter().map(|key| native::put_leased(key, id));
        let fence = self.run(steps(puts.collect())).await.revision;
        Lease {
            id,
            creator,
            keys,
            fence,
        }
    }

    /// Brings back all keys, without a lease.
    pub(super) async fn clean_up(&mut self, lease: Option<Lease>, revision_before: u64) {
        if let Some(Lease { id, .. }) = lease {
            self.try_run(Command::Lease(LeaseChange::Revoke { id }))
                .await;
            self.fill().await;
        } else if self.revision().await != revision_before {
            self.fill().await;
        }
    }

    async fn fill(&mut self) {
        let put = |key: &&'static str| Op::Put {
            key: (*key).into(),
            value: value_of(key).into(),
            want_previous: false,
        };
        self.run(steps(KEYS.iter().map(put).map(Step::Op).collect()))
            .await;
    }

    /// The newest revision. Both nodes have applied everything when this returns.
    pub(super) async fn revision(&mut self) -> u64 {
        let mut revision = 0;
        for node in 0..2 {
            let read = Request::Read {
                consistency: Consistency::Linearizable,
                query: RangeQuery::new(KeyRange::EMPTY),
                timeout_ms: TIMEOUT_MS,
            };
            match native::exchange(self, (Way::Socket, Caller::Admin), node, read).await {
                Ok(Response::Range { result, .. }) => revision = result.revision,
                other => panic!("{other:?}"),
            }
        }
        revision
    }

    async fn run(&mut self, command: Command) -> CommandResult {
        let result = self.try_run(command).await;
        assert!(result.succeeded, "{result:?}");
        result
    }

    async fn try_run(&mut self, command: Command) -> CommandResult {
        match native::exchange(
            self,
            (Way::Socket, Caller::Admin),
            0,
            native::write(&command),
        )
        .await
        {
            Ok(Response::Written { result, .. }) => result,
            other => panic!("{command:?}: {other:?}"),
        }
    }

    /// `None` for a caller without a certificate.
    pub(super) fn files_of(&self, caller: Caller) -> Option<EtcdFiles> {
        self.certificates
            .contains_key(&caller)
            .then(|| files_of(&self.cluster, caller))
    }
}

fn steps(steps: Vec<Step>) -> Command {
    Transaction::new(Vec::new(), steps, Vec::new()).into()
}

/// A leader and a follower. An election would let requests fail for other reasons than rights.
fn two_nodes() -> (Cluster, SocketAddr) {
    let builder = Cluster::builder().nodes(2).steady();
    let (mut cluster, port) = (builder.not_started().build(), free_port());
    for node in &cluster.nodes {
        node.configure(&[("etcd", "listen", node.etcd().to_string().into())]);
    }
    let with_tls = SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).to_string();
    cluster.nodes[1].configure(&[("http", "listen", with_tls.into())]);
    cluster.start_all();
    // Waits until the cluster has a leader, and keeps a history.
    cluster
        .kvctl(&["lease", "grant", "--ttl", "1h", "--timeout", "1m"])
        .ok();
    (cluster, (Ipv4Addr::LOCALHOST, port).into())
}

fn issue_certificates(cluster: &Cluster) -> BTreeMap<Caller, IssuedCertificate> {
    let authority = cluster.authority();
    let issue = |caller: Caller| {
        let issued = match caller {
            Caller::Admin | Caller::OldAdmin => authority.issue_admin(&caller.name(), 9),
            _ => authority.issue_client(&caller.name(), 9),
        };
        let (issued, files) = (issued.expect("a certificate"), files_of(cluster, caller));
        std::fs::write(files.cert, &issued.cert_pem).expect("the test owns the directory");
        std::fs::write(files.key, &issued.key_pem).expect("the test owns the directory");
        (caller, issued)
    };
    [
        Caller::Admin,
        Caller::OldAdmin,
        Caller::Ada,
        Caller::Bob,
        Caller::Stranger,
    ]
    .map(issue)
    .into()
}

fn files_of(cluster: &Cluster, caller: Caller) -> EtcdFiles {
    let file = |ending| {
        cluster
            .home()
            .join(format!("model-{}.{ending}", caller.name()))
    };
    EtcdFiles {
        ca: cluster.secrets().join("ca.pem"),
        cert: file("pem"),
        key: file("key"),
    }
}
