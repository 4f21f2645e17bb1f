//! The service `Watch`.

use crate::{Empty, KeyValue, ResponseHeader};

messages! {
    /// A message of the client. One field is set.
    WatchRequest {
        1 create_request: WatchCreateRequest,
        2 cancel_request: WatchCancelRequest,
        3 progress_request: Empty,
    }

    /// Creates a watcher.
    WatchCreateRequest {
        1 key: bytes,
        2 range_end: bytes,
        3 start_revision: int64,
        4 progress_notify: bool,
        5 filters: [enum(FilterType)],
        6 prev_kv: bool,
        7 watch_id: int64,
        8 fragment: bool,
    }

    /// Ends a watcher.
    WatchCancelRequest {
        1 watch_id: int64,
    }

    /// A message of the server.
    WatchResponse {
        1 header: ResponseHeader,
        2 watch_id: int64,
        3 created: bool,
        4 canceled: bool,
        5 compact_revision: int64,
        6 cancel_reason: string,
        7 fragment: bool,
        11 events: [Event],
    }

    /// A change of one key.
    Event {
        1 kind as "type": enum(EventType),
        2 kv: KeyValue,
        3 prev_kv: KeyValue,
    }
}

enumerations! {
    /// Events that a watcher does not want.
    FilterType {
        0 NoPut "NOPUT",
        1 NoDelete "NODELETE",
    }

    /// The kind of an event.
    EventType {
        0 Put "PUT",
        1 Delete "DELETE",
    }
}
