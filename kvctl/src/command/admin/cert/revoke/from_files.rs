//! Copies the clients in the `deny` files of the nodes into the replicated table.

use kvd_api::names::{is_reserved_name, is_same_client};
use kvd_api::rights::{CHANGES_MAX, DENIED_BYTES_MAX, RightsChange, RightsTable};

use super::{Revoker, check};
use crate::command::admin::cert::denials::{is_denied, read_files};
use crate::escape::printable;
use crate::output::write_stderr;

impl Revoker<'_> {
    /// The clients that only files refuse. The caller and the nodes are left out, and so are entries
    /// that only a minority has: a revoked administrator can write to a node that was away.
    pub(super) async fn missing_in(&self, table: &RightsTable) -> Vec<String> {
        let files = read_files(self.client, self.status).await;
        let mut missing: Vec<String> = files.keys().cloned().collect();
        missing.retain(|entry| {
            !is_denied(entry, table)
                && !is_same_client(&self.args.who, entry)
                && self.target.key_entry.as_ref() != Some(entry)
                && fits_the_table(entry)
                && check::check_not_own(entry, self.files).is_ok()
        });
        if !missing.is_empty() {
            let members = check::Members::ask(self.client, self.status).await;
            missing.retain(|entry| members.check(entry).is_ok());
        }
        let is_rare = |entry: &mut String| files[entry].len() * 2 <= self.status.nodes.len();
        for entry in missing.extract_if(.., is_rare) {
            write_stderr(&format!(
                "warning: {} is only in the deny file of {}, and is not copied. Check who has put it there, and revoke or allow it.\n",
                printable(entry.as_bytes()),
                files[&entry].join(", ")
            ));
        }
        missing
    }

    /// Writes entries into the table, and keeps those that it has taken.
    pub(super) async fn copy(&self, entries: &mut Vec<String>) {
        let mut done = 0;
        for part in entries.chunks(CHANGES_MAX) {
            if let Err(why) = self.copy_part(part).await {
                write_stderr(&format!(
                    "warning: not all entries of the deny files are replicated: {why}\n"
                ));
                break;
            }
            done += part.len();
        }
        entries.truncate(done);
        if !entries.is_empty() {
            let verb = if self.args.dry_run {
                "would copy"
            } else {
                "copied"
            };
            let names = printable(entries.join(", ").as_bytes());
            self.session.printer.note(format_args!(
                "note: {verb} from the deny files to all nodes: {names}"
            ));
        }
    }

    async fn copy_part(&self, entries: &[String]) -> Result<(), String> {
        if self.args.dry_run {
            return Ok(());
        }
        let deny = |who: &String| RightsChange::Deny { who: who.clone() };
        let changes = entries.iter().map(deny).collect();
        let answer = self.client.change_rights(changes).await;
        let taken = answer.map_err(|error| error.to_string())?;
        taken.map_err(|refusal| refusal.to_string())
    }
}

/// A file may have any text, and one refused entry would keep all others out.
fn fits_the_table(entry: &str) -> bool {
    entry.len() <= DENIED_BYTES_MAX && !entry.contains(char::is_control) && !is_reserved_name(entry)
}
