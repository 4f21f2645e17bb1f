//! Round trips of random trees. `tests/cli/apply.rs` has the messages.

use std::fs;

use clap::Parser as _;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::cli::{Cli, Verb};

#[derive(Clone, Debug)]
enum Sample {
    Text(String),
    /// A scalar that all formats can write without quotes.
    Bare(String),
    List(Vec<String>),
    Names(BTreeMap<String, Sample>),
}

fn names(inner: impl Strategy<Value = Sample>) -> impl Strategy<Value = Sample> {
    btree_map("no|007|null|[aB_\u{e4}-][a1.]{0,2}", inner, 1..4).prop_map(Sample::Names)
}

fn sample() -> impl Strategy<Value = Sample> {
    let text = "(no|007|~|2027-01-10|[-a :#=,'\"\\\\\t\n\\[{&*!\u{e4}\u{1f980}]){0,4}";
    let leaf = prop_oneof![
        text.prop_map(Sample::Text),
        "true|-?[1-9]0{0,25}(\\.50)?(e3)?".prop_map(Sample::Bare),
        vec(text, 0..3).prop_map(Sample::List),
    ];
    leaf.prop_recursive(3, 20, 4, names)
}

impl Sample {
    /// In JSON, which YAML reads too. TOML reads it unless it has names.
    fn written(&self) -> String {
        match self {
            Sample::Text(text) => json!(text).to_string(),
            Sample::Bare(text) => text.clone(),
            Sample::List(texts) => format!("{:#}", json!(texts)).replace('\n', ""),
            Sample::Names(names) => {
                let member = |(name, value): (&String, &Sample)| {
                    format!("{}: {}", json!(name), value.written())
                };
                format!(
                    "{{{}}}",
                    names.iter().map(member).collect::<Vec<_>>().join(", ")
                )
            }
        }
    }

    /// Each value with the names that lead to it.
    fn leaves(&self) -> Vec<(Vec<&str>, &Sample)> {
        let Sample::Names(names) = self else {
            return vec![(Vec::new(), self)];
        };
        let mut all = Vec::new();
        for (name, value) in names {
            all.extend(
                value
                    .leaves()
                    .into_iter()
                    .map(|(path, leaf)| ([vec![&name[..]], path].concat(), leaf)),
            );
        }
        all
    }

    fn stored(&self) -> String {
        match self {
            Sample::Text(text) | Sample::Bare(text) => text.clone(),
            Sample::List(texts) => json!(texts).to_string(),
            Sample::Names(_) => unreachable!("it is no leaf"),
        }
    }

    fn yaml(&self, indent: &str) -> String {
        let Sample::Names(names) = self else {
            return format!(" {}", self.written());
        };
        let member = |(name, value): (&String, &Sample)| {
            format!("\n{indent}{name}:{}", value.yaml(&format!("{indent}  ")))
        };
        names.iter().map(member).collect()
    }
}

fn read(path: &Path) -> BTreeMap<Bytes, Bytes> {
    let cli = Cli::parse_from(["kvctl", "apply", "--prefix", "p/", path.to_str().unwrap()]);
    let Verb::Apply(args) = cli.verb else {
        unreachable!()
    };
    Tree::read(&args, b"p/").unwrap_or_else(|fault| panic!("{}", fault.what))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn every_format_gives_the_same_keys(tree in names(sample())) {
        let dir = tempfile::tempdir().unwrap();
        let (mut keys, mut toml, mut dotenv) = (BTreeMap::new(), String::new(), String::new());
        for (names, leaf) in tree.leaves() {
            let (key, value) = (names.join("/"), leaf.stored());
            let dotted: Vec<String> = names.iter().map(|name| json!(name).to_string()).collect();
            toml += &format!("{} = {}\n", dotted.join("."), leaf.written());
            dotenv += &format!("{key}=\"{}\"\n", value.replace('\\', "\\\\").replace('"', "\\\""));
            let file = dir.path().join("tree").join(&key);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, &value).unwrap();
            keys.insert(Bytes::from(format!("p/{key}")), Bytes::from(value));
        }
        prop_assert_eq!(&read(&dir.path().join("tree")), &keys);
        let (json, yaml) = (tree.written(), tree.yaml(""));
        for (name, text) in [("a.json", &json), ("a.yaml", &yaml), ("a.yml", &json), ("a.toml", &toml), (".env", &dotenv)] {
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let wide: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), windows.as_bytes(), &wide] {
                fs::write(dir.path().join(name), bytes).unwrap();
                prop_assert_eq!(&read(&dir.path().join(name)), &keys, "{}", text);
            }
        }
    }
}

#[test]
fn scalars_stay_as_they_are_written() {
    let yaml = "base: &base {a: 007, b: no}\nmore:\n  <<: *base\n  b: 2027-01-10\nnone:\nlist: [007, 1.50, no, 'true', true]\ntext: |\n  one\n  two\nvoid: |\n";
    let toml = "a = 0x1F\nb = 1_000\nc = 2027-01-10 10:00:00Z\nd = '''\none\ntwo'''\n[[list]]\nz = +1\ny = 1.50\n";
    let of_yaml = [
        ("base/a", "007"),
        ("base/b", "no"),
        ("list", r#"["007",1.50,"no","true",true]"#),
        ("more/a", "007"),
        ("more/b", "2027-01-10"),
        ("none", ""),
        ("text", "one\ntwo\n"),
        ("void", ""),
    ];
    let of_toml = [
        ("a", "0x1F"),
        ("b", "1_000"),
        ("c", "2027-01-10 10:00:00Z"),
        ("d", "one\ntwo"),
        ("list", r#"[{"y":1.50,"z":"+1"}]"#),
    ];
    let dir = tempfile::tempdir().unwrap();
    for (name, text, keys) in [("a.yaml", yaml, &of_yaml[..]), ("a.toml", toml, &of_toml)] {
        let keys = keys
            .iter()
            .map(|(key, value)| (format!("p/{key}").into(), Bytes::from(*value)));
        for end in ["\n", "\r\n"] {
            fs::write(dir.path().join(name), text.replace('\n', end)).unwrap();
            assert_eq!(read(&dir.path().join(name)), keys.clone().collect());
        }
    }
}
