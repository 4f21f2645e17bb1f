//! Lets a node start again that a mistaken recovery has left behind.
//!
//! Such a directory has forgotten nothing: it was refused only because another line existed.

use std::path::Path;

use raft_log::fs::OsFs;
use raft_net::Access;

use super::answers::Reply;
use super::ask::Inquiry;
use super::directory::Directory;
use super::print::list;
use crate::exit::{ExitCode, Failure};
use kvd_core::peers::lineage::{Incarnation, Lacks, Line, Lineage};
use kvd_core::storage::identity;
use kvd_core::storage::identity::NodeIdentity;

/// Removes the stored refusal, and returns the text for the operator. The members in `abandoned`
/// need not be asked.
pub(crate) fn readmit(
    dir: &Path,
    abandoned: &[String],
    config: Option<&Path>,
) -> Result<String, Failure> {
    let dir = Directory::find(dir)?;
    let data = dir.data.clone();
    let refusal = |what: String| Failure::new(ExitCode::Usage, what).in_file(&data);
    let owner = identity::look(&OsFs, &data)?;
    let (name, start) = (&owner.name, dir.start_command());
    let lacks = owner.lineage.refused.map(|refused| refused.why);
    if let Some(why) = lacks.filter(|why| *why != Lacks::Start(Incarnation::LEFT_BEHIND)) {
        let what = format!("no recovery has left {name} behind: {why}");
        return Err(refusal(what).with_help("it may have forgotten writes, and stays refused"));
    }
    let dirs = [dir];
    let config = config.map(super::ask::read_config).transpose()?;
    let mut answers =
        Inquiry::prepare(owner.cluster, &owner.members, &dirs, config.as_ref())?.ask()?;
    answers.leave_out(&[owner.node].into());
    let own = Line::of(&owner.lineage.known);
    let is_other = |reply: &Reply| {
        let line = reply.standing().and_then(|it| it.line.as_ref());
        line.is_some_and(|line| *line != own)
    };
    let others = answers.names(is_other);
    if !others.is_empty() {
        let what = format!("the recovered history still runs on {}", list(&others));
        return Err(refusal(what).with_help("stop all its nodes first; nothing was changed"));
    }
    if lacks.is_none() {
        return Ok(format!("{name} is not refused; nothing was changed\n"));
    }
    let mut unknown = answers.names(Reply::is_unknown);
    unknown.retain(|name| !abandoned.iter().any(|it| it == name));
    if !unknown.is_empty() {
        let what = format!(
            "it is not known whether the recovered history runs on {}",
            list(&unknown)
        );
        let help = format!(
            "kvd recover plan says why. If it does not run there, add: --abandon {}",
            answers.names(Reply::is_unknown).join(",")
        );
        return Err(refusal(what).with_help(help));
    }
    let opened = NodeIdentity::open_with(&OsFs, &data, owner.cluster, owner.node, Access::Any);
    let (mut file, _) = opened?;
    file.record_lineage(Lineage {
        refused: None,
        ..file.lineage().clone()
    })?;
    Ok(format!(
        "members\n{}readmitted\n  {name} may start again, in history {own}\nnext\n  {start}\n",
        answers.text()
    ))
}
