//! Error messages in three parts: what happened, what is known, what to do next.

mod facts;
mod rights;

use std::fmt::{self, Write as _};

use kvd_api::cause::{Cause, Limit};
use kvd_api::protocol::Refusal;
use kvd_api::wording::agreeing;
use kvd_client::client::{ClientError, Evidence, Finding, Reachability};

use crate::document::failure::{Circumstances, ErrorKind, Failure};
use crate::duration::rounded;
use crate::escape::printable;
use crate::exit::ExitCode;

/// What is known after a refused request.
pub(crate) const NOTHING_WRITTEN: &str = "nothing was written";

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    /// The exit code.
    pub(crate) code: ExitCode,
    /// What happened.
    pub(crate) what: String,
    /// What is known, one line each.
    pub(crate) known: Vec<String>,
    /// What to do next.
    pub(crate) help: Option<String>,
    /// Boxed, because nearly every function returns a `Fault`.
    facts: Box<Facts>,
}

/// What scripts and callers are told besides the message.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Facts {
    kind: ErrorKind,
    circumstances: Circumstances,
    /// The command has printed its complete result.
    has_result: bool,
    /// What cannot be reached is etcd or a single node, not the cluster.
    is_about_another: bool,
    /// The name that the cluster has refused, because no member has it.
    unknown_member: Option<String>,
    /// The memory budget that a refused write does not fit into.
    full_budget: Option<u64>,
    /// The first line of `known` says that a refused request has written nothing.
    says_nothing_written: bool,
}

/// Takes the place of a message that would repeat a key.
pub(crate) const KEY_AS_NAME: &str =
    "a private key stands where it cannot be used; an option needs the name of its file";

impl Fault {
    pub(crate) fn new(code: ExitCode, what: impl fmt::Display) -> Fault {
        let mut what = what.to_string();
        if raft_net::pem::may_have_key(&what) {
            KEY_AS_NAME.clone_into(&mut what);
        }
        Fault {
            code,
            what,
            known: Vec::new(),
            help: None,
            facts: Box::new(Facts {
                kind: code.into(),
                circumstances: Circumstances::default(),
                has_result: false,
                is_about_another: false,
                unknown_member: None,
                full_budget: None,
                says_nothing_written: false,
            }),
        }
    }

    pub(crate) fn usage(what: impl fmt::Display) -> Fault {
        Fault::new(ExitCode::Usage, what)
    }

    /// The etcd of an import does not answer.
    pub(crate) fn etcd_unreachable(what: impl fmt::Display) -> Fault {
        let mut fault = Fault::new(ExitCode::Unreachable, what);
        fault.facts.is_about_another = true;
        fault
    }

    /// The same fault, for one node of a cluster that has answered.
    pub(crate) fn about_one_node(mut self) -> Fault {
        self.facts.is_about_another = true;
        self
    }

    pub(crate) fn is_cluster_unreachable(&self) -> bool {
        self.code == ExitCode::Unreachable && !self.facts.is_about_another
    }

    pub(crate) fn unknown_member(&self) -> Option<&str> {
        self.facts.unknown_member.as_deref()
    }

    pub(crate) fn full_budget(&self) -> Option<u64> {
        self.facts.full_budget
    }

    /// For a command that has filled the memory itself, so that the members need not be asked why.
    pub(crate) fn with_own_remedy(mut self, help: &str) -> Fault {
        self.facts.full_budget = None;
        self.with_help(help)
    }

    /// For a command of many writes: the refusal of one does not mean that nothing was written.
    pub(crate) fn among_other_writes(mut self) -> Fault {
        if std::mem::take(&mut self.facts.says_nothing_written) {
            self.known.remove(0);
        }
        self
    }

    /// An error with exit code 1: the answer is no.
    pub(crate) fn no(what: impl fmt::Display) -> Fault {
        Fault::new(ExitCode::No, what)
    }

    /// The command line names a node that is none of these members.
    pub(crate) fn no_such_node(node: &str, members: &[&str]) -> Fault {
        let are = agreeing(members.len(), "only member is", "members are");
        Fault::usage(format!("there is no node {node}"))
            .with_known(format!("the {are} {}", members.join(", ")))
            .with_kind(ErrorKind::NoSuchNode {
                node: node.to_owned(),
                members: members.iter().map(ToString::to_string).collect(),
            })
    }

