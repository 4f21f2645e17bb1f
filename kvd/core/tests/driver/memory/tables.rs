//! Answers that hold a table of rights, imports or certificates.

use kvd_api::auth::{Principal, Role};
use kvd_api::protocol::Response;
use kvd_read::answer_bytes;
use kvd_store::rights::Rights;

/// Even an empty table has an encoding, so an answer that is measured counts for more than `Done`.
#[test]
fn each_table_counts_against_the_memory_for_answers() {
    let who = Principal::new(Role::Client, "app");
    let tables = [
        Response::Rights(Box::default()),
        Response::OwnRights(Box::new(Rights::default().of(who.borrowed()))),
        Response::Guard(None),
        Response::Imports(None),
        Response::DenyList {
            lines: String::new(),
        },
        Response::SeenClients {
            clients: Vec::new(),
        },
        Response::Callers(Box::default()),
    ];
    let bare_bytes = answer_bytes(&Response::Done);
    for table in tables {
        assert!(answer_bytes(&table) > bare_bytes, "{table:?}");
    }
}
