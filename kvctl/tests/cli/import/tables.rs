//! Tests CSV and TSV.

use super::*;

#[test]
fn a_header_names_the_columns() {
    for (content, said) in [
        ("value,key\nred,color\n10,size\n", "without its header"),
        (
            "key, value\ncolor, red\nsize, \"10\"\n",
            "without the spaces",
        ),
        ("key ,value\ncolor ,red\nsize ,10\n", "without the spaces"),
        ("note;Value;Key\nx;red;color\n;10;size\n", "ignoring `note`"),
        ("key|value\ncolor|red\nsize|10\n", "separated by `|`"),
        (
            "Settings,\n,\nkey,value\ncolor,red\nsize,10\n",
            "without the title",
        ),
        (
            "sep=;\r\nkey;value;;\r\ncolor;red;;\r\n;;;\r\nsize;10;;\r\n",
            "semicolons",
        ),
        ("key,value\rcolor,red\rsize,10\r", "as line ends"),
        ("key,value\r\r\ncolor,red\r\nsize,10\n", "commas"),
    ] {
        assert_read("a.csv", content, &[], &TWO, said);
    }
    for name in ["a.csv", "a.tsv"] {
        assert_read(
            name,
            "key\tvalue\ncolor\tred\nsize\t10\n",
            &[],
            &TWO,
            "header",
        );
        assert_read(
            name,
            "Title\n\nvalue\tn\tkey\nred\t1\tcolor\n10\t2\tsize\n",
            &[],
            &TWO,
            "title",
        );
    }
}

#[test]
fn options_name_other_columns() {
    let content = "id,Setting,Now\n1,color,red\n2,size,10\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 1", "`Setting`", "--key-column"],
    );
    let options = ["--key-column", "setting", "--value-column", "now"];
    assert_read("a.csv", content, &options, &TWO, "ignoring `id`");
    assert_refused(
        "a.csv",
        content,
        &["--key-column", "name"],
        &["expected the columns name and value"],
    );
}

#[test]
fn a_row_that_may_be_a_header_a_title_or_a_pair_is_refused() {
    let content = "name,value\ncolor,red\nsize,10\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 1", "may be a header", "--no-header"],
    );
    assert_read("a.csv", content, &["--header"], &TWO, "header");
    assert_read(
        "a.csv",
        "key,value\n",
        &["--no-header"],
        &[("key", "value")],
        "",
    );
    for content in [
        "by,me\n\nkey,value\ncolor,red\nsize,10\n",
        "Settings,\n,\ncolor,red\nsize,10\n",
    ] {
        assert_refused(
            "a.csv",
            content,
            &[],
            &["line 1", "may be a title", "--skip-lines"],
        );
        assert_read(
            "a.csv",
            content,
            &["--skip-lines", "2"],
            &TWO,
            "skipping 2 lines",
        );
    }
    assert_refused(
        "a.tsv",
        "Key\tValue\ncolor\tred\n",
        &[],
        &["may be a header"],
    );
}

#[test]
fn a_first_row_that_is_read_as_a_pair_is_mentioned() {
    assert_read(
        "a.csv",
        "Stadt,Land\n",
        &[],
        &[("Stadt", "Land")],
        "line 1 as a pair",
    );
    assert_read(
        "a.csv",
        "a,\nb,1\n",
        &[],
        &[("a", ""), ("b", "1")],
        "may be a title",
    );
}

#[test]
fn an_export_that_begins_like_a_header_keeps_that_key() {
    let pairs = [("key", "value"), ("size", "10")];
    assert_read("a.tsv", "key\tvalue\nsize\t10\n", &[], &pairs, "--header");
    assert_read(
        "a.tsv",
        "key\tvalue\nsize\t10\n",
        &["--header"],
        &pairs[1..],
        "",
    );
}

#[test]
fn tabs_in_a_csv_file_are_read_in_one_way_only_if_both_agree() {
    let content = "path\tC:\\new\\table\nquote\t\"say \"\"hi\"\"\"\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 1", "as escapes", "as text", "--format csv"],
    );
    let cells = [("path", "C:\\new\\table"), ("quote", "say \"hi\"")];
    for name in ["a.csv", "a.tsv"] {
        assert_read(
            name,
            content,
            &["--delimiter", "tab"],
            &cells,
            "csv separated by tabs",
        );
    }
    let content = "c/1,a\tb\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 1", "`c/1`", "`c/1,a`", "--delimiter"],
    );
    assert_read(
        "a.csv",
        content,
        &["--delimiter", ","],
        &[("c/1", "a\tb")],
        "",
    );
    assert_read(
        "a.csv",
        "a\tb, c\nd\te\n",
        &[],
        &[("a", "b, c"), ("d", "e")],
        "",
    );
}

