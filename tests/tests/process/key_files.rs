//! No command destroys a private key, or a link to a file.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;

use kvd::durable_file;
use kvd_tests::Cluster;
use raft_net::pem_blocks;
use raft_net::pki::Authority;

fn read(file: &Path) -> String {
    fs::read_to_string(file).expect("a text")
}

/// Puts a key before its certificate into `both`, and makes their two files links to that.
fn combine(certificate: &Path, key: &Path, both: &Path) {
    let text = read(key) + &read(certificate);
    durable_file::create(both, text.as_bytes(), 0o600).expect("a new file");
    for file in [certificate, key] {
        let link = file.with_extension("link");
        symlink(both, &link).expect("a new link");
        fs::rename(link, file).expect("the test owns the directory");
    }
}

#[test]
fn renewal_keeps_keys_and_links() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue app").ok();
    let owners = [
        cluster.home().join("app"),
        cluster.secrets().join("admin"),
        cluster.nodes[0].dir.join("tls/node"),
    ];
    let before = owners.each_ref().map(|owner| {
        let [certificate, key, both] = ["pem", "key", "both"].map(|it| owner.with_extension(it));
        combine(&certificate, &key, &both);
        pem_blocks(&read(&both))
    });

    cluster.kvctl_line("cert renew --file app.pem").ok();
    cluster.kvctl_line("cert renew").ok();
    for (owner, before) in owners.iter().zip(before) {
        let both = owner.with_extension("both");
        let after = pem_blocks(&read(&both));
        assert!(owner.with_extension("pem").is_symlink(), "{owner:?}");
        assert_eq!((after.len(), &after[0]), (2, &before[0]), "{owner:?}");
        assert_ne!(after[1], before[1], "{owner:?}");
        let mode = both.metadata().expect("it was read").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{owner:?}");
    }
    cluster.nodes[0].stop();
    cluster.start_all();
    cluster
        .kvctl_line("--cert app.both --key app.both set k v")
        .ok();
}

#[test]
fn replacing_the_authority_keeps_every_key() {
    let cluster = Cluster::builder().nodes(1).build();
    let old = cluster.secret("ca.key");
    let other = Authority::create(cluster.authority().cluster(), "other", 9).expect("made");
    let both = old.clone() + other.key_pem();
    fs::write(cluster.secrets().join("ca.key"), both).expect("the test owns the file");
    cluster.kvctl_line("cert renew --authority").ok();
    cluster.kvctl_line("cert retire").ok();
    assert!(cluster.secret("ca.key").contains(other.key_pem()));
    assert_eq!(cluster.secret("ca.key.retired"), old);
}

#[test]
fn output_overwrites_no_key_and_no_link() {
    let cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("cert issue app").ok();
    let key = read(&cluster.home().join("app.key"));
    cluster.kvctl(&["set", "--", "a-key", &key]).ok();
    for line in ["snapshot save app.key --force", "timeline --svg app.key"] {
        let ran = cluster.kvctl_line(line);
        assert!(
            ran.code != 0 && ran.stderr.contains("private key"),
            "{ran:?}"
        );
        assert_eq!(read(&cluster.home().join("app.key")), key);
    }
    // A key among the values of a backup does not count.
    cluster.kvctl_line("snapshot save first").ok();
    let link = cluster.home().join("latest");
    symlink("first", &link).expect("a new link");
    cluster.kvctl_line("snapshot save latest --force").ok();
    assert!(link.is_symlink());
}
