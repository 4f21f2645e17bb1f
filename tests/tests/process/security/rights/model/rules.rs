//! The rules of `docs/reference/security.md`, in their plainest form. They share no code with the
//! product.

use std::collections::{BTreeMap, BTreeSet};

use super::acts::{Act, KEYS, Key, Range};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Caller {
    /// The certificate of an administrator, or the admin socket.
    Admin,
    /// The certificate of another administrator. Its serial number is revoked in the end.
    OldAdmin,
    /// The certificate of a user.
    Ada,
    /// The certificate of a user whose name is revoked in the end.
    Bob,
    /// A token of the user `tom`.
    Tom,
    /// The certificate of a client that is no user.
    Stranger,
    /// Without TLS and token, where the node makes such callers clients.
    Anonymous,
}

pub(super) const CALLERS: &[Caller] = &[
    Caller::Admin,
    Caller::OldAdmin,
    Caller::Ada,
    Caller::Bob,
    Caller::Tom,
    Caller::Stranger,
    Caller::Anonymous,
];

pub(super) const USERS: &[Caller] = &[Caller::Ada, Caller::Bob, Caller::Tom];

impl Caller {
    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }
}

/// A lease, as the test has made it.
#[derive(Debug)]
pub(super) struct Lease {
    pub(super) id: u64,
    pub(super) creator: Caller,
    pub(super) keys: BTreeSet<Key>,
    /// The revision at which its keys were created.
    pub(super) fence: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Grant {
    pub(super) range: Range,
    pub(super) reads: bool,
    pub(super) writes: bool,
}

#[derive(Debug, Default)]
pub(super) struct Rules {
    pub(super) is_enabled: bool,
    pub(super) roles_of: BTreeMap<Caller, BTreeSet<&'static str>>,
    pub(super) grants: BTreeMap<&'static str, Vec<Grant>>,
    pub(super) revoked: BTreeSet<Caller>,
}

/// The least that a caller must be for a request of the table.
enum Needs {
    Anybody,
    User,
    Writer,
    ReaderOfAll,
    Admin,
}

fn needs_of(request: &str) -> Needs {
    match request {
        "Hello" | "Status" | "Members" | "Health" | "MemberTable" | "Concerns" | "Certificate"
        | "Events" | "Line" | "Vitals" | "Survey" | "OwnRights" | "Memory" | "Tunnel"
        | "LeaseLimit" | "Settings" | "HoldsUsers" | "Patience" | "TcpLinks" | "Reach" => {
            Needs::Anybody
        }
        "OpenSession" | "Write" | "Leases" | "HistoryLimits" | "Former" | "Latest" => Needs::User,
        "KeepLease" => Needs::Writer,
        "Read" | "Scan" | "ScanOn" | "ReadAt" | "Watch" | "WatchAuthors" | "Ask"
        | "AwaitMachine" | "Authored" | "ReadWithLeases" => Needs::ReaderOfAll,
        "DiscardLog" | "TransferLeader" | "ChangeMembers" | "RelayMemberChange" | "FindMembers"
        | "Scrub" | "Control" | "Backup" | "BackupOn" | "RenewCertificate" | "PrepareRenewal"
        | "Deny" | "DenyList" | "Trust" | "HasSeen" | "HasMet" | "Rights" | "Allow"
        | "SeenClients" | "TrustOnly" | "Guard" | "Callers" | "Imports" => Needs::Admin,
        _ => panic!("who may send {request}?"),
    }
}

/// One key of each stretch that lies between two bounds.
fn possible_keys() -> Vec<String> {
    let around = |key: &Key| {
        let (start, last) = key.split_at(key.len() - 1);
        let after_prefix = format!("{start}{}", char::from(last.as_bytes()[0] + 1));
        [key.to_string(), format!("{key}\0"), after_prefix]
    };
    KEYS.iter()
        .flat_map(around)
        .chain(["\0".to_owned()])
        .collect()
}

impl Rules {
    pub(super) fn allows(&self, who: Caller, act: &Act, lease: Option<&Lease>) -> bool {
        let all = |range: Range, may: fn(&Rules, Caller, &str) -> bool| {
            possible_keys()
                .iter()
                .all(|key| !range.has(key) || may(self, who, key))
        };
        let (reads, writes) = (|it| all(it, Rules::reads), |it| all(it, Rules::writes));
        let is_writer = possible_keys().iter().any(|key| self.writes(who, key));
        let uses_lease =
            || is_writer && lease.is_some_and(|it| self.reaches(who, it, Rules::writes));
        !self.revoked.contains(&who)
            && match *act {
                Act::Get(range) | Act::Count(range) | Act::Past(range) | Act::Watch(range) => {
                    reads(range)
                }
                Act::Put { key, previous } => {
                    self.writes(who, key) && (!previous || self.reads(who, key))
                }
                Act::Delete { range, previous } => writes(range) && (!previous || reads(range)),
                Act::Increment(key) => self.writes(who, key) && self.reads(who, key),
                Act::Txn {
                    compared,
                    put,
                    read,
                } => self.reads(who, compared) && self.writes(who, put) && reads(read),
                Act::Held | Act::ListLeases => self.is_user(who),
                Act::Grant => is_writer,
                Act::Attach(key) => {
                    self.writes(who, key)
                        && uses_lease()
                        && lease.is_some_and(|it| self.may_extend(who, it))
                }
                Act::Renew | Act::Revoke => uses_lease(),
                Act::SeeLease => lease.is_some_and(|it| self.sees(who, it)),
                Act::Machine => reads(Range::ALL) && writes(Range::ALL),
                Act::Compact => self.may_use_all(who),
                Act::AddRole => self.is_admin(who),
                Act::Request(ref name) => match needs_of(name) {
                    Needs::Anybody => true,
                    Needs::User => self.is_user(who),
                    Needs::Writer => is_writer,
                    Needs::ReaderOfAll => reads(Range::ALL),
                    Needs::Admin => self.is_admin(who),
                },
            }
    }

