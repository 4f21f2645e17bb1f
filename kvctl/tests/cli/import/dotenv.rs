//! Tests `.env` files.

use super::*;

#[test]
fn the_usual_forms_give_the_same_pairs() {
    for (name, content, said) in [
        (".env", "color=red\nsize=10", "read as env"),
        (
            ".env.local",
            "# note\n\nexport color=\"red\"\n  size='10'\n",
            "",
        ),
        (
            "prod.ENV",
            "color = red \r\nsize=10\r\n",
            "without the spaces",
        ),
        (
            ".env",
            "color=red\t# note\nsize=\"10\" # note\n",
            "without the comments",
        ),
    ] {
        assert_read(name, content, &[], &TWO, said);
    }
}

#[test]
fn quotes_protect_a_value() {
    let content = "A=\"x\r\n# y\"\nB='$HOME \\n #'\nC=\nD=a=b 5$\n";
    let pairs = [
        ("A", "x\n# y"),
        ("B", "$HOME \\n #"),
        ("C", ""),
        ("D", "a=b 5$"),
    ];
    assert_read(".env", content, &[], &pairs, "[]");
    assert_read(
        ".env",
        r#"A="x\n\"y\"""#,
        &[],
        &[("A", "x\n\"y\"")],
        "read as escapes",
    );
}

#[test]
fn a_value_that_dialects_read_differently_needs_raw() {
    for value in [
        "$HOME",
        "\"${HOME}/a\"",
        "$(date)",
        "`date`",
        "pa$5word",
        "\"`id`\"",
        "a#b",
        "C:\\new",
        "\"C:\\temp\"",
    ] {
        let content = format!("\nA={value}\n");
        assert_refused(
            ".env",
            &content,
            &[],
            &["line 2", "may be text, or", "--raw"],
        );
        assert_read(
            ".env",
            &content,
            &["--raw"],
            &[("A", value.trim_matches('"'))],
            "",
        );
    }
}

#[test]
fn a_line_that_is_no_assignment_is_refused() {
    for (content, why) in [
        ("A=1\nB\n", "line 2: `B` is not NAME=VALUE"),
        ("set A=1\n", "is not NAME=VALUE"),
        ("A=\"x\nB=1\n", "line 1: a quote is never closed"),
        ("A=\"x\nB=\"y\"\n", "follows the closing quote in line 2"),
        ("=1\n", "the key is empty"),
    ] {
        assert_refused(".env", content, &[], &[why]);
    }
}
