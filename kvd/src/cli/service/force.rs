//! `--force-new-cluster`: the recovery of `kvd recover apply`, tried once. With flags that describe
//! another member of another cluster, it makes a copy instead.

use std::time::Duration;

use kvd_core::peers::wire::postscript::Token;
use kvd_core::peers::wire::sentences::{FORCING, PEER_PORT_ANSWER};
use kvd_store::machine::Machines;

use super::{new_runtime, peer_port, token_of};
use crate::config::{Config, Explicit};
use crate::exit::{ExitCode, Failure};
use crate::node::LEADER_FADES;
use crate::offline::lost_quorum::{Survivors, plan_for};
use crate::start::FORCE_FLAG;

/// How long a node that has met a rival stays, so that the rival gives up too. Either may lack writes.
const LINGER: Duration = Duration::from_secs(10);

pub(super) const FORCE_HINT: &str = "If no majority is left, stop all members, and start the one with the newest data with --force-new-cluster";

pub(super) fn go_on_alone(config: &Config) -> Result<(), Failure> {
    let data = &config.node.data;
    let mut survivors = plan_for(&[data.to_owned()], &Machines::new(), Some(config))?;
    let flags = config.as_etcd.as_ref().expect("only etcd's flags force");
    let given = &flags.explicit;
    let (own, stored_token) = survivors.as_stored();
    let has_its_name = given.name.as_ref() == Some(&own.name);
    let is_copy = describes_copy(given, &own.address, stored_token, has_its_name);
    if survivors.is_alone() && !is_copy {
        tracing::info!("--{FORCE_FLAG} does nothing, because this node is the only member");
        return Ok(());
    }
    let next = if is_copy {
        "refused"
    } else {
        "an ordinary one"
    };
    let again = format!(
        "the next start is {next}; to try again, remove {:?}",
        data.with_file_name(FORCE_FLAG)
    );
    let listening = listening(&survivors)?;
    if let Some((address, _)) = listening
        .iter()
        .find(|(_, answer)| answer.ends_with(FORCING))
    {
        std::thread::sleep(LINGER);
        let what = format!("the member at {address} has --{FORCE_FLAG} too; nothing was changed");
        return Err(Failure::new(ExitCode::Usage, what)
            .with_help(format!("give the flag to only one member; {again}")));
    }
    let listeners = listening
        .iter()
        .filter(|(_, answer)| answer.starts_with(PEER_PORT_ANSWER));
    let mut silent = None;
    for (address, _) in listeners {
        if !survivors.answers_at(address)? {
            silent = Some(address);
        }
    }
    if !listening.is_empty() {
        // A member may have started since the first questions.
        survivors.ask()?;
    }
    // The original of a copy is often in production.
    let keep_from = |members: &str| {
        if is_copy {
            format!(
                "{again}, leave {members} running, and start the copy where it cannot reach the peer ports of its original"
            )
        } else {
            format!("{again}, and stop {members}")
        }
    };
    if let Err(failure) = survivors.check_members() {
        let listener = listening
            .first()
            .map(|(address, _)| format!("the member at {address}"));
        if let Some(names) = survivors.running().or(listener) {
            return Err(failure.with_help(keep_from(&names)));
        }
        // A copy changes nothing for the members that cannot be asked.
        if !is_copy {
            return Err(failure.with_help(format!(
                "{}; {again}. Only if they are gone for good: kvd recover apply {data:?} --confirm {} --abandon {}",
                survivors.unasked().join(", "),
                config.cluster.name,
                survivors.plan().others().join(",")
            )));
        }
    }
    if let Some(address) = silent {
        let what = format!(
            "kvd answers at {address} over TCP, but not over UDP: it is starting, or a firewall hides it; nothing was changed"
        );
        return Err(Failure::new(ExitCode::Usage, what).with_help(keep_from("that member")));
    }
    if let Some(start) = config.self_start.as_ref().filter(|_| is_copy) {
        let before = survivors.into_copy(&start.address, token_of(given.token_or_default()))?;
        tracing::warn!(
            ?before,
            "this node is a copy, and begins a cluster of its own; the members of its original are not stopped"
        );
        return Ok(());
    }
    if survivors.plan().has_quorum && survivors.running().is_some() {
        // A learner of this node that still says it has a leader would halt the new line. On a busy
        // machine, its timers are late.
        std::thread::sleep(LEADER_FADES + Duration::from_secs(1));
    }
    // The default counts too, if this node would found a cluster with it after the loss of its volume.
    let token = given.token.as_deref().map(token_of).or(flags.token);
    if Token::differ(stored_token, token) {
        // The flags of the other members may have either token.
        tracing::warn!(
            "--initial-cluster-token is not that of the cluster, which goes on without a token"
        );
        survivors.forget_token();
    }
    let excluded = survivors.plan().others().join(", ");
    let before = survivors.into_only_member()?;
    tracing::warn!(
        excluded,
        ?before,
        "this node goes on alone; add the others with etcdctl member add, and start them empty"
    );
    Ok(())
}

/// Whether the flags give another peer URL and another token than the directory has. Without a stored
/// token, the name takes its place.
pub(in crate::cli) fn describes_copy(
    given: &Explicit,
    address: &str,
    token: Option<Token>,
    has_its_name: bool,
) -> bool {
    let has_moved =
        !given.addresses.is_empty() && !given.addresses.iter().any(|given| given == address);
    let is_another = match token {
        Some(stored) => given
            .token
            .as_deref()
            .is_some_and(|text| token_of(text) != stored),
        None => given.name.is_some() && !has_its_name,
    };
    has_moved && is_another
}

/// The addresses of the members that answer over TCP, with their answers. A member that forces answers
/// only there. Each opens that port before it asks, so of two such members at least one gives up.
fn listening(survivors: &Survivors) -> Result<Vec<(String, String)>, Failure> {
    let runtime = new_runtime()?;
    let ask =
        |address: &String| Some((address.clone(), runtime.block_on(peer_port::ask(address))?));
    let answers = survivors.other_addresses().filter_map(ask);
    let is_of_another = |(_, answer): &(String, String)| *answer != *peer_port::OWN_FORCING;
    let found = answers.filter(is_of_another).collect();
    // A name service that does not answer must not hold up the start.
    runtime.shutdown_background();
    Ok(found)
}
