//! The unit of time of the pure parts.

/// Length of one tick of the driver's clock, in milliseconds.
///
/// Timeouts are counted in ticks, so this is also their resolution; at 10 ms an idle node wakes a
/// hundred times a second.
pub const TICK_MS: u64 = 10;
