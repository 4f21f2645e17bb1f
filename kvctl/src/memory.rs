//! Stores the members that a command learned in the context that it used.

use std::cell::RefCell;
use std::path::PathBuf;

use kvd_api::names::check_address;
use kvd_client::client::Seeds;
use kvd_client::contexts::{self, KnownContext};

use crate::fault::Fault;
use crate::output::Printer;

/// The context that this command uses, once it is known.
#[derive(Debug, Default)]
pub(crate) struct Memory(RefCell<Option<Origin>>);

/// A context that gave the cluster's addresses, or at least the certificates.
#[derive(Debug)]
pub(crate) struct Origin {
    pub(crate) file: PathBuf,
    pub(crate) name: String,
    pub(crate) known: KnownContext,
    pub(crate) seeds: Seeds,
}

impl Memory {
    /// Sets the context that this command uses. A renewal selects it again, with the new certificate.
    pub(crate) fn begin(&self, origin: Origin) {
        self.0.replace(Some(origin));
    }

    /// Stores the members if they have changed. If that fails, for example in a read-only home, the
    /// command still succeeds: the next one may only need longer to find a node.
    pub(crate) fn store(&self, printer: &Printer) {
        let Some(origin) = &*self.0.borrow() else {
            return;
        };
        let mut members = origin.seeds.members();
        // A node's answer is checked before it is written to the user's file.
        members.retain(|address| check_address(address).is_ok());
        let answered = origin.seeds.answered();
        let Some(members) = origin.known.learn(&answered, &members) else {
            return;
        };
        let name = &origin.name;
        match contexts::store_members(&origin.file, name, &origin.known, &members) {
            Ok(true) => printer.trace(format_args!(
                "stored the members in context {name}: {}",
                members.join(", ")
            )),
            Ok(false) => {}
            Err(error) => printer.trace(format_args!(
                "the members were not stored in the context: {error}"
            )),
        }
    }

    /// Says what to do if no address of the context can be reached.
    pub(crate) fn advise(&self, fault: Fault) -> Fault {
        match &*self.0.borrow() {
            Some(Origin { name, seeds, .. })
                if fault.is_cluster_unreachable() && !seeds.addresses().is_empty() =>
            {
                fault.with_help(format_args!(
                    "check that kvd runs there. If the members were replaced since context {name} was last used, give the \
                     address of a current member, and kvctl learns the others: kvctl --context {name} -e HOST:PORT status"
                ))
            }
            _ => fault,
        }
    }
}
