//! Says which rights a restore or a recovery keeps.

use kvd_api::rights::RightsTable;
use kvd_api::wording::counted;

/// `auth is on; 2 users, 1 role, 3 revocations`.
pub(crate) fn summary(table: &RightsTable) -> String {
    format!(
        "auth is {}; {}, {}, {}",
        if table.is_enabled { "on" } else { "off" },
        counted(table.users.len(), "user"),
        counted(table.roles.len(), "role"),
        counted(table.denied.len(), "revocation"),
    )
}

/// The warning for data that may lack the newest changes.
pub(crate) const REPEAT: &str =
    "later revocations and changes of users and roles are not kept: repeat them";
