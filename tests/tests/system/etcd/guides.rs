//! Runs the commands of the guides for people who come from etcd, on machines with systemd.

use kvd_tests::{Typed, binaries, commands_of_chapter, commands_of_page};

use super::tools::build_with_go;
use crate::site::{Site, with_site};

const BEFORE: &str = "guides/migrate-from-etcd.md";
const ONE_NODE: &str = "guides/etcd-one-node.md";
const CLUSTER: &str = "guides/etcd-cluster.md";
const OPERATE: &str = "guides/etcd-operate.md";
const WAY_BACK: &str = "guides/etcd-way-back.md";

/// The backup that the guide restores.
const BACKUP: &str = "backup-2027-01-05-093000.db";

/// A service like that of Debian's package, behind a script that has the name of the program.
/// The disk of a site is too small for the log of etcd.
const INSTALL: &str = "
    mkdir lib; mount --bind lib /var/lib
    ln -s /site/bin/* /root/etcdctl /root/etcdutl /usr/local/bin
    printf '#!/bin/sh\nexec /root/etcd --data-dir /var/lib/etcd/default \"$@\"' >/usr/local/bin/etcd
    chmod +x /usr/local/bin/etcd
    echo 127.0.0.1 localhost >/etc/hosts
    echo etcd:x:900:900::/:/bin/false >>/etc/passwd; echo etcd:x:900: >>/etc/group
    install -d -o etcd -g etcd -m 700 /var/lib/etcd; mkdir /etc/default
    printf '%s\n' [Service] Type=notify User=etcd EnvironmentFile=/etc/default/etcd \
        'ExecStart=/usr/local/bin/etcd $DAEMON_ARGS' StandardOutput=append:/var/log/kvd.log \
        [Install] WantedBy=multi-user.target >/etc/systemd/system/etcd.service";

/// Each command runs in a new shell, and the guides set variables.
const KEEP_VARIABLES: &str = "set -a; touch vars; . ./vars; trap 'export -p >~/vars' EXIT";

struct Servers<'a> {
    site: &'a Site,
    /// The machines that the prompt `all$` stands for.
    names: &'a [&'a str],
}

impl Servers<'_> {
    /// Installs etcd on a machine. `n2` has the address 10.0.0.2.
    fn install(&self, name: &str, members: &[&str], state: &str) {
        let url = |name: &str, port: u16| format!("http://10.0.0.{}:{port}", &name[1..]);
        let entry = |name: &&str| format!("{name}={}", url(name, 2380));
        let list = members.iter().map(entry).collect::<Vec<_>>().join(",");
        let client = url(name, 2379);
        let peer = url(name, 2380);
        self.site.run(name, INSTALL).ok();
        // A guide that replaced the command of the unit would lose these flags.
        let settings = format!(
            "DAEMON_ARGS=--name {name} --election-timeout 2000\n\
             ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\nETCD_ADVERTISE_CLIENT_URLS={client}\n\
             ETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n\
             ETCD_INITIAL_CLUSTER={list}\nETCD_INITIAL_CLUSTER_STATE={state}\n\
             ETCD_INITIAL_CLUSTER_TOKEN=prod\n"
        );
        std::fs::write(self.site.file(name, "/etc/default/etcd"), settings)
            .expect("the test owns the machine");
    }

    /// Returns all output.
    fn type_in(&self, commands: Vec<Typed>) -> String {
        let mut printed = String::new();
        for Typed { at, line } in commands {
            let one = [at.as_str()];
            for name in if at == "all" { self.names } else { &one } {
                println!("{name}$ {line}");
                printed += &self
                    .site
                    .run(name, &format!("{KEEP_VARIABLES}; {line}"))
                    .ok();
            }
        }
        printed
    }

    fn follow(&self, page: &str, chapter: &str) -> String {
        self.type_in(commands_of_chapter(page, chapter))
    }

    /// Goes on after errors, as a pasted block does, and returns the first command that has failed.
    fn paste(&self, commands: Vec<Typed>) -> String {
        let mut failed = Vec::new();
        for Typed { at, line } in commands {
            let one = [at.as_str()];
            for name in if at == "all" { self.names } else { &one } {
                let script = format!("{KEEP_VARIABLES}; {line}");
                if self.site.run(name, &script).code != 0 {
                    failed.push(line.clone());
                }
            }
        }
        failed.into_iter().next().expect("a command fails")
    }

    fn revision(&self) -> u64 {
        let line = "etcdctl get color -w fields | grep '^.Revision' | cut -d: -f2";
        let printed = self.site.run("n1", line).ok();
        printed.trim().parse().expect("a number")
    }

    fn on_all(&self, line: &str) -> String {
        let at = "all".to_owned();
        let line = line.to_owned();
        self.type_in(vec![Typed { at, line }])
    }

    fn put(&self, value: &str) {
        let line = format!("etcdctl --command-timeout 60s put color {value}");
        self.site.run("n1", &line).ok();
    }

    /// Checks which program the service runs, and that it has the value.
    fn assert_served(&self, program: &str, value: &str) {
        let printed = self.on_all(
            "curl -sf localhost:2379/metrics >metrics; grep -q ^kvd_build metrics && echo kvd || echo etcd
            etcdctl --command-timeout 60s get color --print-value-only",
        );
        let expected = format!("{program}\n{value}\n").repeat(self.names.len());
        assert_eq!(printed, expected);
    }
}

/// Runs the test on a real etcd with these members, in which `color` is `red`.
fn with_etcd(names: &[&str], test: impl FnOnce(&Servers<'_>)) {
    let programs = ["etcd", "etcdctl", "etcdutl"].map(build_with_go);
    let programs = match Result::<Vec<_>, _>::from_iter(programs) {
        Ok(programs) => programs,
        Err(missing) => return test_tier::skip(&missing),
    };
    with_site(|site| {
        site.provide(binaries(), "bin");
        for program in &programs {
            site.distribute(program);
        }
        let servers = Servers { site, names };
        for name in names {
            servers.install(name, names, "new");
        }
        servers.on_all("systemctl daemon-reload; systemctl start --no-block etcd");
        servers.on_all("systemctl start etcd");
        servers.put("red");
        test(&servers);
    });
}

#[test]
fn single_etcd_moves_and_moves_back() {
    with_etcd(&["n1"], |servers| {
        let printed = servers.follow(BEFORE, "Try a copy of your data");
        assert!(printed.contains("etcd has 1 key."), "{printed}");
        let lines = commands_of_chapter(BEFORE, "Try your flags");
        let script = lines
            .into_iter()
            .map(|typed| typed.line)
            .collect::<Vec<_>>()
            .join("; ");
        let refusal = servers.site.run("n1", &script).expect_code(75).stderr;
        assert!(refusal.contains("/var/lib/etcd/default"), "{refusal}");
        for chapter in ["Save the data", "Switch under systemd", "Check the result"] {
            servers.follow(ONE_NODE, chapter);
        }
        servers.assert_served("kvd", "red");
        let printed = servers.follow(OPERATE, "Back up");
        assert!(printed.contains("etcd has 1 key."), "{printed}");
        servers.put("green");
        servers.follow(WAY_BACK, "One node");
        servers.follow(WAY_BACK, "Check the result");
        servers.assert_served("etcd", "green");
    });
}

/// etcd would replay an old log over the snapshot, and bring deleted users back.
#[test]
fn check_of_the_way_back_fails_beside_another_log_and_beside_kvd() {
    with_etcd(&["n1"], |servers| {
        let check = &commands_of_chapter(WAY_BACK, "Check the result")[0].line;
        let line = format!("DATA=/var/lib/etcd/default; {check}");
        let code = || servers.site.run("n1", &line).code;
        assert_eq!(code(), 0);
        servers.on_all(
            "systemctl stop etcd; mv /var/lib/etcd/default/member/wal /var/lib/etcd
            echo ETCD_WAL_DIR=/var/lib/etcd/wal >>/etc/default/etcd; systemctl start etcd",
        );
        servers.put("red");
        assert_eq!(code(), 1);
        servers.follow(ONE_NODE, "Switch under systemd");
        assert_eq!(code(), 1);
    });
}

#[test]
fn cluster_moves_changes_its_members_and_moves_back() {
    with_etcd(&["n1", "n2", "n3"], |servers| {
        // A member that was added later keeps this state in its settings.
        let as_added = "sed -i s/STATE=new/STATE=existing/ /etc/default/etcd";
        servers.site.run("n3", as_added).ok();
        servers.type_in(commands_of_page(CLUSTER));
        servers.assert_served("kvd", "red");
        for chapter in ["Look at a node", "Back up", "Replace a lost disk"] {
            servers.follow(OPERATE, chapter);
        }
        servers.put("lost");
        servers
            .site
            .run("n1", &format!("mv backup-*.db {BACKUP}"))
            .ok();
        servers.follow(OPERATE, "Restore a backup");
        servers.assert_served("kvd", "red");
        servers.install("n4", &["n1", "n2", "n3", "n4"], "existing");
        let switch =
            "cp -r /site/n1/home/etcd.service.d /etc/systemd/system; systemctl daemon-reload";
        servers
            .site
            .run("n1", "cp -r /etc/systemd/system/etcd.service.d .")
            .ok();
        servers.site.run("n4", switch).ok();
        let printed = servers.follow(OPERATE, "Add a member");
        assert!(printed.contains("started, n4"), "{printed}");
        servers.follow(OPERATE, "Remove a member");
        servers.put("green");
        // etcd would serve this outdated snapshot on n2, beside the new one on the others.
        let outdated = "cp before.db back.db";
        servers.site.run("n2", outdated).ok();
        let mut commands = commands_of_chapter(WAY_BACK, "A cluster");
        let swap = commands
            .iter()
            .position(|typed| typed.line.contains("systemctl stop"));
        commands.truncate(swap.expect("the guide stops the members"));
        commands.retain(|typed| !typed.line.starts_with("scp"));
        assert!(servers.paste(commands).starts_with("etcdutl"));
        assert_eq!(
            servers.site.run("n2", ". ./vars; test -f $WORK/ready").code,
            1
        );
        servers.follow(WAY_BACK, "A cluster");
        servers.follow(WAY_BACK, "Check the result");
        servers.assert_served("etcd", "green");
    });
}

#[test]
fn survivor_is_saved_and_goes_on_alone() {
    with_etcd(&["n1", "n2", "n3"], |servers| {
        servers.type_in(commands_of_page(CLUSTER));
        servers.site.destroy("n2");
        servers.site.destroy("n3");
        servers.follow(OPERATE, "Save the last survivor");
        // The guide must not join its line to the last one of the settings.
        let last_line = "truncate -s -1 /etc/default/etcd; grep TOKEN /etc/default/etcd";
        let token = servers.site.run("n1", last_line).ok();
        servers.follow(OPERATE, "Recover from a lost majority");
        servers
            .site
            .run("n1", &format!("grep -x {} /etc/default/etcd", token.trim()))
            .ok();
        let survivor = Servers {
            site: servers.site,
            names: &["n1"],
        };
        survivor.assert_served("kvd", "red");
        survivor.put("green");

        // A recovery and each restore raise the revision, so no fixed step would be enough.
        let alone = format!("cp before.db {BACKUP}; MEMBERS=n1=$PEER");
        survivor.on_all(&alone);
        for _ in 0..2 {
            let revision = survivor.revision();
            survivor.follow(OPERATE, "Restore a backup");
            survivor.assert_served("kvd", "red");
            assert!(survivor.revision() > revision);
            survivor.put("green");
        }

        let check = commands_of_chapter(WAY_BACK, "A cluster").remove(0);
        survivor.type_in(vec![check.clone()]);
        survivor
            .on_all("echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/default/etcd; systemctl restart etcd");
        survivor.put("green");
        assert!(survivor.paste(vec![check]).contains("force-new-cluster"));
    });
}

#[test]
fn restore_changes_nothing_with_a_bad_file_and_only_the_data_with_a_good_one() {
    with_etcd(&["n1", "n2", "n3"], |servers| {
        let mount = "mount --bind /var/lib/etcd/default /var/lib/etcd/default";
        servers.site.run("n2", mount).ok();
        // People keep certificates and backups there.
        servers.on_all("touch /var/lib/etcd/default/theirs");
        servers.type_in(commands_of_page(CLUSTER));
        servers.put("green");
        servers
            .site
            .run("n2", &format!("cp before.db {BACKUP}"))
            .ok();
        for spoil in [
            "true".to_owned(),
            format!("head -c 9000 before.db >{BACKUP}"),
        ] {
            servers.site.run("n1", &spoil).ok();
            servers.paste(commands_of_chapter(OPERATE, "Restore a backup"));
            servers.assert_served("kvd", "green");
        }
        servers
            .site
            .run("n2", &format!("cmp before.db {BACKUP}"))
            .ok();

        servers
            .site
            .run("n1", &format!("cp before.db {BACKUP}"))
            .ok();
        servers.follow(OPERATE, "Restore a backup");
        servers.assert_served("kvd", "red");
        servers.follow(OPERATE, "Back up");
        servers
            .site
            .run("n1", &format!("cmp before.db {BACKUP}"))
            .ok();

        servers.follow(OPERATE, "Replace a lost disk");
        servers.on_all("test -f $DATA/theirs");

        // A repeated exchange must not stop a member.
        let mut commands = commands_of_chapter(OPERATE, "Restore a backup");
        commands.retain(|typed| typed.line.contains("systemctl stop"));
        servers.paste(commands);
        servers.assert_served("kvd", "red");

        // This is how the guide gives the move up.
        servers.put("green");
        servers.on_all("rm /etc/systemd/system/etcd.service.d/kvd.conf; systemctl daemon-reload");
        servers.follow(CLUSTER, "Restore it on every member");
        servers.on_all("systemctl start --no-block etcd");
        servers.on_all("systemctl start etcd");
        servers.assert_served("etcd", "red");
    });
}
