//! The units of time of the pure parts.

/// Time between two ticks, in milliseconds.
///
/// Timeouts are checked at ticks, so this is also their resolution.
pub const TICK_MS: u64 = 10;

/// The most that counts against leases of a time in which the leader does not run, in milliseconds.
///
/// A starved process waits for its processor for less, so its leases end on time. The shortest
/// lease lasts a second and is renewed after a third of it, so it survives a pause of any length.
pub const PAUSE_MS: u64 = 500;
