//! Tests what `kvd install` and the scripts of the Debian package do to a machine.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use kvd_tests::{binaries, run_command, scratch_root};

use crate::site::{Site, with_site};

const POSTINST: &str = include_str!("../../../deploy/postinst");
const CONFIGURE: &str = "sh postinst configure";

fn prepare(site: &Site) {
    site.provide(binaries(), "bin");
    fs::write(site.file("n1", "/root/postinst"), POSTINST).expect("the test owns the machine");
    // Plain files stand in for the settings of the kernel.
    let stand_in = "mount -t tmpfs tmpfs /proc/sys; mkdir -p /proc/sys/net/core /etc/sysctl.d";
    site.run("n1", stand_in).ok();
}

/// All numbers have the same length, because a plain file keeps the end of a longer one.
fn check_buffers(site: &Site, install: &str) {
    for (before, tuned, after) in [
        ("1000000", "", "8388608"),
        ("9999999", "", "9999999"),
        ("9999999", "9999999", "9999999"),
        ("1000000", "9999999", "9999999"),
        ("4000000", "2000000", "4000000"),
    ] {
        let tuning = match tuned {
            "" => String::new(),
            _ => format!("net.core.rmem_max = {tuned}"),
        };
        let line = format!(
            "echo {tuning} >/etc/sysctl.d/99-tuning.conf; core=/proc/sys/net/core
             echo {before} >$core/rmem_max; echo 1000000 >$core/wmem_max
             {install} >/dev/null; echo $(cat $core/rmem_max $core/wmem_max)"
        );
        let found = site.run("n1", &line).ok();
        assert_eq!(found.trim(), format!("{after} 8388608"), "{line}");
    }
}

#[test]
fn kvd_install_raises_the_buffers_and_never_lowers_them() {
    with_site(|site| {
        prepare(site);
        check_buffers(site, "kvd install");
    });
}

#[test]
fn package_raises_the_buffers_and_never_lowers_them() {
    with_site(|site| {
        prepare(site);
        let settings = include_str!("../../../deploy/50-kvd.conf");
        fs::write(site.file("n1", "/usr/lib/sysctl.d/50-kvd.conf"), settings)
            .expect("the test owns the machine");
        check_buffers(site, CONFIGURE);
    });
}

#[test]
fn package_names_all_files_of_kvd_install_that_hide_it() {
    with_site(|site| {
        prepare(site);
        let installed = site.run("n1", "kvd install").ok();
        let refused = site.run("n1", CONFIGURE).expect_code(1).stderr;
        let remove = refused.lines().find(|line| line.starts_with("  rm "));
        let remove = remove.expect("a command");
        let files = installed.lines().filter_map(|line| line.strip_prefix("  "));
        assert_eq!(
            files.filter(|file| remove.contains(file)).count(),
            6,
            "{installed}"
        );
        site.run("n1", &format!("{remove}; {CONFIGURE}")).ok();
    });
}

#[test]
fn package_is_not_built_by_a_cargo_deb_that_makes_no_user() {
    let dir = tempfile::tempdir_in(scratch_root()).expect("a directory for a test");
    let cargo = dir.path().join("cargo");
    for (version, is_too_old) in [("3.7.0", true), ("3.8.0", false), ("3.10.1", false)] {
        let script = format!("#!/bin/sh\n[ $1 = deb ] && echo cargo-deb {version} || exit 9\n");
        fs::write(&cargo, script).expect("our directory");
        fs::set_permissions(&cargo, fs::Permissions::from_mode(0o700)).expect("our file");
        let mut build = Command::new("sh");
        build.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/build-deb"));
        build
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", dir.path().display()));
        let ran = run_command(build, b"").expect_code(if is_too_old { 1 } else { 9 });
        assert_eq!(ran.stderr.contains("3.8 is needed"), is_too_old);
    }
}
