//! Drives a tab of headless Chromium through its DevTools protocol, in real time.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use rustix::process::geteuid;
use serde_json::{Value, json};
use tempfile::TempDir;

/// Time for a browser on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

const PAUSE: Duration = Duration::from_millis(200);

/// Chromium reads commands from descriptor 3 and answers on descriptor 4.
const START: &str = "exec chromium --headless --disable-gpu --disable-quic --no-first-run \
    --disable-background-networking --disable-component-update --disable-sync \
    --remote-debugging-pipe \"$@\" 3<&0 4>&1 </dev/null >&2";

/// A browser with one tab.
pub(crate) struct Tab {
    browser: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    session: Option<Value>,
    last_id: u64,
    /// Exceptions of scripts, and what the security policy has blocked.
    errors: Vec<String>,
    _dir: TempDir,
}

impl Tab {
    /// Opens an address in a window that is this many pixels wide.
    pub(crate) fn open(address: &str, width: u32) -> Tab {
        let mut tab = Tab::start();
        let mut target = tab.call("Target.createTarget", json!({ "url": "about:blank" }));
        target["flatten"] = json!(true);
        tab.session = Some(tab.call("Target.attachToTarget", target)["sessionId"].take());
        let screen =
            json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        tab.call("Emulation.setDeviceMetricsOverride", screen);
        tab.call("Runtime.enable", json!({}));
        tab.call("Log.enable", json!({}));
        tab.call("Page.navigate", json!({ "url": address }));
        tab.wait_until("location.href != 'about:blank' && document.readyState == 'complete'");
        tab
    }

    fn start() -> Tab {
        let dir = tempfile::tempdir().expect("a directory for a test");
        let mut browser = Command::new("sh")
            .args(["-c", START, "sh"])
            .arg(format!("--user-data-dir={}", dir.path().display()))
            // Chromium does not start as root with its sandbox.
            .args(geteuid().is_root().then_some("--no-sandbox"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.path().join("errors")).expect("our directory"))
            .spawn()
            .expect("a shell");
        let output = BufReader::new(browser.stdout.take().expect("piped"));
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            let texts = output.split(0).map_while(Result::ok);
            let mut parsed = texts.filter_map(|text| serde_json::from_slice(&text).ok());
            parsed.try_for_each(|message| sender.send(message))
        });
        Tab {
            commands: browser.stdin.take().expect("piped"),
            browser,
            messages,
            session: None,
            last_id: 0,
            errors: Vec::new(),
            _dir: dir,
        }
    }

    fn call(&mut self, method: &str, params: Value) -> Value {
        self.last_id += 1;
        let mut command = json!({ "id": self.last_id, "method": method });
        command["params"] = params;
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        let command = format!("{command}\0");
        let sent = self.commands.write_all(command.as_bytes());
        sent.expect("Chromium runs");
        loop {
            let message = self.messages.recv_timeout(PATIENCE);
            let mut message: Value = message.expect("an answer of Chromium");
            if message["id"] == self.last_id {
                return message["result"].take();
            }
            let is_blocked = message["params"]["entry"]["source"] == "security";
            if is_blocked || message["method"] == "Runtime.exceptionThrown" {
                self.errors.push(message.to_string());
            }
        }
    }

    /// The value of an expression of JavaScript; `null` if it throws.
    pub(crate) fn value(&mut self, expression: &str) -> Value {
        let params = json!({ "expression": expression, "returnByValue": true });
        let mut answer = self.call("Runtime.evaluate", params);
        assert!(self.errors.is_empty(), "{:#?}", self.errors);
        match answer.get("exceptionDetails") {
            None => answer["result"]["value"].take(),
            Some(_) => Value::Null,
        }
    }

    /// Waits until an expression is true.
    pub(crate) fn wait_until(&mut self, expression: &str) {
        let start = Instant::now();
        while self.value(expression) != true {
            if start.elapsed() > PATIENCE {
                let text = self.value("document.body.innerText");
                panic!("waited in vain for {expression} in {text}");
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Waits until the text of an element contains these words.
    pub(crate) fn wait_for_text(&mut self, selector: &str, words: &str) {
        let (element, words) = (element(selector), json!(words));
        self.wait_until(&format!("{element}.textContent.includes({words})"));
    }

    pub(crate) fn click(&mut self, selector: &str) {
        let it = element(selector);
        self.wait_until(&format!("!{it}.disabled && ({it}.click(), true)"));
    }
}

/// The expression for the first element that a selector finds.
pub(crate) fn element(selector: &str) -> String {
    format!("document.querySelector({})", json!(selector))
}

impl Drop for Tab {
    fn drop(&mut self) {
        // It fails if the browser has ended.
        let _ = self.browser.kill();
        let _ = self.browser.wait();
    }
}
