//! The service `Lease`.

use crate::ResponseHeader;

messages! {
    /// The request of `LeaseGrant`.
    LeaseGrantRequest {
        1 ttl as "TTL": int64,
        2 id as "ID": int64,
    }

    /// The answer to `LeaseGrant`.
    LeaseGrantResponse {
        1 header: ResponseHeader,
        2 id as "ID": int64,
        3 ttl as "TTL": int64,
        4 error: string,
    }

    /// The request of `LeaseRevoke` and `LeaseKeepAlive`, and an element of the list of leases.
    LeaseId {
        1 id as "ID": int64,
    }

    /// The answer to `LeaseKeepAlive`.
    LeaseKeepAliveResponse {
        1 header: ResponseHeader,
        2 id as "ID": int64,
        3 ttl as "TTL": int64,
    }

    /// The request of `LeaseTimeToLive`.
    LeaseTimeToLiveRequest {
        1 id as "ID": int64,
        2 keys: bool,
    }

    /// The answer to `LeaseTimeToLive`.
    LeaseTimeToLiveResponse {
        1 header: ResponseHeader,
        2 id as "ID": int64,
        3 ttl as "TTL": int64,
        4 granted_ttl as "grantedTTL": int64,
        5 keys: [bytes],
    }

    /// The answer to `LeaseLeases`.
    LeaseLeasesResponse {
        1 header: ResponseHeader,
        2 leases: [LeaseId],
    }
}
