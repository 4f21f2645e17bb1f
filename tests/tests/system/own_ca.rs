//! Nodes run on certificates that OpenSSL makes as the guide says.

use kvd_tests::{Load, Ran, SelfStarted, commands_of_chapter, dump_with};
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

            let mounted = kvctl.replace("ops.key", "mounted/ops.key");
            let told = cluster.run(
                1,
                &format!("install -m 644 ops.key certs; {mounted} set k v"),
            );
            assert!(!told.expect_code(0).stderr.contains("chmod"));
            cluster
                .run(1, "grep -h 'replace the member' n?.log | grep n2")
                .ok();

            cluster.run(1, "kvctl cert revoke ops --file ops.crt").ok();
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

fn with_openssl(test: impl FnOnce(&dyn Fn(&str) -> Ran)) {
    if let Err(missing) = need_programs(&["openssl"]) {
        return test_tier::skip(&missing);
    }
    let place = SelfStarted::with_secret();
    let new = "new() { name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 \
        -noenc -keyout $name.key -out $name.crt \"$@\" 2>/dev/null; }";
    let init = "init() { rm -rf prod; kvctl init prod n1=h:1 --dir prod --no-context \"$@\"; }";
    test(&|line| {
        place.run(
            1,
            &format!("unset KVD_CLUSTER_SECRET_FILE; {new}; {init}; {line}"),
        )
    });
}

#[test]
fn init_signs_in_any_name_and_finds_the_right_root() {
    with_openssl(|run| {
        run("new root -subj /CN=root; new twin -subj /CN=root").ok();
        for name in [
            "/DC=com/DC=example/CN=Issuing",
            "/OU=a/OU=b/CN=c",
            "/O=a+CN=b",
        ] {
            run(&format!(
                "new issuer -subj {name} -CA root.crt -CAkey root.key"
            ))
            .ok();
            for roots in ["root.crt", "twin.crt root.crt"] {
                run(&format!(
                    "cat {roots} issuer.crt >all; init --ca all --ca-key issuer.key"
                ))
                .ok();
                run("openssl verify -CAfile root.crt -untrusted issuer.crt prod/admin.pem").ok();
            }
        }
    });
}

#[test]
fn refusal_of_what_openssl_takes_says_what_to_do() {
    with_openssl(|run| {
        run("new ca -subj /CN=ca -addext 'nameConstraints=excluded;URI:other'").ok();
        run("new app -subj /CN=app -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:false -addext subjectAltName=URI:kvd://prod/client/app").ok();
        for (key, advice) in [
            ("pkey -in app.key -outform der", "constraint on URIs"),
            ("ec -in app.key -aes128 -passout pass:secret", "encrypted"),
            (
                "pkcs8 -topk8 -in app.key -passout pass:secret -outform der",
                "encrypted",
            ),
            (
                "pkcs12 -export -in app.crt -inkey app.key -passout pass:",
                "PKCS#12",
            ),
            ("ecparam -genkey -name secp521r1", "keys must be"),
        ] {
            let told = run(&format!(
                "openssl {key} -out key; kvctl -e h:1 --ca ca.crt --cert app.crt --key key get k"
            ));
            assert!(told.stderr.contains(advice), "{told:?}");
        }
    });
}