#[test]
fn quotes_in_tsv_are_kept_only_if_export_may_have_written_them() {
    for content in [
        "\"color\"\t\"red\"\n\"size\"\t\"10\"\n",
        "color\t\"red\"\r\nsize\t10\r\n",
    ] {
        assert_refused(
            "a.tsv",
            content,
            &[],
            &["line 1", "keeps the quotes", "--format csv"],
        );
        assert_read("a.tsv", content, &["--format", "csv"], &TWO, "");
    }
    assert_read(
        "a.tsv",
        "a\t\"x\"\n",
        &[],
        &[("a", "\"x\"")],
        "the quotes are kept",
    );
    assert_read(
        "a.tsv",
        "\"a\"\t\"x\"\n",
        &["--format", "tsv"],
        &[("\"a\"", "\"x\"")],
        "[]",
    );
}

#[test]
fn backslashes_in_tsv_are_escapes_unless_a_header_casts_doubt() {
    let path = "path\tC:\\temp\\new\n";
    assert_read("a.tsv", path, &[], &[("path", "C:\temp\new")], "--raw");
    assert_read("a.tsv", path, &["--raw"], &[("path", "C:\\temp\\new")], "");
    assert_read(
        "a.tsv",
        "a\t\\n\r\n",
        &[],
        &[("a", "\n")],
        "they are read as escapes",
    );
    assert_refused(
        "a.tsv",
        format!("value\tkey\n{path}"),
        &[],
        &["line 2", "backslashes"],
    );
}

#[test]
fn mixed_line_ends_in_tsv_need_an_option() {
    for content in ["color\tred\r\nsize\t10\n", "color\tred\nsize\t10\r\n"] {
        assert_refused("a.tsv", content, &[], &["line 2", "--carriage-returns"]);
        assert_read(
            "a.tsv",
            content,
            &["--carriage-returns", "drop"],
            &TWO,
            "carriage return",
        );
    }
    assert_read(
        "a.tsv",
        "a\tb\t1\r\n",
        &["--raw"],
        &[("a", "b\t1\r")],
        "carriage returns",
    );
    assert_read(
        "a.tsv",
        "key\tvalue\r\ncolor\tred\nsize\t10\r\n",
        &[],
        &TWO,
        "carriage return",
    );
    assert_read("a.tsv", "color\tred\rsize\t10\r", &[], &TWO, "as line ends");
    assert_read(
        "a.tsv",
        "\r\ncolor\tred\t\r\n  \r\n\t\r\nsize\t10",
        &[],
        &TWO,
        "",
    );
}

#[test]
fn spaces_and_apostrophes_in_csv_need_an_option() {
    let content = "color, red\nsize, 10\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 1", "` red`", "`red`", "--spaces"],
    );
    assert_read(
        "a.csv",
        content,
        &["--spaces", "drop"],
        &TWO,
        "without the spaces",
    );
    assert_read(
        "a.csv",
        "a, 1\n",
        &["--spaces", "keep"],
        &[("a", " 1")],
        "with the spaces",
    );
    assert_read("a.csv", "a,\" 1\"\n", &[], &[("a", " 1")], "");
    let content = "key,value\na,'=1\n";
    assert_refused(
        "a.csv",
        content,
        &[],
        &["line 2", "`'=1`", "`=1`", "--apostrophes"],
    );
    assert_read(
        "a.csv",
        content,
        &["--apostrophes", "keep"],
        &[("a", "'=1")],
        "",
    );
    assert_read(
        "a.csv",
        content,
        &["--apostrophes", "drop"],
        &[("a", "=1")],
        "formula",
    );
}

#[test]
fn a_cell_keeps_its_line_ends_and_backslashes() {
    let cells = [("a", "x, \"y\"\r\nz"), ("b", "C:\\temp")];
    assert_read(
        "a.csv",
        "\"a\",\"x, \"\"y\"\"\r\nz\"\nb,C:\\temp\n",
        &[],
        &cells,
        "",
    );
    assert_read(
        "a.csv",
        "a,\"x\ny\"\rb,1\r",
        &[],
        &[("a", "x\ny"), ("b", "1")],
        "",
    );
}

