//! Lengths of time in sentences for users.

pub(crate) use kvd_client::text::duration::{format_duration, format_elapsed};
