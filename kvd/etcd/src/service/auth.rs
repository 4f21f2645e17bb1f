//! The service `Auth`. It answers as an etcd that has no users, and whose authentication is off.

use kvd_etcd_proto::{AuthStatusResponse, Empty, Error, HeaderResponse, Method};
use tonic::Status;

use crate::call::Call;
use crate::wire::Answer;

/// No answer depends on the fields of the request.
pub(crate) fn answer(call: &Call, method: Method, _: Empty) -> Result<Answer, Status> {
    let header = call.present_header();
    match method {
        Method::AuthStatus => Ok(call.answer(&AuthStatusResponse {
            header,
            enabled: false,
            auth_revision: 1,
        })),
        Method::AuthDisable | Method::UserList | Method::RoleList => {
            Ok(call.answer(&HeaderResponse { header }))
        }
        // Libraries that were given a password go on without it after this answer.
        Method::Authenticate => Err(Error::AuthNotEnabled.into()),
        Method::AuthEnable => Err(Error::RootUserNotFound.into()),
        Method::UserGet
        | Method::UserDelete
        | Method::UserChangePassword
        | Method::UserGrantRole
        | Method::UserRevokeRole => Err(Error::UserNotFound.into()),
        Method::RoleGet
        | Method::RoleDelete
        | Method::RoleGrantPermission
        | Method::RoleRevokePermission => Err(Error::RoleNotFound.into()),
        _ => Err(Status::unimplemented(
            "kvd: users and roles are not supported; clients are known by their certificates",
        )),
    }
}
