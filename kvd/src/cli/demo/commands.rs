//! The commands of the shell as its users see them: help, completion and hints. Pure.

use std::collections::BTreeSet;

use super::line::Role;
use super::story::Story;
use super::text::{Text, Tone};

/// A command, and how to use it.
struct Usage {
    word: &'static str,
    /// Its arguments by example. `n1` stands for a node and `[...]` for what may be left out; a last
    /// argument that ends with `...` may be repeated.
    arguments: &'static str,
    about: &'static str,
}

/// Commands that `help` lists under one title.
struct Group {
    title: &'static str,
    commands: &'static [Usage],
}

const fn usage(word: &'static str, arguments: &'static str, about: &'static str) -> Usage {
    Usage {
        word,
        arguments,
        about,
    }
}

/// All commands, in the order of `help`.
const GROUPS: [Group; 7] = [
    Group {
        title: "Keys",
        commands: &[
            usage(
                "set",
                "KEY VALUE [@n2]",
                "write, optionally through one node; also: put",
            ),
            usage("get", "KEY [@n2]", "read, optionally through one node"),
            usage("ls", "[PREFIX]", "list keys and their values"),
            usage("del", "KEY", "delete"),
            usage("cas", "KEY OLD NEW", "write if the value is OLD"),
            usage(
                "txn",
                "if exists a ; put b 1",
                "change several keys, if all conditions hold",
            ),
            usage(
                "watch",
                "[KEY]",
                "print each change of a key; alone: end all watches",
            ),
            usage("lock", "NAME", "take a lock and keep it"),
            usage("unlock", "NAME", "release a lock"),
        ],
    },
    Group {
        title: "See what happens",
        commands: &[
            usage(
                "story",
                "STORY",
                "play an incident and explain it; Tab lists them",
            ),
            usage("why", "[slow]", "explain who leads, or why writes are slow"),
            usage(
                "status",
                "",
                "the health of the cluster, its leader and nodes",
            ),
            usage(
                "timeline",
                "[5m]",
                "draw what each node did; one minute by default",
            ),
            usage("log", "n2 [COUNT]", "the newest entries of a node's log"),
            usage(
                "addresses",
                "",
                "the live page; commands for kvctl, etcdctl, curl",
            ),
        ],
    },
    Group {
        title: "Break nodes",
        commands: &[
            usage(
                "crash",
                "n1 [torn]",
                "stop a node at once; torn: in the middle of a write",
            ),
            usage("shutdown", "n1", "stop a node cleanly"),
            usage("restart", "n1", "start a stopped node again"),
            usage("pause", "n1", "freeze a node"),
            usage("resume", "n1", "let a paused node go on"),
        ],
    },
    Group {
        title: "Break the network",
        commands: &[
            usage(
                "partition",
                "n1 n2 | n3...",
                "separate two groups; partition n1 cuts off one node",
            ),
            usage("delay", "n1 n2 50ms", "delay a link; 0ms ends it"),
            usage("loss", "n1 n2 10%", "drop datagrams on a link; 0% ends it"),
            usage("reconnect", "n3", "end the cuts of a node"),
            usage("heal", "", "end all faults of links"),
        ],
    },
    Group {
        title: "Disks",
        commands: &[
            usage(
                "slow-disk",
                "n3 200ms",
                "delay each sync of the log; 0ms ends it",
            ),
            usage(
                "corrupt",
                "n2 [INDEX]",
                "flip a bit in an entry of a node's log",
            ),
            usage(
                "scrub",
                "n2",
                "check a node's log, and repair it from the others",
            ),
            usage("discard", "n2", "write a snapshot, and discard the old log"),
        ],
    },
    Group {
        title: "Members",
        commands: &[
            usage("transfer", "n2", "make a node the leader"),
            usage(
                "add",
                "n4...",
                "add members, which vote once they have caught up",
            ),
            usage("remove", "n2...", "remove members for good"),
            usage("cluster", "N", "stop all nodes, and start N new ones"),
        ],
    },
    Group {
        title: "Shell",
        commands: &[
            usage("sleep", "500ms", "wait"),
            usage(
                "expect",
                "VALUE",
                "fail unless the last value read is this one",
            ),
            usage("help", "[COMMAND]", "this list; also: ?"),
            usage("quit", "", "leave; also: q"),
        ],
    },
];

