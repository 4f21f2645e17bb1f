//! Uses the live page of a node in headless Chromium.

use kvd_tests::{Cluster, Load, NodeProcess};
use serde_json::json;
use test_tier::{need_programs, skip};

use crate::tab::{Tab, element};

/// Text that becomes an element if it is not treated as text.
const MARKUP: &str = "<img src=x onerror=\"document.title='broken'\">";

const PHONE_WIDTH: u32 = 400;

/// The elements that stick out of the window, and the texts that stick out of their drawing.
const OVERFLOWING: &str = "[...document.querySelectorAll('body *')].filter((it) => {
    const { left, right, width } = it.getBoundingClientRect();
    const frame = (it.ownerSVGElement ?? document.documentElement).getBoundingClientRect();
    return width && (left < frame.left - 1 || right > frame.right + 1);
}).map((it) => it.outerHTML.slice(0, 200))";

/// Chromium ends its requests whenever a network interface of the machine changes.
const FIRST_READS_FAIL: &str = "{ const [real, known] = [fetch, new Set()];
    fetch = async (link, options) => {
        if (known.has(link)) return real(link, options);
        known.add(link);
        throw new TypeError('the network has changed');
    }; }";

fn open(node: &NodeProcess) -> Tab {
    Tab::open(&format!("http://{}/", node.http), PHONE_WIDTH)
}

fn wait_for_state(tab: &mut Tab, state: &str) {
    tab.wait_until(&format!("document.title == 'test: {state}'"));
    assert_eq!(tab.value(OVERFLOWING), json!([]));
}

#[test]
fn dead_follower_is_not_shown_as_healthy() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    let dead = (leader + 1) % 3;
    cluster.nodes[dead].kill();
    let mut tab = open(&cluster.nodes[leader]);
    tab.wait_until("document.title.startsWith('test: ')");
    assert_ne!(tab.value("document.title"), "test: healthy");
    tab.wait_for_text("#state", "the next failure stops the cluster");
    tab.wait_for_text("#state", &format!("{}: ", cluster.nodes[dead].name));
    check_words(&mut tab);
}

/// A short pause leaves a crash its label, and a long address breaks no word beside it.
fn check_words(tab: &mut Tab) {
    let labels = tab.value(
        "(() => {
            const axis = axisOf(chart.view, 700);
            const mark = (trouble, from, to) =>
                ({ node: 'n1', trouble, from_us: axis.timeAt(from), to_us: axis.timeAt(to) });
            const marks = [mark('crash', 200, 230), mark('pause', 230, 231)];
            const lane = drawLane({ ...chart.view, marks }, axis, 'n1', 0);
            return lane.filter((it) => it.tagName == 'text').map((it) => it.textContent).join();
        })()",
    );
    assert_eq!(labels, "n1,crashed");
    let are_whole = tab.value(
        "(() => {
            const address = 'kvd-0.kvd-peers.production.svc.cluster.local:7400';
            showNodes({ ...chart.view, nodes: chart.view.nodes.map((it) => ({ ...it, address })) });
            return [...document.querySelectorAll('#members b')].every((it) => it.offsetHeight < 30);
        })()",
    );
    assert_eq!(are_whole, true);
}

#[test]
fn live_page_follows_a_failover_a_lost_majority_and_the_death_of_its_own_node() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let mut cluster = Cluster::start();
    let old = cluster.leader();
    let (own, other) = ((old + 1) % 3, (old + 2) % 3);
    let old_name = cluster.nodes[old].name.clone();
    let load = Load::writing(&cluster, 1, "live");
    load.wait_for_more(20);
    drop(load.finish());
    let mut tab = open(&cluster.nodes[own]);
    wait_for_state(&mut tab, "healthy");
    tab.wait_until("document.querySelectorAll('#chart .curve').length >= 2");
    tab.wait_until("document.querySelectorAll('#map .link:not(.lost)').length == 3");

    cluster.nodes[old].kill();
    wait_for_state(&mut tab, "degraded");
    tab.wait_for_text("#map .trouble:has(.disc)", &old_name);
    tab.wait_for_text("#chart", "no leader for");
    tab.wait_for_text("#answers", "no leader for");
    tab.wait_for_text("#events", &format!("lost the link to {old_name}"));
    // The red bar is wide enough to be seen, and ends where the new reign begins.
    tab.wait_until(
        "(() => {
            const last = (kind) => [...document.querySelectorAll(kind)].at(-1).getBBox();
            const [outage, reign] = [last('.outage'), last('.reign')];
            return outage.width >= 3 && Math.abs(outage.x + outage.width - reign.x) <= 3;
        })()",
    );
    assert_ne!(tab.value("document.title"), "test: healthy");

    cluster.nodes[other].kill();
    wait_for_state(&mut tab, "unavailable");
    tab.wait_for_text("#chart", "leader not known");
    tab.wait_for_text("#list-pager", "may be behind");

    cluster.nodes[old].start();
    cluster.nodes[other].start();
    wait_for_state(&mut tab, "healthy");
    cluster.nodes[own].pause();
    wait_for_state(&mut tab, "no answer");
    cluster.nodes[own].kill();
    tab.wait_for_text("#state", "cannot be reached");
    cluster.nodes[own].start();
    wait_for_state(&mut tab, "healthy");
}

