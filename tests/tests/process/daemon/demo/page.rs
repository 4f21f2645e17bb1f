//! The live page of a demo, whose links can be cut one by one.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use kvd_tests::{PATIENCE, http_request, wait_for};
use serde_json::Value;

use super::{Running, command, home};

#[test]
fn cut_of_one_link_is_told_and_stays_in_the_lanes() {
    let home = home();
    let mut command = command(&home, &[]);
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut running = Running(child.expect("kvd starts"));
    let mut input = running.0.stdin.take().expect("piped");
    let output = BufReader::new(running.0.stdout.take().expect("piped"));
    let mut lines = output.lines().map_while(Result::ok);
    let n3 = lines.find(|line| line.contains("n3  quic")).expect("n3");
    let http = n3
        .split_whitespace()
        .skip_while(|word| *word != "http")
        .nth(1);
    let http = http.expect("an address");
    let page_with = |what: &str, passes: &dyn Fn(&Value) -> bool| {
        wait_for(what, PATIENCE, || {
            let answer = http_request(http.parse().expect(http), "GET", "/page.json", &[], b"");
            Some(answer.ok()?.json()).filter(passes)
        })
    };
    let has_end = |data: &Value, is_over: bool| {
        let mut marks = data["marks"].as_array().into_iter().flatten();
        marks.any(|it| it["node"] == "n3" && (it["to_us"] != data["now_us"]) == is_over)
    };

    writeln!(input, "transfer n1").expect("the demo reads");
    page_with("all links", &|data| {
        data["nodes"][2]["round_trips_us"]["n1"].is_number()
    });
    writeln!(input, "disconnect n1 n3").expect("the demo reads");
    page_with("the lost link", &|data| {
        let is_told = |text: &Value| text.to_string().contains("n1 and n3 have no link");
        is_told(&data["present"]) && is_told(&data["headline"]) && has_end(data, false)
    });
    writeln!(input, "heal").expect("the demo reads");
    page_with("the end of the mark", &|data| {
        has_end(data, true) && !data["present"].to_string().contains("no link")
    });
}
