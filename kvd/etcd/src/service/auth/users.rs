//! The calls of `Auth` for users.

use kvd_api::access::Access;
use kvd_api::auth::{Operation, Role};
use kvd_api::rights::{PasswordHash, RightsChange};
use kvd_etcd_proto::{
    AuthName, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserGrantRoleRequest,
    AuthUserRevokeRoleRequest, Empty, Error,
};
use tonic::Status;

use super::change;
use super::listing::Listing;
use crate::call::Call;
use crate::refusals;
use crate::wire::Answer;

pub(crate) async fn add(call: &Call, request: AuthUserAddRequest) -> Result<Answer, Status> {
    if request.name.is_empty() {
        return Err(Error::UserEmpty.into());
    }
    let password = if request.options.is_some_and(|it| it.no_password) {
        None
    } else {
        hash(call, &request.password, &request.hashed_password).await?
    };
    let user = request.name;
    change(call, RightsChange::AddUser { user, password }).await
}

pub(crate) async fn change_password(
    call: &Call,
    request: AuthUserChangePasswordRequest,
) -> Result<Answer, Status> {
    let password = hash(call, &request.password, &request.hashed_password).await?;
    let user = request.name;
    change(call, RightsChange::SetPassword { user, password }).await
}

/// An empty password is none, so nobody can log in with it.
async fn hash(call: &Call, password: &str, hashed: &str) -> Result<Option<PasswordHash>, Status> {
    if !hashed.is_empty() {
        return Err(Status::invalid_argument(
            "kvd: hashedPassword is not supported; send the password",
        ));
    }
    if password.is_empty() {
        return Ok(None);
    }
    let hash = call.shared.node.hash(password.as_bytes()).await;
    hash.map(Some).map_err(refusals::of_login)
}

pub(crate) async fn delete(call: &Call, request: AuthName) -> Result<Answer, Status> {
    let user = request.name;
    if call.shared.profile.revokes_removed_users {
        change(call, RightsChange::RemoveUser { user }).await
    } else {
        change(call, RightsChange::RemoveUserOnly { user }).await
    }
}

pub(crate) async fn grant(
    call: &Call,
    AuthUserGrantRoleRequest { user, role }: AuthUserGrantRoleRequest,
) -> Result<Answer, Status> {
    change(call, RightsChange::GrantRole { user, role }).await
}

pub(crate) async fn revoke(
    call: &Call,
    AuthUserRevokeRoleRequest { name: user, role }: AuthUserRevokeRoleRequest,
) -> Result<Answer, Status> {
    change(call, RightsChange::RevokeRole { user, role }).await
}

/// A user may read itself.
pub(crate) async fn get(call: &Call, request: AuthName) -> Result<Answer, Status> {
    let (view, who) = (call.view(false).await?, call.who());
    let operation = if who.role == Role::Client && who.user() == request.name {
        Operation::Status
    } else {
        Operation::ManageRights
    };
    call.authorize(&view, Access::new(operation, None))?;
    let user = request.name;
    Listing::RolesOf { user }.answer(call, &view).await
}

pub(crate) async fn list(call: &Call, _: Empty) -> Result<Answer, Status> {
    let view = call.view(true).await?;
    call.authorize(&view, Access::new(Operation::ManageRights, None))?;
    Listing::Users.answer(call, &view).await
}
