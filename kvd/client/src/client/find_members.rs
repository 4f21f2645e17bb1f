//! Tells a node at which addresses it may find members.

use kvd_api::protocol::{MemberPlace, Refusal, Request, Response};
use tokio::time::{Instant, timeout_at};

use super::dial::{Greeting, Target, ask, reach};
use super::error::{Evidence, Finding, Reachability};
use super::{Client, ClientError, cluster_of, unexpected, unreachable_error};

impl Client {
    /// Tells the first endpoint that answers at which addresses it may find members, and returns
    /// its greeting. This works without a quorum and does not change the table of members, unlike
    /// [`Client::change_members`].
    ///
    /// # Errors
    /// No endpoint answers, or the node refuses: a member is unknown, or an address is invalid.
    pub async fn find_members(&self, members: Vec<MemberPlace>) -> Result<Greeting, ClientError> {
        let began = Instant::now();
        let deadline = began + self.options.timeout;
        let mut findings = Vec::new();
        for endpoint in &self.options.endpoints {
            let request = Request::FindMembers {
                members: members.clone(),
            };
            let told = timeout_at(deadline, self.tell(endpoint, request)).await;
            let found = match told.unwrap_or(Err(Reachability::TimedOut)) {
                Ok((greeting, Response::Done)) => return Ok(greeting),
                Ok((_, Response::Refused(Refusal::NotAuthorised { why }))) => {
                    let evidence = Evidence::default();
                    return Err(ClientError::NotAuthorised { why, evidence });
                }
                Ok((_, Response::Refused(refusal))) => return Err(ClientError::Refused(refusal)),
                Ok(_) => return Err(unexpected()),
                Err(found) => found,
            };
            findings.push(Finding {
                endpoint: endpoint.clone(),
                node: None,
                found,
            });
        }
        Err(unreachable_error(findings, began.elapsed()))
    }

    async fn tell(
        &self,
        endpoint: &str,
        request: Request,
    ) -> Result<(Greeting, Response), Reachability> {
        let target = Target {
            address: endpoint.to_owned(),
            node: None,
        };
        let (mut link, greeting) = reach(&*self.dial, target, cluster_of(&self.options)).await?;
        let answer = ask(&mut link, request).await;
        link.close().await;
        Ok((greeting, answer?))
    }
}