#[test]
fn a_row_that_is_not_a_pair_is_refused_with_its_line() {
    for (name, content, why) in [
        ("a.tsv", "a\t1\n\tv\n", "line 2: the key is empty"),
        ("a.tsv", "a\t1\t2\n", "line 1: has a second tab"),
        ("a.tsv", "a\t\\q\n", "is not an escape"),
        ("a.csv", "a,\"1\n\"\nb,2,3\n", "line 3: has 3 fields"),
        ("a.csv", "a title\na,1\n", "line 1: has one field"),
        (
            "a.csv",
            "a,1\nb,\"2\nc,3\n",
            "line 2: a quote is never closed",
        ),
        (
            "a.csv",
            "a,1\nb,\"say \\\"hi\\\"\"\n",
            "follows the closing quote",
        ),
        ("a.csv", "'a','1'\n", "single quotes"),
        ("a.csv", "key,value\na,1,5\n", "line 2: has 3 fields"),
        ("a.csv", "key,value,note\na,x\n", "line 2: has 2 fields"),
        ("a.csv", "key,value,Value\n", "both named value"),
        (
            "a.csv",
            "key,value\na,1\nkey,value\n",
            "line 3: repeats the header",
        ),
    ] {
        assert_refused(name, content, &[], &[why]);
    }
}

#[test]
fn an_apostrophe_is_removed_only_from_what_export_would_have_written() {
    for content in [
        "key,value\r\nadmins,\"'@ann','@bob'\"\r\n",
        "key,value\nadmins,\"'@ann','@bob'\"\n",
        "key,value\r\na,\"'=1\"\r\n",
        "key,value\nb,\"'=1\"\na,1\n",
        "key,value\na,\"'=1\"\nb,\"1\"\n",
    ] {
        assert_refused("a.csv", content, &[], &["line 2", "--apostrophes"]);
    }
    let exported = "key,value\na,\"'=1\"\n\"b\",\"'=SUM(1,2)\"\n";
    assert_read(
        "a.csv",
        exported,
        &[],
        &[("a", "=1"), ("b", "=SUM(1,2)")],
        "",
    );
    assert_warned("a.csv", exported, 2, "the apostrophe is removed");
}

#[test]
fn a_sorted_table_that_may_be_no_export_gets_a_warning() {
    for (content, keys, said) in [
        (
            "Settings\t\nValue\tKey\ngreen\tdrink\n",
            3,
            "--skip-lines 1 with --header",
        ),
        ("Settings\t\nkey\tvalue\nport\t80\n", 3, "may be a header"),
        ("Settings\t\nport\t80\n", 2, "may be a title"),
        ("Name\tValue\ncolor\tred\n", 2, "may be a header"),
        ("Path\tValue\ncolor\tred\n", 2, "may be a header"),
        (
            "A\t1\nValue\tKey\nred\tcolor\n",
            3,
            "line 2: is like a header",
        ),
        ("dir\tC:\\new\\table\nport\t80\n", 2, "read as escapes"),
    ] {
        assert_warned("a.tsv", content, keys, said);
    }
    assert_warned("a.csv", "Name\tValue\ncolor\tred\n", 2, "may be a header");
}

#[test]
fn a_header_with_other_names_is_not_swapped() {
    assert_read(
        "a.csv",
        "Values,Keys\n1,a\n",
        &["--header"],
        &[("a", "1")],
        "",
    );
    assert_refused("a.csv", "val,path\n1,a\n", &["--header"], &["--key-column"]);
    for header in [
        "value,path",
        "Key Name,Value",
        "#key,value",
        "Title,\nname,value",
    ] {
        assert_refused(
            "a.csv",
            format!("{header}\n1,a\n"),
            &[],
            &["may be a header"],
        );
    }
    let generated = [("b", "value"), ("a", "value")];
    assert_read("a.csv", "b,value\na,value\n", &[], &generated, "[]");
}

#[test]
fn joined_files_are_refused() {
    for (content, why) in [
        ("key,value\na,1\nvalue,key\n2,b\n", "repeats the header"),
        ("key,value\na,1\nKey,Value\nb,2\n", "repeats the header"),
        (
            "\u{feff}key,value\na,1\n\u{feff}key,value\n",
            "byte order mark",
        ),
        ("a,1\nb,2\n\u{feff}c,3\n", "byte order mark"),
    ] {
        assert_refused("a.csv", content, &[], &["line 3", why]);
    }
    assert_refused(
        ".env",
        "A=1\n\u{feff}B=2\n",
        &[],
        &["line 2", "byte order mark"],
    );
}

#[test]
fn a_key_without_a_value_above_a_header_is_not_dropped() {
    for (name, content) in [
        ("a.tsv", "z\t\nkey\tvalue\nb\t2\n"),
        ("a.csv", "a,\nkey,value\nb,1\n"),
    ] {
        assert_refused(name, content, &[], &["may be a title", "--skip-lines 1"]);
    }
}

#[test]
fn one_column_is_not_both_key_and_value() {
    for (name, content) in [
        ("a.csv", "key,value\na,1\n"),
        ("a.json", r#"[{"key":"a","value":"1"}]"#),
    ] {
        assert_refused(
            name,
            content,
            &["--key-column", "value"],
            &["both come from"],
        );
    }
}
