//! Keeps one user from taking all slots under a limit.
//!
//! The last eighth of the slots is only for users who hold fewer than are free. Administrators and
//! callers without a name have no quota.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::auth::{PrincipalRef, Role};

/// Counts the slots of each user under one limit.
#[derive(Debug, Default)]
pub struct Quotas {
    held: BTreeMap<String, Weak<()>>,
    /// The number of users after those without a slot were last removed.
    swept: usize,
}

/// Counts as one slot of a user until it is dropped.
#[derive(Debug, Default)]
pub struct Claim {
    _held: Option<Arc<()>>,
}

impl Quotas {
    /// Counts one more slot, while `free` of `limit` are free.
    ///
    /// # Errors
    /// The user has its quota, which is this number of slots.
    pub fn take(
        &mut self,
        who: PrincipalRef<'_>,
        free: usize,
        limit: usize,
    ) -> Result<Claim, usize> {
        if who.role != Role::Client {
            return Ok(Claim::default());
        }
        let held = self.held.get(who.user()).and_then(Weak::upgrade);
        let held = held.unwrap_or_else(|| self.add(who.user()));
        match Arc::strong_count(&held) - 1 {
            own if own >= free.max(1) && free <= limit / 8 => Err(own),
            _ => Ok(Claim { _held: Some(held) }),
        }
    }

    fn add(&mut self, user: &str) -> Arc<()> {
        if self.held.len() > 2 * self.swept {
            self.held.retain(|_, held| held.strong_count() > 0);
            self.swept = self.held.len();
        }
        let held = Arc::new(());
        self.held.insert(user.to_owned(), Arc::downgrade(&held));
        held
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_greedy_user_leaves_slots_and_gets_its_own_back() {
        let (mut quotas, mut taken) = (Quotas::default(), Vec::new());
        let mut fill = |name, taken: &mut Vec<Claim>| {
            let who = PrincipalRef {
                role: Role::Client,
                name,
            };
            while let Ok(claim) = quotas.take(who, 64 - taken.len(), 64) {
                taken.push(claim);
            }
            taken.len()
        };
        assert_eq!(
            ["a", "b", "c"].map(|name| fill(name, &mut taken)),
            [56, 60, 62]
        );
        taken.clear();
        assert_eq!(fill("a", &mut taken), 56);
    }
}
