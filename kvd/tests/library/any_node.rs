//! An embedded program manages its cluster and follows its leader from any node.

use kvd::client::MemberRequest;
use kvd::node::{Leader, Leaders};
use tokio::time::timeout;

use super::support::{Cluster, PATIENCE};

async fn wait_for(leaders: &mut Leaders, wanted: Leader) {
    let waiting = async { while leaders.next().await.unwrap() != wanted {} };
    timeout(PATIENCE, waiting).await.unwrap();
}

#[tokio::test]
async fn follower_reaches_the_leader_and_the_other_members() {
    let mut cluster = Cluster::start(3);
    for place in 0..3 {
        cluster.client(place).kv().put("k", "v").await.unwrap();
    }
    let old = cluster.leader(&cluster.client(0)).await;
    let (own, third) = ((old + 1) % 3, (old + 2) % 3);
    let name = |place| format!("n{}", place + 1);
    let client = cluster.client(own);

    let until = tokio::time::Instant::now() + PATIENCE;
    // The link between the followers may come last.
    while client.cluster_status().await.answers().count() < 3 {
        assert!(tokio::time::Instant::now() < until, "a member is not asked");
    }
    for node in &client.cluster_status().await.nodes {
        client.has_met(node, node.id.unwrap()).await.unwrap();
    }
    let removal = MemberRequest::Remove { name: name(third) };
    client.change_members(vec![removal], true).await.unwrap();
    assert_eq!(client.connect().await.unwrap().node, name(own));

    let [mut here, mut there] = [own, old].map(|it| cluster.nodes[it].as_ref().unwrap().leaders());
    client.transfer_leader(Some(name(own))).await.unwrap();
    wait_for(&mut here, Leader::ThisNode).await;
    wait_for(&mut there, Leader::Other(name(own))).await;

    cluster.kill(old);
    cluster.kill(third);
    assert_eq!(there.next().await, None);
    wait_for(&mut here, Leader::Unknown).await;
    assert_eq!(
        client.kv().get_local("k").await.unwrap().unwrap().value,
        "v"
    );
}
