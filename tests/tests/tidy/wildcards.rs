//! No `match` lists variants that its wildcard arm handles in the same way. The sources are
//! formatted, so the indentation shows where an arm begins and ends.

use super::{assert_none, sources};

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// Whether the line belongs to an arm at this depth, and is not its first line.
fn continues_arm(line: &str, depth: usize) -> bool {
    let is_joined = line.trim_start().starts_with(['|', '}', ')', ']']);
    indentation(line) > depth || indentation(line) == depth && is_joined
}

/// The pattern of an arm, and its body without layout.
fn split_arm(lines: &[&str]) -> Option<(String, String)> {
    let text = lines.join(" ");
    let (pattern, body) = text.split_once(" =>")?;
    let body = body.replace([' ', ',', ';', '{', '}'], "");
    Some((pattern.to_owned(), body))
}

/// Whether the arm that begins in line `at` has the same body as an arm without a guard before it.
fn repeats_arm_before(lines: &[&str], at: usize) -> Option<bool> {
    let depth = indentation(lines[at]);
    let is_outside = |line: &&str| !continues_arm(line, depth);
    let begin = lines[..at].iter().rposition(is_outside)?;
    let end = at + 1 + lines[at + 1..].iter().position(is_outside)?;
    let (pattern, before) = split_arm(&lines[begin..at])?;
    let (_, body) = split_arm(&lines[at..end])?;
    Some(indentation(lines[begin]) == depth && !pattern.contains(" if ") && before == body)
}

/// The lines with a wildcard that makes the patterns before it needless.
fn needless_lists(text: &str) -> Vec<&str> {
    let is_code = |line: &&str| !line.is_empty() && !line.trim_start().starts_with("//");
    let lines: Vec<&str> = text.lines().filter(is_code).collect();
    let is_needless = |at: &usize| {
        let line = lines[*at].trim_start();
        let is_alternative = line.contains("| _ =>") || line.contains("| _)");
        is_alternative || line.starts_with("_ =>") && repeats_arm_before(&lines, *at) == Some(true)
    };
    (0..lines.len())
        .filter(is_needless)
        .map(|at| lines[at].trim())
        .collect()
}

#[test]
fn no_match_lists_what_its_wildcard_covers() {
    let mut found = Vec::new();
    for (file, text) in sources(&["rs"]) {
        if file != file!() {
            let lines = needless_lists(&text);
            found.extend(lines.iter().map(|line| format!("{file}: {line}")));
        }
    }
    assert_none("remove the patterns before the wildcard", &found);
}

#[test]
fn lists_are_found_only_if_the_wildcard_does_the_same() {
    let count = |arms: &str| needless_lists(&format!("match it {{\n{arms}\n}}")).len();
    for arms in [
        "  A | B | _ => x,",
        "  it @ (A | _) => x,",
        "  A | B => x,\n  _ => x,",
        "  A\n  | B => {\n    x()\n  }\n  // Others.\n  _ => x(),",
    ] {
        assert_eq!(count(arms), 1, "{arms}");
    }
    for arms in [
        "  _ => x,",
        "  A | B => x,\n  _ => y,",
        "  A if b => x,\n  _ => x,",
        "  A => x,\n  _ => x\n    .y(),",
    ] {
        assert_eq!(count(arms), 0, "{arms}");
    }
}
