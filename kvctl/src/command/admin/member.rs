//! `kvctl member`: lists and changes the members of the cluster.

mod awaited;
mod entry;
mod expiry;
mod hosts;
mod likeness;
mod new_node;
mod ports;
mod remaining;
mod repeated;
pub(crate) mod token;

use std::collections::BTreeSet;
use std::path::PathBuf;

use kvd_api::protocol::{MemberLine, MemberPlace, MemberRequest, Quorum};
use kvd_api::status::NodeRole;
use kvd_api::wording::agreeing;
use kvd_client::client::{Client, MemberList};
use raft_net::ClusterId;
use serde_json::Value;

use self::entry::Entry;
use self::remaining::check_remaining;
use crate::cli::{Global, IdentityArgs, MemberVerb, NewNodeArgs};
use crate::command::Answer;
use crate::command::confirm::{confirm, name_cluster};
use crate::command::nodes::name_unknown;
use crate::command::table::table;
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::members::{AddressesTold, Member, Members, MembersChanged};
use crate::exit::ExitCode;
use crate::fault::Fault;
use crate::output::{Sentence, View, record};

pub(crate) async fn run(
    verb: MemberVerb,
    global: &Global,
    session: &Session,
) -> Result<Answer, Fault> {
    let client = session.client();
    let answer = match verb {
        MemberVerb::List { tokens: true } => token::list(&client).await,
        MemberVerb::List { .. } => list(&client, session).await,
        MemberVerb::Add {
            nodes,
            identity,
            new,
        } => join(&client, global, session, &nodes, None, &identity, &new).await,
        MemberVerb::Replace {
            old,
            node,
            identity,
            new,
        } => {
            join(
                &client,
                global,
                session,
                &[node],
                Some(old),
                &identity,
                &new,
            )
            .await
        }
        MemberVerb::Promote { nodes, dry_run } => {
            let changes = nodes.iter().cloned();
            let changes = changes
                .map(|name| MemberRequest::Promote { name })
                .collect();
            let done = format!("{} may vote", nodes.join(", "));
            change(&client, changes, dry_run, done).await
        }
        MemberVerb::Remove {
            nodes,
            confirm,
            if_exists,
            dry_run,
        } => {
            remove(
                &client, global, session, &nodes, &confirm, if_exists, dry_run,
            )
            .await
        }
        MemberVerb::Update {
            nodes, local: true, ..
        } => update_local(&client, session, &nodes).await,
        MemberVerb::Update { nodes, dry_run, .. } => update(&client, &nodes, dry_run).await,
    };
    let answer = match answer {
        Ok(answer) => Ok(answer),
        Err(fault) => Err(name_unknown(&client, fault).await),
    };
    client.close().await;
    answer
}

async fn list(client: &Client, session: &Session) -> Result<Answer, Fault> {
    let table = client.member_list().await?;
    match expiry::tokens(client).await {
        Ok(tokens) => {
            for token in expiry::expired(&tokens, &table) {
                session.printer.note(expiry::explain(token));
            }
        }
        // The list is needed most when the cluster is in trouble.
        Err(Fault { what, .. }) => {
            let note = format!("note: expired tokens are not shown: {what}");
            session.printer.note(note);
        }
    }
    Ok(Answer::done(List(table)))
}

/// Changes the members, without writing bundles.
async fn change(
    client: &Client,
    changes: Vec<MemberRequest>,
    dry_run: bool,
    done: String,
) -> Result<Answer, Fault> {
    let (before, after) = client.change_members(changes, dry_run).await?;
    Ok(Answer::done(Changed {
        done,
        dry_run,
        before,
        after,
        bundles: Vec::new(),
    }))
}

