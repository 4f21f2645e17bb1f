//! Opens pages in headless Chromium.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use kvd_tests::wait_for;
use rustix::process::geteuid;

/// Time for a browser that starts on a busy machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// How long a page runs, by its own clock, which stands still while it waits for an answer. Enough
/// for several questions of the live page.
const PAGE_TIME_MS: u32 = 5_000;

/// The document at an address after its scripts have run.
pub(crate) fn open_page(address: &str) -> String {
    let dir = tempfile::tempdir().expect("a directory for a test");
    let found = dir.path().join("document.html");
    let mut browser = Command::new("chromium");
    browser
        .args(["--headless", "--disable-gpu", "--disable-quic"])
        .args(["--no-first-run", "--disable-background-networking"])
        .args(["--disable-component-update", "--disable-sync", "--dump-dom"])
        .arg(format!("--virtual-time-budget={PAGE_TIME_MS}"))
        .arg(format!(
            "--user-data-dir={}",
            dir.path().join("profile").display()
        ))
        .arg(address)
        .stdout(File::create(&found).expect("our directory"))
        .stderr(File::create(dir.path().join("errors")).expect("our directory"));
    if geteuid().is_root() {
        // Chromium does not start as root with its sandbox.
        browser.arg("--no-sandbox");
    }
    let mut browser = Running(browser.spawn().expect("chromium is installed"));
    wait_for("the end of Chromium", PATIENCE, || {
        browser.0.try_wait().expect("our child")
    });
    fs::read_to_string(found).expect("a document")
}

/// Ends the browser if the test fails.
struct Running(std::process::Child);

impl Drop for Running {
    fn drop(&mut self) {
        // It fails if the browser has ended, which is usual.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
