//! Your own state machines: [`kvd_store::machine`], and the [`Handle`] with which programs use
//! them.

pub use kvd_client::machine::{AskError, Handle, Replied, SubmitError};
pub use kvd_store::machine::{
    Alone, Json, Key, KeyRange, Machines, NAME_BYTES_MAX, Never, Prefix, State, StateMachine, View,
};
