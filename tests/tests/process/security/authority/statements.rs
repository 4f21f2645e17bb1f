//! Signed statements that must change nothing, and the limits of what the table keeps.

use kvd::client::{Client, Consistency};
use kvd_api::control::TrustChange;
use kvd_api::protocol::MemberAddress;
use kvd_api::rights::{
    JOIN_TOKENS_MAX, RightsChange, RightsRefusal, TRUST_CHANGE_BYTES_MAX, TRUST_CHANGES_MAX,
};
use kvd_tests::{Cluster, PATIENCE, client_options, eventually, open_runtime};
use raft_net::pki::Authority;

use super::trusted_by_nodes;

fn noted(authority: &Authority, signer: &Authority) -> RightsChange {
    RightsChange::NoteTrust(TrustChange {
        authority: authority.own_pem(),
        trusted: true,
        signature: signer.sign_trust(authority, true).expect("signed").into(),
    })
}

#[test]
fn only_statements_of_a_trusted_authority_count() {
    let cluster = Cluster::builder().nodes(1).build();
    let old = cluster.authority();
    super::replace_authority(&cluster);
    let own = cluster.authority();
    let [stranger, friend] =
        ["stranger", "friend"].map(|name| Authority::create(cluster.id, name, 9).unwrap());
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        let changes = vec![
            noted(&old, &old),
            noted(&stranger, &old),
            noted(&friend, &own),
        ];
        client.change_rights(changes).await.unwrap().unwrap();
        eventually("the last statement", || {
            trusted_by_nodes(&cluster)[0].contains(friend.ca_pem())
        });

        let node = &client.cluster_status().await.nodes[0];
        for (kept, signer) in [(&own, &friend), (&stranger, &stranger)] {
            let signature = signer.sign_trust_only().unwrap().into();
            let refused = client.trust_only(node, kept.own_pem(), signature).await;
            assert!(refused.unwrap_err().to_string().contains("not signed"));
        }
    });
    assert_eq!(
        trusted_by_nodes(&cluster),
        [own.own_pem() + friend.ca_pem()]
    );
}

#[test]
fn table_keeps_a_bounded_number_of_statements_and_tokens() {
    let cluster = Cluster::builder().nodes(1).build();
    let statement = |bytes: usize| {
        RightsChange::NoteTrust(TrustChange {
            authority: "x".repeat(bytes),
            trusted: true,
            signature: Vec::new().into(),
        })
    };
    let token = |id: usize| RightsChange::OpenJoinToken {
        member: MemberAddress {
            name: format!("m{id}"),
            id: id as u64,
            address: "127.0.0.1:1".to_owned(),
        },
        ttl_ms: 3_600_000,
    };
    open_runtime().block_on(async {
        let client = Client::new(client_options(&cluster, PATIENCE));
        let all = (0..=TRUST_CHANGES_MAX).map(statement);
        let all = all.chain((1..=JOIN_TOKENS_MAX).map(token)).collect();
        client.change_rights(all).await.unwrap().unwrap();
        let table = client.rights(Consistency::Linearizable).await.unwrap();
        assert_eq!(table.trust.len(), TRUST_CHANGES_MAX);
        assert_eq!(table.trust[0].0.authority, "x");
        for too_much in [
            statement(TRUST_CHANGE_BYTES_MAX + 1),
            token(JOIN_TOKENS_MAX + 1),
        ] {
            let refused = client.change_rights(vec![too_much]).await.unwrap();
            assert!(matches!(refused, Err(RightsRefusal::TooMany { .. })));
        }
    });
}
