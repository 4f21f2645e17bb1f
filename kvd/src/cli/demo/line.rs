//! Parses one line of the demo's shell. Pure.

use std::time::Duration;

use kvd_client::text::duration;
use kvd_client::text::words::split;

use super::commands::{misuse, word_of};
use super::story::Story;

/// Entries that `log` shows by default.
const LOG_LINES: u64 = 16;

/// A command of the shell.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Line {
    /// An empty line or a comment.
    Nothing,
    /// Stop all nodes and start this many new ones.
    Cluster(usize),
    /// Write, optionally through one node.
    Set {
        key: String,
        value: String,
        via: Option<String>,
    },
    /// Read, optionally through one node.
    Get { key: String, via: Option<String> },
    /// List the keys that begin with a prefix.
    List { prefix: String },
    /// Delete a key.
    Del { key: String },
    /// Write if the key has a certain value.
    Cas {
        key: String,
        old: String,
        new: String,
    },
    /// Run a transaction. Its text is parsed later.
    Transaction(String),
    /// Print the changes of a key from now on; without one, end all watches.
    Watch(Option<String>),
    /// Take a lock and keep it.
    Lock(String),
    /// Release a lock.
    Unlock(String),
    /// Cut a node off from all others, or two nodes from each other.
    Disconnect { node: String, other: Option<String> },
    /// End all cuts of a node.
    Reconnect { node: String },
    /// Cut every node of one group off from every node of the other.
    Partition(Vec<String>, Vec<String>),
    /// End all faults of links.
    Heal,
    /// Delay what two nodes send to each other.
    Delay {
        node: String,
        other: String,
        delay: Duration,
    },
    /// Drop a share of the datagrams between two nodes.
    Loss {
        node: String,
        other: String,
        share: f64,
    },
    /// Delay each sync of a node's log.
    SlowDisk { node: String, delay: Duration },
    /// Damage an entry in a node's log.
    Corrupt { node: String, index: Option<u64> },
    /// Read a node's log through, and repair damage.
    Scrub { node: String },
    /// Stop a node between two steps.
    Crash { node: String },
    /// Stop a node in the middle of a write to its log.
    CrashTorn { node: String },
    /// Start a stopped node again.
    Restart { node: String },
    /// Pause a node.
    Pause { node: String },
    /// Resume a paused node.
    Resume { node: String },
    /// Stop a node cleanly.
    Shutdown { node: String },
    /// Add new members, all in one change.
    Add(Vec<String>),
    /// Remove members for good, all in one change.
    Remove(Vec<String>),
    /// Show the leader.
    Leader,
    /// Transfer leadership.
    Transfer { node: String },
    /// Explain the present state and the changes of the leader.
    WhyLeader,
    /// Explain slow writes.
    WhySlow,
    /// Show how other programs reach the nodes.
    Addresses,
    /// One line per node.
    Nodes,
    /// An overview of the cluster.
    Status,
    /// The newest entries of a node's log.
    Log { node: String, count: u64 },
    /// Draw what each node did in this time.
    Timeline(Duration),
    /// Write a snapshot now, and discard the old log.
    Discard { node: String },
    /// Play an incident and explain it.
    Story(Story),
    /// Wait.
    Sleep(Duration),
    /// Fail unless the last value read is this one.
    Expect(String),
    /// List the commands, or explain one.
    Help(Option<String>),
    /// Leave.
    Quit,
}

/// A word that may stand for the name of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Leader,
    Follower,
}

/// How far back `timeline` looks by default.
const TIMELINE: Duration = Duration::from_secs(60);

impl Line {
    /// Parses a line. The error is shown to the user.
    pub(super) fn parse(text: &str) -> Result<Line, String> {
        if text.trim_start().starts_with('#') {
            return Ok(Line::Nothing);
        }
        if let Some((_, transaction)) = text
            .trim_start()
            .split_once("txn ")
            .filter(|it| it.0.is_empty())
        {
            return Ok(Line::Transaction(transaction.to_owned()));
        }
        let words = split(text)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let Some((verb, rest)) = words.split_first() else {
            return Ok(Line::Nothing);
        };
        let word = word_of(verb);
        let parsed = parse_data(word, rest)
            .or_else(|| parse_faults(word, rest))
            .or_else(|| parse_nodes(word, rest))
            .or_else(|| parse_shell(word, rest));
        parsed.unwrap_or_else(|| Err(misuse(verb)))
    }

