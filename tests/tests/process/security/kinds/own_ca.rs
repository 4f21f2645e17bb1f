//! Certificates as the CA of a company makes them.

use kvd_tests::eventually;
use rcgen::ExtendedKeyUsagePurpose::ServerAuth;
use rcgen::IsCa;

use super::OWN_CA;
use super::company::{Ca, in_days};
use super::site::{ALL_WAYS, NO_WAY, Site, assert_has};

#[test]
fn hint_names_the_client_that_the_nodes_see() {
    let site = Site::start(OWN_CA);
    site.issue("pay");
    let hint = site.fails(2, "cp pay.pem leaked.crt; kvctl cert revoke leaked.crt");
    site.ok(hint[hint.find("kvctl cert").unwrap()..]
        .split(';')
        .next()
        .unwrap());
    assert_eq!(site.ways_in("pay"), NO_WAY);
    assert_has(&site.ok("kvctl cert inspect pay.pem"), "pay\tclient\t");
    site.fails(
        1,
        "cp pay.pem pay.example.com.pem; kvctl cert revoke pay.example.com",
    );
    for line in [
        "issue app --ca-key ops.key",
        "renew --file pay.pem --new-key",
        "retire",
    ] {
        assert_has(&site.fails(2, &format!("kvctl cert {line}")), "your own CA");
    }
}

#[test]
fn keys_in_files_are_revoked_although_their_serial_numbers_repeat() {
    let site = Site::start(OWN_CA);
    for name in ["web", "job"] {
        site.issuer.next_serial.set(0x7000);
        site.issue(name);
        site.ok(&format!(
            "kvctl cert revoke {name} || [ $? = 1 ]; kvctl cert allow {name}"
        ));
        site.renew_later(name);
        assert_eq!(site.ways_in(name), NO_WAY);
    }
}

#[test]
fn every_key_in_a_file_is_revoked() {
    let site = Site::start(OWN_CA);
    for _ in 0..2 {
        site.issue("app");
        site.ok("cat app.pem >>both");
    }
    site.ok("kvctl cert revoke app --file both; kvctl cert allow app");
    site.renew_later("app");
    assert_eq!(site.ways_in("app"), NO_WAY);
}

#[test]
fn key_that_the_ca_may_have_replaced_does_not_count_as_known() {
    let site = Site::start(OWN_CA);
    site.issue("app");
    site.ok("kvctl cert allow app --file app.pem");
    assert_eq!(site.ways_in("app"), ALL_WAYS);
    for _ in 0..2 {
        site.fails(1, "kvctl cert revoke app");
    }
}

#[test]
fn certificate_that_may_be_the_leaked_one_is_not_allowed() {
    let site = Site::start(OWN_CA);
    site.issuer.issue(&site, "leaked", Some("client/app"));
    site.ok("kvctl cert revoke app --force");
    site.fails(1, "kvctl cert allow app --file leaked.pem");
    assert_eq!(site.ways_in("leaked"), NO_WAY);

    site.issuer.issue(&site, "old", None);
    site.issuer.sign_for(
        &site,
        "old",
        Some("client/app"),
        [std::time::UNIX_EPOCH, in_days(9)],
    );
    site.ok("kvctl cert revoke app --file leaked.pem");
    site.fails(1, "kvctl cert allow app --file old.pem");
}

#[test]
fn name_is_not_taken_for_a_serial_number() {
    let site = Site::start(OWN_CA);
    site.issuer.next_serial.set(0xdb);
    site.issue("app");
    site.fails(1, "kvctl cert revoke db");
    assert_eq!(site.ways_in("app"), ALL_WAYS);
    site.fails(2, "kvctl cert revoke db");
    site.ok("kvctl cert revoke 00db");
    assert_eq!(site.ways_in("app"), NO_WAY);
}

#[test]
fn certificate_ends_with_its_intermediate() {
    let site = Site::start(OWN_CA);
    site.assert_connections_end("boss", |end| {
        Ca::new("short", Some(&site.root), end).issue(&site, "boss", Some("admin/boss"));
    });
    assert!(!site.ok("kvctl auth admins").contains("boss"));

    let end = in_days(20);
    Ca::new("short", Some(&site.root), end).issue(&site, "tls", Some("node"));
    let end = humantime::format_rfc3339_seconds(end);
    assert_has(
        &site.ok("mv tls.pem tls.crt; kvctl cert inspect tls.crt"),
        &format!("node\t{end}"),
    );
    eventually("the node to report its end", || {
        site.ok("kvctl cert list")
            .contains(&format!("n1\tnode\t{end}"))
    });
}

