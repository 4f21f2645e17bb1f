//! `kvctl set`: writes a key, with an optional condition.

mod ttl;

use std::fs::File;
use std::io::{self, IsTerminal as _, Read, Seek as _, Stdin};
use std::os::fd::AsFd as _;
use std::path::Path;

use bytes::Bytes;
use kvd_api::cause::Limit;
use kvd_api::command::{
    CmpOp, Command, CommandResult, Compare, KeyValue, Op, OpResult, RangeQuery, Test, Txn,
};
use kvd_api::protocol::Refusal;
use kvd_api::transaction::{Condition, Step, Transaction};
use kvd_client::client::{Client, ClientError};
use kvd_client::text::documents::Item;
use raft_net::limits::CLIENT_FRAME_BYTES_MAX;
use serde_json::Value;

use crate::cli::SetArgs;
use crate::command::{Answer, argument, shown, unexpected_answer};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::failure::ErrorKind;
use crate::document::keys;
use crate::fault::Fault;

use crate::output::{View, record};

pub(crate) async fn run(args: SetArgs, session: &Session) -> Result<Answer, Fault> {
    let test = condition(&args);
    let prev = args.prev;
    let request_id = args.request_id;
    let key = argument(args.key);
    let value = value(
        args.value.map(argument),
        args.file.as_deref(),
        session.no_input,
    )?;
    let put = Op::Put {
        key: key.clone(),
        value,
        want_previous: prev,
    };
    let command = |lease: Option<u64>| match test {
        _ if lease.is_some() || args.fence.is_some() => {
            with_lease(&key, test, put, lease, args.fence)
        }
        None => put.into(),
        Some(test) => conditional(&key, test, put),
    };
    let client = session.client();
    let mut lease = args.lease;
    let result = match args.ttl {
        Some(ttl) => {
            ttl::write(
                &client,
                &key,
                ttl,
                |granted| {
                    lease = Some(granted);
                    command(lease)
                },
                request_id,
                &session.printer,
            )
            .await
        }
        None => write(&client, command(args.lease), request_id).await,
    };
    client.close().await;
    let result = result?;
    match result.results.into_iter().next() {
        Some(OpResult::Put { version, previous }) if result.succeeded => {
            Ok(Answer::done(Written {
                version,
                revision: result.revision,
                lease,
                previous: prev.then_some(previous),
                quiet: session.printer.quiet,
            }))
        }
        Some(OpResult::Range(found)) if !result.succeeded => {
            Err(not_written(&key, found.items.first(), args.fence))
        }
        None if let Some(fence) = args.fence => {
            let what = format!("not written: the lock {fence} is not held any more");
            Err(Fault::no(what).with_kind(ErrorKind::LockNotHeld { fence, deleted: 0 }))
        }
        Some(OpResult::NoSuchLease { id }) => {
            Err(ClientError::Refused(Refusal::NoSuchLease { id }).into())
        }
        _ => Err(unexpected_answer()),
    }
}

/// A client that may only write the key does without the read that explains a failed condition.
async fn write(
    client: &Client,
    command: Command,
    request_id: Option<u128>,
) -> Result<CommandResult, ClientError> {
    let blind = without_read(command.clone());
    match (send(client, command, request_id).await, blind) {
        (Err(ClientError::NotAuthorised { .. }), Some(blind)) => {
            send(client, blind, request_id).await
        }
        (result, _) => result,
    }
}

/// `None` if the command has no such read, or compares the key anyway.
fn without_read(mut command: Command) -> Option<Command> {
    let (Command::Transaction(transaction) | Command::StrictTransaction(transaction)) =
        &mut command
    else {
        return None;
    };
    transaction.otherwise.clear();
    let compares = transaction
        .when
        .iter()
        .any(|it| matches!(it, Condition::Key(_)));
    (!compares).then_some(command)
}

async fn send(
    client: &Client,
    command: Command,
    request_id: Option<u128>,
) -> Result<CommandResult, ClientError> {
    match request_id {
        Some(id) => client.write_named(command, id).await,
        None => client.write(command).await,
    }
}

fn condition(args: &SetArgs) -> Option<Test> {
    if args.if_absent {
        return Some(Test::Absent);
    }
    let version = args
        .if_version
        .map(|version| Test::Version(CmpOp::Equal, version));
    let value = args
        .if_value
        .clone()
        .map(|value| Test::Value(CmpOp::Equal, argument(value)));
    version.or(value)
}

/// Writes if the test holds; otherwise reads the key's version for the error message.
pub(crate) fn conditional(key: &Bytes, test: Test, put: Op) -> Command {
    let compare = Compare {
        key: key.clone(),
        test,
    };
    let query = RangeQuery {
        keys_only: true,
        ..RangeQuery::key(key.clone())
    };
    Command::Txn(Txn {
        compare: vec![compare],
        then: vec![put],
        otherwise: vec![Op::Range(query)],
    })
}

/// The answer to a write by [`conditional`].
pub(crate) fn answer(key: &Bytes, result: CommandResult, quiet: bool) -> Result<Answer, Fault> {
    match result.results.into_iter().next() {
        Some(OpResult::Put { version, .. }) if result.succeeded => Ok(Answer::done(Written {
            version,
            revision: result.revision,
            lease: None,
            previous: None,
            quiet,
        })),
        Some(OpResult::Range(found)) => Err(not_written(key, found.items.first(), None)),
        _ => Err(unexpected_answer()),
    }
}

