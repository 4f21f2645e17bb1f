//! A checker of one lock: at each revision, only the oldest participant is told that it holds it.
//!
//! The oldest participant stays the oldest until it leaves. So if every finding is right at its
//! revision, no revision has two holders. The checker shares no code with the client of kvd.

/// The revisions at which a key took part in the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tenure {
    /// The revision that created the key. This is its fencing number.
    pub fence: u64,
    /// The revision that deleted the key, or took it out of its lease.
    pub left: Option<u64>,
}

/// What a client concluded from its answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Finding {
    /// The fencing number of the client.
    pub fence: u64,
    /// The revision of the last answer that it used.
    pub revision: u64,
    /// The revision that created the key for which it waits. `None`: it holds the lock.
    pub waits_for: Option<u64>,
}

/// The participants at a revision, by their fencing numbers.
fn participants(tenures: &[Tenure], revision: u64) -> impl Iterator<Item = u64> {
    let takes_part =
        move |it: &&Tenure| it.fence <= revision && it.left.is_none_or(|left| revision < left);
    tenures.iter().filter(takes_part).map(|it| it.fence)
}

/// Checks that a client which believes that it holds the lock is the oldest participant.
///
/// # Errors
/// The explanation.
pub fn one_holder(finding: Finding, tenures: &[Tenure]) -> Result<(), String> {
    let Finding {
        fence, revision, ..
    } = finding;
    let holder = participants(tenures, revision).min();
    if finding.waits_for.is_some() || holder == Some(fence) {
        return Ok(());
    }
    let holder = holder.map_or("nobody".into(), |it| it.to_string());
    Err(format!(
        "{fence} believes that it holds the lock at revision {revision}, but {holder} does"
    ))
}

/// Checks that a client waits only for an older participant, and never for data.
///
/// # Errors
/// The explanation.
pub fn waits_for_a_participant(finding: Finding, tenures: &[Tenure]) -> Result<(), String> {
    let Finding {
        fence, revision, ..
    } = finding;
    let Some(awaited) = finding.waits_for else {
        return Ok(());
    };
    if awaited < fence && participants(tenures, revision).any(|it| it == awaited) {
        return Ok(());
    }
    Err(format!(
        "{fence} waits for {awaited}, which is no older participant at revision {revision}"
    ))
}
