//! Finds the keys that a name or a serial number stands for.

use std::net::SocketAddr;
use std::path::Path;

use kvd_api::rights::{Denial, Issued, RightsChange, RightsTable};
use kvd_client::client::Greeting;
use kvd_client::client::{Client, ClusterStatus};

use crate::cli::RevokeArgs;
use crate::command::admin::cert::denials::{is_denied, newest_table};
use crate::command::admin::cert::files::{all_in, clients_in, is_of};
use crate::command::rights::known::{Certificate, Known};
use crate::command::trust::certificate_of;
use crate::connect::Session;
use crate::fault::Fault;
use crate::output::Printer;

/// What the cluster and the user's files know about the argument of the command.
#[derive(Default)]
pub(super) struct Target {
    pub(super) is_known: bool,
    /// The revocation, and what the table must learn for it.
    pub(super) changes: Vec<RightsChange>,
    /// The key of a serial number, for deny files.
    pub(super) key_entry: Option<String>,
    /// Why it may still get in.
    pub(super) gap: Option<String>,
    /// The nodes whose etcd port needs no certificate beyond loopback, with its address.
    pub(super) open_ports: Vec<(String, String)>,
}

impl Target {
    pub(super) async fn find(
        args: &RevokeArgs,
        client: &Client,
        status: &ClusterStatus,
        session: &Session,
    ) -> Result<Target, Fault> {
        let (who, cluster) = (&args.who, client.connect().await?);
        let table = newest_table(client, status, &session.printer).await;
        let mut known = Known::ask(&table, client, status).await;
        let in_files = match &args.file {
            Some(file) => clients_in(file, who, &cluster)?,
            None => nearby(who, &cluster, session),
        };
        in_files.into_iter().for_each(|it| known.add(it));
        let is_name = known.all().any(|it| it.name == *who) || table.users.contains_key(who);
        let mut target = match known.by_serial(who) {
            _ if !is_name && known.is_number(who) => Target::of_number(who, &known, &table),
            Some(owner) if !is_name && !args.force => return Err(ambiguous(who, owner)),
            _ => Target {
                is_known: is_name,
                ..Target::of_name(args, &known, &table, has_own_ca(client, status).await)
            },
        };
        let with_keys = known.all().filter(|it| it.name == *who && it.key.is_some());
        let serials = with_keys
            .map(|it| it.serial.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        if !serials.is_empty() {
            session.printer.note(format_args!(
                "note: the keys of these serial numbers are known: {serials}"
            ));
        }
        target.find_open_ports(known, &session.printer);
        Ok(target)
    }

    fn of_name(args: &RevokeArgs, known: &Known, table: &RightsTable, has_own_ca: bool) -> Target {
        let name = args.who.as_str();
        let own = || known.all().filter(|it| it.name == name);
        // A key that the name lost before it was allowed again is not the one that is meant.
        let is_meant = |it: &Certificate| {
            it.key.is_some()
                && (is_denied(&it.serial, table)
                    || table.denied.contains_key(name)
                    || it.denial(&known.denials) != Some(Denial::Key))
        };
        // Another CA replaces keys without a word, so only the user can say which one is current.
        let mut callers = known.nodes.iter().flat_map(|(_, it)| it);
        let has_client_ca = callers.any(|it| it.client_ca.is_some());
        let is_current = |it: &&Certificate| {
            !has_own_ca && (!has_client_ca || it.is_in_file || it.authority.is_some())
        };
        let is_whole = args.file.is_some() || own().filter(is_current).any(is_meant);
        let mut changes = known.notes_of(name, table);
        if own().next().is_none() && name.chars().all(|it| it.is_ascii_hexdigit()) {
            changes.extend(denial_as_name(name));
        } else {
            changes.push(RightsChange::Deny {
                who: name.to_owned(),
            });
        }
        let gap = "the name may have a key that is not known, and a renewal for that key gets in \
            once the name is allowed; give its certificate with --file";
        Target {
            changes,
            gap: (!is_whole).then(|| gap.to_owned()),
            ..Target::default()
        }
    }

    fn of_number(who: &str, known: &Known, table: &RightsTable) -> Target {
        let certificate = known.by_serial(who);
        let is_key = who.strip_prefix("key:").is_some_and(|id| id.len() == 16);
        let key = certificate.and_then(|it| it.key).or(table.key_of(who));
        let why = match certificate {
            Some(it) if it.denial(&known.denials) == Some(Denial::EarlierCertificates) => None,
            _ if is_key || key.is_some() => None,
            _ => Some("the cluster does not know the key, which --file would give"),
        };
        let note = certificate.and_then(|it| {
            if it.collides(table) {
                it.key_revocation()
            } else {
                it.key_note(false)
            }
        });
        Target {
            is_known: is_key || certificate.is_some(),
            changes: note
                .into_iter()
                .chain([RightsChange::Deny {
                    who: who.to_owned(),
                }])
                .collect(),
            key_entry: certificate.and_then(|it| it.key_entry()),
            gap: why.map(|why| {
                format!(
                    "other certificates for the same key stay valid: {why}; revoke the name instead"
                )
            }),
            open_ports: Vec::new(),
        }
    }

    /// Loopback is open by default, and only to users of that machine.
    fn find_open_ports(&mut self, known: Known, printer: &Printer) {
        let open = known
            .nodes
            .into_iter()
            .filter_map(|(node, it)| Some((node, it.ok()?.open_etcd?)));
        for (node, address) in open {
            if address
                .parse()
                .is_ok_and(|it: SocketAddr| it.ip().is_loopback())
            {
                printer.note(format_args!(
                    "note: {node} serves local users at {address} without a certificate"
                ));
            } else {
                self.open_ports.push((node, address));
            }
        }
        if !self.open_ports.is_empty() {
            let why = "it needs no certificate at the etcd port; kvctl auth enable ends that";
            self.gap = Some(
                self.gap
                    .as_deref()
                    .into_iter()
                    .chain([why])
                    .collect::<Vec<_>>()
                    .join("; and "),
            );
        }
    }
}

/// Whether the cluster runs on an own CA, or no node can tell.
async fn has_own_ca(client: &Client, status: &ClusterStatus) -> bool {
    for node in &status.nodes {
        if let Ok(own) = certificate_of(client, node).await {
            return own.cluster_name().is_some();
        }
    }
    true
}

/// The certificates of a client in the places where `cert issue` and CAs put them.
fn nearby(name: &str, cluster: &Greeting, session: &Session) -> Vec<Certificate> {
    let beside_ca = session.files().and_then(|it| it.ca.parent());
    let dirs = [Path::new("")].into_iter().chain(beside_ca);
    let files = dirs.flat_map(|dir| ["pem", "crt"].map(|it| dir.join(format!("{name}.{it}"))));
    let own = files
        .flat_map(|file| all_in(&file))
        .filter(|it| it.name == name && is_of(cluster, it));
    own.filter_map(|it| Certificate::of(&it)).collect()
}

/// The table takes `db` for a serial number too, unless it has a certificate of that name.
fn denial_as_name(name: &str) -> [RightsChange; 3] {
    let serial = || "none".to_owned();
    let certificate = Issued {
        name: name.to_owned(),
        is_admin: false,
        expires_ms: 0,
    };
    [
        RightsChange::NoteIssued {
            serial: serial(),
            certificate,
        },
        RightsChange::Deny {
            who: name.to_owned(),
        },
        RightsChange::ForgetIssued { serial: serial() },
    ]
}

fn ambiguous(who: &str, owner: &Certificate) -> Fault {
    Fault::usage(format!(
        "{who} is no known name, but the serial number of {:?}",
        owner.name
    ))
    .with_known("nothing was changed")
    .with_help(format!(
        "write 00{who} for the serial number, or add --force for the name"
    ))
}