async fn remove(
    client: &Client,
    global: &Global,
    session: &Session,
    nodes: &[String],
    confirmed: &[String],
    if_exists: bool,
    dry_run: bool,
) -> Result<Answer, Fault> {
    let names: BTreeSet<&String> = nodes.iter().collect();
    let mut nodes = nodes.to_vec();
    if if_exists {
        let table = repeated::newest_table(client).await?;
        let why = format!("no member is called {}", nodes.join(" or "));
        nodes.retain(|name| repeated::has_name(&table, name));
        if nodes.is_empty() {
            return Ok(repeated::answer(why, &table, dry_run, session));
        }
    }
    let changes = || {
        let names = nodes.iter().cloned();
        names.map(|name| MemberRequest::Remove { name }).collect()
    };
    let done = format!("{} left for good", nodes.join(", "));
    if dry_run {
        let planned = change(client, changes(), true, done).await?;
        check_remaining(&nodes, session).await?;
        return Ok(planned);
    }
    let greeting = client.connect().await?;
    let cluster = &greeting.cluster_name;
    if confirmed.is_empty() {
        let (before, after) = client.change_members(changes(), true).await?;
        let question = format!(
            "{} will leave cluster {cluster} for good and can never come back.\n  before  {}\n  after   {}\nRemove?",
            nodes.join(", "),
            before,
            after,
        );
        confirm(&question, global)?;
    } else if confirmed.iter().collect::<BTreeSet<_>>() != names {
        return Err(
            Fault::usage(format!("--confirm does not name {}", nodes.join(", ")))
                .with_known("nothing was changed"),
        );
    }
    check_remaining(&nodes, session).await?;
    let removing = format!("removing {}", nodes.join(", "));
    name_cluster(client, &session.printer, &removing).await?;
    if !nodes.contains(&greeting.node) {
        return change(client, changes(), false, done).await;
    }
    // The answer may come through a node that loses its links when it is removed.
    let (before, after) = client.change_members(changes(), true).await?;
    match change(client, changes(), false, done.clone()).await {
        Err(fault)
            if fault.code == ExitCode::Unknown && is_removed(client, &greeting.node).await =>
        {
            Ok(Answer::done(Changed {
                done,
                dry_run,
                before,
                after,
                bundles: Vec::new(),
            }))
        }
        answer => answer,
    }
}

async fn is_removed(client: &Client, name: &str) -> bool {
    let status = client.cluster_status().await;
    status
        .answers()
        .any(|it| it.name == name && it.role == NodeRole::Removed)
}

async fn update(client: &Client, nodes: &[String], dry_run: bool) -> Result<Answer, Fault> {
    let mut changes = Vec::new();
    for text in nodes {
        let (name, address) = new_node::address_of(text).await?;
        changes.push(MemberRequest::Update { name, address });
    }
    let subject = agreeing(nodes.len(), "address is", "addresses are");
    let done = format!("the new {subject} {}", nodes.join(", "));
    change(client, changes, dry_run, done).await
}

/// Tells the new addresses of members to one node only, so that it can reach them without a quorum.
async fn update_local(
    client: &Client,
    session: &Session,
    nodes: &[String],
) -> Result<Answer, Fault> {
    let mut members = Vec::new();
    for text in nodes {
        let (name, address) = new_node::address_of(text).await?;
        members.push(MemberPlace { name, address });
    }
    let node = client.find_members(members).await?.node;
    Ok(Answer::confirmed(
        Sentence {
            text: format!("{node} will also try {}", nodes.join(", ")),
            facts: AddressesTold {
                ok: true,
                told: node,
            },
        },
        &session.printer,
    ))
}