    /// The places where the line names existing nodes.
    pub(super) fn nodes_mut(&mut self) -> Vec<&mut String> {
        match self {
            Line::Set { via, .. } | Line::Get { via, .. } => via.iter_mut().collect(),
            Line::Disconnect { node, other } => [node].into_iter().chain(other).collect(),
            Line::Partition(one, other) => one.iter_mut().chain(other).collect(),
            Line::Delay { node, other, .. } | Line::Loss { node, other, .. } => vec![node, other],
            Line::Remove(nodes) => nodes.iter_mut().collect(),
            Line::Reconnect { node }
            | Line::SlowDisk { node, .. }
            | Line::Corrupt { node, .. }
            | Line::Scrub { node }
            | Line::Crash { node }
            | Line::CrashTorn { node }
            | Line::Restart { node }
            | Line::Pause { node }
            | Line::Resume { node }
            | Line::Shutdown { node }
            | Line::Transfer { node }
            | Line::Log { node, .. }
            | Line::Discard { node } => vec![node],
            Line::Nothing
            | Line::Cluster(_)
            | Line::List { .. }
            | Line::Del { .. }
            | Line::Cas { .. }
            | Line::Transaction(_)
            | Line::Watch(_)
            | Line::Lock(_)
            | Line::Unlock(_)
            | Line::Heal
            | Line::Add(_)
            | Line::Leader
            | Line::WhyLeader
            | Line::WhySlow
            | Line::Addresses
            | Line::Nodes
            | Line::Status
            | Line::Timeline(_)
            | Line::Story(_)
            | Line::Sleep(_)
            | Line::Expect(_)
            | Line::Help(_)
            | Line::Quit => Vec::new(),
        }
    }
}

impl Role {
    pub(super) const ALL: [Role; 2] = [Role::Leader, Role::Follower];

    pub(super) fn word(self) -> &'static str {
        match self {
            Role::Leader => "leader",
            Role::Follower => "follower",
        }
    }

    pub(super) fn parse(word: &str) -> Option<Role> {
        Role::ALL.into_iter().find(|role| role.word() == word)
    }
}

/// `None`: the line is none of these commands.
type Parsed = Option<Result<Line, String>>;

fn parse_data(verb: &str, rest: &[&str]) -> Parsed {
    let line = match (verb, rest) {
        ("set", [key, words @ ..]) if !words.is_empty() => parse_set(key, words),
        ("get", [key]) => Line::Get {
            key: owned(key),
            via: None,
        },
        ("get", [key, via]) => {
            return Some(parse_via(via).map(|via| Line::Get {
                key: owned(key),
                via: Some(via),
            }));
        }
        ("ls", []) => Line::List {
            prefix: String::new(),
        },
        ("ls", [prefix]) => Line::List {
            prefix: owned(prefix),
        },
        ("del", [key]) => Line::Del { key: owned(key) },
        ("cas", [key, old, new]) => Line::Cas {
            key: owned(key),
            old: owned(old),
            new: owned(new),
        },
        ("watch", []) => Line::Watch(None),
        ("watch", [key]) => Line::Watch(Some(owned(key))),
        ("lock", [name]) => Line::Lock(owned(name)),
        ("unlock", [name]) => Line::Unlock(owned(name)),
        ("expect", [value]) => Line::Expect(owned(value)),
        _ => return None,
    };
    Some(Ok(line))
}

