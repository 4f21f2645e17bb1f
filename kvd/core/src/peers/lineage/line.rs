//! Lines: a line is the history of a cluster that begins with its bootstrap or with a recovery.
//!
//! A recovery marks the members that it leaves behind, and one more id that it draws at random,
//! with [`Incarnation::LEFT_BEHIND`](super::Incarnation::LEFT_BEHIND). It keeps the marks of
//! earlier recoveries. Every member learns the marks before it takes part, and never forgets them.
//! So the marks identify a line, and a line has all marks of the lines before it.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Known;

/// The identity of a line.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line(BTreeSet<u64>);

impl Line {
    /// The line of a node that knows this.
    pub fn of(known: &Known) -> Line {
        Line(known.left_behind())
    }

    /// Whether the line began with the bootstrap.
    pub(crate) fn is_initial(&self) -> bool {
        self.0.is_empty()
    }

    /// Orders lines of which one follows the other.
    pub fn depth(&self) -> usize {
        self.0.len()
    }

    /// Whether this line was recovered from `other`, directly or not.
    pub fn follows(&self, other: &Line) -> bool {
        self != other && self.0.is_superset(&other.0)
    }

    /// Whether the lines differ, and neither was recovered from the other.
    pub fn rivals(&self, other: &Line) -> bool {
        !self.0.is_superset(&other.0) && !other.0.is_superset(&self.0)
    }

    /// Whether nodes of these lines must have no link. A node without marks passes: it may be a
    /// member that has yet to learn them, after an upgrade from a release without lineage. If it
    /// is one of the first line instead, the starts show that.
    pub fn excludes(&self, other: &Line) -> bool {
        self != other && !self.is_initial() && !other.is_initial()
    }

    /// Whether a recovery of this line has left the member behind.
    pub fn has_left(&self, member: u64) -> bool {
        self.0.contains(&member)
    }
}

/// The name of the line: `initial`, or eight hexadecimal digits after a recovery.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_initial() {
            return f.write_str("initial");
        }
        let bytes: Vec<u8> = self.0.iter().flat_map(|id| id.to_le_bytes()).collect();
        write!(f, "{:08x}", crc32fast::hash(&bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line<const N: usize>(marks: [u64; N]) -> Line {
        Line(marks.into())
    }

    #[test]
    fn line_follows_those_whose_marks_it_has_and_rivals_the_others() {
        let (initial, first, second) = (line([]), line([2, 3, 70]), line([2, 3, 70, 4, 71]));
        assert!(first.follows(&initial) && second.follows(&first) && second.follows(&initial));
        assert!(!first.follows(&first) && !first.follows(&second));
        assert!(!first.rivals(&second) && !initial.rivals(&first) && !first.rivals(&first));
        // Two recoveries from copies of one directory leave the same members behind.
        let twin = line([2, 3, 72]);
        assert!(twin.rivals(&first) && twin.excludes(&first));
        assert_ne!(twin.to_string(), first.to_string());
        assert_eq!(initial.to_string(), "initial");
    }
}
