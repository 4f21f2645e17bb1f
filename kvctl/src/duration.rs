//! Lengths of time in sentences for users: a setting as it can be typed, a measured time rounded.

pub(crate) use kvd_client::text::duration::format_duration;
pub(crate) use kvd_timeline::rounded;
