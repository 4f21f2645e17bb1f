//! The state machine. Replace this file to replicate something else.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

// With these limits the whole set fits into one answer of 4 MiB.
const NAME_BYTES_MAX: usize = 64;
const NAMES_MAX: usize = 50_000;

/// A request of a client. Repeating one does no harm, so a client without an answer sends it again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Adds a name.
    Add(String),
    /// Lists all names. It goes through the log like a write, so its answer is never stale.
    List,
}

/// The names that a command lists, or why it was refused.
pub type Answer = Result<Vec<String>, String>;

/// The replicated state.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Names(pub BTreeSet<String>);

impl Command {
    /// Refuses a command that must not reach the log.
    pub fn check(&self) -> Result<(), String> {
        match self {
            Command::Add(name) if name.len() > NAME_BYTES_MAX => Err(format!(
                "the name is too long: the limit in bytes is {NAME_BYTES_MAX}"
            )),
            Command::Add(_) | Command::List => Ok(()),
        }
    }
}

impl Names {
    /// Executes a committed command. The result depends on nothing but the state and the command.
    pub fn apply(&mut self, command: Command) -> Answer {
        match command {
            Command::Add(name) if self.0.len() >= NAMES_MAX && !self.0.contains(&name) => {
                Err(format!("the set is full: the limit is {NAMES_MAX}"))
            }
            Command::Add(name) => {
                self.0.insert(name);
                Ok(Vec::new())
            }
            Command::List => Ok(self.0.iter().cloned().collect()),
        }
    }
}
