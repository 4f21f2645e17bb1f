//! Fits the defaults of some settings to this machine.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use super::AsEtcd;
use super::check::understand;
use super::layer::{Settings, set_default};

/// The log needs five segments: its tail, a spare, and three that stay free. Below this size, those
/// of the usual default would take a third of the volume or more.
const SMALL_VOLUME_BYTES: u64 = 1 << 30;
/// The smallest power of two that holds the longest request.
const SMALL_SEGMENT: &str = "8MiB";

pub(super) fn fit_defaults(
    settings: &mut Settings,
    base: Option<&Path>,
    as_etcd: Option<&Arc<AsEtcd>>,
) {
    // The caller finds the problems again.
    let Some(config) = understand(settings, base, as_etcd, &mut Vec::new()) else {
        return;
    };
    if volume_bytes(&config.node.data).is_some_and(|bytes| bytes < SMALL_VOLUME_BYTES) {
        for path in ["log.segment_bytes", "log.reserve_bytes"] {
            set_default(settings, path, SMALL_SEGMENT.to_owned());
        }
    }
    if let Some(port) = config.self_start.and_then(|it| loopback_port(&it.address)) {
        set_default(settings, "node.listen", format!("0.0.0.0:{port}"));
    }
}

/// The size of the volume that has a directory, or will have it.
fn volume_bytes(dir: &Path) -> Option<u64> {
    let dir = std::path::absolute(dir).ok()?;
    let found = dir
        .ancestors()
        .find_map(|it| rustix::fs::statvfs(it).ok())?;
    // Some file systems report no size.
    Some(found.f_blocks.saturating_mul(found.f_frsize)).filter(|bytes| *bytes > 0)
}

/// The port of a loopback address. Any other address may be translated, and then its port says
/// nothing about the port here.
fn loopback_port(address: &str) -> Option<u16> {
    match address.parse::<SocketAddr>() {
        Ok(address) => address.ip().is_loopback().then_some(address.port()),
        Err(_) => address.strip_prefix("localhost:")?.parse().ok(),
    }
}
