//! Tests that `/openapi.json` has the paths, methods and parameters that a node takes. The system
//! tier compares it with the answers.

use std::collections::BTreeSet;

use kvd_tests::{Cluster, HttpAnswer, http_request};
use serde_json::{Map, Value};

/// A router cannot list its routes, so they are read from its source.
const ROUTER: &str = include_str!("../../../../kvd/src/node/http.rs");

/// The paths of the router, in the notation of OpenAPI.
fn routes() -> BTreeSet<String> {
    let calls = ROUTER.split(".route(").skip(1);
    let paths = calls.map(|call| call.split('"').nth(1).expect("a path in quotes"));
    paths.map(|path| path.replace("{*", "{")).collect()
}

fn entries(object: &Value) -> &Map<String, Value> {
    object.as_object().expect("an object")
}

/// The methods in `Allow`, without `HEAD`, which every `GET` implies.
fn allowed(answer: &HttpAnswer) -> BTreeSet<String> {
    let methods = answer.header("allow").expect("a 405").to_lowercase();
    let methods = methods.split(',').filter(|method| *method != "head");
    methods.map(str::to_owned).collect()
}

/// The names in `known here: prefix, rev=N`.
fn known_parameters(answer: &HttpAnswer) -> BTreeSet<String> {
    let text = answer.text();
    let (_, known) = text
        .trim_end()
        .split_once("known here: ")
        .unwrap_or_default();
    let names = known.split(", ").filter_map(|it| it.split('=').next());
    let names = names.filter(|name| !["", "none"].contains(name));
    names.map(str::to_owned).collect()
}

/// The query parameters of all operations on `/ROUTE/` and `/ROUTE/{key}`, which share their code.
fn described_parameters(document: &Value, path: &str) -> BTreeSet<String> {
    let route = path.trim_end_matches("{key}");
    let paths = entries(&document["paths"]).iter();
    let paths = paths.filter(|(other, _)| other.trim_end_matches("{key}") == route);
    let operations = paths.flat_map(|(_, item)| entries(item).values());
    let references = operations.filter_map(|it| it["parameters"].as_array());
    let parameters = references.flatten().map(|it| {
        let pointer = it["$ref"].as_str().expect("a reference");
        document.pointer(&pointer[1..]).expect(pointer)
    });
    let names = parameters.filter(|it| it["in"] == "query");
    names
        .map(|it| it["name"].as_str().expect("a name").to_owned())
        .collect()
}

#[test]
fn the_description_has_every_path_method_and_parameter() {
    let cluster = Cluster::builder().nodes(1).build();
    let ask = |method: &str, path: &str| {
        let path = path.replace("{key}", "a").replace("{id}", "1");
        http_request(cluster.nodes[0].http, method, &path, &[], b"").expect("an answer")
    };
    let document = ask("GET", "/openapi.json").json();
    let paths = entries(&document["paths"]);
    assert_eq!(paths.keys().cloned().collect::<BTreeSet<_>>(), routes());

    let mut known_count = 0;
    for (path, item) in paths {
        let methods: BTreeSet<String> = entries(item).keys().cloned().collect();
        assert_eq!(methods, allowed(&ask("PATCH", path)), "{path}");
        let described = described_parameters(&document, path);
        for method in methods {
            for query in ["?unknown", "?prefix&unknown"] {
                let answer = ask(&method.to_uppercase(), &format!("{path}{query}"));
                let known = known_parameters(&answer);
                assert!(known.is_subset(&described), "{method} {path}: {known:?}");
                known_count += known.len();
            }
        }
    }
    assert!(known_count > 0, "no refusal names the known parameters");
}
