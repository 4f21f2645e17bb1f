//! Linearizable reads: asked together, confirmed together, answered when the store has caught up.
//!
//! ```text
//!   waiting --> asked (read index round) --> confirmed at an index --> answered when applied >= index
//!      ^              |
//!      +--------------+  the leader or the link to it has changed
//! ```

mod awaited;
pub(super) mod backups;
pub(super) mod requester;
pub(super) mod views;
pub(super) mod wanted;

use std::collections::BTreeMap;

use kvd_account::Charge;
use kvd_api::cause::Limit;
use kvd_api::command::RangeQuery;
use kvd_api::protocol::{Consistency, Refusal, Response};
use kvd_read::pages::{self, PastPage};
use kvd_read::{Backlog, undo};
use kvd_store::history::NotKept;
use kvd_store::store::Store;
use raft_core::{LogIndex, ReadId, ReadState, Storage as _};

use self::backups::BackupOrder;
use self::requester::Requester;
use self::views::Views;
use self::wanted::{KeyLeases, Wanted};
use super::history;
use super::replica::Replica;
use super::time::{Tick, Uptime};
use super::{ClientId, leases};

/// How long a local backup waits for a quorum. The caller must not choose this time.
const CATCH_UP_MS: u32 = 2_000;

#[derive(Debug)]
struct Read {
    by: Requester,
    wanted: Wanted,
    deadline: Uptime,
    /// From then on it is refused if another node could do better.
    patient_until: Uptime,
    /// It is answered locally if no quorum has confirmed it by then.
    local_at: Option<Uptime>,
}

/// A read that the store can answer.
#[derive(Debug)]
pub(super) struct Due {
    by: Requester,
    wanted: Wanted,
    is_local: bool,
    /// When it gives up its wait for memory.
    deadline: Uptime,
}

impl AsMut<Charge> for Due {
    fn as_mut(&mut self) -> &mut Charge {
        &mut self.by.charge
    }
}

impl Read {
    fn into_due(self, is_local: bool) -> Due {
        Due {
            by: self.by,
            wanted: self.wanted,
            is_local,
            deadline: self.deadline,
        }
    }
}

/// All reads of a node that have not been answered.
#[derive(Debug, Default)]
pub(super) struct Reads {
    waiting: Vec<Read>,
    asked: BTreeMap<ReadId, Vec<Read>>,
    confirmed: BTreeMap<LogIndex, Vec<Read>>,
    /// Confirmed, and waiting for a state machine.
    parked: Vec<Read>,
    pub(super) due: Backlog<Due>,
    /// The id of the last round. Id 0 belongs to the watches.
    last: u64,
    count: usize,
    /// A round was refused; no new round starts before this tick.
    not_before: Tick,
    /// The views that are kept for paged reads.
    pub(super) views: Views,
    /// Pieces of backups that the caller has not taken yet.
    pub(super) backups: Vec<BackupOrder>,
}

impl Reads {
    /// The core has confirmed rounds.
    pub(super) fn confirmed(&mut self, states: Vec<ReadState>) {
        for state in states {
            if let Some(round) = self.asked.remove(&state.id) {
                let confirmed = round.into_iter().map(|read| Read {
                    local_at: None,
                    ..read
                });
                self.confirmed
                    .entry(state.index)
                    .or_default()
                    .extend(confirmed);
            }
        }
    }

    /// The core cannot answer these rounds; the reads try again.
    pub(super) fn failed(&mut self, ids: &[ReadId]) {
        for id in ids {
            if let Some(round) = self.asked.remove(id) {
                self.waiting.extend(round);
            }
        }
    }

    /// Starts all open rounds again. A late answer to an old round is ignored, so it cannot confirm
    /// a newer read.
    pub(super) fn ask_again(&mut self) {
        for round in std::mem::take(&mut self.asked).into_values() {
            self.waiting.extend(round);
        }
    }

    /// Whether reads wait for a tick.
    pub(super) fn has_waiting(&self) -> bool {
        !self.waiting.is_empty() || !self.parked.is_empty()
    }

    /// Whether nothing waits.
    pub(super) fn is_idle(&self) -> bool {
        self.count == 0
    }