fn parse_faults(verb: &str, rest: &[&str]) -> Parsed {
    let line = match (verb, rest) {
        ("disconnect" | "partition", [node]) if *node != "|" => Line::Disconnect {
            node: owned(node),
            other: None,
        },
        ("disconnect", [node, other]) => Line::Disconnect {
            node: owned(node),
            other: Some(owned(other)),
        },
        ("reconnect", [node]) => Line::Reconnect { node: owned(node) },
        ("partition", groups) => return Some(parse_partition(groups)),
        ("heal", []) => Line::Heal,
        ("delay", [node, other, delay]) => {
            return Some(parse_duration(delay).map(|delay| Line::Delay {
                node: owned(node),
                other: owned(other),
                delay,
            }));
        }
        ("loss", [node, other, share]) => {
            return Some(parse_share(share).map(|share| Line::Loss {
                node: owned(node),
                other: owned(other),
                share,
            }));
        }
        ("slow-disk", [node, delay]) => {
            return Some(parse_duration(delay).map(|delay| Line::SlowDisk {
                node: owned(node),
                delay,
            }));
        }
        _ => return None,
    };
    Some(Ok(line))
}

fn parse_nodes(verb: &str, rest: &[&str]) -> Parsed {
    let line = match (verb, rest) {
        ("cluster", [count]) => return Some(parse_count(count)),
        ("crash", [node]) => Line::Crash { node: owned(node) },
        ("crash", [node, "torn"]) => Line::CrashTorn { node: owned(node) },
        ("restart", [node]) => Line::Restart { node: owned(node) },
        ("pause", [node]) => Line::Pause { node: owned(node) },
        ("resume", [node]) => Line::Resume { node: owned(node) },
        ("shutdown", [node]) => Line::Shutdown { node: owned(node) },
        ("add", [_, ..]) => Line::Add(all(rest)),
        ("remove", [_, ..]) => Line::Remove(all(rest)),
        ("leader", []) => Line::Leader,
        ("transfer", [node]) => Line::Transfer { node: owned(node) },
        ("nodes", []) => Line::Nodes,
        ("status", []) => Line::Status,
        ("log", [node]) => Line::Log {
            node: owned(node),
            count: LOG_LINES,
        },
        ("log", [node, count]) => {
            let count = count
                .parse()
                .map_err(|_| format!("{count}: not a number of entries"));
            return Some(count.map(|count| Line::Log {
                node: owned(node),
                count,
            }));
        }
        ("corrupt", [node]) => Line::Corrupt {
            node: owned(node),
            index: None,
        },
        ("corrupt", [node, index]) => {
            let index = index.parse();
            let index = index.map_err(|_| format!("{}: not the index of an entry", rest[1]));
            return Some(index.map(|index| Line::Corrupt {
                node: owned(node),
                index: Some(index),
            }));
        }
        ("scrub", [node]) => Line::Scrub { node: owned(node) },
        ("timeline", []) => Line::Timeline(TIMELINE),
        ("timeline", [since]) => return Some(parse_duration(since).map(Line::Timeline)),
        ("discard", [node]) => Line::Discard { node: owned(node) },
        _ => return None,
    };
    Some(Ok(line))
}

fn parse_shell(verb: &str, rest: &[&str]) -> Parsed {
    match (verb, rest) {
        ("sleep", [duration]) => Some(parse_duration(duration).map(Line::Sleep)),
        ("story", []) => Some(Err(format!("say which story: {}", Story::names()))),
        ("story", [name]) => Some(Story::parse(name).map(Line::Story)),
        ("why", [] | ["leader"]) => Some(Ok(Line::WhyLeader)),
        ("why", ["slow"]) => Some(Ok(Line::WhySlow)),
        ("addresses", []) => Some(Ok(Line::Addresses)),
        ("help", []) => Some(Ok(Line::Help(None))),
        ("help", [verb]) => Some(Ok(Line::Help(Some(owned(verb))))),
        ("quit", []) => Some(Ok(Line::Quit)),
        _ => None,
    }
}

fn owned(word: &str) -> String {
    word.to_owned()
}

fn all(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| owned(word)).collect()
}

fn parse_count(count: &str) -> Result<Line, String> {
    match count.parse() {
        Ok(count @ 1..=9) => Ok(Line::Cluster(count)),
        _ => Err(format!("{count}: a cluster has 1 to 9 nodes")),
    }
}

/// The value is all words but a last `@n2`, joined by single spaces.
fn parse_set(key: &str, words: &[&str]) -> Line {
    let (value, via) = match words {
        [value @ .., last] if !value.is_empty() && last.starts_with('@') => {
            (value, Some(owned(&last[1..])))
        }
        _ => (words, None),
    };
    Line::Set {
        key: owned(key),
        value: value.join(" "),
        via,
    }
}

