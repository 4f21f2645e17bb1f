//! The service `Cluster`.

use crate::ResponseHeader;

messages! {
    /// A member of the cluster.
    Member {
        1 id as "ID": uint64,
        2 name: string,
        3 peer_urls as "peerURLs": [string],
        4 client_urls as "clientURLs": [string],
        5 is_learner as "isLearner": bool,
    }

    /// The request of `MemberAdd`.
    MemberAddRequest {
        1 peer_urls as "peerURLs": [string],
        2 is_learner as "isLearner": bool,
    }

    /// The answer to `MemberAdd`.
    MemberAddResponse {
        1 header: ResponseHeader,
        2 member: Member,
        3 members: [Member],
    }

    /// The request of `MemberRemove` and `MemberPromote`.
    MemberId {
        1 id as "ID": uint64,
    }

    /// The request of `MemberUpdate`.
    MemberUpdateRequest {
        1 id as "ID": uint64,
        2 peer_urls as "peerURLs": [string],
    }

    /// The request of `MemberList`.
    MemberListRequest {
        1 linearizable: bool,
    }

    /// The answer to `MemberList`, `MemberRemove`, `MemberUpdate` and `MemberPromote`.
    MembersResponse {
        1 header: ResponseHeader,
        2 members: [Member],
    }
}