    pub(super) fn forget_client(&mut self, client: ClientId) {
        let mut gone = 0;
        let mut forget = |reads: &mut Vec<Read>| {
            let before = reads.len();
            reads.retain(|read| read.by.client != client);
            gone += before - reads.len();
        };
        forget(&mut self.waiting);
        forget(&mut self.parked);
        self.asked.values_mut().for_each(&mut forget);
        self.confirmed.values_mut().for_each(forget);
        self.count -= gone;
        self.backups.retain(|order| order.client != client);
        self.due.forget(client.0);
        self.views.forget(client);
    }
}

impl Reads {
    /// Takes a read, or refuses it because of a limit.
    pub(super) fn take(
        &mut self,
        by: Requester,
        consistency: Consistency,
        wanted: Wanted,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        if let Err(refusal) = wanted.check(&replica.options.limits) {
            return by.refuse(refusal, replica);
        }
        let read = Read {
            patient_until: replica.end_of_patience(by.client),
            by,
            wanted,
            deadline: replica.deadline(timeout_ms),
            local_at: None,
        };
        if consistency == Consistency::Local {
            return self.answer_or_queue(read.into_due(true), replica);
        }
        if replica.stopping.is_some() && !replica.is_leader() {
            return read.by.refuse(Refusal::Stopping, replica);
        }
        self.wait_for_quorum(read, replica);
    }

    /// Takes a local backup, but catches up first if a quorum answers. Otherwise a revoked
    /// administrator could copy all data from a node that lags behind.
    pub(super) fn take_fresh_backup(
        &mut self,
        by: Requester,
        timeout_ms: u32,
        replica: &mut Replica,
    ) {
        let read = Read {
            by,
            wanted: Wanted::Everything,
            deadline: replica.deadline(timeout_ms.max(CATCH_UP_MS)),
            patient_until: Uptime::NEVER,
            local_at: Some(replica.deadline(CATCH_UP_MS)),
        };
        self.wait_for_quorum(read, replica);
    }

    /// Queues a read that must see every write acknowledged before it began.
    fn wait_for_quorum(&mut self, read: Read, replica: &mut Replica) {
        if self.count >= replica.options.waiting_count {
            let refusal = Limit::WaitingReads.overloaded(replica.options.waiting_count as u64);
            return read.by.refuse(refusal, replica);
        }
        self.count += 1;
        self.waiting.push(read);
    }

    fn answer_or_queue(&mut self, read: Due, replica: &mut Replica) {
        if let Some(read) = self.due.admit(read.by.client.0, read) {
            self.answer_from_store(read, replica);
        }
    }

    /// Answers from this node's store as it is now.
    fn answer_from_store(&mut self, read: Due, replica: &mut Replica) {
        if let Err(refusal) = read.by.authorize(read.wanted.range(), replica) {
            return read.by.refuse(refusal, replica);
        }
        let Requester { client, id, .. } = read.by;
        let local = read.is_local;
        let applied = replica.store.applied_index();
        let who = read.by.principal.borrowed();
        let response = match &read.wanted {
            Wanted::Range(query, leases) => page(&replica.store, query, *leases, local),
            Wanted::FirstPage(query, leases) => self
                .views
                .first_page(client, query, *leases, local, replica),
            Wanted::NextPage(query, leases) => {
                self.views.next_page(client, query, *leases, replica)
            }
            Wanted::Reply(question) => match replica.store.query_machine(question) {
                Ok(reply) => Response::Replied {
                    reply,
                    applied,
                    local,
                },
                Err(refusal) => Response::Refused(refusal.into()),
            },
            Wanted::Machine(awaited) => awaited.response(replica),
            Wanted::HistoryLimits => Response::HistoryLimits(replica.store.history_limits()),
            Wanted::Rights => {
                Response::Rights(Box::new(replica.store.rights().table().without_secrets()))
            }
            Wanted::Imports => Response::Imports(
                replica
                    .store
                    .etcd()
                    .map(|_| replica.store.imports().to_vec()),
            ),
            Wanted::Guard => {
                Response::Guard(replica.store.rights().table().guard.clone().map(Box::new))
            }
            Wanted::Authored(key) => Response::Authored(replica.store.authored(key).map(Box::new)),
            Wanted::OwnRights => Response::OwnRights(Box::new(replica.store.rights().of(who))),
            Wanted::Everything => return self.begin_backup(client, id, replica),
            Wanted::View => return read.by.hand_view(replica),
            Wanted::Past(revision, query, leases) => {
                past(*revision, query, *leases, &read.by.charge, replica)
            }
            Wanted::Reach(unix_ms) => Response::Reach(history::reach(*unix_ms, replica)),
            Wanted::Former(query) => undo::former(&replica.store, who, query, &read.by.charge)
                .map_or_else(Response::Refused, Response::Former),
            Wanted::Latest(keys) => undo::latest(&replica.store, who, keys, &read.by.charge)
                .map_or_else(Response::Refused, Response::Latest),
            Wanted::Leases { after, limit } => leases::list(who, *after, *limit, replica),
        };
        // A page that waits for room is read again, so its view stays until then.
        let is_last_page = matches!(read.wanted, Wanted::NextPage(..)) && views::is_last(&response);
        self.due.spend(read.wanted.search_bytes());
        let Some((read, answer)) = self.due.count(client.0, read, response) else {
            return;
        };
        if is_last_page {
            self.views.forget(client);
        }
        read.by.answer(answer, replica);
    }