    pub(crate) fn with_known(mut self, known: impl fmt::Display) -> Fault {
        self.known.push(known.to_string());
        self
    }

    pub(crate) fn with_help(mut self, help: impl fmt::Display) -> Fault {
        self.help = Some(help.to_string());
        self
    }

    /// Gives the error a more exact name than its exit code does.
    pub(crate) fn with_kind(mut self, kind: ErrorKind) -> Fault {
        self.facts.kind = kind;
        self
    }

    pub(crate) fn kind(&self) -> &ErrorKind {
        &self.facts.kind
    }

    /// Tells scripts which line of the input the error is about.
    pub(crate) fn with_line(mut self, line: u64) -> Fault {
        self.facts.circumstances.line = Some(line);
        self
    }

    /// Tells scripts how many keys an import has certainly written.
    pub(crate) fn with_written(mut self, keys: u64) -> Fault {
        self.facts.circumstances.written = Some(keys);
        self
    }

    /// For a command that has printed its complete result, which must stay its only JSON.
    pub(crate) fn after_result(mut self) -> Fault {
        self.facts.has_result = true;
        self
    }

    /// The error for scripts, unless the command has printed a result.
    pub(crate) fn failure(&self) -> Option<Failure> {
        (!self.facts.has_result).then(|| Failure {
            ok: false,
            exit_code: self.code.number(),
            kind: self.facts.kind.clone(),
            message: self.what.clone(),
            known: self.known.clone(),
            help: self.help.clone(),
            circumstances: self.facts.circumstances.clone(),
        })
    }

    /// The message of a failure that the command outlasts. `next` says what it does about it.
    pub(crate) fn as_note(&self, next: &str) -> String {
        let known = self.known.iter().map(|line| format!("\n  {line}"));
        format!("note: {}; {next}{}", self.what, known.collect::<String>())
    }

    /// The message as it is printed.
    pub(crate) fn render(&self, colour: bool) -> String {
        let (red, cyan, off) = if colour {
            ("\x1b[1;31m", "\x1b[1;36m", "\x1b[0m")
        } else {
            ("", "", "")
        };
        let mut text = format!("{red}error:{off} {}\n", self.what);
        for line in &self.known {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "  {line}");
        }
        if let Some(help) = &self.help {
            let _ = writeln!(text, "{cyan}help:{off} {help}");
        }
        text
    }
}

impl From<kvd_client::Error> for Fault {
    fn from(error: kvd_client::Error) -> Fault {
        match error {
            kvd_client::Error::Client(error) => error.into(),
            other => Fault::new(ExitCode::Internal, other),
        }
    }
}

impl From<ClientError> for Fault {
    fn from(error: ClientError) -> Self {
        let code = ExitCode::from(&error);
        match error {
            ClientError::Unreachable(evidence) => {
                Fault::new(code, "nobody could be reached").about(&evidence).with_help(
                    "check the addresses (kvctl context show, --endpoints) and that kvd runs there",
                )
            }
            ClientError::NoQuorum { detail, evidence } => no_quorum(code, &detail, &evidence),
            ClientError::Unknown { why, evidence } => {
                Fault::new(code, format!("outcome unknown: {why}"))
                    .with_known("the write may have taken effect, or may still take effect")
                    .about(&evidence)
                    .with_help("read the key before you repeat the command; set and incr can be repeated safely for a minute with --request-id")
            }
            ClientError::NotAuthorised { why, evidence } => not_authorised(&why, &evidence),
            ClientError::Refused(refusal) => refused(code, &refusal),
            ClientError::Interrupted { .. } => Fault::new(code, error).with_kind(ErrorKind::Incomplete)
                .with_help("run the command again: the output so far is correct, but incomplete"),
            ClientError::Closed => Fault::new(code, "the client was closed before it had an answer"),
            other => Fault::new(code, other),
        }
    }
}

impl Fault {
    fn about(mut self, evidence: &Evidence) -> Fault {
        if let Some(line) = asked(evidence) {
            self.known.push(line);
            self.facts.circumstances.asked = Some(evidence.into());
        }
        self.known.extend(arithmetic(evidence));
        self
    }
}