/// Commands that `status` and `partition` cover. Only `help COMMAND` tells of them.
static UNLISTED: [Usage; 3] = [
    usage("leader", "", "who leads"),
    usage("nodes", "", "one short line per node"),
    usage(
        "disconnect",
        "n3 [n1]",
        "cut a node off from all others, or from one",
    ),
];

/// Other words for commands. Scripts use the numbers.
const ALIASES: [(&str, &str); 17] = [
    ("put", "set"),
    ("?", "help"),
    ("menu", "help"),
    ("q", "quit"),
    ("exit", "quit"),
    ("1", "cluster"),
    ("2", "set"),
    ("3", "get"),
    ("4", "disconnect"),
    ("5", "reconnect"),
    ("6", "crash"),
    ("7", "restart"),
    ("8", "shutdown"),
    ("9", "leader"),
    ("10", "quit"),
    ("11", "add"),
    ("12", "remove"),
];

/// Columns for a command and its arguments in `help`.
const USAGE_COLUMNS: usize = 26;

/// The lines that `help` prints.
pub(super) fn help() -> Vec<Text> {
    let mut lines = Vec::new();
    for group in &GROUPS {
        lines.push(Text::new(Tone::Strong, group.title));
        lines.extend(group.commands.iter().map(Usage::line));
    }
    let roles = Text::new(Tone::Plain, "In place of a node, say ")
        .then(Tone::Command, "leader")
        .then(Tone::Plain, " or ")
        .then(Tone::Command, "follower")
        .then(Tone::Plain, ": crash leader, get color @follower");
    lines.extend([Text::default(), roles]);
    lines
}

/// The line of `help` for one command. The error is shown to the user.
pub(super) fn help_on(verb: &str) -> Result<Text, String> {
    find(verb).map(Usage::line).ok_or_else(|| misuse(verb))
}

/// The command that a verb stands for.
pub(super) fn word_of(verb: &str) -> &str {
    let alias = ALIASES.iter().find(|(alias, _)| *alias == verb);
    alias.map_or(verb, |(_, word)| word)
}

/// The error for a line with this verb that is no valid command.
pub(super) fn misuse(verb: &str) -> String {
    match find(verb) {
        Some(it) => format!("usage: {verb} {}", it.arguments)
            .trim_end()
            .to_owned(),
        None => format!("{verb} is not a command; help lists them"),
    }
}

/// What the last word of `line` may become, and the place where that word begins.
pub(super) fn complete(line: &str, nodes: &[String]) -> (usize, Vec<String>) {
    let start = line.rfind(char::is_whitespace).map_or(0, |at| at + 1);
    let (before, begun) = line.split_at(start);
    let mut words = before.split_whitespace();
    let candidates = match words.next() {
        None => commands().map(|it| it.word.to_owned()).collect(),
        Some(verb) => find(verb).map_or_else(Vec::new, |it| it.values(words.count(), nodes)),
    };
    let fitting = candidates.into_iter().filter(|it| it.starts_with(begun));
    (start, fitting.collect())
}

/// What is still missing behind `line`: the end of the only command that fits, or arguments by
/// example. The flag says whether the text can be taken over as it is.
pub(super) fn hint(line: &str) -> Option<(String, bool)> {
    let mut words = line.split_whitespace();
    let verb = words.next()?;
    if !line.ends_with(char::is_whitespace) {
        let mut fitting = commands().filter(|it| it.word.starts_with(verb));
        let (only, None) = (fitting.next()?, fitting.next()) else {
            return None;
        };
        let is_verb = words.next().is_none() && only.word != verb;
        return is_verb.then(|| (only.word[verb.len()..].to_owned(), true));
    }
    let missing = find(verb)?.arguments.split(' ').skip(words.count());
    let missing = missing.collect::<Vec<_>>().join(" ");
    (!missing.is_empty()).then_some((missing, false))
}

fn commands() -> impl Iterator<Item = &'static Usage> {
    let groups: &[Group] = &GROUPS;
    groups.iter().flat_map(|group| group.commands)
}

