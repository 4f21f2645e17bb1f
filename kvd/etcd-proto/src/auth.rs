//! The service `Auth`.

use crate::ResponseHeader;

enumerations! {
    /// What a permission allows.
    PermissionType {
        0 Read "READ",
        1 Write "WRITE",
        2 ReadWrite "READWRITE",
    }
}

messages! {
    /// The answer to `AuthStatus`.
    AuthStatusResponse {
        1 header: ResponseHeader,
        2 enabled: bool,
        3 auth_revision as "authRevision": uint64,
    }

    /// The request of `Authenticate`.
    AuthenticateRequest {
        1 name: string,
        2 password: string,
    }

    /// The answer to `Authenticate`.
    AuthenticateResponse {
        1 header: ResponseHeader,
        2 token: string,
    }

    /// The request of `UserGet`, `UserDelete` and `RoleAdd`.
    AuthName {
        1 name: string,
    }

    /// The request of `RoleGet` and `RoleDelete`.
    AuthRole {
        1 role: string,
    }

    /// The options of a new user.
    UserAddOptions {
        1 no_password: bool,
    }

    /// The request of `UserAdd`.
    AuthUserAddRequest {
        1 name: string,
        2 password: string,
        3 options: UserAddOptions,
        4 hashed_password as "hashedPassword": string,
    }

    /// The request of `UserChangePassword`.
    AuthUserChangePasswordRequest {
        1 name: string,
        2 password: string,
        3 hashed_password as "hashedPassword": string,
    }

    /// The request of `UserGrantRole`.
    AuthUserGrantRoleRequest {
        1 user: string,
        2 role: string,
    }

    /// The request of `UserRevokeRole`.
    AuthUserRevokeRoleRequest {
        1 name: string,
        2 role: string,
    }

    /// The answer to `UserList`.
    AuthUserListResponse {
        1 header: ResponseHeader,
        2 users: [string],
    }

    /// The answer to `UserGet` and `RoleList`.
    AuthRolesResponse {
        1 header: ResponseHeader,
        2 roles: [string],
    }

    /// What a role may do with a key or a range.
    Permission {
        1 perm_type as "permType": enum(PermissionType),
        2 key: bytes,
        3 range_end: bytes,
    }

    /// The request of `RoleGrantPermission`.
    AuthRoleGrantPermissionRequest {
        1 name: string,
        2 perm: Permission,
    }

    /// The request of `RoleRevokePermission`.
    AuthRoleRevokePermissionRequest {
        1 role: string,
        2 key: bytes,
        3 range_end: bytes,
    }

    /// The answer to `RoleGet`.
    AuthRoleGetResponse {
        1 header: ResponseHeader,
        2 perm: [Permission],
    }
}
