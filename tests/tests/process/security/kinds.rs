//! Runs the same tests on each kind of cluster.

mod chains;
mod common;
mod company;
mod etcd_port;
mod own_ca;
mod secret;
mod site;

use std::path::PathBuf;
use std::time::SystemTime;

use kvd::config::Trust;
use raft_net::pki::{Authority, SharedSecret, Validity, read_certificate};
use raft_net::{Access, ClusterId, Identity};

use self::site::Site;

/// What differs between the kinds. A client has the files `NAME.pem` and `NAME.key`.
#[derive(Clone, Copy)]
struct Row {
    /// Makes the files of a new cluster, from a backup if one is named.
    found: fn(&mut Site, Option<&str>),
    /// The file with its CA, once a client exists.
    ca: &'static str,
    /// Makes a client with a role and a name.
    issue: fn(&Site, &str, &str),
    /// Renews a client as the guides say, with these flags.
    renew: fn(&Site, &str, &str),
    /// Signs a client's key anew with another end. The cluster is not told.
    sign_until: fn(&Site, &str, SystemTime),
    /// What `auth admins` names as the maker of administrators.
    signer: &'static str,
}

macro_rules! kinds {
    ($($kind:ident: $trust:pat => $row:expr,)*) => {
        /// A new kind of trust fails to compile until it has a row. `Nobody` has no clients.
        const _: fn(Option<Trust>) = |trust| match trust { $($trust => {})* Some(Trust::Hosts(_) | Trust::Anybody) => {} };
        $(kinds!(@tests $kind, $row,
            leaked_key_stays_out_by_the_guide,
            revocation_that_knows_no_key_fails,
            expired_client_loses_its_connections,
            renewed_client_is_served_from_a_mounted_file,
            admins_are_listed_after_a_restart,
            restored_cluster_keeps_data_and_revocations
        );)*
    };
    (@tests $kind:ident, $row:expr, $($test:ident),*) => {
        mod $kind {
            use super::*;
            $(#[test]
            fn $test() {
                common::$test(Site::start($row));
            })*
        }
    };
}

kinds! {
    with_bundles: None => BUNDLES,
    with_a_secret: Some(Trust::Secret(_)) => SECRET,
    with_an_own_ca: Some(Trust::Mounted(_)) => OWN_CA,
}

const BUNDLES: Row = Row {
    found: |site, backup| {
        for name in ["KVD_CLUSTER_SECRET_FILE", "KVD_NODE_ADVERTISE"] {
            site.set(name, "");
        }
        site.cluster.settings.remove("KVD_CLUSTER_MEMBERS");
        site.cluster
            .settings
            .retain(|name, _| !name.starts_with("KVCTL"));
        let make = backup.map_or("kvctl init prod".into(), |it| {
            format!("kvd restore {it} --member")
        });
        let address = site.cluster.address(1);
        site.ok(&format!("rm -rf prod; {make} n1={address} --dir prod --no-context; kvd join prod/n1.kvd --dir n1"));
        site.administer_as("prod/admin");
    },
    ca: "prod/ca.pem",
    issue: issue_with_kvctl,
    renew: renew_with_kvctl,
    sign_until: |site, name, end| {
        let authority =
            kvd::bootstrap::load_authority(&site.cluster.file("prod"), cluster_of(site, name));
        sign_with(&authority.expect("init has made it"), site, name, end);
    },
    signer: "ca.key",
};

const SECRET: Row = Row {
    found: |site, backup| {
        site.set("KVD_CLUSTER_FROM_BACKUP", backup.unwrap_or_default());
        site.write(
            "ca.pem",
            load_secret(site.cluster.file("secret"), ClusterId::NONE).ca_pem(),
        );
    },
    ca: "ca.pem",
    issue: issue_with_kvctl,
    renew: renew_with_kvctl,
    sign_until: |site, name, end| {
        let secret = load_secret(site.cluster.file("secret"), cluster_of(site, name));
        sign_with(secret.signer(), site, name, end);
    },
    signer: "cluster.secret_file",
};

const OWN_CA: Row = Row {
    found: |site, backup| {
        site.set("KVD_CLUSTER_FROM_BACKUP", backup.unwrap_or_default());
        site.set("KVD_CLUSTER_SECRET_FILE", "");
        site.set("KVD_CLUSTER_CERTS_DIR", ".");
        site.write("ca.crt", &site.root.pem);
        site.issuer.issue(site, "tls", Some("node"));
        site.ok("mv tls.pem tls.crt");
        site.issuer.issue(site, "ops", Some("admin/ops"));
        site.administer_as("ops");
    },
    ca: "ca.crt",
    issue: |site, role, name| {
        _ = site
            .issuer
            .issue(site, name, Some(&format!("{role}/{name}")))
    },
    renew: |site, name, flags| match flags {
        "--new-key" => site.issue(name),
        _ => (site.row.sign_until)(site, name, company::in_days(91)),
    },
    sign_until: |site, name, end| {
        _ = site
            .issuer
            .sign(site, name, Some(&format!("client/{name}")), end)
    },
    signer: "ca.crt",
};

fn issue_with_kvctl(site: &Site, role: &str, name: &str) {
    let flag = if role == "admin" { "--admin" } else { "" };
    site.ok(&format!(
        "rm -f {name}.pem {name}.key; kvctl cert issue {name} {flag}"
    ));
}

fn renew_with_kvctl(site: &Site, name: &str, flags: &str) {
    site.ok(&format!("kvctl cert renew --file {name}.pem {flags}"));
}

fn load_secret(file: PathBuf, cluster: ClusterId) -> SharedSecret {
    SharedSecret::load(&file, Access::Any, cluster).expect("a secret")
}

fn certificate_of(site: &Site, name: &str) -> raft_net::CertificateDer<'static> {
    read_certificate(&site.read(&format!("{name}.pem"))).expect("a certificate")
}

fn cluster_of(site: &Site, name: &str) -> ClusterId {
    Identity::from_certificate(&certificate_of(site, name))
        .expect("a client")
        .cluster()
}

fn sign_with(authority: &Authority, site: &Site, name: &str, not_after: SystemTime) {
    let validity = Validity {
        not_before: SystemTime::now(),
        not_after,
    };
    let renewed = authority.renew(&certificate_of(site, name), validity);
    site.write(&format!("{name}.pem"), renewed.expect("a renewal"));
}
