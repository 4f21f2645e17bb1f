//! Recognises the flags of etcd, for which clap would suggest unrelated ones.

use clap::error::{ContextKind, Error, ErrorKind};

use crate::cli::as_etcd::is_flag;

pub(super) fn explain(error: Error) -> Error {
    let flag = error
        .get(ContextKind::InvalidArg)
        .map(ToString::to_string)
        .unwrap_or_default();
    if error.kind() != ErrorKind::UnknownArgument || !flag.strip_prefix("--").is_some_and(is_flag) {
        return error;
    }
    let flag = flag.escape_debug();
    Error::raw(
        error.kind(),
        format!("{flag} is a flag of etcd; `kvd etcd` takes those\n"),
    )
}
