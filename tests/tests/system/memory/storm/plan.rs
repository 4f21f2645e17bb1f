//! Draws a storm from a seed. Pure.

use std::fmt;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::events::Event;
use crate::memory::MIB;
use crate::memory::crowd::{Api, Crowd, Job, Pace};

pub(super) struct Plan {
    pub(super) mib: usize,
    /// The size of the values that fill the store.
    pub(super) value_bytes: usize,
    pub(super) segment_bytes: &'static str,
    pub(super) crowds: Vec<Crowd>,
    pub(super) events: Vec<Event>,
}

impl Plan {
    /// `mib` replaces the budget, and leaves the crowds and events as they are.
    pub(super) fn draw(seed: u64, mib: Option<usize>) -> Plan {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mib = mib.unwrap_or([64, 128, 512][(seed % 3) as usize]);
        // Filling a large store with small values would take too long.
        let value_bytes = match mib {
            ..=128 => [8, 200, 4096, 4096, 4096, MIB],
            129..=512 => [1_000, 4096, 4096, 4096, 100_000, MIB],
            _ => [4096; 6],
        };
        Plan {
            mib,
            value_bytes: pick(rng, &value_bytes),
            segment_bytes: pick(rng, &["8MiB", "8MiB", "64MiB"]),
            crowds: crowds(rng),
            events: events(rng),
        }
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} MiB, values of {} B,", self.mib, self.value_bytes)?;
        self.crowds.iter().try_for_each(|it| write!(f, " {it}"))?;
        write!(f, ", {:?}", self.events)
    }
}

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

/// Every storm has all APIs, watchers, and steady writers that give them something to see.
fn crowds(rng: &mut StdRng) -> Vec<Crowd> {
    let mut apis = [Api::ALL, Api::ALL].concat();
    apis.shuffle(rng);
    let mut crowds = vec![
        crowd(rng, apis[0], Job::Overwrite),
        crowd(rng, apis[1], Job::Watch),
    ];
    crowds[0] = Crowd {
        pace: Pace::Fast,
        connections: 8,
        burst: 2,
        ..crowds[0]
    };
    for &api in &apis[2..] {
        let jobs: Vec<Job> = Job::ALL.into_iter().filter(|&it| api.offers(it)).collect();
        let job = pick(rng, &jobs);
        crowds.push(crowd(rng, api, job));
    }
    if rng.random_bool(0.3) {
        let node = crowds[0].node;
        crowds.iter_mut().for_each(|crowd| crowd.node = node);
    }
    crowds
}

fn crowd(rng: &mut StdRng, api: Api, job: Job) -> Crowd {
    let has_values = job.puts() || matches!(job, Job::Get | Job::Txn);
    let has_large_values = has_values && rng.random_bool(0.5);
    let connections = connections_max(api, job) / pick(rng, &[1, 1, 4, 30]);
    let requests_max = match (api, job) {
        (_, Job::Idle) | (Api::Http | Api::Gateway, Job::Watch) => 1,
        (Api::Native, Job::Watch) => 100_000,
        _ if has_large_values && job.puts() => 500,
        _ => 4_000,
    };
    Crowd {
        api,
        job,
        pace: pick(rng, &[Pace::Fast, Pace::Slow, Pace::Deaf]),
        has_large_values,
        node: rng.random_range(0..3),
        connections,
        burst: (requests_max / connections).clamp(1, pick(rng, &[1, 16, 1_000])),
    }
}

fn connections_max(api: Api, job: Job) -> usize {
    match (api, job) {
        // Two crowds leave a few of the administrator's 1,024 connections to the other clients.
        (Api::Native, _) => 480,
        (_, Job::Watch) => 1_024,
        (Api::Grpc | Api::Gateway, Job::Idle) => 8_192,
        _ => 256,
    }
}

fn events(rng: &mut StdRng) -> Vec<Event> {
    let mut events = vec![
        Event::Snapshots,
        Event::Backup,
        Event::Restart(rng.random_range(0..3)),
        Event::CrashOfLeader,
        Event::ReturnToSnapshot,
        Event::NewMember,
    ];
    events.shuffle(rng);
    events.truncate(3);
    events.insert(rng.random_range(0..3), Event::LargeDelete);
    events
}
