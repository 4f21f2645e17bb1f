//! No command destroys a private key, a backup, or a link to a file, or shows them to other users.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use kvd_client::durable_file;
use kvd_tests::{Cluster, free_port};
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
    for line in ["backup save app.key --force", "timeline --svg app.key"] {
        let ran = cluster.kvctl_line(line);
        assert!(
            ran.code != 0 && ran.stderr.contains("private key"),
            "{ran:?}"
        );
        assert_eq!(read(&cluster.home().join("app.key")), key);
    }
    // A key among the values of a backup does not count.
    cluster.kvctl_line("backup save first").ok();
    let link = cluster.home().join("latest");
    symlink("first", &link).expect("a new link");
    cluster.kvctl_line("backup save latest --force").ok();
    assert!(link.is_symlink());
}

/// All files in and below a directory.
fn files_in(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a directory of the test");
    let paths = entries.map(|entry| entry.expect("it can be listed").path());
    let files = paths.flat_map(|path| {
        if path.is_dir() {
            files_in(&path)
        } else {
            vec![path]
        }
    });
    files.collect()
}

#[test]
fn drawing_replaces_a_drawing_but_no_file_of_kvd() {
    let mut cluster = Cluster::builder().nodes(1).build();
    cluster.kvctl_line("backup save backup").ok();
    cluster.kvctl_line("cert issue app").ok();
    cluster.nodes[0].stop();
    let data = cluster.nodes[0].data_dir().to_owned();
    let draw = |option: &str, file: &Path| {
        let (data, file) = (data.to_string_lossy(), file.to_string_lossy());
        cluster.kvctl(&[
            "timeline",
            "--timeout",
            "100ms",
            "--data-dir",
            &data,
            option,
            &file,
        ])
    };
    let mut files = files_in(data.parent().expect("the directory of the node"));
    files.retain(|file| file.metadata().is_ok_and(|it| it.is_file() && it.len() > 0));
    files.extend(["backup", "app.pem"].map(|name| cluster.home().join(name)));
    let options = ["--svg", "--html", "--mermaid"];
    for (file, option) in files.iter().rev().zip(options.into_iter().cycle()) {
        let before = fs::read(file).expect("it exists");
        let ran = draw(option, file);
        assert!(
            ran.code != 0 && ran.stderr.contains("never overwrit"),
            "{file:?}: {ran:?}"
        );
        assert!(fs::read(file).expect("it exists") == before, "{file:?}");
    }
    let drawing = cluster.home().join("drawing");
    for option in options {
        draw(option, &drawing).expect_code(0);
    }
    assert!(read(&drawing).starts_with("sequenceDiagram"));
}

#[test]
fn redirected_secrets_are_private() {
    let cluster = Cluster::builder().nodes(1).build();
    let out = cluster.home().join("out");
    let address = || format!("127.0.0.1:{}", free_port());
    cluster.kvctl_line("cert issue own").ok();
    let context = format!(
        "context add own -e {} --ca {} --cert own.pem --key own.key",
        address(),
        cluster.secrets().join("ca.pem").display()
    );
    cluster.kvctl_line(&context).ok();
    let add = format!("member add b={} --bundle b.kvd", address());
    cluster.kvctl_line(&add).ok();
    let mut wrong = Vec::new();
    for (line, is_secret) in [
        ("cert issue app --stdout".to_owned(), true),
        ("backup save --stdout".to_owned(), true),
        ("backup save --stdout --format etcd".to_owned(), true),
        ("context export own -".to_owned(), true),
        ("member token b.kvd".to_owned(), true),
        ("member token b.kvd -ojson".to_owned(), true),
        (format!("member add c={} --token", address()), true),
        (format!("member replace c d={} --token", address()), true),
        ("cert issue web".to_owned(), false),
        ("member list".to_owned(), false),
    ] {
        let file = fs::File::create(&out).expect("the test owns the directory");
        let for_all = fs::Permissions::from_mode(0o644);
        file.set_permissions(for_all).expect("its own file");
        let mut command = cluster.kvctl_command(&line.split(' ').collect::<Vec<_>>());
        command.stdin(Stdio::null()).stdout(file);
        let ran = command.output().expect("kvctl starts");
        let written = out.metadata().expect("it was made");
        assert!(ran.status.success() && written.len() > 0, "{line}: {ran:?}");
        let mode = written.permissions().mode() & 0o777;
        if mode != if is_secret { 0o600 } else { 0o644 } {
            wrong.push(format!("{line}: {mode:o}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