/// Adds new nodes, or replaces a member by one.
async fn join(
    client: &Client,
    global: &Global,
    session: &Session,
    nodes: &[String],
    replaces: Option<String>,
    identity: &IdentityArgs,
    args: &NewNodeArgs,
) -> Result<Answer, Fault> {
    let table = if replaces.is_some() || identity.if_not_exists {
        repeated::newest_table(client).await?
    } else {
        client.member_list().await?
    };
    if identity.if_not_exists && repeated::have_joined(nodes, replaces.as_ref(), &table)? {
        let why = match replaces.filter(|old| repeated::has_name(&table, old)) {
            Some(old) => {
                format!("{old} is a member (if its disk is lost, leave out --if-not-exists)")
            }
            None => format!("the cluster has {}", nodes.join(", ")),
        };
        return Ok(repeated::answer(why, &table, args.dry_run, session));
    }
    if identity.token {
        let wanted = token::Wanted {
            nodes,
            replaces,
            ttl: identity.ttl,
            new: args,
        };
        return token::create(&wanted, global, session, client).await;
    }
    let mut new = new_node::plan(nodes, args, global, &table).await?;
    new_node::identify(&mut new, identity)?;
    if identity.if_not_exists && replaces.is_none() {
        new.retain(|it| repeated::find(&table, &it.node.name, &it.node.address).is_none());
    }
    new_node::resume(&mut new, ClusterId(client.connect().await?.cluster), &table);
    if identity.id.is_empty() {
        awaited::adopt(&mut new, replaces.as_ref(), &table, session).await?;
    }
    // A dry run first: if the change is refused, no bundle with a private key is written.
    let planned = Entry::plan(&new, replaces.as_ref(), &table, client, session).await;
    let planned = planned.map_err(|fault| new_node::name_resumed(&new, fault));
    let entry = planned.map_err(|fault| awaited::name_learner(&new, &table, fault))?;
    new_node::check_files(&new)?;
    if !args.dry_run {
        entry.confirm(global)?;
    }
    let names: Vec<&str> = new.iter().map(|new| new.node.name.as_str()).collect();
    let is_adopted = new
        .iter()
        .any(|new| table.members.iter().any(|it| it.address.id == new.node.id));
    let mut changed = Changed {
        done: format!(
            "{}: added as a learner; {} automatically once it has caught up",
            names.join(", "),
            match &replaces {
                None if is_adopted => "unless it waits for member promote, it votes".to_owned(),
                Some(old) if !names.contains(&old.as_str()) => format!("takes the place of {old}"),
                _ => "votes".to_owned(),
            }
        ),
        dry_run: args.dry_run,
        before: entry.before,
        after: entry.after,
        bundles: Vec::new(),
    };
    if args.dry_run {
        return Ok(Answer::done(changed));
    }
    if identity.id.is_empty() {
        likeness::inherit(&mut new, &table, global, session).await;
        let bundles = new_node::bundles(&new, args, global, client, &table, session).await?;
        expiry::lift(client, &new).await?;
        let terms = new_node::terms(session, &new).await?;
        new_node::write_bundles(&new, &bundles, &terms)?;
    }
    let entered = entry.carry_out(client).await;
    changed.after = entered.map_err(|fault| new_node::remove_bundles(&new, fault))?;
    changed.bundles = new.into_iter().filter_map(|node| node.bundle).collect();
    Ok(Answer::done(changed))
}

fn quorum_record(name: &str, quorum: &Quorum) -> Vec<u8> {
    let Quorum {
        voters,
        quorum,
        reachable,
        learners,
    } = quorum;
    let numbers = [voters, quorum, reachable, learners].map(ToString::to_string);
    let fields = std::iter::once(name).chain(numbers.iter().map(String::as_str));
    record(fields.map(str::as_bytes))
}

/// Result of a change of members.
struct Changed {
    done: String,
    dry_run: bool,
    before: Quorum,
    after: Quorum,
    bundles: Vec<PathBuf>,
}

impl View for Changed {
    fn human(&self) -> Vec<u8> {
        let head = if self.dry_run {
            "Nothing was changed. This would be possible:"
        } else {
            "Done:"
        };
        let mut lines = vec![
            format!("{head} {}", self.done),
            format!("  before  {}", self.before),
            format!("  after   {}", self.after),
        ];
        for bundle in &self.bundles {
            let bundle = bundle.display();
            lines.push(format!(
                "Next, on the new server with its secret bundle:  kvd join {bundle} --start"
            ));
        }
        if self.after.voters.is_multiple_of(2) {
            lines.push(
                "note: an even number of voters bears no more failures than one voter less".into(),
            );
        }
        lines.push(String::new());
        lines.join("\n").into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let mut lines = quorum_record("before", &self.before);
        lines.extend(quorum_record("after", &self.after));
        for bundle in &self.bundles {
            let path = bundle.to_string_lossy();
            lines.extend(record([b"bundle".as_slice(), path.as_bytes()]));
        }
        lines
    }

