//! The everyday calls for programs without a runtime.
//!
//! [`Kv`] has the calls of the [asynchronous client](super::Kv), which documents them. A thread of
//! the client renews leases and locks and keeps mirrors current, whatever the program does.
//!
//! ```no_run
//! # fn example() -> Result<(), kvd_client::Error> {
//! let kv = kvd_client::blocking::Kv::from_context("demo")?;
//! let lease = kv.lease(std::time::Duration::from_secs(10))?;
//! kv.put_leased("hosts/host7", "up", lease.id())?;
//! while !lease.is_lost() {
//!     println!("hosts: {}", kv.count("hosts/")?);
//!     std::thread::sleep(std::time::Duration::from_secs(60));
//! }
//! # Ok(())
//! # }
//! ```
//!
//! # Panics
//! A call that waits panics in an asynchronous task, because it would block the other tasks.

mod background;
mod coordination;
mod kv;
mod streams;

pub use coordination::{Election, Lease, Lock, Observer};
pub use kv::Kv;
pub use streams::{Entries, Mirror, Watch};
