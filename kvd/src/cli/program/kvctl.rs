//! Sends those to `kvctl` who give one of its commands to `kvd`.

use clap::builder::styling::Styles;
use clap::error::ErrorKind;

/// The commands of `kvctl` that `kvd` does not have.
const COMMANDS: &str = "apply auth backup bench cas cert check compact context debug del edit \
    elect export get health history import incr init leader lease lock ls member node \
    put register role schema set shell status timeline top txn undo user watch whoami why";

/// Ends this process with a message if `word` is a command of `kvctl`.
pub(super) fn refer(word: Option<&String>) {
    let Some(word) = word.filter(|word| COMMANDS.split(' ').any(|it| it == *word)) else {
        return;
    };
    let help = *Styles::default().get_literal();
    let message = format!(
        "{word} is a command of kvctl, not of kvd\n  \
         kvd runs a node; kvctl reads and writes keys, and manages a cluster\n\
         {help}help:{help:#} kvctl {word} --help\n"
    );
    clap::Error::raw(ErrorKind::InvalidSubcommand, message).exit();
}
