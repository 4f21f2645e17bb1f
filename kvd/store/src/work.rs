//! Estimates the work of an entry before it is applied.
//!
//! The size of a command does not bound its work: a few bytes can delete a million keys. The unit
//! is a key that is changed or compared. The estimate is no part of the state, and errs on the
//! large side: it counts both branches of a transaction, and ignores rights and sessions.

use kvd_api::access::Keys;
use kvd_api::command::Command;
use kvd_api::command::parts::Part;
use kvd_api::envelope::CommandEnvelope;

use crate::store::{Opened, Store};
use crate::transaction::count;

impl Store {
    /// About how many keys [`Store::apply`] would change or compare for this payload. Counting may
    /// stop as soon as the number exceeds `ceiling`.
    ///
    /// A command of a state machine counts as one key, because its work is unknown.
    pub fn work_of(&self, payload: &[u8], ceiling: u64) -> u64 {
        self.work_of_opened(&Opened::new(payload), ceiling)
    }

    #[doc(hidden)]
    pub fn work_of_opened(&self, opened: &Opened<'_>, ceiling: u64) -> u64 {
        let Ok(CommandEnvelope { command, .. }) = opened.envelope else {
            return 1;
        };
        if Command::peek_one_key(command) {
            return 1;
        }
        let work = |part: Part<'_>| self.work_of_part(part, ceiling);
        Command::decode(command).map_or(1, |command| command.row().parts.sum(ceiling, work).max(1))
    }

    fn work_of_part(&self, part: Part<'_>, ceiling: u64) -> u64 {
        let of_lease = |id: &u64| 1 + self.leases.key_count(*id);
        match part {
            Part::List(_) | Part::AllLists(_) => 0,
            // A long value counts as one more key for each KiB.
            Part::Compare { keys, value } => {
                self.work_of_keys(keys) * (1 + value.len() as u64 / 1024)
            }
            Part::Delete { keys, .. } => self.work_of_keys(keys),
            Part::Read(query) if query.count_only => 1,
            Part::Read(query) => {
                let answered = self.limits.answer_items as u64;
                self.work_of_keys((&query.range).into()).min(answered)
            }
            Part::RevokeLease(id) => of_lease(&id),
            Part::ExpireLeases(ids) => ids.iter().map(of_lease).sum(),
            Part::RenewLeases(ids) => ids.len() as u64,
            Part::DropHistory => {
                let changes = self
                    .history
                    .iter()
                    .flat_map(|history| history.changes.iter());
                let keys = changes.flat_map(|(_, change)| change.keys.as_slice());
                keys.zip(0..=ceiling).count() as u64
            }
            Part::Put { .. }
            | Part::Increment(_)
            | Part::Mark(_)
            | Part::ReadLater(_)
            | Part::GrantLease { .. }
            | Part::Machine(_)
            | Part::Url(_)
            | Part::Other => 1,
        }
    }

    /// A single key is not looked up.
    fn work_of_keys(&self, keys: Keys<'_>) -> u64 {
        if let Keys::Key(_) = keys {
            return 1;
        }
        count(&self.data, keys, None).max(1)
    }

    /// The number of keys of the revision that [`Store::free_unspared_history`] frees next. The last step
    /// drops the list of all of them.
    pub fn keys_of_next_freed(&self) -> u64 {
        let history = self.history.as_ref();
        let oldest = history.and_then(|history| history.changes.first());
        let dropped = oldest.filter(|(revision, _)| **revision < self.oldest_held_change());
        dropped.map_or(0, |(_, change)| change.keys.as_slice().len() as u64)
    }
}
