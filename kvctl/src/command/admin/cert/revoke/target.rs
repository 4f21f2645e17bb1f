//! Finds the keys that a name or a serial number stands for.

use kvd_api::rights::{Denial, RightsChange};
use kvd_client::client::{Client, ClusterStatus, NodeError};

use crate::command::admin::cert::denials::newest_table;
use crate::command::rights::known::Known;
use crate::output::Printer;

/// What the cluster knows about the argument of the command.
pub(super) struct Target {
    pub(super) is_known: bool,
    /// What only single nodes know, and the table needs.
    pub(super) notes: Vec<RightsChange>,
    /// The key of a serial number, for deny files.
    pub(super) key_entry: Option<String>,
    /// Why its key is not shut out.
    pub(super) gap: Option<String>,
}

impl Target {
    pub(super) async fn find(
        who: &str,
        client: &Client,
        status: &ClusterStatus,
        printer: &Printer,
    ) -> Target {
        let table = newest_table(client, status, printer).await;
        let known = Known::ask(&table, client, status).await;
        if known.all().any(|it| it.name == who) || table.users.contains_key(who) {
            return Target {
                is_known: true,
                notes: known.notes_of(who, &table),
                key_entry: None,
                gap: None,
            };
        }
        let certificate = known.by_serial(who);
        let is_key = who
            .strip_prefix("key:")
            .is_some_and(|id| id.len() == 16 && known.is_number(id));
        let has_older = known
            .nodes
            .iter()
            .any(|(_, it)| *it == Err(NodeError::Older));
        let why = match certificate {
            None if !known.is_number(who) => None,
            Some(it) if it.denial(&known.denials) == Some(Denial::EarlierCertificates) => None,
            _ if has_older => Some("a member runs a release that cannot revoke keys"),
            _ if is_key
                || certificate
                    .and_then(|it| it.key)
                    .or(table.key_of(who))
                    .is_some() =>
            {
                None
            }
            _ => Some("the cluster does not know the key"),
        };
        Target {
            is_known: is_key || certificate.is_some(),
            notes: certificate
                .and_then(|it| it.key_note(false))
                .into_iter()
                .collect(),
            key_entry: certificate
                .and_then(|it| it.key_entry())
                .filter(|_| !has_older),
            gap: why.map(|why| {
                format!(
                    "other certificates for the same key stay valid: {why}; revoke the name instead"
                )
            }),
        }
    }
}