    /// Starts one read-index round for all waiting reads.
    pub(super) fn route(&mut self, replica: &mut Replica) {
        if self.waiting.is_empty() || replica.now < self.not_before {
            return;
        }
        if replica.is_outside() {
            for read in std::mem::take(&mut self.waiting) {
                self.count -= 1;
                read.by.refuse(Refusal::NotLeader { leader: None }, replica);
            }
            return;
        }
        let has_no_link = |leader| !replica.links.contains(&leader);
        if !replica.is_leader() && replica.leader.is_some_and(has_no_link) {
            // Without a link the request would be lost, and only a timeout would show it.
            self.not_before = replica.now + 1;
            return;
        }
        let id = ReadId(self.last + 1);
        match replica.node.read_index(id) {
            Ok(()) => {
                self.last += 1;
                self.asked.insert(id, std::mem::take(&mut self.waiting));
            }
            // No leader is known: the reads wait for one, or for their deadline.
            Err(_) => self.not_before = replica.now + 1,
        }
    }

    /// Answers a portion of the reads that the store can answer.
    pub(super) fn answer_confirmed(&mut self, replica: &mut Replica) {
        let applied = LogIndex(replica.store.applied_index());
        while let Some(first) = self.confirmed.first_entry()
            && *first.key() <= applied
        {
            for read in first.remove() {
                let Some(read) = self.park(read, replica) else {
                    continue;
                };
                self.count -= 1;
                self.answer_or_queue(read.into_due(false), replica);
            }
        }
        // New requests and queued ones get separate portions, so that neither starves the other.
        self.due.begin_portion(&replica.account);
        while let Some(read) = self.due.pop() {
            self.answer_from_store(read, replica);
        }
        self.due.begin_portion(&replica.account);
    }

    /// Refuses all open reads, because this node must not answer from its state. The refusal gives
    /// `why` if no other leader is known.
    pub(super) fn give_up(&mut self, why: &str, replica: &mut Replica) {
        let mut open = std::mem::take(&mut self.waiting);
        let rounds = std::mem::take(&mut self.asked).into_values();
        open.extend(rounds.flatten());
        open.extend(std::mem::take(&mut self.confirmed).into_values().flatten());
        open.append(&mut self.parked);
        self.count -= open.len();
        let due = self.due.take_all().into_iter().map(|read| read.by);
        for by in open.into_iter().map(|read| read.by).chain(due) {
            let refusal = replica.elsewhere(why.to_owned());
            by.refuse(refusal, replica);
        }
    }

    /// Refers reads to the leader if they need entries that this node may never get. A follower
    /// whose log is full acknowledges nothing, so its leader soon stops sending entries.
    fn pass_on_stuck_reads(&mut self, replica: &mut Replica) {
        if !replica.space.is_blocked(replica.now) || replica.is_leader() || replica.leader.is_none()
        {
            return;
        }
        let last = replica.node.storage().last_index();
        let stuck = self.confirmed.split_off(&last.next());
        for read in stuck.into_values().flatten() {
            self.count -= 1;
            let refusal = replica.elsewhere("the log of this node has no room".into());
            read.by.refuse(refusal, replica);
        }
    }

