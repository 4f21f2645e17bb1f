//! Round trips and bounds. `tests/cli/import` has the forms of files and the messages.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read as _};
use std::path::Path;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::command::keys::export;
use crate::command::keys::import::options::format_by_name;
use crate::json::bytes_value;
use crate::output::record;

type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

fn begin(name: &str, input: Input) -> Result<Pairs, InputError> {
    let options = ReadOptions {
        format_by_name: format_by_name(Path::new(name)),
        is_pipe: name == "-",
        ..ReadOptions::default()
    };
    Pairs::begin(input, &options)
}

fn read_from(name: &str, input: Input) -> Result<Keys, InputError> {
    let mut keys = Keys::new();
    begin(name, input)?.for_each(|pair, _| {
        keys.insert(pair.key, pair.value);
        Ok(())
    })?;
    Ok(keys)
}

/// Reads no further than the pair with this number.
fn nth(input: Input, number: usize) -> Pair {
    let mut pairs = Vec::new();
    let ended = begin("-", input).unwrap().for_each(|pair, _| {
        pairs.push(pair);
        (pairs.len() <= number)
            .then_some(())
            .ok_or(InputError::new("enough"))
    });
    assert_eq!(ended.unwrap_err().why, "enough");
    pairs.pop().unwrap()
}

fn read(name: &str, bytes: &[u8]) -> Result<Keys, InputError> {
    read_from(name, Box::new(Cursor::new(bytes.to_vec())))
}

/// Text of the pieces that mean something in one of the formats.
fn text(pieces_min: usize) -> impl Strategy<Value = Vec<u8>> {
    let piece = "key|value|Key|sep=|items|[-a1 ,;=+@#'\"\\\\\t\r\n\\[{\0\u{e4}\u{feff}]";
    vec(piece, pieces_min..4).prop_map(|pieces| pieces.concat().into_bytes())
}

fn keys() -> impl Strategy<Value = Keys> {
    btree_map(text(1), text(0), 0..5)
}

proptest! {
    #[test]
    fn exported_tsv_reads_back(keys in keys()) {
        let lines = keys.iter().flat_map(|(key, value)| record([&key[..], value]));
        let file: Vec<u8> = lines.collect();
        prop_assert_eq!(read("-", &file), Ok(keys.clone()));
        for name in ["all.tsv", "all"] {
            match read(name, &file) {
                Ok(read) => prop_assert_eq!(&read, &keys),
                Err(error) => prop_assert!(error.help.is_some_and(|help| help.contains("decides"))),
            }
        }
    }

    #[test]
    fn exported_csv_reads_back_and_has_two_columns_for_other_readers(keys in keys()) {
        let row = |(key, value): (&Vec<u8>, &Vec<u8>)| {
            export::csv::row(str::from_utf8(key).unwrap(), str::from_utf8(value).unwrap())
        };
        let file = export::csv::HEADER.to_owned() + &keys.iter().map(row).collect::<String>();
        for name in ["-", "all.csv"] {
            prop_assert_eq!(read(name, file.as_bytes()), Ok(keys.clone()));
        }
        let rows = ::csv::Reader::from_reader(file.as_bytes()).into_byte_records();
        let cells: Vec<Vec<u8>> = rows.flat_map(|row| row.unwrap().iter().map(Vec::from).collect::<Vec<_>>()).collect();
        prop_assert_eq!(cells.len(), keys.len() * 2);
        for (cell, text) in cells.iter().zip(keys.iter().flat_map(|(key, value)| [key, value])) {
            prop_assert!(cell == text || cell.strip_prefix(b"'") == Some(text));
            prop_assert!(!cell.starts_with(b"=") && !cell.starts_with(b"@"));
        }
    }

    #[test]
    fn json_reads_back_in_every_shape(keys in keys()) {
        let item = |(key, value): (&Vec<u8>, &Vec<u8>)| json!({ "key": bytes_value(key), "value": bytes_value(value) });
        let items: Vec<_> = keys.iter().map(item).collect();
        let lines: String = items.iter().map(|item| format!("{item}\n")).collect();
        for file in [lines, format!("{:#}", json!(items)), json!({ "items": items, "v": 1 }).to_string()] {
            for name in ["-", if file.is_empty() { "all.jsonl" } else { "all.json" }] {
                prop_assert_eq!(read(name, file.as_bytes()), Ok(keys.clone()));
            }
        }
    }

    #[test]
    fn no_input_makes_it_panic(pieces in vec(text(0), 0..12)) {
        for name in ["-", "a.tsv", "a.csv", "a.json", ".env"] {
            let _ = read(name, &pieces.concat());
        }
    }
}

/// Repeats a text for ever.
struct Endless(Cursor<Vec<u8>>);

impl io::Read for Endless {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.0.position() == self.0.get_ref().len() as u64 {
            self.0.set_position(0);
        }
        self.0.read(into)
    }
}

fn endless(start: &'static str, repeated: &str) -> Input {
    Box::new(
        start
            .as_bytes()
            .chain(Endless(Cursor::new(repeated.into()))),
    )
}

#[test]
fn a_record_that_never_ends_is_not_read_into_memory() {
    let text = "x".repeat(4096);
    let lines = format!("{text}\n");
    for (name, start, repeated, why) in [
        ("a.tsv", "a\t1\nb\t", &text, "longer than"),
        ("a.csv", "a,1\nb,\"", &lines, "longer than"),
        ("a.json", "[{\"key\":\"", &text, "longer than"),
        (".env", "A=\"", &lines, "never closed"),
    ] {
        let error = read_from(name, endless(start, repeated)).unwrap_err();
        assert!(error.why.contains(why), "{name}: {error}");
    }
    let wide = format!("key,value\na{}\n", ",".repeat(20_000));
    let error = read("a.csv", wide.as_bytes()).unwrap_err();
    assert_eq!(error.to_string(), "line 2: has more than 16384 columns");
}

#[test]
fn pairs_arrive_before_the_end_of_json() {
    let record = r#"{"key":"a","value":"1"},"#;
    for (start, repeated) in [
        ("[", record),
        ("{\"items\":[", record),
        ("{", r#""a":"1","#),
    ] {
        assert_eq!(nth(endless(start, repeated), 2000).key, b"a");
    }
}

#[test]
fn the_first_line_of_a_slow_pipe_does_not_wait_for_the_next() {
    for line in ["color\tred\n", "{\"key\":\"color\",\"value\":\"red\"}\n"] {
        let (reader, mut writer) = io::pipe().unwrap();
        io::Write::write_all(&mut writer, line.as_bytes()).unwrap();
        assert_eq!(nth(Box::new(reader), 0).value, b"red");
    }
}

#[test]
fn json_may_be_cut_anywhere_between_two_reads() {
    let json = "{\n\"a\": -1.50e+3, \"b\": true, \"\u{e4}\": \"\\u00e4\u{e4}\", \"items\": 10}";
    let whole = read("a.json", json.as_bytes()).unwrap();
    assert_eq!(whole[&b"a"[..]], b"-1.50e+3");
    for cut in 0..json.len() {
        let (first, rest) = json.as_bytes().split_at(cut);
        assert_eq!(
            read_from("a.json", Box::new(first.chain(rest))).unwrap(),
            whole
        );
    }
}