/// What to do when nodes that are needed for a quorum will never come back.
pub(crate) const MAJORITY_LOST: &str =
    "if a majority is lost for good: kvd recover plan DIR, on a machine that is left";

/// Which nodes were asked, for how long, and how each answered.
fn asked(evidence: &Evidence) -> Option<String> {
    if evidence.findings.is_empty() {
        return None;
    }
    let names: Vec<&str> = evidence
        .findings
        .iter()
        .map(|finding| finding.node.as_deref().unwrap_or(&finding.endpoint))
        .collect();
    let found: Vec<String> = evidence.findings.iter().map(ToString::to_string).collect();
    Some(format!(
        "asked {} for {}: {}",
        names.join(", "),
        rounded(evidence.waited),
        found.join(", ")
    ))
}

fn arithmetic(evidence: &Evidence) -> Option<String> {
    let (voters, quorum) = (evidence.voters?, evidence.quorum()?);
    let reachable = evidence.answered();
    let verb = agreeing(reachable, "is", "are");
    Some(format!(
        "quorum is {quorum} of {voters}; {reachable} {verb} reachable"
    ))
}

/// A node has either rejected the certificate, or accepted it and refused the request.
fn not_authorised(why: &str, evidence: &Evidence) -> Fault {
    let is_rejected = |it: &Finding| matches!(it.found, Reachability::CertificateRejected(_));
    let help = if evidence.findings.iter().any(is_rejected) {
        "check which certificate is used (kvctl context show, --cert) and until when it is valid"
    } else {
        "kvctl whoami shows what this client may do; --context or --cert selects another certificate"
    };
    let why = printable(why.as_bytes());
    Fault::new(ExitCode::NotAuthorised, format!("not authorised: {why}"))
        .about(evidence)
        .with_help(help)
}

/// Other nodes follow a leader that kvctl could not ask.
pub(crate) fn leader_not_reached(code: ExitCode, leader: &str, evidence: &Evidence) -> Fault {
    Fault::new(
        code,
        format!("the leader {leader} was not reached from here"),
    )
    .about(evidence)
    .with_help(format!(
        "try again, or run the command on the machine of {leader}"
    ))
}

fn no_quorum(code: ExitCode, detail: &str, evidence: &Evidence) -> Fault {
    if let Some(leader) = evidence.unreached_leader() {
        return leader_not_reached(code, leader, evidence);
    }
    let missing: Vec<&str> = evidence
        .findings
        .iter()
        .filter(|finding| !finding.found.is_answer())
        .map(|finding| finding.node.as_deref().unwrap_or(&finding.endpoint))
        .collect();
    if evidence.shows_lost_quorum() {
        let help = format!(
            "start kvd on {} (the last line of its log says why it stopped); read old data with --consistency local; {MAJORITY_LOST}",
            missing.join(" or ")
        );
        return Fault::new(code, "no quorum: too few voters are reachable")
            .about(evidence)
            .with_help(help);
    }
    if evidence.has_unasked() && Some(evidence.answered()) < evidence.quorum() {
        let help = format!(
            "check that kvd runs on {}, and the network and DNS between the nodes",
            missing.join(" and ")
        );
        return Fault::new(code, "no quorum among the nodes that could be asked")
            .with_known(detail)
            .about(evidence)
            .with_help(help);
    }
    Fault::new(code, format!("no leader within the timeout: {detail}"))
        .about(evidence)
        .with_help("try again, or give it more time with --timeout; kvctl status shows who leads")
}

