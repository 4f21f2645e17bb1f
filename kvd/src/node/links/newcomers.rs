//! Answers the questions of empty nodes. A leader first looks for the asker at the address of each
//! member whose place it may take.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use kvd_api::members::with_checksum;
use kvd_api::protocol::MemberAddress;
use kvd_core::driver::Evidence;
use kvd_core::peers::wire::inquiry::{self, Inquiry};
use kvd_core::peers::wire::postscript::Postscript;
use kvd_core::peers::wire::standing;
use raft_net::{Endpoint, Question};
use tokio::sync::mpsc;

use crate::node::shared::Shared;

/// How long the leader waits at an address. The newcomer waits twice as long for the leader.
const PATIENCE: Duration = Duration::from_secs(1);

/// A question, and what was found at each address.
type Checked = (Question, Inquiry, BTreeMap<String, Result<(), String>>);

pub(crate) struct Newcomers {
    /// The endpoint bounds the number of open questions.
    checked: mpsc::UnboundedReceiver<Checked>,
    done: mpsc::UnboundedSender<Checked>,
    /// See [`Evidence::needs_entry`].
    needs_entry: bool,
}

impl Newcomers {
    pub(crate) fn new(needs_entry: bool) -> Newcomers {
        let (done, checked) = mpsc::unbounded_channel();
        Newcomers {
            checked,
            done,
            needs_entry,
        }
    }

    pub(crate) fn handle_question(&self, shared: &mut Shared, question: Question) {
        let (name, id) = (question.asker().name(), question.from);
        let is_asker = |member: &MemberAddress| {
            let is_alias = self.needs_entry && member.name == with_checksum(name, &member.address);
            member.id == id && (member.name == name || is_alias)
        };
        let asked = match inquiry::decode::<Inquiry>(&question.payload) {
            Ok(asked) => asked.filter(|application| is_asker(&application.member)),
            Err(error) => return tracing::warn!(name, %error, "question of an empty node dropped"),
        };
        let theirs = Postscript::decode(question.postscript());
        let asked = shared.renew_postscript().screen(asked, &theirs);
        let addresses = asked.iter();
        let addresses: Vec<_> = addresses
            .flat_map(|it| shared.driver.addresses_to_check(it))
            .collect();
        if addresses.is_empty() {
            return self.answer(shared, (question, asked, BTreeMap::new()));
        }
        let (endpoint, done) = (shared.endpoint.clone(), self.done.clone());
        tokio::spawn(async move {
            let found = join_all(addresses.iter().map(|it| look_for(id, it, &endpoint))).await;
            // The send fails if the node is ending.
            let _ = done.send((question, asked, addresses.into_iter().zip(found).collect()));
        });
    }

    /// Answers the questions whose checks have ended. To be called with each tick.
    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        while let Ok(checked) = self.checked.try_recv() {
            self.answer(shared, checked);
        }
    }

    fn answer(&self, shared: &mut Shared, (question, asked, found): Checked) {
        let lineage = shared.admission.lineage();
        let started = lineage.known.met.keys().copied().collect();
        let evidence = Evidence {
            found,
            started,
            needs_entry: self.needs_entry,
        };
        let reply = shared
            .driver
            .answer_newcomer(asked, &evidence, lineage.founded);
        let granted = shared.driver.store().members().bound_to(question.from);
        shared.renew_postscript();
        question.answer(inquiry::encode_reply(&reply, granted));
    }
}

async fn look_for(id: u64, address: &str, endpoint: &Endpoint) -> Result<(), String> {
    let asked = endpoint.ask_each(address, standing::encode(None), PATIENCE);
    let outcomes = asked.await.map_err(|error| error.to_string())?;
    let nodes = outcomes.into_iter();
    let nodes = nodes.map(|(remote, answer)| (remote, answer.ok().map(|it| it.node)));
    check_alone(id, &nodes.collect())
}

/// Checks that a node answers at all addresses of one family, and no other node anywhere. A silent
/// address may be that of a paused member, unless its whole family cannot be reached.
fn check_alone(id: u64, nodes: &BTreeMap<SocketAddr, Option<u64>>) -> Result<(), String> {
    let has_family_of = |remote: &SocketAddr| {
        let mut all = nodes.iter();
        all.any(|(at, node)| at.is_ipv4() == remote.is_ipv4() && *node == Some(id))
    };
    let is_found = nodes.keys().any(has_family_of);
    for (remote, node) in nodes {
        match node {
            Some(node) if *node != id => return Err(format!("another node answers at {remote}")),
            None if !is_found || has_family_of(remote) => {
                return Err(format!("no answer at {remote}"));
            }
            Some(_) | None => {}
        }
    }
    is_found.then_some(()).ok_or_else(|| "no address".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newcomer_has_a_name_only_if_no_other_node_can_be_behind_it() {
        let is_alone = |nodes: &[(&str, Option<u64>)]| {
            let nodes = nodes.iter().map(|(at, id)| (at.parse().unwrap(), *id));
            check_alone(7, &nodes.collect()).is_ok()
        };
        let own = ("10.0.0.1:1", Some(7));
        assert!(is_alone(&[own]) && is_alone(&[own, ("[fd00::1]:1", None)]));
        assert!(!is_alone(&[]) && !is_alone(&[("10.0.0.1:1", None)]));
        assert!(!is_alone(&[own, ("10.0.0.2:1", None)]));
        assert!(!is_alone(&[own, ("[fd00::1]:1", Some(8))]));
    }
}