#[test]
fn keys_are_listed_in_pages_with_their_history_and_stay_text() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let lines: String = (100..160).map(|it| format!("k/{it}\tv\n")).collect();
    cluster.kvctl_with(&["import", "-"], lines.as_bytes()).ok();
    let (key, long) = (format!("{MARKUP}/../{}", "w".repeat(200)), "w".repeat(900));
    for value in [MARKUP, &long, "last\u{202e}"] {
        cluster.kvctl(&["set", &key, value]).ok();
    }
    let mut tab = open(&cluster.nodes[0]);
    tab.wait_for_text("#list li", MARKUP);
    tab.value(FIRST_READS_FAIL);
    tab.click("#list button");
    tab.wait_for_text("#history li:nth-child(1)", "last\\u{202e}");
    tab.wait_for_text("#history li:nth-child(3)", MARKUP);
    tab.wait_for_text("#chosen", &key);
    assert_eq!(tab.value("document.images.length"), 0);
    assert_eq!(tab.value(OVERFLOWING), json!([]));

    cluster.kvctl(&["set", &key, "fresh"]).ok();
    tab.wait_for_text("#history li", "fresh");

    tab.click("#list-pager button:last-child");
    tab.wait_for_text("#list-pager", "11 keys");
    tab.wait_for_text("#list li", "k/149");
    tab.click("#list-pager button");
    tab.wait_for_text("#list-pager", "50 keys");

    tab.value(&format!("{}.value = 'k/159'", element("#prefix")));
    tab.click("#search button");
    tab.wait_for_text("#list-pager", "1 key at");
}

#[test]
fn keys_follow_the_login_and_the_rights() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let kvctl = |line| drop(cluster.kvctl_line(line).ok());
    let add = ["user", "add", "ada", "--password-stdin"];
    cluster.kvctl_with(&add, b"sesame").ok();
    kvctl("role add app");
    kvctl("role grant app app/ --prefix --read");
    kvctl("user grant ada app");
    kvctl("put app/1 red");
    kvctl("put other/hidden blue");
    let mut tab = open(&cluster.nodes[0]);
    tab.wait_for_text("#list", "other/hidden");
    assert_eq!(tab.value(&format!("{}.hidden", element("#account"))), true);

    let is_empty = "!document.querySelector('#list li, #history li')";
    kvctl("auth enable");
    tab.wait_for_text("#rights", "only after a login");
    tab.wait_until(is_empty);
    log_in(&mut tab, "wrong");
    tab.wait_for_text("#login-note", "wrong user name or password");
    assert_eq!(tab.value(OVERFLOWING), json!([]));
    log_in(&mut tab, "sesame");
    tab.wait_for_text("#rights", "ada may read the keys under app/.");
    tab.wait_for_text("#list-pager", "1 key at");
    tab.click("#list button");
    tab.wait_for_text("#history .author", "admin");

    kvctl("user revoke ada app");
    tab.wait_for_text("#rights", "may read no key");
    tab.wait_until(is_empty);
    kvctl("user grant ada app");
    tab.wait_for_text("#list", "app/1");
    kvctl("user password ada --remove");
    tab.wait_for_text("#login-note", "Logged out");
    tab.wait_until(is_empty);
}

fn log_in(tab: &mut Tab, password: &str) {
    tab.value(&format!("{}.value = 'ada'", element("#user")));
    tab.value(&format!("{}.value = '{password}'", element("#password")));
    tab.click("#login button");
}

#[test]
fn what_nodes_say_stays_text() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let mut tab = open(&cluster.nodes[0]);
    wait_for_state(&mut tab, "healthy");
    // From here on the name of the node is markup, wherever an answer has it.
    let markup = json!(json!(MARKUP).to_string().trim_matches('"'));
    tab.value(&format!(
        "{{ const real = fetch;
            fetch = async (...all) =>
                new Response((await (await real(...all)).text()).replaceAll('n1', {markup})); }}"
    ));
    for part in [
        "#state", "#members", "#map", "#chart", "#answers", "#events",
    ] {
        tab.wait_for_text(part, MARKUP);
    }
    assert_eq!(tab.value("document.images.length"), 0);
    assert_eq!(tab.value(OVERFLOWING), json!([]));
}

#[test]
fn what_is_not_known_is_drawn_neither_as_an_outage_nor_as_no_writes() {
    if let Err(missing) = need_programs(&["chromium"]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let mut tab = open(&cluster.nodes[0]);
    wait_for_state(&mut tab, "healthy");
    // One expression, so that no answer of the node comes in between.
    let drawn = tab.value(
        "(() => {
            const now_us = chart.view.now_us;
            const ago = (from, to) => ({ from_us: now_us - from * 1e6, to_us: now_us - to * 1e6 });
            changeChart({ minutes: 1, view: {
                ...chart.view,
                writes: [],
                unknown_writes: [{ node: 'n1', ...ago(60, 0) }],
                outages: [{ kind: 'bounded', is_over: true, length: 'at most 20 s', ...ago(50, 30) }],
                marks: [{ node: 'n1', trouble: 'silent', ...ago(13, 0) }],
            } });
            const text = $('chart').textContent;
            const left = (it) => document.querySelector(it).getBBox().x;
            return {
                red: document.querySelectorAll('#chart :is(.solid, .shade).trouble').length,
                zero: text.includes('no writes') || text.includes('0 now'),
                told: text.includes('not known: no records of n1'),
                early: left('#chart .mark.trouble ~ text.trouble')
                    < left('#chart .mark.trouble'),
            };
        })()",
    );
    let expected = json!({ "red": 0, "zero": false, "told": true, "early": false });
    assert_eq!(drawn, expected);
}
