//! Who has made each change, and when.
//!
//! Log time does not follow the time of day. So the leader writes the difference between the two into
//! the log whenever it has drifted, and each change refers to its author together with the
//! difference of that moment.

use std::sync::Arc;

use kvd_api::auth::{Principal, PrincipalRef};
use kvd_api::history::Authorship;
use serde::{Deserialize, Serialize};

use crate::map::CowMap;
use crate::store::Store;

/// With more authors than this, the search for a shared signature begins anew.
const RECENT_MAX: usize = 4_096;

/// What many changes share. Snapshots contain it: never change this type, but add a new one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signature {
    pub(crate) author: Principal,
    /// The time of day in milliseconds since 1970, minus log time.
    pub(crate) clock_offset_ms: i64,
}

impl Signature {
    fn is(&self, author: PrincipalRef<'_>, clock_offset_ms: i64) -> bool {
        self.clock_offset_ms == clock_offset_ms && self.author.borrowed() == author
    }
}

/// Signs new changes. It is no part of the state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Signer {
    /// The signature of the next change.
    pub(crate) present: Option<Arc<Signature>>,
    /// The last signature of each name, so that a write allocates none.
    recent: CowMap<String, Arc<Signature>>,
}

impl Signer {
    /// Sets the signature of the next changes.
    pub(crate) fn choose(&mut self, author: PrincipalRef<'_>, clock_offset_ms: i64) {
        let fits = |signature: &&Arc<Signature>| signature.is(author, clock_offset_ms);
        if self.present.as_ref().filter(fits).is_none() {
            let known = self.recent.get(author.name).filter(fits).cloned();
            self.present = Some(known.unwrap_or_else(|| self.add(author, clock_offset_ms)));
        }
    }

    fn add(&mut self, author: PrincipalRef<'_>, clock_offset_ms: i64) -> Arc<Signature> {
        if self.recent.len() >= RECENT_MAX {
            self.recent = CowMap::new();
        }
        let signature = Arc::new(Signature {
            author: author.to_owned(),
            clock_offset_ms,
        });
        self.recent
            .insert(author.name.to_owned(), signature.clone());
        signature
    }
}

impl Store {
    /// Who has made a revision, and when. `None` if it is not kept, or was made before the first
    /// [`Command::Clock`](kvd_api::command::Command::Clock).
    pub fn authorship(&self, revision: u64) -> Option<Authorship> {
        let history = self.history.as_ref().filter(|it| it.first <= revision)?;
        let change = history.changes.get(&revision)?;
        Some(Authorship {
            author: change.signature.as_ref()?.author.clone(),
            unix_ms: change.unix_ms()?,
        })
    }

    /// The time of day in milliseconds since 1970, minus log time, as the log has stated it last.
    pub fn clock_offset_ms(&self) -> Option<i64> {
        self.clock_offset_ms
    }

    /// The time of day at the last entry, in milliseconds since 1970.
    pub fn unix_ms(&self) -> Option<u64> {
        Some(
            self.log_time_ms
                .saturating_add_signed(self.clock_offset_ms?),
        )
    }

    pub(crate) fn set_clock(&mut self, unix_ms: u64) {
        self.clock_offset_ms = Some(unix_ms.wrapping_sub(self.log_time_ms).cast_signed());
    }

    /// Makes a principal the author of the next change.
    pub(crate) fn sign_as(&mut self, author: PrincipalRef<'_>) {
        if let (Some(history), Some(offset_ms)) = (&mut self.history, self.clock_offset_ms) {
            history.signer.choose(author, offset_ms);
        }
        if let Some(unix_ms) = self.unix_ms().filter(|_| self.is_guarded()) {
            self.authors.choose(author, unix_ms);
        }
    }
}
