//! `kvctl auth admins`: lists everybody who may do everything.

use kvd_api::control::Callers;
use kvd_api::health::TrustedAuthority;
use kvd_api::rights::{ROOT, RightsTable};
use kvd_client::client::{Client, ClusterStatus};
use raft_net::pki::SharedSecret;

use super::known::{Known, answering, time};
use super::table::Editor;
use super::{Shown, named};
use crate::command::Answer;
use crate::command::table::table as columns;
use crate::command::trust::certificate_of;
use crate::document::rights::{Administrator, Administrators};
use crate::output::record;

pub(super) async fn list(editor: &Editor<'_>) -> Answer {
    let status = editor.client.cluster_status().await;
    let known = Known::ask(&editor.table, editor.client, &status).await;
    let mut administrators = of_cluster(&editor.table, &known);
    administrators.push(signer(editor.client, &status).await);
    for (node, callers) in &known.nodes {
        let own = callers.iter().flat_map(of_node);
        administrators.extend(own.map(|it| Administrator {
            node: Some(node.clone()),
            ..it
        }));
    }
    let row = |it: &Administrator| {
        let (serial, node) = (
            it.serial.as_deref().unwrap_or("-"),
            it.node.as_deref().unwrap_or("all"),
        );
        [it.kind, &it.name, serial, node, &it.about].map(str::to_owned)
    };
    let rows: Vec<_> = administrators.iter().map(row).collect();
    let shown: Vec<_> = rows
        .iter()
        .map(|row| row.iter().map(|it| named(it)).collect())
        .collect();
    let complete = known.note_gaps(&editor.printer);
    let shown = Shown {
        human: columns(&["KIND", "NAME", "SERIAL", "NODES", "WHO"], &shown),
        plain: rows
            .iter()
            .flat_map(|row| record(row.iter().map(String::as_bytes)))
            .collect(),
        facts: Administrators {
            complete,
            administrators,
        },
        list: Some("administrators"),
    };
    if complete {
        Answer::done(shown)
    } else {
        Answer::no(shown)
    }
}

fn of_cluster(table: &RightsTable, known: &Known) -> Vec<Administrator> {
    let has_root = |name: &str| {
        table.counts_root()
            && table
                .users
                .get(name)
                .is_some_and(|it| it.roles.contains(ROOT))
    };
    let certificates = known
        .valid()
        .filter(|it| it.is_admin || has_root(&it.name))
        .map(|it| {
            let until = it
                .expires_ms
                .map(|ms| format!(", until {}", humantime::format_rfc3339_seconds(time(ms))));
            let about = format!("whoever has its key{}", until.unwrap_or_default());
            Administrator {
                serial: Some(it.serial.clone()),
                ..entry("certificate", &it.name, &about)
            }
        });
    let users = table
        .users
        .iter()
        .filter(|(name, _)| has_root(name) && !table.denied.contains_key(*name));
    let users = users.map(|(name, user)| {
        if table.is_enabled && user.password.is_some() {
            entry(
                "user",
                name,
                "the role root: its password, and each certificate with this name",
            )
        } else {
            entry(
                "user",
                name,
                "the role root: each certificate with this name",
            )
        }
    });
    certificates.chain(users).collect()
}

/// What can make further administrators. The certificates of the nodes tell the kind of the cluster.
async fn signer(client: &Client, status: &ClusterStatus) -> Administrator {
    let about = "anyone with this file; certificates that were signed offline may not be listed";
    let is_secret =
        |it: &TrustedAuthority| it.name == SharedSecret::authority_name(&it.fingerprint);
    for node in answering(status) {
        if let Some(cluster) = certificate_of(client, node)
            .await
            .iter()
            .find_map(|it| it.cluster_name())
        {
            let about = format!(
                "each certificate with kvd://{cluster}/admin/NAME; ask your CA for the full list"
            );
            return entry("authority", "ca.crt", &about);
        }
        if client
            .authorities(node)
            .await
            .iter()
            .flatten()
            .any(is_secret)
        {
            return entry("authority", "cluster.secret_file", about);
        }
    }
    entry("authority", "ca.key", about)
}

fn of_node(callers: &Callers) -> impl Iterator<Item = Administrator> {
    let doors = [
        (
            "socket",
            &callers.socket,
            "root, and the user of the service",
        ),
        (
            "authority",
            &callers.client_ca,
            "etcd.client_ca: each certificate named root; with `kvd etcd` and auth off, each one",
        ),
        (
            "anonymous",
            &callers.anonymous_admin,
            "etcd.anonymous_admin: every local user; with `kvd etcd`, every caller",
        ),
    ];
    doors
        .into_iter()
        .filter_map(|(kind, name, about)| Some(entry(kind, name.as_ref()?, about)))
}

fn entry(kind: &'static str, name: &str, about: &str) -> Administrator {
    Administrator {
        kind,
        name: name.to_owned(),
        serial: None,
        node: None,
        about: about.to_owned(),
    }
}
