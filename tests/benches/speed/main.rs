//! Measures rates and memory beside etcd, and how they scale:
//! `cargo bench -p kvd-tests --bench speed [-- PART... NAME=VALUE...]`
//!
//! It starts clusters with the default settings on the disk of the build directory, puts load on
//! them with `kvctl bench`, and prints Markdown tables. Progress goes to standard error. etcd is the
//! one that `.ci/run` installs in `target/tools/bin`.
//!
//! | part | what it measures |
//! |---|---|
//! | `put-1`, `put-64`, `put-1000`, `put-etcd-api`, `get-1000` | a rate beside etcd |
//! | `memory` | the memory of a node beside etcd |
//! | `per-key` | the memory for each further key |
//! | `compare` | all of the above; the default |
//! | `keys`, `nodes` | rate, memory and restart by the number of keys, or of nodes |
//! | `scaling` | both of these |
//! | `put-http` | the rate of 64 HTTP clients, without etcd |
//!
//! | option | meaning |
//! |---|---|
//! | `programs=DIR` | runs the `kvd` and `kvctl` in this directory |
//! | `plots=DIR` | draws `bench.svg` for `put-1000`; give an absolute path |
//! | `duration=3s`, `rounds=5` | the rounds of a rate; scaling has 3 by default |
//! | `shrink=N` | divides all numbers of keys by N, for a quick trial |

mod http;
mod load;
mod memory;
mod options;
mod rates;
mod scaling;

use kvd_tests::{bench_arguments, machine_facts};

use self::options::Options;

fn main() {
    let options = Options::parse(&bench_arguments()).unwrap_or_else(|why| {
        eprintln!("error: {why}");
        std::process::exit(2);
    });
    print!("{}", machine_facts());
    println!("programs {}", options.programs.kvd.display());
    rates::run(&options);
    http::run(&options);
    memory::beside_etcd(&options);
    memory::per_key(&options);
    scaling::run(&options);
}
