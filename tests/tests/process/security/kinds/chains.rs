//! Chains that Go and OpenSSL refuse, at every listener and in `kvd config check`.

use std::time::{Duration, SystemTime};

use kvd_tests::eventually;
use rcgen::{BasicConstraints, CustomExtension, IsCa, KeyUsagePurpose};

use super::company::{Ca, in_days};
use super::site::{ALL_WAYS, NO_WAY, Site, assert_has};
use super::{OWN_CA, SECRET};

fn expired(name: &str, above: Option<&Ca>) -> Ca {
    Ca::new(
        name,
        above,
        SystemTime::now() - Duration::from_secs(30 * 86_400),
    )
}

/// A CA with `pathlen:0`.
fn flat(above: Option<&Ca>) -> Ca {
    Ca::changed("flat", above, in_days(99), |own| {
        own.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    })
}

fn without_cert_sign(root: &Ca) -> Ca {
    Ca::changed("unsigning", Some(root), in_days(99), |own| {
        own.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    })
}

/// CAs that do not count in a file beside `root`, each with its name.
fn unfit(root: &Ca) -> [(&'static str, Ca); 5] {
    let early = Ca::changed("early", None, in_days(99), |own| {
        own.not_before = in_days(9).into()
    });
    let critical = Ca::changed("critical", None, in_days(99), |own| {
        let mut unknown = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
        unknown.set_criticality(true);
        own.custom_extensions.push(unknown);
    });
    let bare = Ca::changed("bare", None, in_days(99), |own| {
        own.is_ca = IsCa::NoCa;
        // keyCertSign. The library writes this extension only beside others.
        let usage = CustomExtension::from_oid_content(&[2, 5, 29, 15], vec![3, 2, 2, 4]);
        own.custom_extensions.push(usage);
    });
    [
        ("ended", expired("ended", None)),
        ("early", early),
        ("middle", expired("middle", Some(root))),
        ("critical", critical),
        ("bare", bare),
    ]
}

/// Lets clients trust these CAs whatever their faults are, so that only the node can refuse them.
fn trust_in_clients<'a>(site: &mut Site, all: impl IntoIterator<Item = &'a Ca>) {
    let plain: String = all.into_iter().map(Ca::plain_pem).collect();
    site.write("lenient.crt", site.root.pem.clone() + &plain);
    site.row.ca = "lenient.crt";
}

/// Tries seven chains. The node reads their CAs from `file`, and a valid client has these ways in.
fn assert_strict(mut site: Site, file: &str, owner: Option<&str>, ways: &[&str]) {
    let (unfit, flat) = (unfit(&site.root), flat(None));
    let trusted: String = unfit.iter().map(|(_, ca)| ca.pem.as_str()).collect();
    site.write(file, [site.root.pem.as_str(), &flat.pem, &trusted].concat());
    let mut signers = Vec::from(unfit);
    signers.push(("deep", Ca::new("deep", Some(&flat), in_days(99))));
    signers.push(("unsigning", without_cert_sign(&site.root)));
    site.restart();
    site.ok("kvctl set k v");
    trust_in_clients(&mut site, signers.iter().map(|(_, ca)| ca).chain([&flat]));

    for valid in [&site.issuer, &flat] {
        valid.issue(&site, "valid", owner);
        assert_eq!(site.ways_in("valid"), ways);
    }
    let admitted: Vec<_> = signers
        .iter()
        .map(|(name, signer)| {
            signer.issue(&site, name, owner);
            (name, site.ways_in(name))
        })
        .filter(|(_, ways)| !ways.is_empty())
        .collect();
    assert_eq!(admitted, []);
}

#[test]
fn own_ca_file_admits_no_chain_that_etcd_refuses() {
    assert_strict(
        Site::not_started(OWN_CA),
        "ca.crt",
        Some("admin/made"),
        &ALL_WAYS,
    );
}

#[test]
fn etcd_client_ca_admits_no_chain_that_etcd_refuses() {
    let mut site = Site::not_started(OWN_CA);
    site.set("KVD_ETCD_CLIENT_CA", "clients");
    assert_strict(site, "clients", None, &["etcd"]);
}

/// `openssl req -x509 -CA` makes a CA by default, and only the path length keeps it from signing.
#[test]
fn web_certificate_below_path_length_0_makes_no_administrator() {
    let mut site = Site::not_started(OWN_CA);
    let flat = flat(Some(&site.root));
    let web = Ca::new("web", Some(&flat), in_days(99));
    site.write("ca.crt", &flat.pem);
    flat.issue(&site, "tls", Some("node"));
    flat.issue(&site, "ops", Some("admin/ops"));
    site.ok("mv tls.pem tls.crt");
    site.restart();

    trust_in_clients(&mut site, [&flat, &web]);
    web.issue(&site, "made", Some("admin/made"));
    site.fails(6, &format!("{} user add thief", site.kvctl_as("made")));
    site.ok(&format!("{} user add ann", site.kvctl_as("ops")));
}

