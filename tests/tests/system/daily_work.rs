//! Follows the guides for configuration and for service discovery, with systemd and nginx.

use std::fs;
use std::process::Command;
use std::time::Instant;

use kvd_tests::{
    binaries, code_blocks, commands_of_chapter, commands_of_opening, eventually, run_command,
};
use test_tier::{need_programs, skip};

use crate::install::install_cluster;
use crate::site::{Site, with_site};

const CONFIGURATION: &str = "guides/config-files.md";
const DISCOVERY: &str = "guides/discovery.md";

/// Writes the files of a guide. Each one has its path in a comment.
fn write_files(site: &Site, name: &str, guide: &str) {
    for language in ["yaml", "sh", "ini", "cron"] {
        for text in code_blocks(guide, language) {
            let path = text
                .lines()
                .find_map(|line| line.strip_prefix("# "))
                .expect("a path");
            let home = if path.starts_with('/') { "" } else { "/root/" };
            let file = site.file(name, &format!("{home}{path}"));
            fs::create_dir_all(file.parent().expect("a directory")).expect("root may");
            fs::write(&file, &text).expect("root may");
        }
    }
}

fn follow(site: &Site, chapter: &str) {
    for typed in commands_of_chapter(CONFIGURATION, chapter) {
        site.type_in(&typed);
    }
}

/// Stands in for Debian's package.
fn install_nginx(site: &Site, name: &str) {
    let mut copy = Command::new("sh");
    copy.args(["-c", r#"cp "$(command -v nginx)" "$0""#])
        .arg(site.file(name, "/usr/local/bin"));
    run_command(copy, b"").ok();
    let set_up = r"mkdir -p /etc/nginx/conf.d /var/lib/nginx /var/log/nginx
        echo nobody:x:65534:65534::/:/bin/false >>/etc/passwd; echo nogroup:x:65534: >>/etc/group
        echo 'pid /run/nginx.pid; events {} http { include conf.d/*.conf; }' >/etc/nginx/nginx.conf
        printf '[Service]\nType=forking\nExecStart=nginx\nExecReload=nginx -s reload\n' >/etc/systemd/system/nginx.service";
    site.run(name, set_up).ok();
}

#[test]
fn push_reloads_nginx_and_a_bad_one_is_taken_back() {
    if let Err(missing) = need_programs(&["nginx", "jq", "git", "curl"]) {
        return skip(&missing);
    }
    with_site(|site| {
        install_cluster(site, binaries());
        for name in ["admin", "n1"] {
            write_files(site, name, CONFIGURATION);
        }
        install_nginx(site, "n1");
        let git =
            "git config --global user.name test; git config --global user.email test@localhost";
        site.run(
            "admin",
            &format!("{git}; git init -q; git add config; git commit -qm first"),
        )
        .ok();
        for typed in commands_of_opening(CONFIGURATION) {
            site.type_in(&typed);
        }
        follow(site, "Render a file and reload");
        let wait_for_redirection = |target: &str| {
            let ask = "curl -s -w '%{redirect_url}' -o /dev/null 127.0.0.1:8080/sale";
            eventually(target, || site.run("n1", ask).text().ends_with(target));
        };
        wait_for_redirection("/offers/winter");
        let push = "git commit -qam next; kvctl apply config --prefix shop/ --expand --prune";
        site.run(
            "admin",
            &format!("sed -i s/winter/wrong/ config/web.yaml; {push}"),
        )
        .ok();
        wait_for_redirection("/offers/wrong");
        site.run(
            "admin",
            &format!("kvctl set shop/web/moved/long /{}", "x".repeat(5_000)),
        )
        .ok();
        eventually("the refusal of nginx", || {
            site.run("n1", "grep -q xxx /etc/nginx/shop.new").code == 0
        });
        site.run("n1", "systemctl restart nginx").ok();
        follow(site, "Take a push back");
        wait_for_redirection("/offers/winter");
    });
}

#[test]
fn service_is_listed_while_it_runs_and_a_cron_line_runs_on_one_host() {
    with_site(|site| {
        install_cluster(site, binaries());
        let programs = r"cd /usr/local/bin; printf '#!/bin/sh\nexec sleep 1d\n' >web-server
            printf '#!/bin/sh\necho ran\n' >send-report; chmod +x web-server send-report";
        for name in ["n1", "n2"] {
            write_files(site, name, DISCOVERY);
            site.run(name, &format!("hostname {name}; {programs}")).ok();
        }
        for typed in commands_of_opening(DISCOVERY) {
            site.type_in(&typed);
        }
        let listed = || {
            site.run("admin", "kvctl ls services/web/")
                .text()
                .lines()
                .count()
        };
        eventually("both services", || listed() == 2);
        let began = Instant::now();
        site.run("n1", "systemctl stop web").ok();
        assert_eq!(listed(), 1);
        println!("unlisted {:.2?} after the stop", began.elapsed());
        let began = Instant::now();
        site.run("n2", "systemctl kill --signal KILL web; systemctl stop web")
            .ok();
        eventually("the end of the lease", || listed() == 0);
        println!("unlisted {:.2?} after the kill", began.elapsed());

        let cron = r#"sh -c "$(sed -n 's/^[^#].* root //p' /etc/cron.d/report)""#;
        for _ in 0..3 {
            assert_eq!(
                ["n1", "n2"].map(|name| site.run(name, cron).ok()),
                ["ran\n", ""]
            );
            // This ends the period.
            site.run("admin", "kvctl del report/ --prefix").ok();
        }
    });
}
