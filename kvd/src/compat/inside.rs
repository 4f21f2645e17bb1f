//! Old items inside modules that the documentation shows. `lib.rs` adds each group to its module.

pub(crate) mod bundle {
    /// The old name of [`MemberAddress`](kvd_api::members::MemberAddress).
    #[deprecated(note = "use `kvd::wire::client::MemberAddress`")]
    #[doc(hidden)]
    pub type BundleMember = kvd_api::members::MemberAddress;
}

pub(crate) mod client {
    use kvd_client::client::{ClusterStatus, MemberList};

    // An alias with `type` would not let programs import the variants of an enum.
    #[doc(hidden)]
    pub use kvd_client::client::Reachability as Found;

    /// The old name of [`ClusterStatus`].
    #[deprecated(note = "use `ClusterStatus`")]
    #[doc(hidden)]
    pub type Survey = ClusterStatus;

    /// The old name of [`MemberList`].
    #[deprecated(note = "use `MemberList`")]
    #[doc(hidden)]
    pub type MemberTable = MemberList;
}

#[cfg(feature = "server")]
pub(crate) mod join {
    #[doc(hidden)]
    pub use crate::cli::join::{run, run_with_token};
}

#[cfg(feature = "server")]
pub(crate) mod restore {
    #[doc(hidden)]
    pub use crate::cli::restore::run;
}

#[cfg(feature = "server")]
pub(crate) mod lost_quorum {
    use crate::cli::commands::{AskingKey, RecoverCommand};
    use crate::cli::{RecoverArgs, RecoverVerb, recover};
    use crate::exit::Failure;

    /// Carries out `kvd recover`. `print` writes to standard output.
    ///
    /// # Errors
    /// The failure has the exit code and the text of the last log line.
    #[doc(hidden)]
    pub fn run(
        args: RecoverArgs,
        print: impl Fn(&str) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let key = AskingKey::default();
        let command = match args.verb {
            RecoverVerb::Plan { dirs, output } => RecoverCommand::Plan { dirs, output, key },
            RecoverVerb::Apply { dirs, confirm } => RecoverCommand::Apply {
                dirs,
                confirm,
                abandon: Vec::new(),
                require_all: false,
                key,
            },
        };
        recover::run(command, print)
    }
}
