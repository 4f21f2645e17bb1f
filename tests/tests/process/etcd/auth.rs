//! Tests the service `Auth`, tokens, and the rights in the other services.

mod crowds;
mod rights;
mod tokens;

use bytes::Bytes;
use kvd_etcd_proto::client::Client;
use kvd_etcd_proto::client::tonic::Status;
use kvd_etcd_proto::{
    AuthName, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest, AuthUserAddRequest,
    AuthUserChangePasswordRequest, AuthUserGrantRoleRequest, AuthenticateRequest,
    AuthenticateResponse, Empty, Method, Permission, PermissionType, RangeRequest, RangeResponse,
};
use kvd_tests::etcd_calls::prefixed;
use kvd_tests::{Cluster, etcd_client};

const PASSWORD: &str = "correct horse battery";

/// A client with the certificate of an administrator.
fn admin(cluster: &Cluster) -> Client {
    let url = format!("https://{}", cluster.nodes[0].etcd());
    etcd_client(&url, Some(&cluster.etcd_files()))
}

/// Enables auth. The user `app` has a role `app`, which may read and write `app/`.
async fn enable(admin: &Client) {
    for (name, password) in [("root", ""), ("app", PASSWORD)] {
        let request = AuthUserAddRequest {
            name: name.to_owned(),
            password: password.to_owned(),
            ..AuthUserAddRequest::default()
        };
        done(admin.call(Method::UserAdd, request).await);
        let (user, role) = (name.to_owned(), name.to_owned());
        done(admin.call(Method::RoleAdd, named(name)).await);
        let request = AuthUserGrantRoleRequest { user, role };
        done(admin.call(Method::UserGrantRole, request).await);
    }
    permit(admin, "app/", PermissionType::ReadWrite).await;
    done(admin.call(Method::AuthEnable, Empty {}).await);
}

fn named(name: &str) -> AuthName {
    let name = name.to_owned();
    AuthName { name }
}

#[track_caller]
fn done(answer: Result<Empty, Status>) {
    answer.expect("a change");
}

/// Gives the role `app` a permission for a prefix.
async fn permit(admin: &Client, prefix: &str, kind: PermissionType) {
    let RangeRequest { key, range_end, .. } = prefixed(prefix);
    let request = AuthRoleGrantPermissionRequest {
        name: "app".to_owned(),
        perm: Some(Permission {
            perm_type: kind as i32,
            key,
            range_end,
        }),
    };
    done(admin.call(Method::RoleGrantPermission, request).await);
}

async fn forbid(admin: &Client, prefix: &str) {
    let RangeRequest { key, range_end, .. } = prefixed(prefix);
    let request = AuthRoleRevokePermissionRequest {
        role: "app".to_owned(),
        key,
        range_end,
    };
    done(admin.call(Method::RoleRevokePermission, request).await);
}

async fn change_password(admin: &Client, password: &str) {
    let request = AuthUserChangePasswordRequest {
        name: "app".to_owned(),
        password: password.to_owned(),
        hashed_password: String::new(),
    };
    done(admin.call(Method::UserChangePassword, request).await);
}

/// Returns a token of `app`.
async fn log_in(client: &Client, password: &str) -> Result<String, Status> {
    let (name, password) = ("app".to_owned(), password.to_owned());
    let request = AuthenticateRequest { name, password };
    let answer: AuthenticateResponse = client.call(Method::Authenticate, request).await?;
    Ok(answer.token)
}

fn bearing(client: &Client, token: &str) -> Client {
    client.clone().with("token", token.parse().expect("ASCII"))
}

async fn read(client: &Client, prefix: &str) -> Result<Vec<Bytes>, Status> {
    let answer: RangeResponse = client.call(Method::Range, prefixed(prefix)).await?;
    Ok(answer.kvs.into_iter().map(|it| it.key).collect())
}
