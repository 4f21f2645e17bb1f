//! `kvctl debug`: collects what a bug report needs in one file. It has no keys, values or
//! certificates of the cluster.

use std::path::PathBuf;
use std::time::SystemTime;

use kvd_api::wording::counted;
use kvd_client::durable_file;

use super::records::{Events, Window, collect};
use super::status::Status;
use crate::cli::{DebugArgs, SourceArgs};
use crate::command::{Answer, version};
use crate::connect::Session;
use crate::document::Document as _;
use crate::document::records::{DebugBundle, DebugBundleWritten};
use crate::fault::Fault;
use crate::output::{Printer, Sentence, json_line, write};

pub(crate) async fn run(
    args: DebugArgs,
    session: Session,
    printer: &Printer,
) -> Result<Answer, Fault> {
    let DebugArgs { file, since } = args;
    let client = session.client();
    let began = std::time::Instant::now();
    let status = Status::ask(&client).await;
    client.close().await;
    status.check_reached(began.elapsed())?;
    let source = SourceArgs {
        nodes: Vec::new(),
        dirs: Vec::new(),
    };
    let story = collect(Ok(session), printer, &source, Window::last(since)).await?;
    let made = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let bundle = DebugBundle {
        made: made.clone(),
        program: version::version().facts,
        status: status.report(),
        records: Events(&story).document(),
    };
    let bundle = json_line(bundle.to_json());
    let file =
        file.unwrap_or_else(|| PathBuf::from(format!("kvd-debug-{}.json", made.replace(':', ""))));
    if file.as_os_str() == "-" {
        return write(&bundle).map(|()| Answer::printed());
    }
    durable_file::create(&file, &bundle, 0o600)
        .map_err(|error| Fault::usage(format!("{}: {error}", file.display())))?;
    let events = story.shown().count();
    let text = format!(
        "wrote {}: the status of all nodes and {}, but no keys, values or certificates",
        file.display(),
        counted(events, "event")
    );
    let facts = DebugBundleWritten {
        ok: true,
        file: file.display().to_string(),
        events,
    };
    Ok(Answer::confirmed(Sentence { text, facts }, printer))
}
