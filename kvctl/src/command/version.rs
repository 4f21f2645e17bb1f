//! `kvctl version`: prints the versions of the program and of the client protocol.

use kvd_api::protocol::CLIENT_VERSION;
use serde_json::json;

use crate::output::Sentence;

pub(super) fn version() -> Sentence {
    let version = env!("KVD_VERSION");
    Sentence {
        text: format!("kvctl {version}, client protocol {CLIENT_VERSION}"),
        facts: json!({ "version": version, "client_protocol": CLIENT_VERSION }),
    }
}
