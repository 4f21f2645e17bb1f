//! `kvctl version`: prints the versions of the program and of the client protocol.

use kvd_api::protocol::CLIENT_VERSION;

use crate::document::cluster::ProgramVersion;
use crate::output::Sentence;

pub(super) fn version() -> Sentence<ProgramVersion> {
    let version = env!("KVD_VERSION");
    Sentence {
        text: format!("kvctl {version}, client protocol {CLIENT_VERSION}"),
        facts: ProgramVersion {
            version,
            client_protocol: CLIENT_VERSION,
        },
    }
}
