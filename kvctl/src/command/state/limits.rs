//! Finds the limits in which the members differ.

use std::collections::BTreeMap;

use kvd_api::settings::NodeSettings;
use kvd_client::text::size::format_bytes;

/// One warning for each limit that differs between these nodes.
pub(super) fn differences(settings: &BTreeMap<String, NodeSettings>) -> Vec<String> {
    let mut nodes: BTreeMap<&str, BTreeMap<u64, Vec<&str>>> = BTreeMap::new();
    for (name, settings) in settings {
        for (key, value) in settings.limits() {
            nodes
                .entry(key)
                .or_default()
                .entry(value)
                .or_default()
                .push(name);
        }
    }
    let differing = nodes.iter().filter(|(_, values)| values.len() > 1);
    differing
        .map(|(key, values)| warning(key, values))
        .collect()
}

fn warning(key: &str, nodes: &BTreeMap<u64, Vec<&str>>) -> String {
    let group = |(value, names): (&u64, &Vec<&str>)| {
        let value = if key.ends_with("_bytes") {
            format_bytes(*value)
        } else {
            value.to_string()
        };
        format!("{value} on {}", names.join(", "))
    };
    let groups: Vec<String> = nodes.iter().map(group).collect();
    format!(
        "limits.{key} differs ({}), so another leader may refuse writes that this one takes",
        groups.join(" and ")
    )
}
