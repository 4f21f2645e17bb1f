//! An operator's year: runs every command of the guides for operators, and a recovery and a
//! restore, on machines with systemd, while clients read and write.

use std::path::PathBuf;
use std::time::Duration;

use kvd::client::ClientOptions;
use kvd_tests::{
    Load, Typed, binaries, build_tool, commands_of_chapter, commands_of_opening, commands_of_page,
    dump_with, eventually, run_build, scratch_root,
};
use raft_net::Credentials;
use test_tier::{long, need_programs, need_root, skip};

use crate::namespaces::is_inside;
use crate::released::{Release, with_0_1_4};
use crate::site::{Site, with_site};

/// The guides of which every command is run.
const GUIDES: [&str; 11] = [
    "backup",
    "certificates",
    "configure",
    "maintenance",
    "members",
    "out-of-space",
    "replace-ca",
    "revoke",
    "servers",
    "upgrade",
    "users",
];
/// Answers that each client gets after each command.
const SETTLED: u64 = 10;

fn guide(name: &str) -> String {
    format!("guides/{name}.md")
}

/// Builds the Debian package, outside the test's network.
fn package() -> PathBuf {
    let file = scratch_root().join("kvd_test.deb");
    if !is_inside() {
        let mut build = build_tool("sh");
        build.args([
            "deploy/build-deb",
            "--fast",
            "--compress-type=gzip",
            "--compress-system",
        ]);
        build.env("KVD_PROGRAMS", binaries().kvd.with_file_name(""));
        run_build(build.env("KVD_PACKAGE", &file));
    }
    file
}

struct Operator<'a> {
    site: &'a Site,
    load: Option<Load>,
    typed: Vec<Typed>,
}

impl Operator<'_> {
    /// Runs the commands with which a guide begins.
    fn follow(&mut self, name: &str) {
        self.type_in(commands_of_opening(&guide(name)), str::to_owned);
    }

    fn follow_chapter(&mut self, name: &str, chapter: &str) {
        self.type_in(commands_of_chapter(&guide(name), chapter), str::to_owned);
    }

    /// Runs commands of a page, each in the form that `adapt` gives it.
    fn type_in(&mut self, commands: Vec<Typed>, adapt: impl Fn(&str) -> String) {
        for typed in commands {
            let (at, line) = (typed.at.clone(), adapt(&typed.line));
            self.site.type_in(&Typed { at, line });
            self.typed.push(typed);
            if let Some(load) = &self.load {
                load.use_credentials(&self.credentials());
                load.wait_for_each(SETTLED);
            }
        }
    }

    fn credentials(&self) -> Credentials {
        let dir = self.site.file("admin", "/root/prod");
        let [ca, cert, key] = ["ca.pem", "admin.pem", "admin.key"].map(|name| dir.join(name));
        Credentials::load_files(&ca, &cert, &key).expect("the administrator's files fit together")
    }

    fn options(&self) -> ClientOptions {
        ClientOptions {
            endpoints: (1..=3)
                .map(|number| format!("10.0.0.{number}:7400"))
                .collect(),
            credentials: Some(self.credentials()),
            timeout: Duration::from_secs(20),
            ..ClientOptions::default()
        }
    }

    /// Installs the package, then overwrites its programs and unit file with an older release.
    fn install_released(&mut self, old: &Release) {
        self.follow_chapter("servers", "Install");
        let files = "doc/kvd/changelog.gz doc/kvd/docs/guides/lost-majority.md \
                     man/man1/kvctl-node-reload.1.gz man/man8/kvd.8.gz bash-completion/completions/kvctl \
                     zsh/vendor-completions/_kvd fish/vendor_completions.d/kvctl.fish ../lib/sysctl.d/50-kvd.conf";
        self.site
            .run("n1", &format!("id kvd; cd /usr/share; ls {files}"))
            .ok();
        assert_eq!(self.site.property("n1", "ActiveState"), "inactive");
        self.site.provide(&old.programs, "released");
        let unit = format!("{}:deploy/kvd.service", old.commit);
        let unit = run_build(build_tool("git").args(["show", &unit]));
        for name in ["admin", "n1", "n2", "n3"] {
            std::fs::write(
                self.site.file(name, "/usr/lib/systemd/system/kvd.service"),
                &unit,
            )
            .expect("the test owns the machine");
            self.site
                .run(
                    name,
                    "cp /site/released/* /usr/bin; systemctl daemon-reload",
                )
                .ok();
        }
    }

    fn routine(&mut self, month: u32) {
        self.site.run("admin", "rm -f prod.kvdbackup").ok();
        for name in ["backup", "certificates", "maintenance"] {
            self.follow(name);
        }
        if month.is_multiple_of(3) {
            // The renewed file of `app` has not connected yet.
            let forced = |line: &str| line.replace("cert retire", "cert retire --force");
            self.type_in(commands_of_opening(&guide("replace-ca")), forced);
            self.compare_fingerprints();
        }
        if month % 3 == 2 {
            self.follow("upgrade");
        }
        assert_eq!(self.read_as_app(1), 0);
    }

    /// The command of the page prints the fingerprint that the nodes report.
    fn compare_fingerprints(&mut self) {
        let listed = self.site.run("admin", "kvctl cert list -o json").ok();
        for typed in commands_of_chapter(&guide("replace-ca"), "See what the nodes trust") {
            let printed = self.site.run(&typed.at, &typed.line).ok();
            assert!(listed.contains(&printed[..64]), "{printed}{listed}");
            self.typed.push(typed);
        }
    }

    /// The exit code of a read of the client `app` from one node.
    fn read_as_app(&self, node: u8) -> i32 {
        let line = format!(
            "kvctl -e 10.0.0.{node}:7400 --cert app.pem --key app.key get app/color --consistency local"
        );
        self.site.run("admin", &line).code
    }

    /// Fills the disk of the leader with an old backup, and writes until its log needs more.
    fn fill_disk(&self) {
        let run = |name, line| self.site.run(name, line);
        run("admin", "kvctl leader transfer n1 --timeout 60s").ok();
        eventually("n1 to have no space", || {
            run(
                "n1",
                "cd /var/lib/kvd-backups; cat /dev/zero >>old || touch -d 'last month' old",
            )
            .ok();
            run(
                "admin",
                "head -c 1000000 /dev/zero | kvctl set large --timeout 60s",
            )
            .ok();
            run("admin", "kvctl health")
                .text()
                .contains("n1: no space left")
        });
    }

    /// Ends the load, and recovers from the loss of two of three machines.
    fn lose_majority(&mut self) {
        let load = self.load.take().expect("it has run all year");
        let gap = load.longest_gap();
        let outcomes = load.finish();
        assert_eq!(outcomes.failures(), Vec::<String>::new());
        println!(
            "{} writes and reads, none failed; longest wait {gap:.1?}",
            outcomes.written.len()
        );
        // After this read n1 has every write, so none may be missing after the recovery.
        self.site.run("n1", "kvctl get color --timeout 60s").ok();
        self.site.destroy("n2");
        self.site.destroy("n4");
        self.site.run("admin", "kvctl health").expect_code(1);
        // The further steps add servers, and this site has only one more.
        let mut steps = commands_of_opening(&guide("lost-majority"));
        let serving = steps
            .iter()
            .position(|it| it.line.starts_with("kvctl health"));
        steps.truncate(serving.expect("the page waits for the node") + 1);
        self.type_in(steps, |line| {
            line.replace("recover apply", "recover apply --confirm prod")
        });
        outcomes.check(&dump_with(self.options()));
        self.site
            .run("admin", "kvctl set color green --timeout 60s")
            .ok();
    }
}

