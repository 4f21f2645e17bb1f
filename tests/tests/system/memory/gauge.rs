//! Samples the anonymous memory of a control group.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use super::MIB;
use super::group::Group;

pub(super) struct Gauge {
    pub(super) group: Group,
    peak_bytes: AtomicUsize,
}

impl Gauge {
    pub(super) fn new(group: Group) -> Arc<Gauge> {
        let peak_bytes = AtomicUsize::new(0);
        Arc::new(Gauge { group, peak_bytes })
    }

    pub(super) async fn keep_sampling(self: Arc<Gauge>) {
        loop {
            let bytes = self.group.anonymous_bytes();
            self.peak_bytes.fetch_max(bytes, Relaxed);
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
    }

    pub(super) fn peak_mib(&self) -> usize {
        self.peak_bytes.load(Relaxed) / MIB
    }
}
