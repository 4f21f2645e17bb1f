//! Old and new replicas apply one log, so they must decide alike about every command. Release
//! `349aa18` computes the same digests, and they must never change.

use kvd_api::auth::{Principal, Role};
use kvd_api::command::{Command, command_crc};
use kvd_api::envelope::{CommandEnvelope, SessionRef};
use kvd_api::limits::{self, CommandLimits, StoreLimits};

use super::random_commands::Dice;
use crate::Store;

const COMMANDS: usize = 10_000;

fn digest(mut decide: impl FnMut(&mut Dice, &Command) -> String) -> u32 {
    let mut dice = Dice(1);
    let mut crc = crc32fast::Hasher::new();
    for _ in 0..COMMANDS {
        let command = dice.command();
        crc.update(decide(&mut dice, &command).as_bytes());
    }
    crc.finalize()
}

#[test]
fn first_exceeded_limit_is_as_released() {
    let digest = digest(|dice, command| {
        let limits = CommandLimits {
            key_bytes: dice.pick(&[2, 4, usize::MAX]),
            value_bytes: dice.pick(&[3, 1_000, usize::MAX]),
            txn_ops: dice.pick(&[1, 2, 3, usize::MAX]),
        };
        format!("{:?}", limits::check(&limits, command))
    });
    assert_eq!(digest, 0xd001_1f1d);
}

#[test]
fn needed_rights_and_their_order_are_as_released() {
    let digest = digest(|_, command| {
        let access = command.access();
        let mut needs = Vec::new();
        let Ok(()) = access.check_needs(|need| {
            needs.push(need);
            Ok::<(), std::convert::Infallible>(())
        });
        format!("{:?} {needs:?}", access.operation)
    });
    assert_eq!(digest, 0xf03e_68b2);
}

#[test]
fn versions_sessions_and_results_give_the_released_hashes() {
    let mut store = Store::new(StoreLimits::default());
    let digest = digest(|dice, command| {
        let index = store.applied_index() + 1;
        let named = SessionRef::Named(index.into());
        let none = SessionRef::None;
        let sessions = [(none, 0), (none, 0), (none, 1), (named, 0), (named, 1)];
        let (session, sequence) = dice.pick(&sessions);
        let role = dice.pick(&[Role::Client, Role::Admin, Role::Internal]);
        let principal = Principal::new(role, "ada");
        let command = command.encode();
        let envelope = CommandEnvelope {
            principal: principal.borrowed(),
            session,
            sequence,
            done_below: sequence,
            log_time_ms: 100 * index,
            command_crc: command_crc(&command),
            command: &command,
        };
        store.apply(index, &envelope.encode());
        store.hash().to_string()
    });
    assert_eq!(digest, 0x6d18_1bcc);
}
