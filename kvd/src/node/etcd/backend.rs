//! The node, as the etcd API uses it.

use crate::config::Config;
use crate::node::asker::Asker;

pub(in crate::node) struct Backend;

impl Backend {
    pub(in crate::node) fn new(_asker: Asker, _config: &Config) -> Backend {
        Backend
    }
}

impl kvd_etcd::Node for Backend {}
