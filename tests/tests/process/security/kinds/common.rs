//! The tests that run on every kind of cluster.

use super::company::in_days;
use super::site::{ALL_WAYS, NO_WAY, Site, assert_has};

pub(super) fn leaked_key_stays_out_by_the_guide(mut site: Site) {
    site.issue("app");
    assert_eq!(site.ways_in("app"), ALL_WAYS);
    site.ok("mkdir thief; cp app.* thief");
    site.restart();

    let guide = include_str!("../../../../../docs/guides/revoke.md");
    let steps: Vec<_> = guide
        .lines()
        .filter(|it| it.starts_with("kvctl "))
        .collect();
    let [revoke, "kvctl cert renew --file app.pem --new-key", allow] = steps[..] else {
        panic!("{steps:?}");
    };
    site.ok(revoke);
    assert_has(&site.fails(1, allow), "a new key");
    assert_eq!(site.ways_in("app"), NO_WAY);
    (site.row.renew)(&site, "app", "--new-key");
    site.ok(allow);
    assert_eq!(site.ways_in("app"), ALL_WAYS);

    site.ok("cp thief/* .");
    assert_eq!(site.ways_in("app"), NO_WAY);
    site.renew_later("app");
    assert_eq!(site.ways_in("app"), NO_WAY);
}

pub(super) fn revocation_that_knows_no_key_fails(site: Site) {
    site.issue("app");
    assert_has(&site.fails(1, "kvctl cert revoke ap"), "--file");
    site.fails(2, "kvctl cert revoke ap --file app.pem");
    site.ok("kvctl cert revoke ap --force");
    assert_eq!(site.ways_in("app"), ALL_WAYS);

    site.ok("kvctl cert revoke app --file app.pem; kvctl cert allow app");
    // The name may have got another key since.
    site.fails(1, "kvctl cert revoke app");
}

pub(super) fn expired_client_loses_its_connections(site: Site) {
    site.issue("app");
    site.assert_connections_end("app", |end| (site.row.sign_until)(&site, "app", end));
}

pub(super) fn renewed_client_is_served_from_a_mounted_file(site: Site) {
    site.issue("app");
    (site.row.sign_until)(&site, "app", in_days(9));
    let old = site.read("app.pem");
    let saved = format!("\u{feff}{}{}", site.read(site.row.ca), old).replace('\n', "\r\n  ");
    site.write(
        "app.pem",
        saved
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    );
    let get = format!("{} get k", site.kvctl_as("app"));
    site.ok(&get);
    (site.row.renew)(&site, "app", "--days 91");
    let listed = site.run("kvctl cert inspect app.pem -o json").json();
    let end = humantime::parse_rfc3339(
        listed["certificates"][0]["expires"]
            .as_str()
            .expect("a time"),
    );
    assert!(
        (in_days(90)..in_days(92)).contains(&end.expect("a time")),
        "{listed}"
    );
    for (mode, warnings) in [(400, 0), (440, 1), (644, 1)] {
        let notes = site
            .run(&format!("chmod {mode} app.key; {get}"))
            .expect_code(0)
            .stderr;
        assert_eq!(notes.matches("chmod").count(), warnings, "{notes}");
    }
}

pub(super) fn admins_are_listed_after_a_restart(mut site: Site) {
    (site.row.issue)(&site, "admin", "boss");
    site.ok(&format!("{} role add all", site.kvctl_as("boss")));
    site.restart();
    let listed = site.ok("kvctl auth admins");
    assert_has(&listed, "certificate\tboss\t");
    assert_has(&listed, &format!("authority\t{}\t", site.row.signer));
    assert_has(&site.ok("kvctl cert list"), "n1\tnode\t");
    site.ok("kvctl cert revoke boss --file boss.pem");
    assert!(!site.ok("kvctl auth admins").contains("boss"));
}

pub(super) fn restored_cluster_keeps_data_and_revocations(mut site: Site) {
    site.issue("gone");
    (site.row.issue)(&site, "admin", "job");
    site.ok("kvctl cert revoke gone --file gone.pem; chmod 444 job.key");
    site.ok(&format!("{} backup save saved", site.kvctl_as("job")));
    site.cluster.wipe(&[1]);
    (site.row.found)(&mut site, Some("saved"));
    site.restart();
    for (name, ways) in [("app", &ALL_WAYS[..]), ("gone", &NO_WAY)] {
        site.issue(name);
        assert_eq!(site.ways_in(name), ways);
    }
}
