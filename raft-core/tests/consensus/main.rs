//! Tests of the consensus core through its public interface.
//!
//! They are one program, so that the generic node and the harness are compiled once.

mod churn;
mod commit_news;
mod election;
mod examples;
mod fuzz;
mod harness;
mod lease;
mod malicious;
mod membership;
mod repair;
mod repair_asking;
mod repair_liveness;
mod repair_safety;
mod replication;
mod requests;
mod scripts;
mod serialised;
mod snapshots;
mod storm;
mod test_kit;
mod traits;
