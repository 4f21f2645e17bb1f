//! Programs for the releases `ed58980`, `b645346` and `349aa18` still compile and run.
#![allow(
    deprecated,
    reason = "programs of a release use what has a successor since"
)]

mod command_line;
mod examples;
mod paths_349aa18;
mod paths_b645346;
mod paths_ed58980;
mod program;