    /// Refuses the reads whose time or patience is over.
    pub(super) fn expire(&mut self, replica: &mut Replica) {
        self.views.expire(replica);
        let now = replica.uptime();
        let is_late = |read: &Due| {
            let has_timeout = !matches!(read.wanted, Wanted::NextPage(..));
            has_timeout && read.deadline <= now
        };
        for read in self.due.take_large_if(is_late) {
            read.by.refuse(replica.account.no_room_to_answer(), replica);
        }
        if self.count == 0 {
            return;
        }
        self.unpark(replica);
        self.pass_on_stuck_reads(replica);
        let mut late = Vec::new();
        let is_led = replica.is_led();
        let mut expire = |reads: &mut Vec<Read>, is_behind: bool| {
            let is_hindered =
                |read: &Read| !is_led || is_behind && replica.can_move(read.by.client);
            late.extend(reads.extract_if(.., |read| {
                read.local_at.unwrap_or(read.deadline) <= now
                    || read.patient_until <= now && is_hindered(read)
            }));
        };
        expire(&mut self.waiting, false);
        for round in self.asked.values_mut() {
            expire(round, false);
        }
        for reads in self.confirmed.values_mut() {
            expire(reads, !replica.is_leader());
        }
        for read in late {
            self.count -= 1;
            if read.local_at.is_some() {
                self.answer_or_queue(read.into_due(true), replica)
            } else {
                read.by.refuse(replica.no_leader(), replica)
            }
        }
    }
}

/// Reads one page of the store, or of a view of it.
fn page(store: &Store, query: &RangeQuery, leases: KeyLeases, local: bool) -> Response {
    let result = store.query(query);
    let applied = store.applied_index();
    match leases {
        KeyLeases::Hidden => Response::Range {
            result,
            applied,
            local,
        },
        KeyLeases::Shown => Response::RangeWithLeases {
            leases: store.leases_of(&result.items),
            result,
            applied,
            local,
        },
    }
}

fn past(
    revision: u64,
    query: &RangeQuery,
    leases: KeyLeases,
    charge: &Charge,
    replica: &Replica,
) -> Response {
    if let Some(refusal) = history::without_history(replica) {
        return Response::Refused(refusal);
    }
    match pages::past(&replica.store, revision, query, charge) {
        Ok(PastPage { items, after, .. }) if leases == KeyLeases::Hidden => {
            Response::Past { items, after }
        }
        Ok(PastPage {
            items,
            leases,
            after,
        }) => Response::PastWithLeases {
            leases,
            items,
            after,
        },
        Err(NotKept { oldest, newest }) => Response::Refused(Refusal::NoSuchRevision {
            asked: revision,
            oldest,
            newest,
        }),
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::auth::Operation;

    use super::*;
    use crate::driver::Output;

    /// The answers of this turn: whether each was given, or refused.
    fn answers(replica: &mut Replica) -> Vec<bool> {
        let effects = std::mem::take(&mut replica.effects);
        let given = effects.into_iter().map(|effect| {
            let Output::Answer { frame, .. } = effect else {
                panic!("{effect:?}");
            };
            !matches!(frame.body, Response::Refused(_))
        });
        given.collect()
    }

    #[test]
    fn read_waits_until_its_index_is_applied_and_local_ones_do_not() {
        let (mut reads, mut replica) = (Reads::default(), Replica::among(1));
        let wanted = || Wanted::Range(RangeQuery::key("color"), KeyLeases::Hidden);
        let take = |reads: &mut Reads, consistency, replica: &mut Replica| {
            reads.take(
                Requester::client(Operation::Read),
                consistency,
                wanted(),
                1_000,
                replica,
            );
        };
        take(&mut reads, Consistency::Local, &mut replica);
        assert_eq!(answers(&mut replica), [true]);
        take(&mut reads, Consistency::Linearizable, &mut replica);
        let asked = std::mem::take(&mut reads.waiting);
        reads.confirmed.insert(LogIndex(1), asked);
        reads.answer_confirmed(&mut replica);
        assert!(answers(&mut replica).is_empty());
        replica.store.skip(1);
        reads.answer_confirmed(&mut replica);
        assert_eq!(answers(&mut replica), [true]);
        assert!(reads.is_idle());
    }

    #[test]
    fn waiting_read_is_refused_if_its_principal_lacks_the_right_when_it_is_answered() {
        let (mut reads, mut replica) = (Reads::default(), Replica::among(1));
        let (by, wanted) = (Requester::client(Operation::BackUp), Wanted::Everything);
        reads.take(by, Consistency::Linearizable, wanted, 1_000, &mut replica);
        let asked = std::mem::take(&mut reads.waiting);
        reads.confirmed.insert(LogIndex(0), asked);
        assert!(replica.effects.is_empty());
        reads.answer_confirmed(&mut replica);
        assert!(format!("{:?}", replica.effects).contains("app may not take backups"));
        assert!(reads.backups.is_empty());
    }
}
