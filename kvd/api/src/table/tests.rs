use super::*;
use crate::access::{Keys, needs};
use crate::command::{Command, Compare, Op, RangeQuery, Test, Txn};
use crate::envelope::SessionRef;
use crate::golden::every_request;
use crate::lease::LeaseChange;
use crate::transaction::{Step, Transaction};

/// Request, operation, protocol, need, part, kind, whether it changes something, and needed rights.
const ROWS: &str = "\
Hello            Status  1 Nothing      Driver       Other false 0
OpenSession      Write   1 ClusterState Driver       Other false 0
Write            Write   1 ClusterState Driver       Write true  0
Read             Read    1 ClusterState Driver       Read  false 1
Status           Status  1 Nothing      Driver       Other false 0
Members          Status  1 Nothing      Driver       Other false 0
Health           Status  1 Nothing      Driver       Other false 0
DiscardLog       Operate 1 Cluster      Driver       Other false 0
TransferLeader   Operate 1 Cluster      Driver       Other false 0
MemberTable      Status  1 ClusterState Driver       Other false 0
ChangeMembers    Operate 1 ClusterState Driver       Other true  0
Ask              Read    1 ClusterState Driver       Read  false 1
Scrub            Operate 1 Nothing      Driver       Long  false 0
Concerns         Status  2 Nothing      Driver       Other false 0
Scan             Read    2 ClusterState Driver       Read  false 1
ScanOn           Read    2 Nothing      Driver       Read  false 1
Certificate      Status  2 Nothing      Certificates Other false 0
RenewCertificate Operate 2 Nothing      Certificates Other true  0
Backup           BackUp  2 ClusterState Driver       Long  false 1
BackupOn         BackUp  2 Nothing      Driver       Long  false 1
FindMembers      Operate 2 Nothing      Driver       Other false 0
Events           Status  2 Nothing      Events       Other false 0
ReadAt           Read    3 ClusterState Driver       Read  false 1
Watch            Read    3 ClusterState Driver       Long  false 1
KeepLease        Write   3 ClusterState Driver       Other false 1
Leases           Read    3 ClusterState Driver       Other false 0
Deny             Operate 3 Nothing      Certificates Other true  0
Control          Operate 4 Nothing      Owner        Other true  0
Trust            Operate 4 Nothing      Certificates Other true  0
DenyList         Operate 4 Nothing      Certificates Other false 0
HistoryLimits    Read    5 ClusterState Driver       Other false 0
HasSeen          Operate 5 Nothing      Certificates Other false 0
Line             Status  5 Nothing      Driver       Other false 0
Vitals           Status  5 Nothing      Survey       Other false 0
Survey           Status  5 Nothing      Survey       Other false 0
PrepareRenewal   Operate 5 Nothing      Certificates Other false 0
HasMet           Operate 5 Nothing      Survey       Other false 0
RelayMemberChange Operate 5 ClusterState Driver      Other true  0
Rights      ManageRights 5 ClusterState Driver       Other false 0
OwnRights        Status  5 ClusterState Driver       Other false 0
WatchAuthors     Read    5 ClusterState Driver       Long  false 1
TrustOnly        Operate 5 Nothing      Certificates Other true  0
Allow            Operate 5 Nothing      Certificates Other true  0
SeenClients      Operate 5 Nothing      Certificates Other false 0
Memory           Status  6 Nothing      Driver       Other false 0
Guard       ManageRights 6 ClusterState Driver       Other false 0
Callers          Operate 6 Nothing      Certificates Other false 0
Authored         Read    6 ClusterState Driver       Other false 1
Imports          Operate 6 ClusterState Driver       Other false 0
Tunnel           Status  6 Nothing      Tunnels      Other false 0
AwaitMachine     Read    6 ClusterState Driver       Other false 1
LeaseLimit       Status  7 Nothing      Driver       Other false 0
ReadWithLeases   Read    8 ClusterState Driver       Read  false 1
Settings         Status  8 Nothing      Survey       Other false 0
HoldsUsers       Status  8 Nothing      Driver       Other false 0
Patience         Status  8 Nothing      Driver       Other false 0
TcpLinks         Status  8 Nothing      Survey       Other false 0
Reach            Status  8 ClusterState Driver       Other false 0
Former           Read    8 ClusterState Driver       Read  false 0
Latest           Read    8 ClusterState Driver       Read  false 0";

fn write(command: &Command) -> Request {
    Request::Write {
        session: SessionRef::None,
        sequence: 0,
        done_below: 0,
        command: command.encode(),
        crc: 0,
        timeout_ms: 0,
    }
}

fn key(key: &str) -> Keys<'_> {
    Keys::Key(key.as_bytes())
}

#[test]
fn every_request_has_its_row() {
    let requests = every_request();
    assert_eq!(requests.len(), ROWS.lines().count());
    for ((name, request), expected) in requests.iter().zip(ROWS.lines()) {
        let row = request.row();
        let found = format!(
            "{name} {:?} {} {:?} {:?} {:?} {} {}",
            row.access.operation,
            row.protocol,
            row.needs,
            row.part,
            row.kind,
            row.changes_something,
            needs(row.access).len()
        );
        let expected: Vec<&str> = expected.split_whitespace().collect();
        assert_eq!(found, expected.join(" "));
    }
}

#[test]
fn rows_follow_the_fields_of_a_request() {
    let local = Request::Read {
        consistency: Consistency::Local,
        query: RangeQuery::key("k"),
        timeout_ms: 0,
    };
    assert_eq!(local.row().needs, Needs::OwnState);
    assert_eq!(needs(local.row().access), [Need::Read(key("k"))]);
    let trial = Request::ChangeMembers {
        changes: Vec::new(),
        dry_run: true,
        timeout_ms: 0,
    };
    assert!(!trial.changes_something());
    assert_eq!(Request::Control(NodeOrder::Drain).row().part, Part::Driver);
    assert_eq!(write(&Command::KeepAlive).row().protocol, 1);
    let revoke = Command::Lease(LeaseChange::Revoke { id: 1 });
    assert_eq!(write(&revoke).row().protocol, 3);
}

#[test]
fn write_has_the_ranges_of_its_conditions_and_of_both_branches() {
    use Need::{Read, Write};
    let compare = Compare {
        key: "if".into(),
        test: Test::Present,
    };
    let increment = Op::Increment {
        key: "then".into(),
        by: 1,
    };
    let delete = Op::Delete {
        range: KeyRange::All,
        want_previous: false,
    };
    let old = Command::Txn(Txn {
        compare: vec![compare.clone()],
        then: vec![increment.clone()],
        otherwise: vec![delete.clone()],
    });
    let (then, otherwise) = (vec![Step::Op(increment)], vec![Step::Op(delete)]);
    let new = Command::from(Transaction::new(vec![compare.into()], then, otherwise));
    let expected = [
        Read(key("if")),
        Write(key("then")),
        Read(key("then")),
        Write(Keys::ALL),
    ];
    for command in [old, new] {
        assert_eq!(needs(command.access()), expected);
    }
}
