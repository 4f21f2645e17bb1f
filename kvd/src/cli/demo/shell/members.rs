//! Commands that add, remove and promote members.

use std::time::{Duration, Instant};

use kvd_api::members::MemberState;
use kvd_api::protocol::{MemberAddress, MemberRequest, Quorum, Refusal, Request, Response};
use kvd_client::client::{ClientError, MemberList};

use super::{PAUSE, Shell};

/// How long a new node may take until it votes: it may need a snapshot first.
const CATCH_UP_MAX: Duration = Duration::from_secs(60);

impl Shell {
    /// Does what `kvctl member add` and `kvd join` do for each node, and waits until the nodes
    /// vote.
    pub(super) fn add(&mut self, names: &[String]) -> Result<(), String> {
        let members = self.cluster.new_members(names)?;
        let changes: Vec<MemberRequest> = members
            .iter()
            .map(|member| MemberRequest::Add(member.member()))
            .collect();
        // A dry run first, so that a refusal comes before files are written.
        let (before, _) = self.change_members(&changes, true)?;
        say!("before  {before}");
        let present: Vec<MemberAddress> = self
            .member_table()?
            .members
            .into_iter()
            .map(|member| member.address)
            .collect();
        let prepared = self.cluster.prepare(members, &present)?;
        if let Err(why) = self.change_members(&changes, false) {
            self.cluster.take_back(&prepared)?;
            return Err(why);
        }
        let ids: Vec<u64> = prepared.members().iter().map(|member| member.id).collect();
        self.cluster.admit(prepared)?;
        let (learn, vote) = match names {
            [_] => ("learns, and votes once it has caught up", "votes"),
            _ => ("learn, and vote once they have caught up", "vote"),
        };
        say!("{} {learn}", shown(names));
        self.wait_for_votes(&ids)?;
        say!(Good: "{} {vote}", shown(names));
        // The leader must reach the new nodes to send them the log, so they count as reachable
        // here.
        let after = self.quorum()?;
        say!("after   {after}");
        self.warn_if_even(&after);
        Ok(())
    }

    /// Does what `kvctl member remove` does, and stops the nodes once the change is committed.
    pub(super) fn remove(&mut self, names: &[String]) -> Result<(), String> {
        for name in names {
            self.cluster.node(name)?;
        }
        let changes: Vec<MemberRequest> = names
            .iter()
            .map(|name| MemberRequest::Remove { name: name.clone() })
            .collect();
        let (before, _) = self.change_members(&changes, true)?;
        say!("before  {before}");
        let (_, after) = self.change_members(&changes, false)?;
        for name in names {
            self.cluster.retire(name)?;
        }
        self.struck.retain(|it| !names.contains(&it.node));
        say!("{} left for good", shown(names));
        say!("after   {after}");
        self.warn_if_even(&after);
        Ok(())
    }

    fn warn_if_even(&self, quorum: &Quorum) {
        if quorum.voters.is_multiple_of(2) {
            say!(
                Warning: "note: an even number of voters bears no more failures than one voter less"
            );
        }
    }

    /// Changes the members, and retries as long as the obstacle is temporary. Repeating a change is
    /// harmless: what is done already is recognised.
    fn change_members(
        &self,
        changes: &[MemberRequest],
        dry_run: bool,
    ) -> Result<(Quorum, Quorum), String> {
        let deadline = Instant::now() + super::TIMEOUT;
        loop {
            let change = self.client.change_members(changes.to_vec(), dry_run);
            let changed = self.wait_for(change)?;
            match changed {
                Ok(quorums) => return Ok(quorums),
                Err(error) if passes_by(&error) && Instant::now() < deadline => {
                    self.pause_for(PAUSE)?;
                }
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    fn member_table(&self) -> Result<MemberList, String> {
        let table = self.wait_for(self.client.member_list())?;
        table.map_err(|error| error.to_string())
    }

    fn wait_for_votes(&self, ids: &[u64]) -> Result<(), String> {
        let deadline = Instant::now() + CATCH_UP_MAX;
        loop {
            let table = self.member_table()?;
            let votes = |id: &u64| {
                let mut members = table.members.iter();
                members.any(|line| line.address.id == *id && line.state == MemberState::Voter)
            };
            if ids.iter().all(votes) {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err("the new nodes do not catch up".into());
            }
            self.pause_for(PAUSE)?;
        }
    }

    /// The quorum, from the view of the leader.
    fn quorum(&self) -> Result<Quorum, String> {
        let leader = self.leader().ok_or("no node leads")?;
        let answer = self.ask(&leader.name, Request::MemberTable)?;
        let Response::MemberTable { quorum, .. } = answer else {
            return Err(format!("{} answered {answer:?}", leader.name));
        };
        Ok(quorum)
    }

    /// Transfers leadership, and waits until the node leads.
    ///
    /// The request is repeated, because the obstacle is often temporary: there is no leader yet,
    /// the node was just elected and cannot transfer leadership to itself, or it had not caught up
    /// when the leader gave up.
    pub(super) fn transfer(&mut self, node: String) -> Result<(), String> {
        self.cluster.answering(&node)?;
        let deadline = Instant::now() + super::TIMEOUT;
        let mut refusal = None;
        while !self.leads(&node) {
            if Instant::now() >= deadline {
                return Err(refusal.unwrap_or_else(|| format!("{node} does not lead")));
            }
            if self.leader().is_some() {
                let order = self.client.transfer_leader(Some(node.clone()));
                refusal = self.wait_for(order)?.err().map(|it| it.to_string());
            }
            self.pause_for(PAUSE)?;
        }
        say!(Good: "{node} leads");
        Ok(())
    }

    fn leads(&self, node: &str) -> bool {
        self.leader().is_some_and(|leader| leader.name == node)
    }
}

/// Whether the obstacle is temporary: another change is under way, or the leader has changed.
fn passes_by(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Unknown { .. } | ClientError::Refused(Refusal::MembersBusy { .. })
    )
}

fn shown(names: &[String]) -> String {
    names.join(" and ")
}
