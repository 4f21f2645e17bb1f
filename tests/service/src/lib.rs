//! A replicated set of names, made of `raft-core`, `raft-log` and `raft-net`.
//!
//! Read the modules in this order: [`names`], [`store`], [`member`], [`server`], [`client`].
#![forbid(unsafe_code)]

pub mod client;
pub mod member;
pub mod names;
pub mod server;
pub mod store;

/// The result of a call that can fail for many reasons.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The ids of the members. They never change.
pub const MEMBERS: [u64; 3] = [1, 2, 3];

/// Reads the addresses of the [`MEMBERS`] from the directory of a member or a client.
pub fn addresses(dir: &std::path::Path) -> Result<[String; 3]> {
    let path = dir.join("addresses");
    let naming = |problem: String| format!("{}: {problem}", path.display());
    let text = std::fs::read_to_string(&path).map_err(|error| naming(error.to_string()))?;
    let lines: Vec<String> = text.lines().map(String::from).collect();
    Ok(lines
        .try_into()
        .map_err(|_| naming("expected three lines".into()))?)
}
