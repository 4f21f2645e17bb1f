//! Serves etcd's v3 API from a kvd node.
