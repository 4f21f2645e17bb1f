//! Answers without their long fields, for a server that appends those while its client reads.

use crate::ResponseHeader;

messages! {
    /// A [`RangeResponse`](crate::RangeResponse) without its keys.
    RangeHead {
        1 header: ResponseHeader,
        3 more: bool,
        4 count: int64,
    }

    /// A [`DeleteRangeResponse`](crate::DeleteRangeResponse) without its keys.
    DeleteRangeHead {
        1 header: ResponseHeader,
        2 deleted: int64,
    }

    /// A [`TxnResponse`](crate::TxnResponse) without the answers of its steps.
    TxnHead {
        1 header: ResponseHeader,
        2 succeeded: bool,
    }

    /// A [`LeaseTimeToLiveResponse`](crate::LeaseTimeToLiveResponse) without its keys.
    LeaseTimeToLiveHead {
        1 header: ResponseHeader,
        2 id as "ID": int64,
        3 ttl as "TTL": int64,
        4 granted_ttl as "grantedTTL": int64,
    }

    /// A [`WatchResponse`](crate::WatchResponse) without its events.
    WatchHead {
        1 header: ResponseHeader,
        2 watch_id: int64,
        3 created: bool,
        4 canceled: bool,
        5 compact_revision: int64,
        6 cancel_reason: string,
    }
}
