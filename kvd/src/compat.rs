//! Paths that releases have made public, and that the documentation hides: old names, and internals
//! that the simulator and the tests use too. New items below these paths are not promised to stay.

pub(crate) mod inside;

#[doc(hidden)]
pub use kvd_api::names;
#[doc(hidden)]
pub use kvd_client::durable_file;

#[cfg(feature = "node")]
#[doc(hidden)]
pub use crate::node::observe::records as events;
#[doc(hidden)]
pub use crate::peers::wire;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use crate::peers::{addresses, admission, lineage};
#[cfg(feature = "node")]
#[doc(hidden)]
pub use crate::storage::{
    data_dir, freshness, identity, log_cache, log_worker, open as recover, snapshots,
};

/// `kvd demo` and `kvd dev`.
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod demo {
    use crate::cli::DemoArgs;
    pub use crate::cli::demo::{DemoConditions, print_above, run_dev, run_under};
    use crate::exit::Failure;

    /// Runs `kvd demo` with a good network and fast disks.
    ///
    /// # Errors
    /// As for [`run_under`].
    pub fn run(args: &DemoArgs) -> Result<(), Failure> {
        run_under(args, &DemoConditions::default())
    }
}

/// The old name of [`kvd_client::bootstrap`].
#[deprecated(note = "use `kvd::bootstrap`")]
#[doc(hidden)]
pub mod found {
    pub use kvd_client::bootstrap::*;
    pub use kvd_client::bootstrap::{BootstrapError as FoundError, NewCluster as Founding};
}
