//! Spoils valid start lines as people do.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use test_tier::long;

use super::{refusal, with_home};

/// Words of a refusal by etcd, and why kvd may start all the same.
const HARMLESS: [(&str, &str); 1] = [(
    "for flag -snapshot-count",
    "kvd does not read the value of a flag that it ignores",
)];

type Line = Vec<(&'static str, String)>;

/// The flags of member `n` of a cluster.
fn valid_line(n: u8, members: u8, scheme: &str) -> Line {
    let peer = |n| format!("{scheme}://127.0.0.{n}:2380");
    let list = (1..=members)
        .map(|n| format!("n{n}={}", peer(n)))
        .collect::<Vec<_>>();
    let clients = format!("http://127.0.0.{n}:2379");
    vec![
        ("name", format!("n{n}")),
        ("listen-peer-urls", peer(n)),
        ("initial-advertise-peer-urls", peer(n)),
        ("initial-cluster", list.join(",")),
        ("listen-client-urls", clients.clone()),
        ("advertise-client-urls", clients),
        ("initial-cluster-state", "new".into()),
        ("initial-cluster-token", "token".into()),
        ("data-dir", format!("d{n}")),
        ("peer-auto-tls", (scheme == "https").to_string()),
        ("election-timeout", "1000".into()),
        ("snapshot-count", "10000".into()),
    ]
}

fn spoil(line: &mut Line, neighbour: &Line, random: &mut StdRng) {
    // The first flags are those that differ between members.
    let reach = *[4, 6, line.len()].choose(random).expect("a choice");
    let place = random.random_range(0..reach);
    let (flag, value) = line[place].clone();
    let of_neighbour = neighbour.iter().find(|(other, _)| *other == flag);
    let of_neighbour = of_neighbour.expect("all have the same flags").1.clone();
    let mut parts = value.split(',').map(str::to_owned).collect::<Vec<_>>();
    let part = random.random_range(0..parts.len());
    let url = parts[part]
        .rsplit('=')
        .next()
        .unwrap_or_default()
        .to_owned();
    match random.random_range(0..9) {
        0 => parts.clear(),
        1 => return drop(line.remove(place)),
        2 => parts.push(parts[part].clone()),
        3 => parts = vec![of_neighbour],
        4 => parts.push(of_neighbour),
        5 if value.contains("https:") => parts[part] = parts[part].replace("https:", "http:"),
        5 => parts[part] = parts[part].replace("http:", "https:"),
        6 => drop(parts.remove(part)),
        7 if value.contains('=') => parts[part] = format!("={url}"),
        8 if value.contains('=') => parts[part] = format!("n1={url}"),
        _ => line.push((flag, of_neighbour)),
    }
    line[place].1 = parts.join(",");
}

#[test]
fn kvd_starts_with_no_line_that_etcd_refuses() {
    with_home(|home| {
        let mut outcomes = BTreeMap::<&str, usize>::new();
        let mut faults = Vec::new();
        for seed in 0..if long() { 500 } else { 40 } {
            let mut random = StdRng::seed_from_u64(seed);
            let members = *[1, 3].choose(&mut random).unwrap();
            let scheme = *["http", "https"].choose(&mut random).unwrap();
            let mut line = valid_line(1, members, scheme);
            let neighbour = valid_line(2, members.max(2), scheme);
            for _ in 0..random.random_range(1..=2) {
                spoil(&mut line, &neighbour, &mut random);
            }
            let flags = line
                .iter()
                .map(|(flag, value)| format!(" --{flag}={value}"));
            let flags = flags.collect::<String>();
            let outcome = match refusal(home, "etcd", &flags) {
                Some(_) => "kvd refuses",
                None => match refusal(home, "real", &flags) {
                    None => "both start",
                    Some(log) => {
                        let known = HARMLESS.iter().find(|(words, _)| log.contains(words));
                        if known.is_none() {
                            let cause = log.lines().rfind(|line| line.contains("error"));
                            faults.push(format!(
                                "seed {seed}:{flags}\n{:.300}",
                                cause.unwrap_or(&log)
                            ));
                        }
                        known.map_or("only kvd starts", |(_, reason)| reason)
                    }
                },
            };
            *outcomes.entry(outcome).or_default() += 1;
        }
        println!("{outcomes:#?}");
        assert!(faults.is_empty(), "{}", faults.join("\n"));
        assert!(outcomes["kvd refuses"] >= 5 && outcomes["both start"] >= 5);
    });
}
