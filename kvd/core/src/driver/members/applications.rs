//! Answers newcomers, and gives them a place among the members.

use kvd_api::protocol::{MemberRequest, Refusal};
use raft_core::NodeId;

use super::{Asked, Members, Origin};
use crate::driver::Driver;
use crate::driver::replica::Replica;
use crate::peers::wire::inquiry::{Application, Inquiry, Membership, Reply, Stage};

const TIMEOUT_MS: u32 = 5_000;
/// Bytes of denied clients that fit into a reply. The others arrive with the log.
const REVOKED_BYTES_MAX: usize = raft_net::limits::QUESTION_BYTES_MAX / 2;

impl Driver {
    /// Answers a newcomer. `is_founded` is false while this node runs on a draft.
    #[doc(hidden)]
    pub fn answer_newcomer(&mut self, inquiry: Inquiry, is_founded: bool) -> Reply {
        let replica = &mut self.replica;
        let cluster = replica.options.cluster;
        let application = inquiry.filter(|it| it.cluster == cluster && !replica.is_halted());
        let refusal = application.and_then(|it| self.members.follow(it, replica).err());
        Reply {
            cluster_name: replica.options.cluster_name.clone(),
            name: replica.options.name.clone(),
            id: replica.id.0,
            stage: if is_founded {
                Stage::Member(membership(replica, refusal))
            } else {
                Stage::Starting(cluster)
            },
        }
    }
}

impl Members {
    /// Begins the next change for an application, which is repeated until all are done. It is not
    /// queued, because the name may stand for another member later.
    fn follow(&mut self, application: Application, replica: &mut Replica) -> Result<(), Refusal> {
        let name = application.member.name.clone();
        let busy = |why: String| Err(Refusal::MembersBusy { why });
        let changes = match replica.member_named(&name) {
            _ if replica.lacks_state() => return busy("the leader rebuilds its state".into()),
            Ok(NodeId(id)) if id == application.member.id => return Ok(()),
            Ok(old) if application.replaces == Some(old.0) && !replica.reaches(old) => {
                vec![MemberRequest::Remove { name: name.clone() }]
            }
            Ok(_) => return busy(format!("another node is the member {name}")),
            Err(_) => vec![MemberRequest::Add(application.member)],
        };
        self.plan(&changes, replica)?;
        let asked = Asked {
            origin: Origin::Nobody,
            by: format!("the empty node {name}"),
            changes,
            dry_run: false,
            timeout_ms: TIMEOUT_MS,
        };
        self.begin_change(asked, replica.deadline(TIMEOUT_MS), replica);
        Ok(())
    }
}

fn membership(replica: &Replica, refusal: Option<Refusal>) -> Membership {
    let rights = replica.store.rights();
    let mut bytes = 0;
    let denied = rights
        .table()
        .denial_entries()
        .into_iter()
        .take_while(|entry| {
            bytes += entry.len() + 2;
            bytes <= REVOKED_BYTES_MAX
        });
    Membership {
        cluster: replica.options.cluster,
        members: replica.members(),
        running: replica
            .links
            .iter()
            .chain([&replica.id])
            .map(|id| id.0)
            .collect(),
        is_leader: replica.is_leader() && replica.has_applied_earlier_terms(),
        refusal: refusal.map(|it| it.to_string()),
        revoked: (rights.changed_at(), denied.collect()),
    }
}