    /// Whether an answer about a lease must have a word, or must not have it.
    pub(super) fn must_show(
        &self,
        who: Caller,
        act: &Act,
        lease: &Lease,
    ) -> Option<(bool, String)> {
        let is_allowed = self.allows(who, act, Some(lease));
        match act {
            Act::ListLeases => Some((is_allowed && self.sees(who, lease), lease.id.to_string())),
            Act::Held => {
                let is_held = lease.keys.first().is_some_and(|key| self.reads(who, key));
                Some((is_allowed && is_held, "succeeded: true".to_owned()))
            }
            _ => None,
        }
    }

    pub(super) fn reads(&self, who: Caller, key: &str) -> bool {
        self.may_use_all(who) || self.grants_of(who).any(|it| it.reads && it.range.has(key))
    }

    pub(super) fn writes(&self, who: Caller, key: &str) -> bool {
        self.may_use_all(who) || self.grants_of(who).any(|it| it.writes && it.range.has(key))
    }

    fn may_extend(&self, who: Caller, lease: &Lease) -> bool {
        self.may_use_all(who) || lease.creator == who || self.is_admin(lease.creator)
    }

    fn sees(&self, who: Caller, lease: &Lease) -> bool {
        self.is_user(who) && self.reaches(who, lease, Rules::reads)
    }

    fn reaches(&self, who: Caller, lease: &Lease, may: fn(&Rules, Caller, &str) -> bool) -> bool {
        if lease.keys.is_empty() {
            self.may_use_all(who) || lease.creator == who
        } else {
            lease.keys.iter().all(|key| may(self, who, key))
        }
    }

    fn is_admin(&self, who: Caller) -> bool {
        let is_root = self
            .roles_of
            .get(&who)
            .is_some_and(|roles| roles.contains("root"));
        matches!(who, Caller::Admin | Caller::OldAdmin)
            || is_root && (self.is_enabled || who != Caller::Tom)
    }

    fn may_use_all(&self, who: Caller) -> bool {
        !self.is_enabled && !USERS.contains(&who) || self.is_admin(who)
    }

    fn is_user(&self, who: Caller) -> bool {
        self.may_use_all(who) || USERS.contains(&who)
    }

    fn grants_of(&self, who: Caller) -> impl Iterator<Item = &Grant> {
        let roles = self.roles_of.get(&who).into_iter().flatten();
        roles.filter_map(|role| self.grants.get(role)).flatten()
    }
}
