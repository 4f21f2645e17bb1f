//! Finds the keys that a name or a serial number stands for.

use kvd_api::rights::{CHANGES_MAX, Denial, RightsChange};
use kvd_client::client::{Client, ClusterStatus, NodeError};

use crate::command::admin::cert::denials::newest_table;
use crate::command::rights::known::Known;
use crate::output::Printer;

/// The table remembers only certificates with a name and a serial number up to this length.
const NOTED_BYTES_MAX: usize = 64;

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
        let mut named = known.all().filter(|it| it.name == who).peekable();
        if named.peek().is_some() || table.users.contains_key(who) {
            // The table revokes the other ones by their dates.
            let new = named.filter(|it| {
                table.key_of(&it.serial).is_none()
                    && it.name.len().max(it.serial.len()) <= NOTED_BYTES_MAX
            });
            let notes = new
                .flat_map(|it| it.notes(false))
                .take(CHANGES_MAX - 2)
                .collect();
            return Target {
                is_known: true,
                notes,
                key_entry: None,
                gap: None,
            };
        }
        let certificate = known.by_serial(who);
        let is_key = who
            .strip_prefix("key:")
            .is_some_and(|id| id.len() == 16 && is_serial(id));
        let has_older = known
            .nodes
            .iter()
            .any(|(_, it)| *it == Err(NodeError::Older));
        let why = match certificate {
            None if !is_serial(who) && !is_key => None,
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

/// Short words such as `db` may be names.
fn is_serial(text: &str) -> bool {
    text.chars().all(|c| c.is_ascii_hexdigit() || c == ':')
        && (text.contains(':') || text.len() >= 16)
}
