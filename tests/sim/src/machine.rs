//! Simulates clusters that run the state machine of a user.
//!
//! Each node runs its own instance of the machine inside an `Observed`, which reports every
//! execution of a command to the `Journal` of the run. The journal keeps the first execution and
//! compares all later ones with it. A `Run` is replayed once more when some real time has passed;
//! that replay also checks the invariants.

mod failure;
mod faults;
mod finding;
mod journal;
mod observed;
mod random;
mod run;
mod simulation;
mod timeline;
mod types;
mod values;

pub use self::failure::{Failure, FailureKind};
pub use self::random::Random;
pub use self::simulation::{Simulation, Summary};

/// The environment variable that selects one seed.
const SEED_VARIABLE: &str = "KVD_SIM_SEED";
/// The environment variable that sets the number of runs.
const RUNS_VARIABLE: &str = "KVD_SIM_RUNS";
