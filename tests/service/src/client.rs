//! A client that tries the members in turn until the leader answers.

use std::path::Path;
use std::time::{Duration, Instant};

use raft_net::{ClientConnection, ClientOptions, Credentials, connect_client};
use tokio::time::{sleep, timeout};

use crate::names::{Answer, Command};
use crate::{Result, addresses};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);

/// A client of the service.
pub struct Client {
    credentials: Credentials,
    addresses: [String; 3],
    /// The connection to the member that answered last.
    pub leader: Option<ClientConnection>,
}

impl Client {
    /// Reads the directory of a client.
    pub fn load(dir: &Path) -> Result<Client> {
        let credentials = Credentials::load(dir)?;
        if credentials.identity().node_id().is_some() {
            return Err("this is the directory of a member".into());
        }
        Ok(Client {
            credentials,
            addresses: addresses(dir)?,
            leader: None,
        })
    }

    /// Sends a command until it is answered, or until `patience` has passed.
    pub async fn call(&mut self, command: &Command, patience: Duration) -> Result<Vec<String>> {
        let begin = Instant::now();
        loop {
            let problem = match timeout(ATTEMPT_TIMEOUT, self.attempt(command)).await {
                Ok(Ok(answer)) => return Ok(answer?),
                Ok(Err(error)) => error,
                Err(_) => "no answer".into(),
            };
            if begin.elapsed() > patience {
                let last = format!("{}: {problem}", self.addresses[0]);
                return Err(format!("no leader answered, the outcome is unknown ({last})").into());
            }
            self.addresses.rotate_left(1);
            sleep(PAUSE).await;
        }
    }

    /// A failed attempt drops its connection, so a late answer never meets the next command.
    async fn attempt(&mut self, command: &Command) -> Result<Answer> {
        let (address, options) = (&self.addresses[0], ClientOptions::default());
        let mut connection = match self.leader.take() {
            Some(connection) => connection,
            None => connect_client(address, &self.credentials, None, &options).await?,
        };
        let frame = postcard::to_allocvec(command)?.into();
        connection.sender.send_all(&[frame]).await?;
        let frame = connection.receiver.recv().await?.ok_or("closed")?;
        let answer = postcard::from_bytes::<Option<Answer>>(&frame)?.ok_or("not the leader")?;
        self.leader = Some(connection);
        Ok(answer)
    }
}
