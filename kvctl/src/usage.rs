//! Finds what a script needs to know about a command line that cannot be parsed.

use std::ffi::OsString;

use clap::ValueEnum as _;
use clap::error::ErrorKind;

use crate::cli::Format;
use crate::fault::Fault;

/// Short options without a value, which may stand before the `o` in one word.
const FLAGS: [char; 3] = ['q', 'v', 'y'];

/// The output format that the words ask for, or else the value of `KVCTL_OUTPUT`. clap cannot tell
/// it, because it stops at the first wrong word.
pub(crate) fn format(words: &[OsString], variable: Option<OsString>) -> Option<Format> {
    let options = words.iter().take_while(|word| *word != "--");
    let mut options = options.map(|word| word.to_string_lossy());
    let mut name = variable.map(|name| name.to_string_lossy().into_owned());
    while let Some(word) = options.next() {
        match after_output_option(&word) {
            Some("") => name = options.next().map(String::from),
            Some(rest) => name = Some(rest.strip_prefix('=').unwrap_or(rest).to_owned()),
            None => {}
        }
    }
    Format::from_str(&name?, false).ok()
}

/// The rest of a word that begins with `--output` or `-o`.
fn after_output_option(word: &str) -> Option<&str> {
    match word.strip_prefix("--output") {
        Some(rest) => (rest.is_empty() || rest.starts_with('=')).then_some(rest),
        None => word
            .strip_prefix('-')?
            .trim_start_matches(FLAGS)
            .strip_prefix('o'),
    }
}

/// The error of the parser in the three parts of all errors.
pub(crate) fn fault(error: &clap::Error) -> Fault {
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        return Fault::usage("a command or an argument is missing");
    }
    let text = error.render().to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    let (what, rest) = text.split_once("\n\n").unwrap_or((text, ""));
    let what: Vec<&str> = what.lines().map(str::trim).collect();
    let fault = Fault::usage(what.join(" "));
    match rest.lines().find_map(|it| it.trim().strip_prefix("tip: ")) {
        Some(tip) => fault.with_help(tip),
        None => fault,
    }
}
