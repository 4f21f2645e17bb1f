//! Reads the event file of a node.

use kvd_api::wording::counted;

use crate::record::Record;

/// What one node recorded.
///
/// ```
/// # fn example(file: &[u8]) {
/// let records = kvd_timeline::NodeRecords::parse("n1", file);
/// # }
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeRecords {
    /// Name of the node.
    pub node: String,
    /// Its records, in their order.
    pub records: Vec<Record>,
    /// Notes for the reader about missing or unreadable records.
    pub gaps: Vec<String>,
}

impl NodeRecords {
    /// A node of which there are no records, and why.
    #[must_use]
    pub fn missing(node: &str, why: &str) -> NodeRecords {
        NodeRecords {
            node: node.to_owned(),
            records: Vec::new(),
            gaps: vec![format!("no records of {node}: {why}")],
        }
    }

    /// Parses lines. Damaged lines are skipped and counted. An unfinished last line was being
    /// written when the node died.
    ///
    /// ```
    /// let line = br#"{"n":1,"t":1797000000000000,"node":"n1","boot":1,"event":"votes_asked","term":2}"#;
    /// let records = kvd_timeline::NodeRecords::parse("n1", line);
    /// ```
    #[must_use]
    pub fn parse(node: &str, lines: &[u8]) -> NodeRecords {
        let mut records: Vec<Record> = Vec::new();
        let mut damaged = 0_u64;
        let mut lost = 0_u64;
        let is_cut = !lines.ends_with(b"\n");
        let mut left = lines.split(|byte| *byte == b'\n').peekable();
        while let Some(line) = left.next() {
            if line.iter().all(u8::is_ascii_whitespace) {
                continue;
            }
            match serde_json::from_slice::<Record>(line) {
                Ok(record) => {
                    let before = records.last().map(|before| before.n + 1);
                    lost += record.n.saturating_sub(before.unwrap_or(record.n));
                    records.push(record);
                }
                Err(_) if is_cut && left.peek().is_none() => {}
                Err(_) => damaged += 1,
            }
        }
        // Each damaged line also leaves a hole in the numbers.
        let lost = lost.saturating_sub(damaged);
        let gaps = [
            (damaged, "damaged record", ""),
            (lost, "record", " missing in between"),
        ];
        let gaps = gaps.into_iter().filter(|(number, ..)| *number > 0);
        NodeRecords {
            node: node.to_owned(),
            records,
            gaps: gaps
                .map(|(number, what, how)| format!("{node}: {}{how}", counted(number, what)))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(n: u64) -> String {
        format!("{{\"n\":{n},\"t\":{n},\"node\":\"n1\",\"boot\":1,\"event\":\"stopping\"}}\n")
    }

    #[test]
    fn damage_is_named_and_the_rest_is_read() {
        let whole = [line(1), line(2), line(3)].concat();
        let read = NodeRecords::parse("n1", whole.as_bytes());
        assert_eq!((read.records.len(), read.gaps.len()), (3, 0));
        let damaged = [line(1), "\u{0}\u{0}{{\n".into(), line(3), line(9)].concat();
        let read = NodeRecords::parse("n1", damaged.as_bytes());
        assert_eq!(read.records.len(), 3);
        assert_eq!(
            read.gaps,
            ["n1: 1 damaged record", "n1: 5 records missing in between"]
        );
    }

    #[test]
    fn line_that_a_dying_node_left_unfinished_is_no_damage() {
        let mut cut = [line(1), line(2)].concat();
        cut.truncate(cut.len() - 9);
        let read = NodeRecords::parse("n1", cut.as_bytes());
        assert_eq!((read.records.len(), read.gaps.len()), (1, 0));
    }
}
