//! The sum of the roles of a user: what it allows, and what it costs.

use allocation_counter::measure;

use super::*;

/// Neighbours, so that spans between them touch, overlap and leave gaps.
const KEYS: [&str; 6] = ["a", "a\0", "a/", "a0", "b", "c"];

fn may_read(cluster: &Cluster, user: &str, keys: Keys<'_>) -> bool {
    let who = Principal::new(Role::Client, user);
    cluster.replicas[0].allows(who.borrowed(), Access::of(Need::Read(keys)))
}

fn spans() -> Vec<Span> {
    let mut spans = Vec::new();
    for (position, start) in KEYS.into_iter().enumerate() {
        spans.extend([Span::Key(start.into()), Span::From(start.into())]);
        spans.extend(KEYS[position + 1..].iter().map(|&end| Span::Between {
            start: start.into(),
            end: end.into(),
        }));
    }
    spans
}

#[test]
fn several_roles_allow_what_one_role_with_all_their_ranges_allows() {
    let spans = spans();
    let mut asked: Vec<_> = spans.iter().map(Keys::from).collect();
    asked.extend(KEYS.map(|prefix| Keys::Prefix(prefix.as_bytes())));
    let mut cluster = Cluster::with_app();
    cluster.replicas.truncate(1);
    let own_role = |(number, span): (usize, &Span)| [role(number), grant(number, span.clone())];
    assert_eq!(
        cluster.manage(spans.iter().enumerate().flat_map(own_role)),
        None
    );
    let count = spans.len();
    let triples = (0..count)
        .flat_map(|first| (first..count).map(move |second| (first, second)))
        .flat_map(|(first, second)| (second..count).map(move |third| [first, second, third]));
    for triple in triples {
        let mut changes = vec![user("split"), user("whole")];
        changes.extend([role("all"), give("whole", "all")]);
        for number in triple {
            changes.extend([give("split", number), grant("all", spans[number].clone())]);
        }
        assert_eq!(cluster.manage(changes), None);
        for &keys in &asked {
            assert_eq!(
                may_read(&cluster, "split", keys),
                may_read(&cluster, "whole", keys),
                "{keys} with {:?}",
                triple.map(|number| &spans[number])
            );
        }
        let user = "split".to_owned();
        let role = "all".to_owned();
        let removals = [
            RightsChange::RemoveUser { user },
            RightsChange::RemoveRole { role },
        ];
        assert_eq!(cluster.manage(removals), None);
    }
}

/// No budget counts what a check keeps, so that must not grow with users times ranges.
#[test]
fn users_of_one_role_share_the_memory_of_its_ranges() {
    const USERS: usize = 200;
    let mut cluster = Cluster::with_app();
    let key = |number| Span::Key(format!("{number:0100}").into());
    let ranges = (0..1_000).map(|number| grant("app", key(number)));
    // A role of its own makes the sum of each user another one.
    let join = |name| {
        let own_key = grant(name, key(1_000 + name));
        let own_role = give(name, name);
        [user(name), role(name), own_key, own_role, give(name, "app")]
    };
    assert_eq!(
        cluster.manage(ranges.chain((0..USERS).flat_map(join))),
        None
    );
    let may_use_app = |name: usize| may_read(&cluster, &name.to_string(), Keys::Key(b"app/1"));
    assert!(may_use_app(0));
    let kept = measure(|| assert!((1..USERS).all(may_use_app))).bytes_current;
    assert!(kept < 1_000 * USERS as i64, "{kept} bytes");
}
