//! `kvctl bench`: puts a load on the cluster, and on an etcd in alternating rounds.
//!
//! The generator often shares its processors with the servers, so it is one thread with one task
//! for each client, and it does little for each request.

mod clients;
mod etcd;
mod filling;
mod keys;
mod load;
mod native;
mod pace;
mod plan;
mod plot;
mod report;
mod room;
mod store;
mod summary;
mod tally;
mod work;

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::clients::Clients;
use self::plan::Plan;
use self::report::Report;
use self::store::Store;
use self::tally::{Round, Rounds};
use self::work::{Stop, Work};
use crate::cli::{BenchArgs, Global};
use crate::command::progress::Progress;
use crate::command::{Answer, drawing};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// Signals that follow the first within this time are the same request to end. `timeout` sends one
/// to its command and one to the process group, and systemd may send HUP right after TERM.
const SAME_SIGNAL_WITHIN: Duration = Duration::from_millis(500);

/// One run of the command.
struct Bench<'a> {
    plan: Plan,
    stores: Vec<Store<'a>>,
    stop: Arc<Stop>,
    printer: Printer,
}

/// How a run has ended.
struct Outcome {
    /// For each store, the rounds that all stores have finished.
    rounds: Vec<Rounds>,
    measured: Result<(), Fault>,
    cleaned: Result<(), Fault>,
}

pub(crate) async fn run(
    args: &BenchArgs,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let mut signals = Signals::listen()?;
    let plan = Plan::new(args, global.timeout)?;
    if let Some(file) = &args.svg {
        plot::check_file(file)?;
    }
    let prepare = async {
        let stores = Store::all(args, global, session).await?;
        room::check(&plan, &stores, session).await.map(|()| stores)
    };
    let stores = signals.interrupt(prepare).await;
    let bench = Bench {
        plan,
        stores: stores.map_err(|signal| interrupted(signal.exit_code()))??,
        stop: Arc::default(),
        printer: session.printer,
    };
    let outcome = bench.until_signal(&mut signals).await?;
    bench.report(outcome, args.svg.as_deref())
}