#[test]
fn key_is_never_printed() {
    let site = Site::not_started(OWN_CA);
    let key = site.read("tls.key");
    let part = &key.lines().nth(2).unwrap()[..12];
    let numbers = format!("{:?}", part.as_bytes()).replace(['[', ']'], "");
    site.write("flat", key.replace('\n', " "));
    site.write("escaped", key.replace('\n', "\\n"));
    for (line, cause) in [
        ("kvctl get k --key flat", "newlines"),
        ("kvctl cert inspect escaped", "newlines"),
        ("kvctl init x n1=h:1 --no-context --ca-key flat", "newlines"),
        ("kvd run --etcd-cert tls.crt --etcd-key escaped", "newlines"),
        ("KVCTL_KEY=$(cat tls.key) kvctl get k", "name of its file"),
        ("kvctl get k --key \"$(cat tls.key)\"", "error"),
        (
            "KVD_ETCD_KEY=$(cat tls.key) kvd run --etcd-cert tls.crt",
            "name of a file",
        ),
        (
            "kvctl get k --key $(base64 -w0 tls.key)",
            "name of its file",
        ),
        ("cp flat tls.key; kvd run", "newlines"),
    ] {
        let told = site.run(&format!("{line} 2>&1")).text();
        assert!(
            !told.contains(part) && !told.contains(&numbers),
            "{line}: {told}"
        );
        assert_has(&told, cause);
    }
}

#[test]
fn trusted_certificate_that_is_no_ca_for_clients_signs_for_none() {
    let signers = [
        Ca::changed("denies", None, in_days(9), |own| {
            own.is_ca = IsCa::ExplicitNoCa
        }),
        Ca::changed("silent", None, in_days(9), |own| own.is_ca = IsCa::NoCa),
        Ca::changed("servers", None, in_days(9), |own| {
            own.extended_key_usages = vec![ServerAuth]
        }),
    ];
    let mut site = Site::start_with(OWN_CA, |site| {
        let others = signers
            .iter()
            .map(|signer| &*signer.pem)
            .collect::<String>();
        let all = site.root.pem.clone() + &others;
        site.write("ca.crt", all);
        site.set("KVD_ETCD_CLIENT_CA", "ca.crt");
    });
    for signer in &signers {
        for owner in [Some("admin/made"), None] {
            signer.issue(&site, "made", owner);
            assert_eq!(site.ways_in("made"), NO_WAY);
        }
    }

    // A node with such a certificate does not start.
    signers[0].issue(&site, "tls", Some("node"));
    site.cluster.nodes.clear();
    let told = site.fails(78, "mv tls.pem tls.crt; exec kvd run");
    assert_has(&told, "does not verify");
}

/// Such certificates have no id of a cluster, only its name.
#[test]
fn context_of_a_namesake_with_another_ca_is_not_that_of_the_local_node() {
    let [site, namesake] = [(); 2].map(|()| Site::start(OWN_CA));
    let kvctl = "env -u KVCTL_ENDPOINTS -u KVCTL_CA -u KVCTL_CERT -u KVCTL_KEY kvctl";
    namesake.write("both.crt", site.read("ca.crt") + &namesake.read("ca.crt"));
    for (name, owner, ca, code) in [
        ("own", &site, "ca.crt", 0),
        ("other", &namesake, "ca.crt", 2),
        ("both", &namesake, "both.crt", 2),
    ] {
        let [ca, cert, key] = [ca, "ops.pem", "ops.key"].map(|file| owner.cluster.file(file));
        let address = owner.cluster.address(1);
        site.run(&format!(
            "export KVCTL_CONFIG={name}.toml
             {kvctl} context add {name} -e {address} --ca {ca:?} --cert {cert:?} --key {key:?}
             {kvctl} get k"
        ))
        .expect_code(code);
    }
}
