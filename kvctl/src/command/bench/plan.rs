//! The load of a run: the options with their defaults, checked against each other.

use std::time::Duration;

use bytes::Bytes;
use indicatif::BinaryBytes;
use kvd_api::wording::counted;
use kvd_client::client::IN_FLIGHT_MAX;

use crate::cli::{BenchArgs, Mix};
use crate::fault::Fault;

const CONNECTIONS_DEFAULT: u32 = 16;
const ROUNDS_OF_COMPARISON: u32 = 5;
const WARM_UP_MAX: Duration = Duration::from_secs(1);

/// Bounds the memory of kvctl.
const BYTES_IN_FLIGHT_MAX: u64 = 1 << 30;

/// Filling is not measured, so it has this many clients even if the rounds have fewer.
const FILL_CLIENTS: u32 = 256;
/// With large values it has only as many as these bytes allow.
const FILL_BYTES: u32 = 4 << 20;

/// What each store gets.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) mix: Mix,
    pub(super) clients: u32,
    pub(super) connections: u32,
    pub(super) rate: Option<u32>,
    pub(super) duration: Duration,
    pub(super) rounds: u32,
    /// The value of every key.
    pub(super) value: Bytes,
    pub(super) fill: bool,
    pub(super) keep: bool,
    /// How long a request may take.
    pub(super) timeout: Duration,
}

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Put,
    Get,
}

impl Plan {
    pub(super) fn new(args: &BenchArgs, timeout: Duration) -> Result<Plan, Fault> {
        check_bytes_in_flight(args)?;
        let rounds = if args.etcd.is_empty() {
            1
        } else {
            ROUNDS_OF_COMPARISON
        };
        let letters = (0..args.value_bytes).map(|_| rand::random_range(b'a'..=b'z'));
        Ok(Plan {
            mix: args.mix,
            clients: args.clients,
            connections: connections(args)?,
            rate: args.rate,
            duration: args.duration,
            rounds: args.rounds.unwrap_or(rounds),
            value: letters.collect(),
            fill: args.fill || args.mix != Mix::Put,
            keep: args.keep,
            timeout,
        })
    }

    /// The load before each round that is not measured.
    pub(super) fn warm_up(&self) -> Duration {
        (self.duration / 5).min(WARM_UP_MAX)
    }

    pub(super) fn fill_clients(&self) -> u32 {
        let by_size = FILL_BYTES / self.value.len().max(1) as u32;
        let most = self.connections * IN_FLIGHT_MAX as u32;
        by_size.min(FILL_CLIENTS).max(self.clients).min(most)
    }

    pub(super) fn kinds(&self) -> &'static [Kind] {
        match self.mix {
            Mix::Put => &[Kind::Put],
            Mix::Get => &[Kind::Get],
            Mix::Mixed => &[Kind::Put, Kind::Get],
        }
    }

    /// The kind of the request with this number in its round.
    pub(super) fn kind(&self, number: u64) -> Kind {
        let kinds = self.kinds();
        kinds[number as usize % kinds.len()]
    }

    /// How many of the first `count` requests of a round are of this kind.
    pub(super) fn count_of(&self, kind: Kind, count: u64) -> u64 {
        let kinds = self.kinds();
        let place = kinds.iter().position(|it| *it == kind);
        place.map_or(0, |place| {
            let from_first = count.saturating_sub(place as u64);
            from_first.div_ceil(kinds.len() as u64)
        })
    }
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Put => "put",
            Kind::Get => "get",
        }
    }
}

/// Further writes would wait inside kvctl, and the load would not be the one that was asked for.
fn connections(args: &BenchArgs) -> Result<u32, Fault> {
    let (clients, shown) = (args.clients, counted(args.clients, "client"));
    let fewest = match args.mix {
        Mix::Get => 1,
        Mix::Put | Mix::Mixed => clients.div_ceil(IN_FLIGHT_MAX as u32),
    };
    let Some(connections) = args.connections else {
        return Ok(clients.min(CONNECTIONS_DEFAULT).max(fewest));
    };
    let given = counted(connections, "connection");
    if connections > clients {
        return Err(Fault::usage(format!("{shown} cannot use {given}"))
            .with_help("give more --clients, or fewer --connections"));
    }
    if connections < fewest {
        return Err(Fault::usage(format!("{given} cannot carry {shown}"))
            .with_known(format!(
                "a connection has at most {IN_FLIGHT_MAX} writes in flight"
            ))
            .with_help(format!("give --connections {fewest} or more")));
    }
    Ok(connections)
}

fn check_bytes_in_flight(args: &BenchArgs) -> Result<(), Fault> {
    let request = args.value_bytes + args.key_bytes.unwrap_or(args.prefix.len());
    let bytes = u64::from(args.clients) * request as u64;
    if bytes <= BYTES_IN_FLIGHT_MAX {
        return Ok(());
    }
    let [bytes, limit] = [bytes, BYTES_IN_FLIGHT_MAX].map(BinaryBytes);
    let what = format!("the clients would have {bytes} in flight; the limit is {limit}");
    Err(Fault::usage(what).with_help("give fewer --clients, or smaller --value-bytes"))
}
