//! Tests the commands of `kvctl`: their arguments, output and signals.

mod bench;
mod chart;
mod commands;
mod contexts;
mod examples;
mod first_steps;
mod formats;
mod memory;
mod pages;
mod playbooks;
mod prompt;
mod resume;
mod signals;
mod target;
