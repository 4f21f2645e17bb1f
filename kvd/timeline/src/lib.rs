//! Timelines of a cluster, and explanations of what its nodes did.
//!
//! Each node records its protocol events as JSON lines, see [`Record`]. [`Story::merge`] puts the
//! records of several nodes into one order, by cause first and by clock second, also when the
//! clocks differ. The diagrams draw such a story with one lane for each node and time downwards.
//! [`Story::within`] tells a story its window and which nodes did not answer. [`Story::course`]
//! says who led when, and [`Story::present`], [`Story::why_leader`] and [`Story::why_slow`] explain
//! it.
//!
//! ```
//! use kvd_timeline::{NodeRecords, Story, draw_text};
//!
//! let lines = r#"{"n":1,"t":1797000000000000,"node":"n1","boot":1,"event":"votes_asked","term":2}"#;
//! let story = Story::merge(vec![NodeRecords::parse("n1", lines.as_bytes())]);
//! assert!(draw_text(&story, false).contains("asks for votes, term 2"));
//! ```
//!
//! Pure: no file, socket or clock.

#![forbid(unsafe_code)]

mod clocks;
mod course;
mod formats;
mod order;
mod parse;
mod phrases;
mod record;
mod rows;
#[cfg(test)]
mod sample;
mod text;
mod why;
mod window;
mod words;

pub use course::outage::Accuracy;
pub use course::{Course, Mark, Outage, Reign, Trouble};
pub use formats::{chart, draw_html, draw_mermaid, draw_svg};
pub use order::{Entry, Lane, Story};
pub use parse::NodeRecords;
pub use record::{Event, Reason, Record, Role, Stages, Unfitness};
pub use text::draw_text;
pub use why::{Cause, Change, Explanation};
pub use window::{Presence, Window, micros};
pub use words::{clock, rounded};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
