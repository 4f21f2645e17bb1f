//! What a request or a command does, as far as rights are concerned: an operation on keys and
//! leases.

use crate::auth::Operation;
use crate::command::parts::{Part, Parts};
use crate::command::{Command, KeyRange, PutRef};

mod keys;

pub use keys::Keys;

/// An operation and what it touches. It borrows that, so it costs nothing until
/// [`Access::check_needs`] is called.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Access<'a> {
    /// The operation.
    pub operation: Operation,
    touches: Touches<'a>,
}

#[derive(Debug, Clone, Copy)]
enum Touches<'a> {
    Nothing,
    One(Need<'a>),
    Parts(Parts<'a>),
}

/// One right that an access needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need<'a> {
    /// To read these keys.
    Read(Keys<'a>),
    /// To write these keys.
    Write(Keys<'a>),
    /// To create a lease.
    NewLease,
    /// To renew or revoke this lease.
    UseLease(u64),
    /// To give this lease a key.
    ExtendLease(u64),
    /// To see the times and keys of this lease.
    SeeLease(u64),
}

impl<'a> Access<'a> {
    /// An operation that reads this range, or no keys.
    pub fn new(operation: Operation, read: Option<&'a KeyRange>) -> Access<'a> {
        let touches = read.map_or(Touches::Nothing, |it| Touches::One(Need::Read(it.into())));
        Access { operation, touches }
    }

    /// A read or a write that needs one right.
    pub fn of(need: Need<'a>) -> Access<'a> {
        let operation = match need {
            Need::Read(_) | Need::SeeLease(_) => Operation::Read,
            Need::Write(_) | Need::NewLease | Need::UseLease(_) | Need::ExtendLease(_) => {
                Operation::Write
            }
        };
        let touches = Touches::One(need);
        Access { operation, touches }
    }

    /// Passes each need to `check`, up to the first error. Both branches of a transaction count, so
    /// a refusal does not tell which one would have run.
    ///
    /// # Errors
    /// That of `check`.
    pub fn check_needs<E>(
        &self,
        mut check: impl FnMut(Need<'a>) -> Result<(), E>,
    ) -> Result<(), E> {
        match self.touches {
            Touches::Nothing => Ok(()),
            Touches::One(need) => check(need),
            Touches::Parts(parts) => parts.walk(|part| check_part(part, &mut check)),
        }
    }
}

impl Command {
    /// The operation of the command, and what it touches.
    ///
    /// Replicas decide by this when they apply the command, so the operation and the needs of a
    /// released command must never change.
    pub fn access(&self) -> Access<'_> {
        let row = self.row();
        Access {
            operation: row.operation,
            touches: Touches::Parts(row.parts),
        }
    }
}

impl<'a> PutRef<'a> {
    /// The same as [`Command::access`].
    pub fn access(self) -> Access<'a> {
        Access {
            operation: Operation::Write,
            touches: Touches::Parts(Parts::One(self.into())),
        }
    }
}

/// Passes the needs of one part of a command to `check`.
fn check_part<'a, E>(
    part: Part<'a>,
    check: &mut dyn FnMut(Need<'a>) -> Result<(), E>,
) -> Result<(), E> {
    // A write whose result reveals stored values also reads.
    let mut write = |keys, reveals: bool| {
        check(Need::Write(keys))?;
        if reveals {
            check(Need::Read(keys))?;
        }
        Ok(())
    };
    match part {
        Part::Compare { keys, .. } | Part::ReadLater(keys) => check(Need::Read(keys)),
        Part::Read(query) => check(Need::Read((&query.range).into())),
        Part::Put {
            key,
            lease,
            want_previous,
            ..
        } => {
            write(Keys::Key(key), want_previous)?;
            if lease != 0 {
                check(Need::ExtendLease(lease))?;
            }
            Ok(())
        }
        Part::Increment(key) => write(Keys::Key(key), true),
        Part::Delete {
            keys,
            want_previous,
        } => write(keys, want_previous),
        Part::GrantLease { .. } => check(Need::NewLease),
        Part::RevokeLease(id) => check(Need::UseLease(id)),
        Part::RenewLeases(ids) => ids.iter().try_for_each(|id| check(Need::UseLease(*id))),
        // The keys of a state machine have no names that a role could refer to.
        Part::Machine(_) => write(Keys::ALL, true),
        // The operation alone decides.
        Part::ExpireLeases(_) | Part::Url(_) | Part::DropHistory => Ok(()),
        Part::List(_) | Part::AllLists(_) | Part::Mark(_) | Part::Other => Ok(()),
    }
}

/// All needs of an access, in their order.
#[cfg(test)]
pub(crate) fn needs(access: Access<'_>) -> Vec<Need<'_>> {
    let mut needs = Vec::new();
    let Ok(()) = access.check_needs(|need| {
        needs.push(need);
        Ok::<(), std::convert::Infallible>(())
    });
    needs
}