/// Like [`conditional`], for a write that belongs to a lease, or requires a lock.
pub(super) fn with_lease(
    key: &Bytes,
    test: Option<Test>,
    put: Op,
    lease: Option<u64>,
    fence: Option<u64>,
) -> Command {
    let compare = test.map(|test| Compare {
        key: key.clone(),
        test,
    });
    let fence = fence.map(|fence| Condition::Held { fence });
    let when = compare.map(Condition::Key).into_iter().chain(fence);
    let step = match (put, lease) {
        (
            Op::Put {
                key,
                value,
                want_previous,
            },
            Some(lease),
        ) => Step::PutLeased {
            key,
            value,
            lease,
            want_previous,
        },
        (put, _) => Step::Op(put),
    };
    let query = RangeQuery {
        keys_only: true,
        ..RangeQuery::key(key.clone())
    };
    let otherwise = vec![Step::Op(Op::Range(query))];
    Transaction::new(when.collect(), vec![step], otherwise).into()
}

/// The error if the condition does not hold.
fn not_written(key: &[u8], found: Option<&KeyValue>, fence: Option<u64>) -> Fault {
    let known = match found {
        Some(item) => format!(
            "{} has version {}, written at revision {}",
            shown(key),
            item.version,
            item.mod_revision
        ),
        None => format!("{} is absent", shown(key)),
    };
    let kind = ErrorKind::ConditionFailed {
        key: key.into(),
        version: found.map(|item| item.version),
        mod_revision: found.map(|item| item.mod_revision),
        fence,
    };
    let fault = Fault::no("not written: the condition does not hold")
        .with_kind(kind)
        .with_known(known);
    match fence {
        Some(fence) => fault.with_known(format!("or the lock {fence} is not held any more")),
        None => fault,
    }
}

/// The value: from the command line, a file, or standard input.
fn value(argument: Option<Bytes>, file: Option<&Path>, no_input: bool) -> Result<Bytes, Fault> {
    if let Some(file) = file {
        let fault = |error| Fault::usage(format!("{}: {error}", file.display()));
        return read(File::open(file).map_err(fault)?, fault);
    }
    let is_asked_for = match argument {
        Some(value) if value.as_ref() != b"-" => return Ok(value),
        Some(_) => true,
        None => false,
    };
    if no_input {
        return Err(Fault::usage(
            "there is no value, and --no-input forbids reading one from standard input",
        ));
    }
    let fault = |error| Fault::usage(format!("standard input: {error}"));
    let stdin = io::stdin();
    if stdin.is_terminal() {
        return Err(no_value("standard input is a terminal"));
    }
    // In a loop such as `while read KEY VALUE`, standard input is the rest of the list, which is
    // not a value.
    if !is_asked_for && is_partly_read(&stdin).map_err(fault)? {
        return Err(no_value(
            "standard input is a file that was partly read before",
        ));
    }
    let value = read(stdin.lock(), fault)?;
    if !is_asked_for && value.is_empty() {
        return Err(no_value("standard input is empty"));
    }
    Ok(value)
}

fn no_value(known: &str) -> Fault {
    Fault::usage("there is no value")
        .with_known(format!("{known}; nothing was written"))
        .with_help(
            "kvctl set KEY VALUE; '' is an empty value; - reads the rest of standard input; --file FILE",
        )
}

fn is_partly_read(stdin: &Stdin) -> io::Result<bool> {
    let mut file = File::from(stdin.as_fd().try_clone_to_owned()?);
    Ok(file.metadata()?.is_file() && file.stream_position()? > 0)
}

/// Reads the whole input, but refuses more than fits into a request: a node would not read it.
fn read(input: impl Read, fault: impl Fn(io::Error) -> Fault) -> Result<Bytes, Fault> {
    let limit = CLIENT_FRAME_BYTES_MAX as u64;
    let mut bytes = Vec::new();
    input
        .take(limit + 1)
        .read_to_end(&mut bytes)
        .map_err(fault)?;
    if bytes.len() as u64 > limit {
        let refusal = Limit::Value.too_large(bytes.len() as u64, limit);
        return Err(ClientError::Refused(refusal).into());
    }
    Ok(bytes.into())
}

/// Output of a successful write.
struct Written {
    version: u64,
    revision: u64,
    lease: Option<u64>,
    /// The previous value, if it was requested.
    previous: Option<Option<KeyValue>>,
    /// With `--quiet`, a write prints nothing.
    quiet: bool,
}

impl View for Written {
    fn human(&self) -> Vec<u8> {
        let mut text = if self.quiet {
            Vec::new()
        } else {
            format!("OK  version {}, revision {}\n", self.version, self.revision).into_bytes()
        };
        match &self.previous {
            None => {}
            Some(None) => text.extend_from_slice(b"it was absent before\n"),
            Some(Some(previous)) => text.extend(record([b"previous".as_slice(), &previous.value])),
        }
        text
    }

    fn plain(&self) -> Vec<u8> {
        self.human()
    }

    fn json(&self) -> Value {
        let previous = self.previous.as_ref();
        keys::Written {
            ok: true,
            version: self.version,
            revision: self.revision,
            lease: self.lease,
            previous: previous.map(|it| it.as_ref().map(Item::from)),
        }
        .to_json()
    }
}
