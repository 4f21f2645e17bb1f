//! The table of features: the versions of the formats and protocols that each one needs.
//!
//! Commands, requests, messages between nodes and blocks of snapshots name their feature, and take
//! their version from here. A released row never changes. See `docs/dev/design/025`.

/// Something that an older program may not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Feature {
    /// The version of its commands.
    pub command: u8,
    /// The version of a snapshot that has its state.
    pub snapshot: u32,
    /// The protocol between nodes. A member that announces it knows the feature.
    pub peer: u8,
    /// The client protocol. A node that announces it knows the requests of the feature.
    pub client: u16,
}

macro_rules! features {
    ($($(#[$doc:meta])* $name:ident = $versions:expr;)*) => {
        impl Feature {
            $($(#[$doc])* pub const $name: Feature = Feature::new($versions);)*
        }
        /// All features, oldest first.
        pub const TABLE: &[Feature] = &[$(Feature::$name),*];
    };
}

// (command, snapshot, peer, client)
features! {
    /// Keys, transactions and sessions.
    BASE = (1, 1, 1, 1);
    /// The replicated table of members.
    MEMBERS = (2, 2, 1, 1);
    /// Replicas compare their state.
    STATE_HASH = (3, 2, 2, 1);
    /// State machines of users. Every release has them, so no member is asked.
    MACHINES = (4, 3, 1, 1);

    // Release b645346.
    /// Nodes prove their starts to each other, and exchange addresses and reports.
    LINEAGE = (4, 3, 3, 2);
    /// Paged reads and backups from one view of the state.
    VIEWS = (4, 3, 3, 2);
    /// A node reports its events and its concerns about other members.
    EVENTS = (4, 3, 3, 2);
    /// Certificates are renewed while a node runs.
    RENEWAL = (4, 3, 3, 2);
    /// Past revisions, watches, leases, and transactions with leases.
    HISTORY = (5, 4, 4, 3);
    /// The deny list of a node.
    DENY = (5, 4, 4, 3);
    /// Orders to one node, and the change of the CA.
    CONTROL = (5, 4, 4, 4);

    // Release 349aa18.
    /// Transactions whose reads are never cut.
    STRICT_READS = (6, 5, 5, 5);
    /// The commands of etcd's API, and reading the limits of the history.
    ETCD = (6, 5, 5, 5);
    /// Users, roles, revocations, new keys of nodes, and principals with credentials.
    RIGHTS = (6, 5, 5, 5);
    /// The history keeps the author and the time of each change.
    AUTHORS = (6, 5, 5, 5);
    /// The header `Idempotency-Key`.
    IDEMPOTENCY_KEYS = (6, 5, 5, 5);
    /// Full disks use their reserve, and drop the changes of the last revision.
    RESERVE = (6, 5, 5, 5);
    /// Members report their memory budgets.
    MEMORY = (6, 5, 5, 5);
    /// A follower relays changes of members to the leader.
    RELAY = (6, 5, 5, 5);
    /// Nodes probe their links, and exchange vitals and recent records.
    SURVEY = (6, 5, 5, 5);
    /// Nodes state their line and their last index, and answer calls.
    CALLS = (6, 5, 5, 5);

    // Release a511d44a.
    /// Members keep one account of their memory, and end idle sessions.
    ACCOUNT = (7, 6, 6, 6);
    /// Imports and waiting learners are remembered, and members compare their clocks.
    NOTES = (7, 6, 6, 6);
    /// Keys are revoked, plain HTTP can be closed, present values keep their authors, and state
    /// machines store only what they can read back.
    GUARD = (7, 6, 6, 6);
    /// A client reaches a member through another one.
    TUNNELS = (7, 6, 6, 6);
    /// Members announce their state machines, and clients wait for one.
    MACHINE_VERSIONS = (7, 6, 6, 6);

    // Release b200f09f.
    /// The entry that marks in the log where all members know command version 8.
    VERSION_8 = (8, 7, 7, 7);
    /// A node tells its limit of leases.
    LEASE_LIMIT = (8, 7, 7, 7);
    /// A newcomer takes over a member that was added without a node.
    BINDING = (8, 7, 7, 7);
    /// Long nested transactions, and the removal of a user whose certificates stay valid.
    AS_ETCD = (8, 7, 7, 7);
    /// Passwords with a hash of bcrypt.
    BCRYPT = (8, 7, 7, 7);
    /// Members keep the names and URLs that etcd's flags gave them.
    ROSTER = (8, 7, 7, 7);

    // Release da28e6c2.
    /// The entry that marks in the log where all members know command version 9.
    VERSION_9 = (9, 8, 8, 7);
    /// Quiet watchers outlast the revisions that the cluster drops by itself.
    CUTS = (9, 8, 8, 7);
    /// The data gets 32 MiB more of a budget.
    LARGE_SHARE = (9, 8, 8, 7);

    // All rows of the next release share these versions.
    /// The entry that marks in the log where all members know command version 10.
    VERSION_10 = (10, 9, 9, 8);
    /// Reads that tell the lease of each key.
    KEY_LEASES = (10, 9, 9, 8);
    /// Members tell the settings that a new member needs.
    SHARED_SETTINGS = (10, 9, 9, 8);
    /// The cluster remembers which members take scheduled backups.
    BACKUP_MEMBERS = (10, 9, 9, 8);
    /// A broken transfer of a snapshot is resumed.
    RESUMED_SNAPSHOTS = (10, 9, 9, 8);
    /// A node gives back the requests that it cannot work on.
    PATIENCE = (10, 9, 9, 8);
    /// A node says which of its links TCP carries.
    CARRIERS = (10, 9, 9, 8);
    /// Long transactions without etcd's API.
    LONG_TRANSACTIONS = (10, 9, 9, 8);
    /// A time stands for a revision, and nodes tell what an undo needs.
    UNDO = (10, 9, 9, 8);
}

impl Feature {
    /// All features of this program: what it announces and reads. Writers name their own feature
    /// instead, because these versions grow with the table.
    pub const ALL: Feature = TABLE[TABLE.len() - 1];

    const fn new((command, snapshot, peer, client): (u8, u32, u8, u16)) -> Feature {
        Feature {
            command,
            snapshot,
            peer,
            client,
        }
    }

    /// Whether a member that announces this protocol between nodes knows the feature.
    pub const fn is_known_by_peer(self, protocol: u16) -> bool {
        protocol >= self.peer as u16
    }
}

const _: () = {
    // Every release knows the four rows before this one.
    let mut row = 4;
    while row < TABLE.len() {
        let [old, new] = [TABLE[row - 1], TABLE[row]];
        assert!(old.command <= new.command && old.snapshot <= new.snapshot);
        assert!(old.peer <= new.peer && old.client <= new.client);
        assert!(
            old.peer < new.peer || old.command == new.command && old.snapshot == new.snapshot,
            "a new format needs a new protocol between nodes, because members announce only that"
        );
        row += 1;
    }
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_rows_never_change() {
        // The versions of each run of equal rows, and its length.
        let released = [
            ((1, 1, 1, 1), 1),
            ((2, 2, 1, 1), 1),
            ((3, 2, 2, 1), 1),
            ((4, 3, 1, 1), 1),
            ((4, 3, 3, 2), 4),
            ((5, 4, 4, 3), 2),
            ((5, 4, 4, 4), 1),
            ((6, 5, 5, 5), 10),
            ((7, 6, 6, 6), 5),
            ((8, 7, 7, 7), 6),
            ((9, 8, 8, 7), 3),
        ];
        let mut runs = TABLE.chunk_by(Feature::eq).map(|it| (it[0], it.len()));
        for (versions, rows) in released {
            assert_eq!(runs.next(), Some((Feature::new(versions), rows)));
        }
        assert!(runs.count() <= 1, "a release raises each version once");
    }
}
