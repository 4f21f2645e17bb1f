//! Recognises the flags of etcd, for which clap would suggest unrelated ones.

use clap::error::{ContextKind, Error, ErrorKind};

/// How the flags of etcd begin.
const BEGINNINGS: &str = "--advertise- --auth-token --auto- --cert-file --cipher- --client-c --config-file --data-dir \
    --discovery --election-timeout --experimental- --force-new- --heartbeat-interval --initial- --key-file \
    --listen- --max- --name --peer- --quota- --snapshot-count --trusted-ca- --wal-dir";

pub(super) fn explain(error: Error) -> Error {
    let flag = error
        .get(ContextKind::InvalidArg)
        .map(ToString::to_string)
        .unwrap_or_default();
    if error.kind() != ErrorKind::UnknownArgument
        || !BEGINNINGS.split(' ').any(|it| flag.starts_with(it))
    {
        return error;
    }
    let flag = flag.escape_debug();
    Error::raw(
        error.kind(),
        format!(
            "{flag} is a flag of etcd; docs/reference/etcd.md lists what kvd has in its place\n"
        ),
    )
}