#[test]
fn client_refuses_a_node_below_path_length_0() {
    let mut site = Site::not_started(OWN_CA);
    let flat = flat(None);
    let web = Ca::new("web", Some(&flat), in_days(99));
    site.write("ca.crt", site.root.pem.clone() + &web.pem);
    web.issue(&site, "tls", Some("node"));
    site.ok("mv tls.pem tls.crt");
    site.restart();
    site.write("strict.crt", site.root.pem.clone() + &flat.pem);
    let told = site.fails(3, "kvctl --ca strict.crt set k v");
    assert_has(&told, "not trusted");
}

#[test]
fn expired_ca_counts_only_in_the_own_file_and_while_no_other_is_in_force() {
    let mut site = Site::not_started(OWN_CA);
    site.root = expired("root", None);
    site.issuer = Ca::new("issuer", Some(&site.root), in_days(99));
    (site.row.found)(&mut site, None);
    site.write("clients", &site.root.pem);
    site.set("KVD_ETCD_CLIENT_CA", "clients");
    // It is valid, but signs nothing.
    let single = Ca::changed("single", None, in_days(99), |own| {
        own.is_ca = IsCa::ExplicitNoCa
    });
    site.write("ca.crt", site.root.pem.clone() + &single.pem);
    site.restart();
    site.ok("kvctl set k v");
    site.issue("app");
    assert_eq!(site.ways_in("app"), ALL_WAYS);
    site.issuer.issue(&site, "foreign", None);
    assert_eq!(site.ways_in("foreign"), NO_WAY);
    let [start, end] = [60, 30].map(|seconds| SystemTime::now() - Duration::from_secs(seconds));
    site.issue("ended");
    site.issuer
        .sign_for(&site, "ended", Some("client/ended"), [start, end]);
    assert_eq!(site.ways_in("ended"), NO_WAY);

    let next = Ca::new("next", None, in_days(99));
    site.write("ca.crt", site.root.pem.clone() + &next.pem);
    next.issue(&site, "ops", Some("admin/ops"));
    site.restart();
    assert_eq!(site.ways_in("ops"), ALL_WAYS);
    assert_eq!(site.ways_in("app"), NO_WAY);
}

#[test]
fn open_connections_end_when_their_ca_expires() {
    let site = Site::start(OWN_CA);
    site.assert_connections_end("boss", |end| {
        let short = Ca::new("short", None, end);
        site.write("ca.crt", site.root.pem.clone() + &short.pem);
        short.issue(&site, "boss", Some("admin/boss"));
        eventually("the node to load it", || {
            SystemTime::now() > end || site.ways_in("boss") == ALL_WAYS
        });
    });
}

#[test]
fn health_warns_before_a_ca_of_the_etcd_port_expires() {
    let site = Site::start_with(SECRET, |site| {
        site.write("clients", Ca::new("soon", None, in_days(9)).pem);
        site.set("KVD_ETCD_CLIENT_CA", "clients");
    });
    eventually("the warning", || {
        site.health_says("\"soon\" in etcd.client_ca expires")
    });
}

#[test]
fn config_check_names_each_ca_that_does_not_count() {
    let mut site = Site::not_started(OWN_CA);
    site.write("clients", &site.root.pem);
    site.set("KVD_ETCD_CLIENT_CA", "clients");
    let check = |code| site.fails(code, "kvd config check");
    assert!(!check(0).contains("the CA"));
    for file in ["ca.crt", "clients"] {
        for (name, ca) in unfit(&site.root) {
            site.write(file, site.root.pem.clone() + &ca.pem);
            assert_has(&check(0), &format!("{file}: the CA \"CN={name}\""));
        }
        site.write(file, &site.root.pem);
    }

    // The node's own chain.
    let (flat, ended) = (flat(None), expired("ended", None));
    let deep = Ca::new("deep", Some(&flat), in_days(99));
    for (root, issuer, fault) in [
        (
            &flat,
            &deep,
            Some("\"CN=flat\" does not count: its path length"),
        ),
        (
            &site.root,
            &without_cert_sign(&site.root),
            Some("\"CN=unsigning\" does not count"),
        ),
        (&ended, &ended, None),
    ] {
        site.write("ca.crt", &root.pem);
        issuer.issue(&site, "tls", Some("node"));
        site.ok("mv tls.pem tls.crt");
        if let Some(fault) = fault {
            assert_has(&check(78), fault);
            assert_has(&site.fails(78, "exec kvd run"), fault);
        } else {
            assert!(!check(0).contains("the CA"));
        }
    }
}
