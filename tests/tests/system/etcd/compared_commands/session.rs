//! Runs `etcdctl` against one cluster, and keeps a transcript.

use std::process::Command;

use kvd_tests::{Background, Ran, etcdctl_command, run_command, scratch_root};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use super::output::{Varies, normalize};

pub(super) struct Session {
    /// The URLs of n1, n2 and so on. Commands go to the first one.
    pub(super) urls: Vec<String>,
    /// Each command line, and its output.
    pub(super) transcript: Vec<(String, String)>,
    /// Words of command lines such as `LEASE`, and what they stand for.
    names: Vec<(String, String)>,
    dir: TempDir,
}

impl Session {
    pub(super) fn new(urls: Vec<String>) -> Session {
        let mut session = Session {
            urls: urls.clone(),
            transcript: Vec::new(),
            names: Vec::new(),
            dir: tempfile::tempdir_in(scratch_root()).expect("a temporary directory"),
        };
        for (number, url) in (1..).zip(urls) {
            let member = session.member(&format!("n{number}"));
            let id = member["ID"].as_u64().expect("an id");
            session.define(&format!("ID{number}"), &format!("{id:x}"));
            session.define(&format!("URL{number}"), &url);
            let peer_url = member["peerURLs"][0].as_str().expect("a URL");
            session.define(&format!("PEER{number}"), peer_url);
        }
        session
    }

    /// In command lines, the name stands for the text. In the transcript, it replaces a URL.
    pub(super) fn define(&mut self, name: &str, text: &str) {
        self.names.retain(|(other, _)| other != name);
        self.names.push((name.to_owned(), text.to_owned()));
    }

    pub(super) fn member(&self, name: &str) -> Value {
        let list = self.try_out("member list -w json").json();
        let mut members = list["members"].as_array().into_iter().flatten();
        let member = members.find(|member| member["name"] == name);
        member
            .unwrap_or_else(|| panic!("no {name} in {list}"))
            .clone()
    }

    /// Runs a command that the transcript does not show.
    pub(super) fn try_out(&self, line: &str) -> Ran {
        run_command(self.command(line), b"")
    }

    /// Runs each line.
    pub(super) fn run(&mut self, varies: Varies, lines: &str) {
        for line in lines.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let ran = self.try_out(line);
            self.record(line, varies, &ran);
        }
    }

    /// Runs a command once for each of these values of `--write-out`.
    pub(super) fn run_as(&mut self, varies: Varies, line: &str, forms: &[&str]) {
        for form in forms {
            self.run(varies, &format!("{line} -w {form}"));
        }
    }

    pub(super) fn run_with_input(&mut self, line: &str, input: &str) {
        let ran = run_command(self.command(line), input.as_bytes());
        self.record(&format!("{line} with {input:?}"), Varies::Nothing, &ran);
    }

    pub(super) fn start(&self, line: &str) -> Background {
        Background::start(self.command(line))
    }

    /// Records the next lines of a running command.
    pub(super) fn read(&mut self, what: &str, running: &Background, lines: usize) {
        let lines = (0..lines).map(|_| running.line()).collect::<Vec<_>>();
        let text = self.normalize(&lines.join("\n"), Varies::Nothing);
        self.transcript.push((what.to_owned(), text));
    }

    /// Records how a running command ends at Ctrl-C.
    pub(super) fn interrupt(&mut self, what: &str, mut running: Background) {
        running.send(Signal::INT);
        let end = format!("exit code {:?}", running.end());
        self.transcript.push((what.to_owned(), end));
    }

    pub(super) fn record(&mut self, line: &str, varies: Varies, ran: &Ran) {
        let stdout = self.normalize(&ran.text(), varies);
        let stderr = self.normalize(&ran.stderr, varies);
        let text = match varies {
            Varies::Verdicts => format!("{stdout}\n{stderr}"),
            _ => format!("{stdout}\nexit code {}, standard error: {stderr}", ran.code),
        };
        self.transcript.push((line.to_owned(), text));
    }

    fn normalize(&self, text: &str, varies: Varies) -> String {
        let urls = self.names.iter().filter(|(_, text)| text.contains(':'));
        let text = urls.fold(text.to_owned(), |text, (name, url)| text.replace(url, name));
        normalize(&text, varies)
    }

    /// Spaces separate the words, and `''` is an empty one. `URL2: ...` asks another endpoint.
    fn command(&self, line: &str) -> Command {
        let expand = |line: String, (name, text): &(String, String)| line.replace(name, text);
        let line = self.names.iter().fold(line.to_owned(), expand);
        let (url, line) = line.split_once(": ").unwrap_or((&self.urls[0], &line));
        let words = line.split(' ').map(|word| word.trim_matches('\''));
        let mut command = etcdctl_command(url, &words.collect::<Vec<_>>());
        command.current_dir(self.dir.path());
        command
    }
}