fn refused(code: ExitCode, refusal: &Refusal) -> Fault {
    let mut fault = Fault::new(code, format!("refused: {refusal}"))
        .with_kind(refusal.into())
        .with_known(NOTHING_WRITTEN);
    fault.facts.says_nothing_written = true;
    let cause = refusal.cause();
    if let Some(Cause::NoSuchMember(name)) = cause {
        fault.facts.unknown_member = Some(name.to_owned());
    }
    match refusal {
        _ if cause == Some(Cause::TooLarge(Limit::Answer)) => {
            fault.with_help("ask for less at once; a watch of large values cannot have --prev")
        }
        _ if cause == Some(Cause::TooLarge(Limit::TimeToLive)) => {
            fault.with_help("give a shorter --ttl")
        }
        Refusal::TooLarge { .. } => {
            fault.with_help("the limits are [limits] in the nodes' configuration (kvd config show)")
        }
        Refusal::Overloaded { limit, .. } if refusal.is_out_of_memory() => {
            fault.facts.full_budget = Some(*limit);
            fault.with_help("delete keys or revoke leases, or give that member more memory (kvctl status names it); writes then resume by themselves")
        }
        Refusal::Overloaded { .. } if refusal.is_store_full() => {
            fault.with_help("delete keys, or raise the quota of all members")
        }
        Refusal::Overloaded { .. } => {
            fault.with_help("try again later, or with fewer requests at a time")
        }
        Refusal::NoSpace => {
            fault.with_help("free disk space on the nodes, or delete keys and run kvctl compact; writes then resume by themselves")
        }
        Refusal::Unsupported => {
            fault.with_help("kvctl and kvd are of different versions (kvctl version, kvctl status)")
        }
        Refusal::OlderMembers { .. } => {
            fault.with_help("kvctl status shows the versions of all members")
        }
        Refusal::SequenceReused => {
            fault.with_help("this --request-id was used for another command; use a new one")
        }
        Refusal::MembersRefused { .. } => {
            fault.with_help("kvctl member list shows the names of the members")
        }
        Refusal::MembersBusy { .. } => {
            fault.with_help("try again in a moment; kvctl member list shows what is under way")
        }
        Refusal::QuorumAtRisk { .. } => fault.with_help(
            "start or mend those nodes first, or remove those that will never come back",
        ),
        _ => fault,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kvd_api::status::NodeRole;

    use super::*;

    fn finding(node: &str, found: Reachability) -> Finding {
        Finding {
            endpoint: format!("{node}:7400"),
            node: Some(node.to_owned()),
            found,
        }
    }

    #[test]
    fn a_lost_quorum_says_who_answered_and_what_quorum_needs() {
        let answered = Reachability::Answered {
            role: NodeRole::Follower,
            term: 7,
            leader: None,
        };
        let error = ClientError::NoQuorum {
            detail: "no leader".to_owned(),
            evidence: Evidence {
                findings: vec![
                    finding("n1", answered),
                    finding("n2", Reachability::ConnectionRefused),
                    finding("n3", Reachability::TimedOut),
                ],
                waited: Duration::from_millis(4998),
                voters: Some(3),
            },
        };
        assert_eq!(
            Fault::from(error).render(false),
            "\
error: no quorum: too few voters are reachable
  asked n1, n2, n3 for 4.9 s: n1 answered (follower, term 7), n2 connection refused (UDP and TCP), n3 timed out
  quorum is 2 of 3; 1 is reachable
help: start kvd on n2 or n3 (the last line of its log says why it stopped); read old data with --consistency local; \
if a majority is lost for good: kvd recover plan DIR, on a machine that is left
"
        );
    }

    #[test]
    fn an_unknown_outcome_says_so_and_how_to_find_out() {
        let error = ClientError::Unknown {
            why: "no answer came".to_owned(),
            evidence: Evidence::default(),
        };
        let text = Fault::from(error).render(false);
        assert!(
            text.starts_with("error: outcome unknown: no answer came\n"),
            "{text}"
        );
        assert!(text.contains("may have taken effect"), "{text}");
        assert!(text.contains("help: read the key"), "{text}");
    }

    #[test]
    fn a_refusal_says_that_nothing_was_written() {
        let refusal = Limit::Value.too_large(9, 8);
        let text = Fault::from(ClientError::Refused(refusal)).render(false);
        assert!(
            text.contains("refused: value of 9 bytes is beyond the limit of 8 bytes (limits.value_bytes)\n  nothing was written\n"),
            "{text}"
        );
    }

    #[test]
    fn a_refusal_among_other_writes_keeps_all_else_that_is_known() {
        let fault = Fault::from(ClientError::Refused(Refusal::NoSpace)).with_known("x");
        assert_eq!(fault.among_other_writes().among_other_writes().known, ["x"]);
    }

    #[test]
    fn colours_are_only_around_the_first_words() {
        let fault = Fault::usage("x").with_help("y");
        assert_eq!(
            fault.render(true),
            "\x1b[1;31merror:\x1b[0m x\n\x1b[1;36mhelp:\x1b[0m y\n"
        );
    }
}
