//! The disk space that the log leaves free, and the exception in which it takes that space.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use super::Wal;
use crate::error::{IoContext, IoFault, WalError};
use crate::fs::Fs;
use crate::options::Options;

/// Bytes that stay free even when the reserve is used, for directories and small files.
const LAST_BYTES: u64 = 64 << 10;

type Measure = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The space that the owner of the log needs for other files. See [`Wal::keep_free`].
#[derive(Default)]
pub(crate) struct Headroom(Mutex<Option<Measure>>);

impl Headroom {
    /// These options, with the headroom added to their reserve.
    pub(crate) fn added_to(&self, options: &Options) -> Options {
        // The lock is not held during the call, which may wait for a disk.
        let measure = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let bytes = measure.map_or(0, |measure| measure());
        Options {
            reserve_bytes: options.reserve_bytes.saturating_add(bytes),
            ..options.clone()
        }
    }
}

impl fmt::Debug for Headroom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Headroom").finish_non_exhaustive()
    }
}

impl<F: Fs> Wal<F> {
    /// Leaves `bytes()` free beside [`Options::reserve_bytes`], for example for the snapshot after
    /// which the log can be purged. The function is called before each allocation, on the thread
    /// that allocates. Copies of damaged entries may take this space.
    pub fn keep_free(&mut self, bytes: impl Fn() -> u64 + Send + Sync + 'static) {
        let headroom = &self.shared.headroom.0;
        *headroom.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(bytes));
    }

    /// Whether the disk has less free space than the reserve and [`keep_free`](Wal::keep_free)
    /// ask for. Segments that are allocated already still take entries then.
    ///
    /// # Errors
    /// After [`WalError::Io`] the log is poisoned.
    pub fn lacks_free_space(&self) -> Result<bool, WalError> {
        self.try_lacks_free_space()
            .map_err(|fault| self.shared.fail(fault))
    }

    /// As [`lacks_free_space`](Wal::lacks_free_space), for a caller that can ask again later.
    ///
    /// # Errors
    /// The free space cannot be measured. The log stays usable.
    pub fn try_lacks_free_space(&self) -> Result<bool, IoFault> {
        let wanted = self.shared.headroom.added_to(&self.options).reserve_bytes;
        let available = self.fs.available_bytes(&self.dir);
        Ok(available.during("measure", &self.dir)? < wanted)
    }

    /// While this is set, [`append`](Wal::append) and [`prepare_spare`](Wal::prepare_spare) may
    /// take the space that should stay free, and may exceed [`Options::max_bytes`]. It is meant for
    /// entries without which no space can be freed. A [`Preparer`](crate::Preparer) never does so.
    pub fn use_reserve(&mut self, uses_reserve: bool) {
        self.uses_reserve = uses_reserve;
    }

    /// Allocates a spare segment on this thread, unless one is ready.
    ///
    /// # Errors
    /// [`WalError::NoSpace`] changes nothing. After [`WalError::Io`] the log is poisoned.
    pub fn prepare_spare(&mut self) -> Result<(), WalError> {
        self.check_usable()?;
        self.reserve_spares(1, self.size_limit(), &self.append_options())
    }

    /// The options under which segments for new entries are allocated.
    pub(super) fn append_options(&self) -> Options {
        if self.uses_reserve {
            Options {
                reserve_bytes: LAST_BYTES.min(self.options.reserve_bytes),
                ..self.options.clone()
            }
        } else {
            self.shared.headroom.added_to(&self.options)
        }
    }

    /// The size up to which the log may grow for new entries.
    pub(super) fn size_limit(&self) -> u64 {
        if self.uses_reserve {
            u64::MAX
        } else {
            self.shared.limit(&self.options)
        }
    }
}
