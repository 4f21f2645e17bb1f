//! Makes random requests over every way in, as several kinds of caller, while users and roles change.
//! Each must be served or refused as the plain [`rules`] say. `KVD_TEST_SEED` repeats a run.

mod acts;
mod etcd;
mod http;
mod native;
mod rules;
mod world;

use std::collections::BTreeSet;

use kvd_tests::{open_runtime, seeded_rng};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use test_tier::long;

use acts::{Act, KEYS, value_of};
use rules::{CALLERS, Caller};
use world::{WAYS, Way, World};

/// Requests between two changes of the table.
const ROUND: usize = 40;

/// What a node has said.
#[derive(Debug)]
struct Answer {
    is_refused: bool,
    text: String,
}

/// The combinations that were tried, each with its outcome.
type Tried = BTreeSet<(String, bool)>;

#[test]
#[ignore = "slow"]
fn every_request_is_decided_as_the_rules_say() {
    let (mut rng, mut tried) = (seeded_rng(), Tried::new());
    let rounds = if long() { 600 } else { 40 };
    open_runtime().block_on(async {
        let mut world = World::start().await;
        for round in 0..rounds {
            world.change_table(round, rounds, &mut rng).await;
            for _ in 0..ROUND {
                let way = *WAYS.choose(&mut rng).expect("a way");
                let caller = *way.callers().choose(&mut rng).expect("a caller");
                let act = Act::random(&mut rng);
                try_one(&mut world, (way, caller), act, &mut rng, &mut tried).await;
            }
            // These take no keys, so it is enough to try each once in every phase.
            if round % (rounds / 4) == 0 {
                try_whole_table(&mut world, &mut rng, &mut tried).await;
            }
        }
    });
    assert_all_tried(&tried);
}

async fn try_whole_table(world: &mut World, rng: &mut StdRng, tried: &mut Tried) {
    for (name, _) in kvd_api::golden::every_request() {
        for way in [Way::Quic, Way::Socket] {
            for caller in way.callers() {
                try_one(
                    world,
                    (way, *caller),
                    Act::Request(name.clone()),
                    rng,
                    tried,
                )
                .await;
            }
        }
    }
}

async fn try_one(
    world: &mut World,
    (way, caller): (Way, Caller),
    act: Act,
    rng: &mut StdRng,
    tried: &mut Tried,
) {
    let lease = if act.needs_lease() {
        Some(world.new_lease(matches!(act, Act::Held), rng).await)
    } else {
        None
    };
    let before = world.revision().await;
    if let Some(answer) = world
        .ask((way, caller), &act, (lease.as_ref(), before), rng)
        .await
    {
        let rules = &world.rules;
        let case = format!("{caller:?} over {way:?}: {act:?}\n{lease:?}\n{answer:?}\n{rules:?}");
        let is_allowed = rules.allows(caller, &act, lease.as_ref());
        assert_eq!(!answer.is_refused, is_allowed, "{case}");
        for key in KEYS
            .iter()
            .filter(|key| answer.text.contains(&value_of(key)))
        {
            assert!(rules.reads(caller, key), "the value of {key} leaks: {case}");
        }
        if let Some(shows) = lease
            .as_ref()
            .and_then(|it| rules.must_show(caller, &act, it))
        {
            let (is_shown, word) = shows;
            assert_eq!(answer.text.contains(&word), is_shown, "{word}: {case}");
        }
        assert!(
            is_allowed || world.revision().await == before,
            "it has written: {case}"
        );
        let names = [format!("{way:?}"), format!("{caller:?}"), act.kind()];
        tried.extend(names.map(|name| (name, is_allowed)));
    }
    world.clean_up(lease, before).await;
}

fn assert_all_tried(tried: &Tried) {
    let ways = WAYS.iter().filter(|way| **way != Way::Socket);
    let callers = CALLERS.iter().filter(|caller| **caller != Caller::Admin);
    let names = ways
        .map(|it| format!("{it:?}"))
        .chain(callers.map(|it| format!("{it:?}")));
    for name in names.chain(acts::KINDS.iter().map(ToString::to_string)) {
        for is_allowed in [true, false] {
            assert!(
                tried.contains(&(name.clone(), is_allowed)),
                "{name}: never {is_allowed}"
            );
        }
    }
}
