//! The services `Lock` and `Election`.

use crate::{KeyValue, ResponseHeader};

messages! {
    /// The request of `Lock`.
    LockRequest {
        1 name: bytes,
        2 lease: int64,
    }

    /// The answer to `Lock`.
    LockResponse {
        1 header: ResponseHeader,
        2 key: bytes,
    }

    /// The request of `Unlock`.
    UnlockRequest {
        1 key: bytes,
    }

    /// Proves that a campaign was won.
    LeaderKey {
        1 name: bytes,
        2 key: bytes,
        3 rev: int64,
        4 lease: int64,
    }

    /// The request of `Campaign`.
    CampaignRequest {
        1 name: bytes,
        2 lease: int64,
        3 value: bytes,
    }

    /// The answer to `Campaign`.
    CampaignResponse {
        1 header: ResponseHeader,
        2 leader: LeaderKey,
    }

    /// The request of `Leader` and `Observe`.
    LeaderRequest {
        1 name: bytes,
    }

    /// The answer to `Leader`, and a message of `Observe`.
    LeaderResponse {
        1 header: ResponseHeader,
        2 kv: KeyValue,
    }

    /// The request of `Proclaim`.
    ProclaimRequest {
        1 leader: LeaderKey,
        2 value: bytes,
    }

    /// The request of `Resign`.
    ResignRequest {
        1 leader: LeaderKey,
    }
}