fn find(verb: &str) -> Option<&'static Usage> {
    let mut all = commands().chain(&UNLISTED);
    all.find(|it| it.word == word_of(verb))
}

impl Usage {
    fn line(&self) -> Text {
        let columns = USAGE_COLUMNS - self.word.len();
        let rest = format!(" {:columns$}{}", self.arguments, self.about);
        Text::new(Tone::Command, format!("  {}", self.word)).then(Tone::Plain, rest)
    }

    /// Possible values of the argument at this place.
    fn values(&self, place: usize, nodes: &[String]) -> Vec<String> {
        let arguments: Vec<&str> = self.arguments.split(' ').collect();
        let last = arguments.last().filter(|last| last.ends_with("..."));
        let Some(argument) = arguments.get(place).or(last) else {
            return Vec::new();
        };
        let argument = argument.trim_matches(['[', ']']);
        if self.word == "add" {
            return vec![next_name(nodes)];
        }
        let roles = Role::ALL.map(|role| role.word().to_owned());
        let nodes = nodes.iter().cloned().chain(roles);
        match argument {
            "@n2" => nodes.map(|node| format!("@{node}")).collect(),
            "torn" | "slow" => vec![argument.to_owned()],
            "STORY" => Story::ALL.map(|story| story.name().to_owned()).to_vec(),
            "COMMAND" => commands().map(|it| it.word.to_owned()).collect(),
            "|" => ["|".to_owned()].into_iter().chain(nodes).collect(),
            _ if is_node(argument) => nodes.collect(),
            _ => Vec::new(),
        }
    }
}

/// Whether an argument stands for a node: `n` and a digit.
fn is_node(argument: &str) -> bool {
    let digit = argument
        .strip_prefix('n')
        .and_then(|rest| rest.chars().next());
    digit.is_some_and(|digit| digit.is_ascii_digit())
}

/// The first of n1, n2, ... that no node has.
fn next_name(nodes: &[String]) -> String {
    let taken: BTreeSet<&String> = nodes.iter().collect();
    let mut names = (1..).map(|number| format!("n{number}"));
    let free = names.find(|name| !taken.contains(name));
    free.expect("there are more names than nodes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes() -> Vec<String> {
        ["n1", "n2", "n3"].map(str::to_owned).to_vec()
    }

    #[test]
    fn commands_nodes_and_new_names_are_completed() {
        for (line, start, candidates) in [
            ("re", 0, &["restart", "resume", "reconnect", "remove"][..]),
            ("dis", 0, &["discard"]),
            ("crash ", 6, &["n1", "n2", "n3", "leader", "follower"]),
            ("6 n3", 2, &["n3"]),
            ("put k v @n", 8, &["@n1", "@n2", "@n3"]),
            ("get k @l", 6, &["@leader"]),
            ("lock ", 5, &[]),
            ("set k", 4, &[]),
            (
                "partition n1 n2 ",
                16,
                &["|", "n1", "n2", "n3", "leader", "follower"],
            ),
            ("partition n1 | n2 n", 18, &["n1", "n2", "n3"]),
            ("remove n1 n", 10, &["n1", "n2", "n3"]),
            ("crash n1 ", 9, &["torn"]),
            ("story m", 6, &["minority"]),
            ("add ", 4, &["n4"]),
            ("fly n", 4, &[]),
        ] {
            let (at, found) = complete(line, &nodes());
            assert_eq!(
                (at, &found[..]),
                (
                    start,
                    &candidates
                        .iter()
                        .map(|it| (*it).to_owned())
                        .collect::<Vec<_>>()[..]
                ),
                "{line}"
            );
        }
    }

    #[test]
    fn hints_say_what_is_missing() {
        for (line, expected) in [
            ("", None),
            ("pa", None),
            ("par", Some(("tition", true))),
            ("heal", None),
            ("set ", Some(("KEY VALUE [@n2]", false))),
            ("2 k ", Some(("VALUE [@n2]", false))),
            ("set k", None),
            ("leader ", None),
            ("fly ", None),
        ] {
            let expected = expected.map(|(text, whole)| (text.to_owned(), whole));
            assert_eq!(hint(line), expected, "{line}");
        }
    }
}
