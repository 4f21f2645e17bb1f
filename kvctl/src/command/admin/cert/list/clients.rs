//! What the cluster knows about clients: who has a certificate, who was seen, and who is revoked.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use kvd_api::protocol::Refusal;
use kvd_api::rights::{Denials, RightsTable, Stamp};
use kvd_client::client::{Client, ClusterStatus, NodeError};

use super::SOON_DAYS;
use crate::command::admin::cert::denials::{newest_table, read_files};
use crate::command::admin::cert::shown;
use crate::command::rights::known::{self, Certificate, Known};
use crate::command::table::table;
use crate::document::access::{ClientCertificate, RevokedClient};
use crate::escape::printable;
use crate::output::{Printer, record};

/// Empty for callers who are no administrators.
#[derive(Default)]
pub(super) struct Clients {
    pub(super) certificates: Vec<ClientCertificate>,
    pub(super) revoked: Vec<RevokedClient>,
}

impl Clients {
    /// It needs no quorum.
    pub(super) async fn ask(client: &Client, status: &ClusterStatus, printer: &Printer) -> Clients {
        let rights = newest_table(client, status, printer).await;
        let mut known = Known::ask(&rights, client, status).await;
        if known
            .nodes
            .iter()
            .any(|(_, it)| matches!(it, Err(NodeError::Refused(Refusal::NotAuthorised { .. }))))
        {
            return Clients::default();
        }
        // The list of the nodes says that.
        known
            .nodes
            .retain(|(_, it)| !matches!(it, Err(NodeError::Unreachable(_))));
        known.note_gaps(printer);
        let files = read_files(client, status).await;
        let by_files = Denials::of(files.keys());
        let listed = |it: &Certificate| ClientCertificate {
            name: it.name.clone(),
            role: role(it.is_admin),
            serial: it.serial.clone(),
            expires: it.expires_ms.map(time),
            ends_soon: it.ends_within(Duration::from_secs(SOON_DAYS * 86_400)),
            issued_by: it.issued.as_ref().map(|stamp| stamp.by.clone()),
            issued_at: it.issued.as_ref().and_then(|stamp| stamp.at_ms).map(time),
            last_seen: it.last_seen_ms.map(time),
            revoked: it.denial(&known.denials).or(it.denial(&by_files)).is_some()
                || it.is_refused == Some(true) && !it.ends_within(Duration::ZERO),
        };
        Clients {
            certificates: known.all().map(listed).collect(),
            revoked: revoked(&rights, files),
        }
    }

    /// A table of the clients and one of the revocations, each after an empty line.
    pub(super) fn human(&self) -> String {
        let head = [
            "CLIENT",
            "ROLE",
            "VALID UNTIL",
            "SERIAL",
            "STATE",
            "LAST SEEN",
        ];
        let marked = |it: &ClientCertificate| {
            let [name, role, end, serial, state, seen] = client_fields(it);
            let mark = match it.ends_soon && !it.revoked {
                true if end < shown(SystemTime::now()) => " (expired)",
                true => " (ends soon)",
                false => "",
            };
            [name, role, end + mark, serial, state, seen]
        };
        let clients = section(&head, self.certificates.iter().map(marked));
        let cells = |it: &RevokedClient| {
            [
                it.who.clone(),
                or_dash(it.by.as_ref()),
                or_dash(it.at.as_ref()),
                place(it),
            ]
        };
        let head = ["REVOKED", "BY", "AT", "WHERE"];
        clients + &section(&head, self.revoked.iter().map(cells))
    }

    /// Records that begin with the five fields of a certificate.
    pub(super) fn plain(&self) -> Vec<u8> {
        let clients = self.certificates.iter().map(client_fields);
        let clients = clients.flat_map(|fields| record(fields.iter().map(String::as_bytes)));
        let revoked = self.revoked.iter().flat_map(|it| {
            let (place, by, at) = (place(it), or_dash(it.by.as_ref()), or_dash(it.at.as_ref()));
            let fields = [it.who.as_str(), "revoked", "-", "-", &place, &at, &by];
            record(fields.map(str::as_bytes))
        });
        clients.chain(revoked).collect()
    }
}

fn revoked(rights: &RightsTable, mut files: BTreeMap<String, Vec<String>>) -> Vec<RevokedClient> {
    let entry = |who: String, stamp: Option<&Stamp>, files| RevokedClient {
        who,
        replicated: stamp.is_some(),
        by: stamp.map(|it| it.by.clone()),
        at: stamp.and_then(|it| it.at_ms).map(time),
        files,
    };
    let mut all = Vec::new();
    for (who, stamp) in &rights.denied {
        let nodes = files.remove(who).unwrap_or_default();
        all.push(entry(who.clone(), Some(stamp), nodes));
    }
    all.extend(
        files
            .into_iter()
            .map(|(who, nodes)| entry(who, None, nodes)),
    );
    all
}

fn client_fields(client: &ClientCertificate) -> [String; 6] {
    let state = match &client.issued_by {
        _ if client.revoked => "revoked".to_owned(),
        Some(by) => format!("issued by {by}"),
        None => "only seen".to_owned(),
    };
    [
        client.name.clone(),
        client.role.to_owned(),
        or_dash(client.expires.as_ref()),
        client.serial.clone(),
        state,
        or_dash(client.last_seen.as_ref()),
    ]
}

fn place(revoked: &RevokedClient) -> String {
    match (revoked.replicated, revoked.files.join(", ")) {
        (true, nodes) if nodes.is_empty() => "cluster".to_owned(),
        (true, nodes) => format!("cluster, and the deny file on {nodes}"),
        (false, nodes) => format!("only the deny file on {nodes}"),
    }
}

fn section<const N: usize>(head: &[&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let safe = |row: [String; N]| row.map(|cell| printable(cell.as_bytes())).to_vec();
    let rows: Vec<Vec<String>> = rows.map(safe).collect();
    if rows.is_empty() {
        String::new()
    } else {
        format!("\n{}", table(head, &rows))
    }
}

fn role(is_admin: bool) -> &'static str {
    if is_admin { "admin" } else { "client" }
}

fn or_dash(text: Option<&String>) -> String {
    text.map_or("-", String::as_str).to_owned()
}

fn time(ms: u64) -> String {
    shown(known::time(ms))
}
