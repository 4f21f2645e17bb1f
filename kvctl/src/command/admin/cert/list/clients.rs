//! What the cluster knows about clients: who has a certificate, who was seen, and who is revoked.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use kvd_api::control::SeenClient;
use kvd_api::names::is_same_client;
use kvd_api::protocol::{Consistency, Refusal};
use kvd_api::rights::{Issued, RightsTable, Stamp};
use kvd_client::client::{Client, ClusterStatus, NodeError, NodeReport};

use crate::command::admin::cert::denials::{answering, name_of, read_files};
use crate::command::admin::cert::shown;
use crate::command::table::table;
use crate::document::access::{ClientCertificate, RevokedClient};
use crate::escape::printable;
use crate::output::{Printer, record};

/// The last time that can be printed, in the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_000;

/// Empty for callers who are no administrators.
#[derive(Default)]
pub(super) struct Clients {
    pub(super) certificates: Vec<ClientCertificate>,
    pub(super) revoked: Vec<RevokedClient>,
}

impl Clients {
    /// Asks each node for what it knows by itself, so no quorum is needed.
    pub(super) async fn ask(client: &Client, status: &ClusterStatus, printer: &Printer) -> Clients {
        let mut seen = Vec::new();
        for node in answering(status) {
            match client.seen_clients(node).await {
                Ok(clients) => seen.extend(clients),
                Err(NodeError::Refused(Refusal::NotAuthorised { .. })) => {
                    return Clients::default();
                }
                Err(why) => printer.note(format_args!(
                    "note: the clients of {} are not shown: {why}",
                    name_of(node)
                )),
            }
        }
        let rights = newest_table(client, status, printer).await;
        Clients::of(&rights, seen, read_files(client, status).await)
    }

    fn of(
        rights: &RightsTable,
        mut seen: Vec<SeenClient>,
        files: BTreeMap<String, Vec<String>>,
    ) -> Clients {
        let issued = rights.issued.iter();
        let issued = issued.map(|(serial, noted)| (serial.clone(), of_issued(serial, noted)));
        let mut by_serial: BTreeMap<String, ClientCertificate> = issued.collect();
        seen.sort_by_key(|it| it.last_ms);
        for it in seen {
            let known = by_serial.entry(it.serial.clone());
            known.or_insert_with(|| of_seen(&it)).last_seen = Some(time(it.last_ms));
        }
        let revoked = revoked(rights, files);
        let mut certificates: Vec<ClientCertificate> = by_serial.into_values().collect();
        for it in &mut certificates {
            let mut entries = revoked.iter().map(|entry| &entry.who);
            it.revoked = entries.any(|who| *who == it.name || is_same_client(who, &it.serial));
        }
        certificates.sort_by(|one, other| one.name.cmp(&other.name));
        Clients {
            certificates,
            revoked,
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
        let clients = section(&head, self.certificates.iter().map(client_fields));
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

/// The table of the node that has applied most.
async fn newest_table(client: &Client, status: &ClusterStatus, printer: &Printer) -> RightsTable {
    let applied = |node: &&NodeReport| node.status.as_ref().map_or(0, |it| it.last_applied);
    let Some(node) = answering(status).max_by_key(applied) else {
        return RightsTable::default();
    };
    match client.rights_of_node(node, Consistency::Local).await {
        Ok(rights) => rights,
        // Beside such a member, the table is empty.
        Err(NodeError::Older) => RightsTable::default(),
        Err(why) => {
            printer.note(format_args!(
                "warning: issued and revoked clients are not shown: {}: {why}",
                name_of(node)
            ));
            RightsTable::default()
        }
    }
}

fn of_issued(serial: &str, (issued, stamp): &(Issued, Stamp)) -> ClientCertificate {
    ClientCertificate {
        name: issued.name.clone(),
        role: role(issued.is_admin),
        serial: serial.to_owned(),
        expires: Some(time(issued.expires_ms)),
        issued_by: Some(stamp.by.clone()),
        issued_at: stamp.at_ms.map(time),
        last_seen: None,
        revoked: false,
    }
}

fn of_seen(seen: &SeenClient) -> ClientCertificate {
    ClientCertificate {
        name: seen.name.clone(),
        role: role(seen.is_admin),
        serial: seen.serial.clone(),
        expires: None,
        issued_by: None,
        issued_at: None,
        last_seen: None,
        revoked: false,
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
    match rows.is_empty() {
        true => String::new(),
        false => format!("\n{}", table(head, &rows)),
    }
}

fn role(is_admin: bool) -> &'static str {
    match is_admin {
        true => "admin",
        false => "client",
    }
}

fn or_dash(text: Option<&String>) -> String {
    text.map_or("-", String::as_str).to_owned()
}

fn time(ms: u64) -> String {
    shown(SystemTime::UNIX_EPOCH + Duration::from_millis(ms.min(TIME_MS_MAX)))
}
