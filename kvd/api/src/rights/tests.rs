use serde::de::DeserializeOwned;

use super::*;
use crate::command::Command;
use crate::golden;
use crate::protocol::{Request, Response};

/// The variants from a number on, each with its fields in order and all of them zero or empty.
fn variants<T: DeserializeOwned + fmt::Debug>(first: u8) -> Vec<(String, Vec<u8>)> {
    let of_kind = |kind: u8| {
        let bytes = [&[kind][..], &[0; 96]].concat();
        let (value, rest) = postcard::take_from_bytes::<T>(&bytes).ok()?;
        Some((
            format!("{value:?}"),
            bytes[..bytes.len() - rest.len()].to_vec(),
        ))
    };
    (first..128).filter_map(of_kind).collect()
}

#[test]
fn changes_requests_and_responses_keep_their_bytes() {
    let password = Some(PasswordHash {
        iterations: 300,
        salt: [1; 16],
        verifier: [2; 32],
        token_key: [3; 32],
    });
    let add = RightsChange::AddUser {
        user: "ada".into(),
        password,
    };
    let commands = [
        add.into(),
        Command::Clock { unix_ms: 300 },
        Command::Guard {
            unix_ms: 300,
            closes_http: true,
        },
        Command::BeginVersion8,
        Command::BeginVersion9,
        Command::BeginVersion10 { holds_users: true },
        Command::BackupSchedule(crate::command::ScheduleChange::Begin { member: 300 }),
        Command::BackupSchedule(crate::command::ScheduleChange::End { member: 300 }),
        Command::BackupSchedule(crate::command::ScheduleChange::Forget),
        Command::History(crate::history::HistoryChange::Cut { revision: 300 }),
        Command::Long {
            txn: crate::nested::NestedTxn::default(),
            compared_keys: 300,
        },
    ];
    let commands = commands.map(|it| (format!("{it:?}"), it.encode().to_vec()));
    let samples = [
        commands.to_vec(),
        variants::<RightsChange>(0),
        variants::<RightsRefusal>(0),
        variants::<Level>(0),
        variants::<Request>(38),
        variants::<Response>(29),
    ];
    golden::check(
        concat!(env!("CARGO_MANIFEST_DIR"), "/src/golden/rights.txt"),
        &samples.concat(),
    );
}

#[test]
fn revoked_certificate_is_valid_until_its_known_end() {
    let stamp = Stamp {
        by: String::new(),
        at_ms: None,
    };
    let mut table = RightsTable::default();
    let issued = Issued {
        name: "app".into(),
        is_admin: false,
        expires_ms: 100,
    };
    table.issued.insert("0a".into(), (issued, stamp.clone()));
    let is_valid = |table: &RightsTable| [100, 101].map(|now_ms| table.has_valid_revoked(now_ms));
    assert_eq!(is_valid(&table), [false, false]);
    for (who, expected) in [
        ("0a", [true, false]),
        ("app", [true, false]),
        ("other", [true, true]),
    ] {
        table.denied = [(who.to_owned(), stamp.clone())].into();
        assert_eq!(is_valid(&table), expected, "{who}");
    }
    table.denied.clear();
    table.guard.get_or_insert_default().revoke_key(7, 100, 0);
    assert_eq!(is_valid(&table), [true, false]);
    table
        .guard
        .get_or_insert_default()
        .cut_off("other", 1, true);
    assert_eq!(is_valid(&table), [true, true]);
}
