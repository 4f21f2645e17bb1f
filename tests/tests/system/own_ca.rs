//! Nodes run on certificates that OpenSSL makes as the guide says.

use kvd_tests::{Load, SelfStarted, commands_of_chapter, dump_with};
use test_tier::need_programs;

use crate::namespaces::with_namespaces;

const ISSUE: &str = "Issue or renew with OpenSSL";

fn follow(cluster: &SelfStarted, chapter: &str) {
    for typed in commands_of_chapter("guides/own-ca.md", chapter) {
        cluster.run(1, &typed.line).ok();
    }
}

#[test]
fn certificates_on_a_read_only_mount_are_renewed_without_a_failed_write() {
    with_namespaces(
        || need_programs(&["openssl"]),
        || {
            let mut cluster = SelfStarted::with_secret();
            cluster.settings.remove("KVD_CLUSTER_SECRET_FILE");
            cluster
                .settings
                .insert("KVD_CLUSTER_CERTS_DIR", "mounted".into());
            cluster.settings.insert("KVD_CLUSTER_NAME", "prod".into());
            follow(&cluster, "Make a CA with OpenSSL");
            follow(&cluster, ISSUE);
            cluster
                .run(
                    1,
                    "mkdir mounted; mount --bind -o ro certs mounted; ! touch mounted/x",
                )
                .ok();
            cluster.start(&[1, 2, 3]);
            cluster.wait_whole();
            let options = cluster.options(["root.crt", "ops.crt", "ops.key"]);
            let load = Load::with_options(options.clone(), 3, "k");
            load.wait_for_each(10);

            follow(&cluster, ISSUE);
            cluster
                .nodes
                .values()
                .for_each(|it| it.wait_for_note("certificates reloaded"));
            let serial = cluster
                .run(1, "openssl x509 -in certs/tls.crt -noout -serial")
                .ok()
                .to_lowercase();
            let kvctl = format!(
                "kvctl -e {} --ca root.crt --cert ops.crt --key ops.key",
                cluster.address(1)
            );
            let listed = cluster.run(1, &format!("{kvctl} cert list -o json")).ok();
            assert_eq!(listed.matches(serial[12..].trim()).count(), 3, "{listed}");
            cluster.wipe(&[2]);
            cluster.start(&[2]);
            cluster.wait_whole();
            load.wait_for_each(10);
            let outcomes = load.finish();
            assert_eq!(outcomes.failures(), [""; 0]);
            outcomes.check(&dump_with(options));

            cluster.run(1, "kvctl cert revoke ops --yes").ok();
            cluster.run(1, &format!("{kvctl} get k")).expect_code(6);

            // A certificate of another cluster would let the clients of that one in.
            for typed in commands_of_chapter("guides/own-ca.md", ISSUE) {
                cluster.run(1, &typed.line.replace("//prod", "//test")).ok();
            }
            cluster.nodes[&1].wait_for_note("needs the URI name kvd://prod/node");
            cluster.nodes.clear();
            assert!(
                cluster
                    .run(1, "kvd run --cluster-name test")
                    .stderr
                    .contains("kvd://prod/node")
            );
            cluster.run(1, "umount mounted").ok();
        },
    );
}
