//! What is wrong with single members.

use std::collections::BTreeMap;

use super::{Contact, Survey};
use crate::status::{NodeRole, NodeStatus, StorageState};

/// The nodes that cannot take a write, and why. What other members report replaces what the member
/// itself reports, and that it does not answer.
pub(super) fn problems(survey: &Survey, leader: Option<&str>) -> BTreeMap<String, String> {
    let mut problems = survey.concerns.clone();
    for (name, contact) in &survey.members {
        let why = own_problem(contact).or_else(|| cut_off(name, contact, leader?, survey));
        if let Some(why) = why {
            problems.entry(name.clone()).or_insert(why);
        }
    }
    for name in survey.configured() {
        if !survey.members.contains_key(name) {
            let why = || "no member that answers knows its address".to_owned();
            problems.entry(name.to_owned()).or_insert_with(why);
        }
    }
    problems
}

fn own_problem(contact: &Contact) -> Option<String> {
    match contact {
        Contact::Answered { status, .. } => {
            storage_problem(status).or_else(|| status.state_hash.alarm.clone())
        }
        Contact::Linked => None,
        Contact::Unasked(why) | Contact::Silent(why) => Some(why.clone()),
    }
}

fn storage_problem(status: &NodeStatus) -> Option<String> {
    let state = status.storage.state;
    match state {
        StorageState::Ok => return None,
        // The same text as in the leader's report, which may come later.
        StorageState::Full => return Some("no space left for its log".to_owned()),
        StorageState::Repairing | StorageState::Failed => {}
    }
    let repair = status.repair.as_ref().map(ToString::to_string);
    let how = repair.or_else(|| status.state_hash.alarm.clone());
    let how = how.map_or_else(String::new, |how| format!(": {how}"));
    Some(format!("storage is {}{how}", state.as_str()))
}

/// A member that does not hear the leader takes no write, although it runs.
fn cut_off(name: &str, contact: &Contact, leader: &str, survey: &Survey) -> Option<String> {
    let vitals = survey.vitals(leader);
    let lacks_link = vitals.is_some_and(|it| !it.round_trips_us.contains_key(name));
    // Such a member follows a deposed leader, or is one.
    let is_in_the_past = |status: &NodeStatus| Some(status.term) < survey.term_of(leader);
    let is_cut_off = match contact.status() {
        _ if name == leader => false,
        Some(status) if status.role == NodeRole::Removed => false,
        Some(status) if is_in_the_past(status) => true,
        // A learner never stands for election, so it never forgets its leader.
        Some(status) => status.leader.is_none() || status.role == NodeRole::Learner && lacks_link,
        None => lacks_link,
    };
    is_cut_off.then(|| format!("it does not hear the leader {leader}"))
}

/// The members whose only trouble is a slow disk, and how slow it is.
pub(super) fn slow_disks(
    survey: &Survey,
    problems: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let mut members = survey.configured();
    members.retain(|name| !problems.contains_key(*name));
    let slow = members.into_iter().filter_map(|name| {
        let ms = survey.vitals(name)?.slow_sync_ms?;
        let why = format!("its disk is slow: a sync takes {ms} ms");
        Some((name.to_owned(), why))
    });
    slow.collect()
}