#[test]
fn no_request_fails_until_the_majority_is_lost() {
    if let Err(missing) = need_root().and_then(|()| need_programs(&["dpkg", "cargo-deb"])) {
        return skip(&missing);
    }
    with_0_1_4(live_a_year);
}

fn live_a_year(old: &Release) {
    let package = package();
    with_site(|site| {
        site.distribute(&package);
        let mut operator = Operator {
            site,
            load: None,
            typed: Vec::new(),
        };
        operator.install_released(old);
        operator.follow_chapter("servers", "Build a cluster");
        site.run("admin", "kvctl set color red").ok();
        operator.load = Some(Load::with_options(operator.options(), 2, "year"));
        operator.follow("upgrade");
        operator.type_in(commands_of_page(&guide("configure")), str::to_owned);
        operator.follow("users");
        operator.follow_chapter("members", "Addresses");
        for month in 0..if long() { 12 } else { 1 } {
            operator.routine(month);
        }
        operator.follow("revoke");
        site.destroy("n3");
        operator.follow("members");
        assert_eq!([1, 2, 4].map(|node| operator.read_as_app(node)), [6; 3]);
        operator.fill_disk();
        operator.follow_chapter("out-of-space", "A disk is full");
        operator.lose_majority();
        operator.follow_chapter("restore", "Rehearse a restore");
        site.run("admin", "grep -x color.red restored.tsv").ok();
        site.run(
            "n1",
            "dpkg --purge kvd; ls /var/lib/kvd/identity /etc/kvd/tls/node.key",
        )
        .ok();
        assert_eq!(site.property("n1", "ActiveState"), "inactive");

        let mut others = GUIDES.map(|name| commands_of_page(&guide(name))).concat();
        others.retain(|typed| !operator.typed.contains(typed));
        // `deployments.rs` runs these.
        for chapter in ["With Helm", "With Compose"] {
            let elsewhere = commands_of_chapter(&guide("upgrade"), chapter);
            others.retain(|typed| !elsewhere.contains(typed));
        }
        assert_eq!(others, [], "commands of the guides that were not run");
    });
}
