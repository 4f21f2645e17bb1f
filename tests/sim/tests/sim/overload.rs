//! Runs the real policy and the real account of a node, with modelled memory and clients.

mod crowd;
mod node;

use std::collections::HashSet;
use std::mem::discriminant;

use kvd_account::{Kind, Listener};
use kvd_core::overload::Action;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::crowd::Crowd;
use self::node::Node;

const TICKS: u64 = 800;

#[test]
fn node_keeps_its_budget_and_ordinary_clients_do_not_pay() {
    let seeds = 0..if test_tier::long() { 2_000 } else { 100 };
    let actions: HashSet<_> = seeds.flat_map(run).map(|it| discriminant(&it)).collect();
    for action in [
        Action::EndSlowReaders,
        Action::EndViews(0),
        Action::EndReaders(0),
        Action::ShortenHistory(0),
        Action::DismissConnections(0),
    ] {
        assert!(actions.contains(&discriminant(&action)), "no {action:?}");
    }
}

/// Returns the actions that the policy has taken.
fn run(seed: u64) -> Vec<Action> {
    let random = &mut StdRng::seed_from_u64(seed);
    let mut node = Node::draw(random);
    let (account, budget) = (node.account.clone(), node.budget);
    let modest = account.connect(Listener::Etcd);
    let count = random.random_range(1..=4);
    let mut crowds: Vec<_> = (0..count).map(|_| Crowd::draw(random, budget)).collect();
    let mut taken = Vec::new();
    for tick in 0..TICKS {
        let losses = account.ended_count() + account.turned_away_count();
        let now = node.measure(tick, &crowds);
        let rule =
            |holds: bool, what: &str| assert!(holds, "seed {seed}: {what}; {budget}, {now:?}");
        rule(now.used_bytes <= budget.0, "the node passes its budget");

        let actions = node.relieve(&now);
        let has_room = now.used_bytes + now.building_bytes + budget.0 / 8 < budget.short_bytes();
        let has_ended = account.ended_count() + account.turned_away_count() > losses;
        let kinds = [Kind::Connection, Kind::Watcher, Kind::Request, Kind::Answer];
        let refuses = kinds.iter().any(|kind| account.room(*kind) == 0);
        rule(
            !(has_room && (has_ended || refuses)),
            "a client pays although there is room",
        );
        rule(
            !node.policy.holds_writers() || now.is_saving,
            "writers wait for readers",
        );
        if actions
            .iter()
            .any(|it| matches!(it, Action::DismissConnections(_)))
        {
            rule(
                now.answer_bytes <= budget.0 / 32,
                "idle clients pay for readers",
            );
            rule(
                now.history_bytes <= budget.0 / 10,
                "idle clients pay for history",
            );
        }
        taken.extend(actions);

        node.write();
        crowds.iter_mut().for_each(|it| it.act(tick, &node));
        for client in [&modest, &account.connect(Listener::Socket)] {
            let is_served = kinds[1..].iter().all(|it| client.may_take(*it, 16 << 10));
            let stays = !client.is_ended() && !client.is_dismissed();
            rule(is_served && stays, "a modest client is not served");
        }
    }
    drop((crowds, modest));
    assert_eq!((account.charged(), account.building_bytes()), (0, 0));
    taken
}
