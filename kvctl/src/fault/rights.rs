//! The errors for changes that the table of rights refuses.

use kvd_api::rights::RightsRefusal;

use super::Fault;
use crate::document::failure::ErrorKind;
use crate::exit::ExitCode;

impl From<RightsRefusal> for Fault {
    fn from(refusal: RightsRefusal) -> Fault {
        let no = Fault::no(&refusal);
        match refusal {
            RightsRefusal::NoSuchUser(user) => no
                .with_kind(ErrorKind::NoSuchUser { user })
                .with_help("kvctl user list shows the users, and kvctl user add adds one"),
            RightsRefusal::NoSuchRole(role) => no
                .with_kind(ErrorKind::NoSuchRole { role })
                .with_help("kvctl role list shows the roles, and kvctl role add adds one"),
            RightsRefusal::UserExists(name) | RightsRefusal::RoleExists(name) => no
                .with_kind(ErrorKind::NameTaken { name })
                .with_known(NOTHING_CHANGED),
            RightsRefusal::RoleNotGranted(_)
            | RightsRefusal::KeysNotGranted
            | RightsRefusal::NotDenied(_) => no.with_known(NOTHING_CHANGED),
            RightsRefusal::BadName(_) | RightsRefusal::EmptySpan => Fault::usage(refusal),
            RightsRefusal::RootIsNeeded => refused(&refusal).with_help(
                "clients of etcd may have no other administrator; an administrator's certificate can do this",
            ),
            _ => refused(&refusal),
        }
    }
}

const NOTHING_CHANGED: &str = "nothing was changed";

fn refused(refusal: &RightsRefusal) -> Fault {
    Fault::new(ExitCode::Refused, format!("refused: {refusal}")).with_known(NOTHING_CHANGED)
}
