//! Paths that releases have made public, and that the documentation hides: old names, and internals
//! that the simulator and the tests use too. New items below these paths are not promised to stay.

pub(crate) mod inside;

#[doc(hidden)]
pub use kvd_api::names;
#[doc(hidden)]
pub use kvd_client::durable_file;

#[cfg(feature = "node")]
#[doc(hidden)]
pub use kvd_core::driver;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use kvd_core::peers::{addresses, admission, lineage};
#[cfg(feature = "node")]
#[doc(hidden)]
pub use kvd_core::records as events;
#[cfg(feature = "node")]
#[doc(hidden)]
pub use kvd_core::storage::{
    data_dir, freshness, identity, log_cache, log_worker, open as recover, snapshots,
};

/// The messages of clients and of nodes.
#[doc(hidden)]
pub mod wire {
    pub use kvd_api::{DecodeError, status};
    #[cfg(feature = "node")]
    pub use kvd_core::peers::wire::{addresses, lineage, memory, peer, records, relay, report};

    /// The client protocol: [`kvd_api::protocol`].
    pub mod client {
        pub use kvd_api::protocol::*;

        // An alias with `type` would not let programs import the variants of an enum.
        /// The old name of [`MemberRequest`].
        pub use kvd_api::protocol::MemberRequest as MemberChange;
    }
}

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
