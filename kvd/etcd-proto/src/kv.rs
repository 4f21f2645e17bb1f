//! The service `KV`.

messages! {
    /// The first field of nearly every answer.
    ResponseHeader {
        1 cluster_id: uint64,
        2 member_id: uint64,
        3 revision: int64,
        4 raft_term: uint64,
    }

    /// A key with its value and versions.
    KeyValue {
        1 key: bytes,
        2 create_revision: int64,
        3 mod_revision: int64,
        4 version: int64,
        5 value: bytes,
        6 lease: int64,
    }

    /// The request of `Range` and `RangeStream`.
    ///
    /// ```
    /// let request = kvd_etcd_proto::RangeRequest { key: "color".into(), ..Default::default() };
    /// ```
    RangeRequest {
        1 key: bytes,
        2 range_end: bytes,
        3 limit: int64,
        4 revision: int64,
        5 sort_order: enum(SortOrder),
        6 sort_target: enum(SortTarget),
        7 serializable: bool,
        8 keys_only: bool,
        9 count_only: bool,
        10 min_mod_revision: int64,
        11 max_mod_revision: int64,
        12 min_create_revision: int64,
        13 max_create_revision: int64,
    }

    /// The answer to `Range`.
    RangeResponse {
        1 header: ResponseHeader,
        2 kvs: [KeyValue],
        3 more: bool,
        4 count: int64,
    }

    /// One part of the answer to `RangeStream`.
    RangeStreamResponse {
        1 range_response: RangeResponse,
    }

    /// The request of `Put`.
    PutRequest {
        1 key: bytes,
        2 value: bytes,
        3 lease: int64,
        4 prev_kv: bool,
        5 ignore_value: bool,
        6 ignore_lease: bool,
    }

    /// The answer to `Put`.
    PutResponse {
        1 header: ResponseHeader,
        2 prev_kv: KeyValue,
    }

    /// The request of `DeleteRange`.
    DeleteRangeRequest {
        1 key: bytes,
        2 range_end: bytes,
        3 prev_kv: bool,
    }

    /// The answer to `DeleteRange`.
    DeleteRangeResponse {
        1 header: ResponseHeader,
        2 deleted: int64,
        3 prev_kvs: [KeyValue],
    }

    /// A step of a transaction. One field is set.
    RequestOp {
        1 request_range: Box<RangeRequest>,
        2 request_put: Box<PutRequest>,
        3 request_delete_range: Box<DeleteRangeRequest>,
        4 request_txn: Box<TxnRequest>,
    }

    /// The answer to a step. One field is set.
    ResponseOp {
        1 response_range: Box<RangeResponse>,
        2 response_put: Box<PutResponse>,
        3 response_delete_range: Box<DeleteRangeResponse>,
        4 response_txn: Box<TxnResponse>,
    }

    /// A condition of a transaction. `target` selects the field that is compared.
    Compare {
        1 result: enum(CompareResult),
        2 target: enum(CompareTarget),
        3 key: bytes,
        4 version: int64,
        5 create_revision: int64,
        6 mod_revision: int64,
        7 value: bytes,
        8 lease: int64,
        64 range_end: bytes,
    }

    /// The request of `Txn`.
    TxnRequest {
        1 compare: [Compare],
        2 success: [RequestOp],
        3 failure: [RequestOp],
    }

    /// The answer to `Txn`.
    TxnResponse {
        1 header: ResponseHeader,
        2 succeeded: bool,
        3 responses: [ResponseOp],
    }

    /// The request of `Compact`.
    CompactionRequest {
        1 revision: int64,
        2 physical: bool,
    }

    /// A request without fields.
    Empty {}

    /// An answer that has only a header.
    HeaderResponse {
        1 header: ResponseHeader,
    }
}

enumerations! {
    /// The direction in which a range is sorted.
    SortOrder {
        0 None "NONE",
        1 Ascend "ASCEND",
        2 Descend "DESCEND",
    }

    /// The field by which a range is sorted.
    SortTarget {
        0 Key "KEY",
        1 Version "VERSION",
        2 Create "CREATE",
        3 Mod "MOD",
        4 Value "VALUE",
    }

    /// How the stored field compares with the given one.
    CompareResult {
        0 Equal "EQUAL",
        1 Greater "GREATER",
        2 Less "LESS",
        3 NotEqual "NOT_EQUAL",
    }

    /// The field that a condition compares.
    CompareTarget {
        0 Version "VERSION",
        1 Create "CREATE",
        2 Mod "MOD",
        3 Value "VALUE",
        4 Lease "LEASE",
    }
}
