//! Who has made a change, and when.

use kvd_api::auth::Credential;

use super::*;

const NOON_MS: u64 = 1_797_000_000_000;

fn author_and_time(store: &Store, revision: u64) -> Option<(String, u64)> {
    let authorship = store.authorship(revision)?;
    Some((authorship.author.name, authorship.unix_ms))
}

#[test]
fn changes_are_signed_from_the_first_statement_of_the_time() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    let write = |name| Write::new(SessionRef::None, 0, put("k", "v")).by(name);
    cluster.send(&write("early"));
    cluster.now_ms = 500;
    cluster.send(&Write::internal(Command::Clock { unix_ms: NOON_MS }));
    let mut proved = write("ada");
    proved.principal = proved.principal.with_credential(Credential::of_serial("1"));
    cluster.send(&proved);
    cluster.now_ms = 530;
    cluster.send(&write("bob"));
    // Log time has stood still for a minute.
    cluster.send(&Write::internal(Command::Clock {
        unix_ms: NOON_MS + 60_000,
    }));
    cluster.send(&write("bob"));
    cluster.restart();
    let signed = [("ada", 0), ("bob", 30), ("bob", 60_000)];
    let signed = signed.map(|(name, ms)| Some((name.to_owned(), NOON_MS + ms)));
    for store in &cluster.replicas {
        assert_eq!(author_and_time(store, 1), None);
        assert_eq!(
            [2, 3, 4].map(|revision| author_and_time(store, revision)),
            signed
        );
    }
}

#[test]
fn authors_are_kept_across_the_blocks_of_a_snapshot() {
    let mut cluster = Cluster::new();
    cluster.start_history();
    cluster.send(&Write::internal(Command::Clock { unix_ms: NOON_MS }));
    let name = |revision: u64| format!("client{}", revision / 7 % 3);
    for revision in 1..=300 {
        let write = Write::new(SessionRef::None, 0, put("k", vec![7; 1_000]));
        cluster.send(&write.by(&name(revision)));
    }
    cluster.restart();
    for revision in 1..=300 {
        let signed = author_and_time(&cluster.replicas[1], revision);
        assert_eq!(signed, Some((name(revision), NOON_MS)));
    }
}

#[test]
fn only_the_cluster_states_the_time() {
    let mut cluster = Cluster::new();
    let mut write = Write::new(SessionRef::None, 0, Command::Clock { unix_ms: NOON_MS });
    write.principal.role = Role::Admin;
    assert_eq!(refused(cluster.send(&write)), ApplyRefusal::NotAuthorised);
}
