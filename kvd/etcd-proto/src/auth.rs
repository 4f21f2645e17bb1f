//! The answers of the service `Auth` while there are no users.

use crate::ResponseHeader;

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
}