fn parse_via(word: &str) -> Result<String, String> {
    word.strip_prefix('@')
        .map(str::to_owned)
        .ok_or_else(|| format!("{word}: say @n2 for node n2"))
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse_duration(text).map_err(|why| format!("{text} {why}"))
}

pub(super) fn parse_share(text: &str) -> Result<f64, String> {
    let percent = text
        .strip_suffix('%')
        .and_then(|number| number.parse::<f64>().ok());
    percent
        .filter(|percent| (0.0..=100.0).contains(percent))
        .map(|percent| percent / 100.0)
        .ok_or_else(|| format!("{text}: say 10% for one datagram in ten"))
}

fn parse_partition(words: &[&str]) -> Result<Line, String> {
    let mut groups = words.split(|word| *word == "|");
    match (groups.next(), groups.next(), groups.next()) {
        (Some(one @ [_, ..]), Some(other @ [_, ..]), None) => {
            Ok(Line::Partition(all(one), all(other)))
        }
        _ => Err("say partition n1 n2 | n3 for two groups, or partition n3 for one node".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_short_words_stand_for_commands() {
        for (number, word) in [
            ("1 3", "cluster 3"),
            ("2 k v", "set k v"),
            ("3 k", "get k"),
            ("4 n3", "disconnect n3"),
            ("partition n3", "disconnect n3"),
            ("5 n3", "reconnect n3"),
            ("6 n1", "crash n1"),
            ("7 n1", "restart n1"),
            ("8 n1", "shutdown n1"),
            ("9", "leader"),
            ("10", "quit"),
            ("11 n4 n5", "add n4 n5"),
            ("12 n2", "remove n2"),
            ("put k v", "set k v"),
            ("?", "help"),
            ("menu", "help"),
            ("q", "quit"),
            ("exit", "quit"),
        ] {
            let parsed = Line::parse(word);
            assert!(parsed.is_ok(), "{word}");
            assert_eq!(Line::parse(number), parsed, "{number}");
        }
    }

    #[test]
    fn a_write_may_name_its_node() {
        let line = Line::parse("  set color red @n2 ").unwrap();
        assert_eq!(
            line,
            Line::Set {
                key: "color".into(),
                value: "red".into(),
                via: Some("n2".into())
            }
        );
        assert!(Line::parse("get color n2").is_err());
    }

    #[test]
    fn several_servers_make_one_change() {
        let names = || vec!["n4".to_owned(), "n5".to_owned()];
        assert_eq!(Line::parse("add n4 n5"), Ok(Line::Add(names())));
        assert_eq!(Line::parse("12 n4 n5"), Ok(Line::Remove(names())));
        assert!(Line::parse("add").is_err());
    }

    #[test]
    fn grey_failures_have_two_nodes_and_a_measure() {
        let (node, other) = ("n1".to_owned(), "n2".to_owned());
        let delay = Duration::from_millis(50);
        let parsed = Line::parse("delay n1 n2 50ms");
        assert_eq!(parsed, Ok(Line::Delay { node, other, delay }));
        let Ok(Line::Loss { share, .. }) = Line::parse("loss n1 n2 2.5%") else {
            panic!("a loss")
        };
        assert_eq!(share, 0.025);
        for wrong in [
            "loss n1 n2 0.1",
            "loss n1 n2 101%",
            "delay n1 n2 50",
            "slow-disk n1",
            "partition n1 n2",
            "partition | n2",
            "partition n1 | n2 | n3",
        ] {
            assert!(Line::parse(wrong).is_err(), "{wrong}");
        }
        let one = vec!["n1".to_owned(), "n2".to_owned()];
        let other = vec!["n3".to_owned()];
        assert_eq!(
            Line::parse("partition n1 n2 | n3"),
            Ok(Line::Partition(one, other))
        );
    }

    #[test]
    fn comments_and_empty_lines_are_nothing() {
        assert_eq!(Line::parse("   "), Ok(Line::Nothing));
        assert_eq!(Line::parse("# a story"), Ok(Line::Nothing));
        assert!(Line::parse("fly").is_err());
    }
}
