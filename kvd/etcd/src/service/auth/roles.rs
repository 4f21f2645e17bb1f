//! The calls of `Auth` for roles.

use kvd_api::access::Access;
use kvd_api::auth::Operation;
use kvd_api::rights::RightsChange;
use kvd_etcd_files::permission::{from_etcd, span};
use kvd_etcd_proto::{
    AuthName, AuthRole, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, Empty,
    Error,
};
use tonic::Status;

use super::change;
use super::listing::Listing;
use crate::call::Call;
use crate::wire::Answer;

pub(crate) async fn add(call: &Call, request: AuthName) -> Result<Answer, Status> {
    if request.name.is_empty() {
        return Err(Error::RoleEmpty.into());
    }
    change(call, RightsChange::AddRole { role: request.name }).await
}

pub(crate) async fn delete(call: &Call, AuthRole { role }: AuthRole) -> Result<Answer, Status> {
    change(call, RightsChange::RemoveRole { role }).await
}

pub(crate) async fn grant(
    call: &Call,
    request: AuthRoleGrantPermissionRequest,
) -> Result<Answer, Status> {
    let given = request.perm.ok_or(Error::PermissionNotGiven)?;
    if given.key.is_empty() && !call.shared.profile.takes_empty_permissions {
        return Err(Error::InvalidAuthManagement.into());
    }
    let unknown = || Status::invalid_argument("kvd: unknown type of a permission");
    let (role, permission) = (request.name, from_etcd(given).ok_or_else(unknown)?);
    change(call, RightsChange::GrantKeys { role, permission }).await
}

pub(crate) async fn revoke(
    call: &Call,
    request: AuthRoleRevokePermissionRequest,
) -> Result<Answer, Status> {
    let (role, span) = (request.role, span(request.key, request.range_end));
    change(call, RightsChange::RevokeKeys { role, span }).await
}

/// A user may read its own roles.
pub(crate) async fn get(call: &Call, AuthRole { role }: AuthRole) -> Result<Answer, Status> {
    let view = call.view(false).await?;
    let own = view.store.rights().of(call.who()).roles;
    let operation = if own.is_some_and(|own| own.contains_key(&role)) {
        Operation::Status
    } else {
        Operation::ManageRights
    };
    call.authorize(&view, Access::new(operation, None))?;
    Listing::PermissionsOf { role }.answer(call, &view).await
}

pub(crate) async fn list(call: &Call, _: Empty) -> Result<Answer, Status> {
    let view = call.view(true).await?;
    call.authorize(&view, Access::new(Operation::ManageRights, None))?;
    Listing::Roles.answer(call, &view).await
}
