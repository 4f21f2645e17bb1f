//! Tests what a cluster reports about itself: health, metrics, log lines and incidents.

mod health;
mod live;
mod live_data;
mod log_lines;
pub(crate) mod metrics;
mod plain_port;
mod timeline;
mod why;
