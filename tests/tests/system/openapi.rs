//! Lets `schemathesis` compare the answers of a node with `/openapi.json`.

use std::process::Command;

use kvd_tests::{Cluster, eventually, target_dir};
use test_tier::{long, need_programs, skip};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/openapi.py");

#[test]
fn no_answer_contradicts_the_description() {
    let packages = target_dir().join("tools/python");
    let tool = packages.join("bin/schemathesis");
    if let Err(missing) = need_programs(&["python3", &tool.to_string_lossy()]) {
        return skip(&missing);
    }
    let cluster = Cluster::builder().nodes(1).build();
    let node = &cluster.nodes[0];
    eventually("the node to keep its history", || {
        node.get("/lease").is_some_and(|answer| answer.code == 200)
    });
    let seed = std::env::var("KVD_OPENAPI_SEED").unwrap_or_else(|_| "1".to_owned());
    let phases_and_examples = if long() {
        ["examples,coverage,fuzzing,stateful", "200"]
    } else {
        ["examples,fuzzing,stateful", "5"]
    };
    let kvctl = cluster.kvctl_command(&[]);
    let context = kvctl.get_envs().filter_map(|(name, it)| Some((name, it?)));
    let output = Command::new("python3")
        .env("KVCTL", kvctl.get_program())
        .envs(context)
        .args([SCRIPT, &format!("http://{}", node.http), &seed])
        .args(phases_and_examples)
        .env("PYTHONPATH", packages)
        .env("no_proxy", "*")
        .current_dir(cluster.home())
        .output()
        .expect("python3 is installed");
    println!("{}", String::from_utf8_lossy(&output.stdout));
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "seed {seed}: {errors}");
}
