//! `kvctl watch --batch`: runs a command with the whole state, once for all that has changed.

use std::time::Duration;

use kvd_api::command::KeyValue;
use kvd_client::text::documents::Item;
use kvd_client::{Entry, Mirror, Snapshot};
use serde::Serialize;
use tokio::time::{Instant, timeout, timeout_at};

use super::runner::Runner;
use super::{outcome, watched_range};
use crate::cli::WatchArgs;
use crate::command::Answer;
use crate::connect::Session;
use crate::document::FORMAT_VERSION;
use crate::document::keys::Items;
use crate::duration::format_duration;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// While changes never end, the command runs after this many times `--settle`.
const SETTLE_TIMES_MAX: u32 = 10;
/// The pause after a failed run doubles from the first time to the second.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// How often a waiting watch looks whether it has lost the cluster.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// What the command reads.
#[derive(Serialize)]
struct Input {
    v: u8,
    #[serde(flatten)]
    items: Items,
}

pub(crate) async fn run(args: WatchArgs, session: &Session) -> Result<Answer, Fault> {
    let range = watched_range(&args)?;
    let mut runner = Runner::new(args.command.clone());
    let mut signals = Signals::listen()?;
    let kv = session.client().kv();
    let watching = async {
        let mirror = kv.mirror_range(range).await?;
        follow(mirror, &mut runner, &args, &session.printer).await
    };
    let watched = signals.interrupt(watching).await;
    kv.close().await;
    runner.stop().await?;
    outcome(watched, args.count)
}

async fn follow(
    mut mirror: Mirror,
    runner: &mut Runner,
    args: &WatchArgs,
    printer: &Printer,
) -> Result<(), Fault> {
    let mut state = mirror.next().await?;
    let (mut successes, mut pause, mut is_first) = (0, PAUSE_MIN, true);
    loop {
        let revision = ("KVD_REVISION", state.revision().to_string().into());
        let failure = match runner.run(&[revision], &document(&state)).await {
            Ok(0) => None,
            Ok(code) => Some(Fault::no(format!("the command exited with code {code}"))),
            // Later on, its file may just be being replaced.
            Err(fault) if is_first => return Err(fault),
            Err(fault) => Some(fault),
        };
        is_first = false;
        let Some(failure) = failure else {
            (successes, pause) = (successes + 1, PAUSE_MIN);
            if args.count == Some(successes) {
                return Ok(());
            }
            state = next_other(&mut mirror, &state, args.settle, printer).await?;
            continue;
        };
        printer.note(failure.as_note(&format!("it runs again in {}", format_duration(pause))));
        // A change may be the remedy, so it ends the pause.
        if let Ok(changed) = timeout(pause, mirror.next()).await {
            state = settled(&mut mirror, changed?, args.settle).await?;
        }
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Waits for a state that differs. A key may have come and gone meanwhile.
async fn next_other(
    mirror: &mut Mirror,
    known: &Snapshot,
    settle: Duration,
    printer: &Printer,
) -> Result<Snapshot, Fault> {
    let mut is_told = false;
    loop {
        if let Ok(changed) = timeout(LOOK_EVERY, mirror.next()).await {
            let state = settled(mirror, changed?, settle).await?;
            if !state.iter().eq(known) {
                return Ok(state);
            }
        }
        let failure = mirror.failure();
        let was_told = std::mem::replace(&mut is_told, failure.is_some());
        if let Some(failure) = failure.filter(|_| !was_told) {
            printer
                .note(Fault::from(failure).as_note("the watch continues when the cluster answers"));
        }
    }
}

/// The newest state, when the changes have paused.
async fn settled(
    mirror: &mut Mirror,
    mut state: Snapshot,
    settle: Duration,
) -> Result<Snapshot, Fault> {
    let deadline = Instant::now() + settle * SETTLE_TIMES_MAX;
    while Instant::now() < deadline
        && let Ok(changed) = timeout_at(deadline.min(Instant::now() + settle), mirror.next()).await
    {
        state = changed?;
    }
    Ok(state)
}

fn document(state: &Snapshot) -> Vec<u8> {
    let item = |entry: &Entry| {
        Item::from(&KeyValue {
            key: entry.key.clone(),
            value: entry.value.clone(),
            create_revision: entry.create_revision,
            mod_revision: entry.mod_revision,
            version: entry.version,
        })
    };
    let items = Items {
        items: state.iter().map(item).collect(),
        revision: state.revision(),
        local: false,
    };
    let input = Input {
        v: FORMAT_VERSION,
        items,
    };
    let mut json = serde_json::to_vec(&input).expect("all names are text");
    json.push(b'\n');
    json
}
