//! Tests of the checkers, and of kvd in simulated clusters. All seeds are fixed; the system tier
//! draws new ones.

#[path = "../campaigns/mod.rs"]
mod campaigns;
mod cases;
mod check;
mod machines;
mod newcomers;
mod overload;
mod seeds;
mod upgrades;
mod why;
