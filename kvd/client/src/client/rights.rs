//! Users, roles and denied clients.

use kvd_api::command::{Command, KeyRange, Op, OpResult, RangeQuery, Txn};
use kvd_api::protocol::{Consistency, Request, Response};
use kvd_api::rights::{Level, OwnRights, RightsChange, RightsRefusal, RightsTable};

use super::direct::{NodeError, refused};
use super::requests::Call;
use super::{Client, ClientError, NodeReport, unexpected};

/// How long one attempt may take. The client repeats it until its own timeout.
const ATTEMPT_MS: u32 = 1_000;

impl Client {
    /// Changes the table of rights: all changes take effect, or none. The inner error says why the
    /// table has refused them.
    ///
    /// # Errors
    /// As for [`Client::write`]. Only administrators may do this.
    pub async fn change_rights(
        &self,
        changes: Vec<RightsChange>,
    ) -> Result<Result<(), RightsRefusal>, ClientError> {
        let mut result = self.write(Command::Rights(changes)).await?;
        match result.results.pop() {
            None => Ok(Ok(())),
            Some(OpResult::RightsRefused(refusal)) => Ok(Err(refusal)),
            Some(_) => Err(unexpected()),
        }
    }

    /// Reads the table of rights. Its password hashes are blank.
    ///
    /// # Errors
    /// As for [`Client::read`]. Only administrators may do this.
    pub async fn rights(&self, consistency: Consistency) -> Result<RightsTable, ClientError> {
        let timeout_ms = ATTEMPT_MS;
        let call = Call::Other(Request::Rights {
            consistency,
            timeout_ms,
        });
        let Response::Rights(table) = self.request(call).await? else {
            return Err(unexpected());
        };
        Ok(*table)
    }

    /// Reads the table of rights on one node. After a linearizable read, that node has applied all
    /// changes that were acknowledged before.
    ///
    /// # Errors
    /// See [`NodeError`].
    pub async fn rights_of_node(
        &self,
        node: &NodeReport,
        consistency: Consistency,
    ) -> Result<RightsTable, NodeError> {
        let request = Request::Rights {
            consistency,
            timeout_ms: ATTEMPT_MS,
        };
        let answer = self.ask_node(node, request).await?;
        let Response::Rights(table) = answer else {
            return Err(refused(answer));
        };
        Ok(*table)
    }

    /// Asks whether this client may read or write some keys. It costs a write, and touches no key.
    ///
    /// # Errors
    /// As for [`Client::write`]. [`ClientError::NotAuthorised`] names the right that is missing.
    pub async fn check_rights(&self, range: KeyRange, level: Level) -> Result<(), ClientError> {
        let step = match level.writes() {
            true => Op::Delete {
                range,
                want_previous: level.reads(),
            },
            false => Op::Range(RangeQuery::new(range)),
        };
        // Without a comparison this branch never runs, but it needs its rights.
        let probe = Txn {
            otherwise: vec![step],
            ..Txn::default()
        };
        self.write(Command::Txn(probe)).await.map(drop)
    }

    /// Asks what this client may do.
    ///
    /// # Errors
    /// As for [`Client::read`].
    pub async fn own_rights(&self, consistency: Consistency) -> Result<OwnRights, ClientError> {
        let timeout_ms = ATTEMPT_MS;
        let call = Call::Other(Request::OwnRights {
            consistency,
            timeout_ms,
        });
        let Response::OwnRights(rights) = self.request(call).await? else {
            return Err(unexpected());
        };
        Ok(*rights)
    }
}
