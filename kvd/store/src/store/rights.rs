//! The one place that decides rights.

use kvd_api::access::Access;
use kvd_api::auth::{self, PrincipalRef};
use kvd_api::protocol::Refusal;

use super::Store;

impl Store {
    /// Decides whether a principal has the right to an access. Nodes ask when a request arrives,
    /// when they answer a read or a watch, and when they apply a command.
    ///
    /// The decision may depend only on the arguments and on replicated state, because all replicas
    /// must apply a command alike.
    ///
    /// # Errors
    /// [`Refusal::NotAuthorised`], which names the missing right.
    pub fn authorize(&self, who: PrincipalRef<'_>, access: Access<'_>) -> Result<(), Refusal> {
        if auth::may(who, access.operation) {
            return Ok(());
        }
        let (role, operation) = (who.role.as_str(), access.operation.as_str());
        let why = format!("{role} {} may not {operation}", who.name);
        Err(Refusal::NotAuthorised { why })
    }
}