    fn json(&self) -> Value {
        let bundles = self.bundles.iter().map(|it| it.display().to_string());
        MembersChanged {
            ok: true,
            dry_run: self.dry_run,
            before: self.before,
            after: self.after,
            bundles: bundles.collect(),
        }
        .to_json()
    }
}

struct List(MemberList);

impl List {
    fn is_leader(&self, member: &MemberLine) -> bool {
        self.0.leader == Some(member.address.id)
    }

    fn fields(&self, member: &MemberLine) -> [String; 7] {
        let address = &member.address;
        [
            address.name.clone(),
            format!("{:016x}", address.id),
            address.address.clone(),
            member.state.as_str().to_owned(),
            member.replaces.clone().unwrap_or_default(),
            if member.reachable {
                "reachable".to_owned()
            } else {
                "unreachable".to_owned()
            },
            if self.is_leader(member) {
                "leader".to_owned()
            } else {
                String::new()
            },
        ]
    }
}

impl View for List {
    fn human(&self) -> Vec<u8> {
        let head = ["NAME", "ID", "ADDRESS", "STATE", "REPLACES", "LINK", ""];
        let cells = |member| self.fields(member).to_vec();
        let rows: Vec<_> = self.0.members.iter().map(cells).collect();
        let mut text = table(&head, &rows);
        text.push_str(&self.0.quorum.to_string());
        text.push('\n');
        text.into_bytes()
    }

    fn plain(&self) -> Vec<u8> {
        let rows = self.0.members.iter().map(|member| self.fields(member));
        rows.flat_map(|fields| record(fields.iter().map(String::as_bytes)))
            .collect()
    }

    fn json(&self) -> Value {
        let member = |member: &MemberLine| Member {
            name: member.address.name.clone(),
            id: format!("{:016x}", member.address.id),
            address: member.address.address.clone(),
            state: member.state.as_str(),
            replaces: member.replaces.clone(),
            reachable: member.reachable,
            leader: self.is_leader(member),
        };
        Members {
            members: self.0.members.iter().map(member).collect(),
            quorum: self.0.quorum,
        }
        .to_json()
    }

    fn list(&self) -> Option<&'static str> {
        Some("members")
    }
}

#[cfg(test)]
mod tests {
    use kvd_api::members::MemberState;
    use kvd_api::protocol::MemberAddress;

    use super::*;

    const THREE: Quorum = Quorum {
        voters: 3,
        quorum: 2,
        reachable: 3,
        learners: 0,
    };

    #[test]
    fn a_change_is_printed_in_every_format() {
        let changed = Changed {
            done: "n4".to_owned(),
            dry_run: false,
            before: THREE,
            after: Quorum {
                voters: 4,
                quorum: 3,
                ..THREE
            },
            bundles: vec![PathBuf::from("n4.kvd")],
        };
        assert_eq!(
            String::from_utf8(changed.plain()).unwrap(),
            "before\t3\t2\t3\t0\nafter\t4\t3\t3\t0\nbundle\tn4.kvd\n"
        );
        assert_eq!(changed.json()["after"]["quorum"], 3);
        let human = String::from_utf8(changed.human()).unwrap();
        assert!(human.contains("kvd join n4.kvd --start"), "{human}");
        assert!(human.contains("even number"), "{human}");
    }

    #[test]
    fn a_member_is_one_record() {
        let list = List(MemberList {
            members: vec![MemberLine {
                address: MemberAddress {
                    name: "n4".into(),
                    id: 255,
                    address: "a:1".into(),
                },
                state: MemberState::Learner,
                replaces: Some("n3".into()),
                reachable: true,
            }],
            leader: Some(255),
            quorum: THREE,
        });
        assert_eq!(
            String::from_utf8(list.plain()).unwrap(),
            "n4\t00000000000000ff\ta:1\tlearner\tn3\treachable\tleader\n"
        );
        assert_eq!(list.json()["members"][0]["state"], "learner");
        let human = String::from_utf8(list.human()).unwrap();
        assert!(human.ends_with("1 more may fail\n"), "{human}");
    }
}
