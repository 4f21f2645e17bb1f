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
mod progress;
mod report;
mod store;
mod summary;
mod tally;
mod work;

use std::pin::pin;
use std::sync::Arc;

use self::clients::Clients;
use self::plan::Plan;
use self::progress::Progress;
use self::report::Report;
use self::store::Store;
use self::tally::Rounds;
use self::work::{Stop, Work};
use crate::cli::{BenchArgs, Global};
use crate::command::{Answer, drawing};
use crate::connect::Session;
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::Printer;
use crate::signals::Signals;

/// One run of the command.
struct Bench<'a> {
    plan: Plan,
    stores: Vec<Store<'a>>,
    stop: Arc<Stop>,
    printer: Printer,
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
    let stores = signals.interrupt(Store::all(args, global, session)).await;
    let bench = Bench {
        plan,
        stores: stores.map_err(|signal| interrupted(signal.exit_code()))??,
        stop: Arc::default(),
        printer: session.printer,
    };
    let (measured, cleaned) = bench.until_signal(&mut signals).await;
    let rounds = measured.map_err(|fault| with_left_keys(fault, &cleaned))?;
    let report = Report(summary::of(&bench.plan, &bench.stores, &rounds));
    if bench.printer.is_plain() {
        bench.printer.note(report.sentences());
    }
    let drawn = args.svg.as_ref().map_or(Ok(()), |file| {
        drawing::save(file, &plot::draw(&report, &rounds), &bench.printer)
    });
    if let Err(fault) = cleaned.and(drawn) {
        bench.printer.print(&report)?;
        return Err(fault.after_result());
    }
    Ok(match report.has_failures() {
        true => Answer::no(report),
        false => Answer::done(report),
    })
}

/// The rounds of each store, and whether the keys were removed.
type Outcome = (Result<Vec<Rounds>, Fault>, Result<(), Fault>);

impl Bench<'_> {
    /// Measures and cleans up. A signal ends the load, and a second one ends the cleaning too.
    async fn until_signal(&self, signals: &mut Signals) -> Outcome {
        let mut work = pin!(async { (self.measure().await, self.clean().await) });
        let signal = match signals.interrupt(&mut work).await {
            Ok(outcome) => return outcome,
            Err(signal) => signal,
        };
        // The clients wait for their answers, so that no write comes after the cleaning.
        self.stop.set();
        let mut fault = interrupted(signal.exit_code());
        match signals.interrupt(work).await {
            Ok((_, cleaned)) => (Err(fault), cleaned),
            Err(_) => {
                fault.known.extend(self.stores.iter().map(Store::left_keys));
                (Err(fault), Ok(()))
            }
        }
    }

    async fn measure(&self) -> Result<Vec<Rounds>, Fault> {
        for store in &self.stores {
            store.probe(&self.plan).await?;
        }
        for store in self.stores.iter().filter(|_| self.plan.fill) {
            self.fill(store).await?;
        }
        let mut all: Vec<Rounds> = self.stores.iter().map(|_| Rounds::default()).collect();
        for number in 1..=self.plan.rounds {
            for (store, rounds) in self.stores.iter().zip(&mut all) {
                self.round(store, number, rounds).await?;
            }
        }
        Ok(all)
    }

    async fn fill(&self, store: &Store<'_>) -> Result<(), Fault> {
        let clients = self.connect(store).await?;
        let progress = Progress::new(format!("{}, filling", store.name), self.printer);
        let filled = clients.fill(&progress).await;
        clients.close().await;
        progress.finish(format_args!("{:.0} keys/s", filled?));
        Ok(())
    }

    /// Each round has new connections, because the leader may have changed.
    async fn round(&self, store: &Store<'_>, number: u32, all: &mut Rounds) -> Result<(), Fault> {
        let clients = self.connect(store).await?;
        let title = format!("{}, round {number} of {}", store.name, self.plan.rounds);
        let progress = Progress::new(title, self.printer);
        let round = clients.round(&progress).await;
        let at_leader = clients.are_at_leader();
        clients.close().await;
        self.check_stop()?;
        progress.finish(format_args!("{:.0} requests/s", round.per_second()));
        all.add(round, at_leader);
        Ok(())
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
        match self.stop.is_set() {
            true => Err(interrupted(ExitCode::Cancelled)),
            false => Ok(()),
        }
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
            }
        }
        all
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