impl Bench<'_> {
    /// Measures and cleans up. A signal ends the load, and a second one ends the cleaning too.
    async fn until_signal(&self, signals: &mut Signals) -> Result<Outcome, Fault> {
        let mut work = pin!(self.measure_and_clean());
        let signal = match signals.interrupt(&mut work).await {
            Ok(outcome) => return Ok(outcome),
            Err(signal) => signal,
        };
        // The clients wait for their answers, so that no write comes after the cleaning.
        let mut fault = interrupted(signal.exit_code());
        self.stop.set(fault.clone());
        tokio::select! {
            outcome = work => Err(with_left_keys(fault, &outcome.cleaned)),
            () = second_signal(signals) => {
                fault.known.extend(self.stores.iter().map(Store::left_keys));
                Err(fault)
            }
        }
    }

    async fn measure_and_clean(&self) -> Outcome {
        let mut rounds: Vec<Rounds> = self.stores.iter().map(|_| Rounds::default()).collect();
        let measured = self.measure(&mut rounds).await;
        Outcome {
            rounds,
            measured,
            cleaned: self.clean().await,
        }
    }

    /// Gives the figures of the finished rounds, also if an error has followed them.
    fn report(&self, outcome: Outcome, svg: Option<&Path>) -> Result<Answer, Fault> {
        let rounds = outcome.rounds;
        let ended = match outcome.measured {
            Ok(()) => outcome.cleaned,
            Err(fault) if rounds[0].each.is_empty() => {
                return Err(with_left_keys(fault, &outcome.cleaned));
            }
            Err(fault) => {
                let (done, planned) = (rounds[0].each.len(), self.plan.rounds);
                let known = format!("the figures are those of {done} of {planned} rounds");
                Err(with_left_keys(fault.with_known(known), &outcome.cleaned))
            }
        };
        let report = Report(summary::of(&self.plan, &self.stores, &rounds));
        if self.printer.is_plain() {
            self.printer.note(report.sentences());
        }
        let drawn = svg.map_or(Ok(()), |file| {
            drawing::save(file, &plot::draw(&report, &rounds), &self.printer)
        });
        if let Err(fault) = ended.and(drawn) {
            self.printer.print(&report)?;
            return Err(fault.after_result());
        }
        Ok(if report.has_failures() {
            Answer::no(report)
        } else {
            Answer::done(report)
        })
    }

    async fn measure(&self, all: &mut [Rounds]) -> Result<(), Fault> {
        for store in &self.stores {
            store.probe(&self.plan).await?;
        }
        for store in self.stores.iter().filter(|_| self.plan.fill) {
            self.fill(store).await?;
        }
        for number in 1..=self.plan.rounds {
            // The stores are compared round by round, so a round counts when all have had it.
            let mut finished = Vec::new();
            for store in &self.stores {
                finished.push(self.round(store, number).await?);
            }
            for (rounds, round) in all.iter_mut().zip(finished) {
                rounds.add(round);
            }
        }
        Ok(())
    }

    async fn fill(&self, store: &Store<'_>) -> Result<(), Fault> {
        let clients = self.connect(store).await?;
        let progress = Progress::new(format!("{}, filling", store.name), self.printer);
        let per_second = clients.fill(&progress).await;
        clients.close().await;
        self.check_stop()?;
        progress.finish(format_args!("{per_second:.0} keys/s"));
        Ok(())
    }

    /// Each round has new connections, because the leader may have changed.
    async fn round(&self, store: &Store<'_>, number: u32) -> Result<Round, Fault> {
        let clients = self.connect(store).await?;
        let title = format!("{}, round {number} of {}", store.name, self.plan.rounds);
        let progress = Progress::new(title, self.printer);
        let round = clients.round(&progress).await;
        clients.close().await;
        self.check_stop()?;
        progress.finish(format_args!("{:.0} requests/s", round.per_second()));
        Ok(round)
    }

    async fn connect(&self, store: &Store<'_>) -> Result<Clients, Fault> {
        self.check_stop()?;
        let connections = store.connect(self.plan.connections).await?;
        let work = Work {
            plan: self.plan.clone(),
            keys: store.keys.clone(),
            stop: self.stop.clone(),
        };
        Ok(Clients::new(work, connections))
    }

    fn check_stop(&self) -> Result<(), Fault> {
        self.stop.cause().map_or(Ok(()), Err)
    }

    /// Cleans every store, also after one has failed.
    async fn clean(&self) -> Result<(), Fault> {
        let mut all: Result<(), Fault> = Ok(());
        for store in self.stores.iter().filter(|it| it.keys.written() > 0) {
            if self.plan.keep {
                self.printer.note(store.left_keys());
            } else if let Err(cause) = store.clean(self.printer).await {
                let fault = all.err().unwrap_or_else(|| not_cleaned(&cause));
                all = Err(fault.with_known(store.left_keys()));
            } else if store.keys.has_unknown_puts() {
                self.printer.note(store.late_keys());
            }
        }
        all
    }
}

/// Waits for a signal that does not merely repeat the one that has just arrived.
async fn second_signal(signals: &mut Signals) {
    let first = Instant::now();
    loop {
        signals.next().await;
        if first.elapsed() >= SAME_SIGNAL_WITHIN {
            return;
        }
    }
}

fn interrupted(code: ExitCode) -> Fault {
    Fault::new(code, "interrupted")
}

fn not_cleaned(cause: &Fault) -> Fault {
    let what = format!("the keys were not removed: {}", cause.what);
    Fault::new(cause.code, what)
        .with_help("kvctl del PREFIX --prefix removes them, as does etcdctl")
}

/// Adds to the error of a run which keys it leaves behind.
fn with_left_keys(mut fault: Fault, cleaned: &Result<(), Fault>) -> Fault {
    if let Err(left) = cleaned {
        fault.known.push(left.what.clone());
        fault.known.extend(left.known.iter().cloned());
    }
    fault
}
