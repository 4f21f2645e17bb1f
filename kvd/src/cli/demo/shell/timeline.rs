//! `timeline`: draws what the nodes of the demo did, also those that are stopped.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kvd_api::status::NodeRole;
use kvd_client::events::{DIR, read};
use kvd_timeline::{
    NodeRecords, Presence, Story, Window, draw_html, draw_mermaid, draw_svg, draw_text, micros,
};

use super::Shell;
use crate::cli::demo::args::Format;
use crate::cli::demo::cluster::DemoNode;

/// Records from this long before a window tell who led when it began.
const CONTEXT_US: u64 = 120_000_000;

impl Shell {
    pub(super) fn show_timeline(&self, since: Duration) -> Result<(), String> {
        let story = self.recorded(since)?.condensed();
        say!("{}", draw_text(&story, false).trim_end());
        Ok(())
    }

    /// Draws everything that the nodes did.
    pub(in crate::cli::demo) fn draw(&self, format: Format) -> Result<String, String> {
        let story = self.recorded(Duration::MAX)?.condensed();
        Ok(match format {
            Format::Svg => draw_svg(&story),
            Format::Html => draw_html(&story),
            Format::Markdown => format!("```mermaid\n{}\n```\n", draw_mermaid(&story).trim_end()),
        })
    }

    /// What the nodes recorded in the last `length` of time, at most since the cluster started.
    pub(super) fn recorded(&self, length: Duration) -> Result<Story, String> {
        let now = SystemTime::now();
        let from = now.checked_sub(length).unwrap_or(UNIX_EPOCH);
        let from_us = micros(from.max(self.cluster.started()));
        let read_from_us = from_us.unsigned_abs().saturating_sub(CONTEXT_US);
        let mut window = Window::since(from_us, micros(now));
        let mut records = Vec::new();
        for node in self.cluster.nodes() {
            window = window.with(&node.name, self.presence(node));
            let page = read(&node.data_dir().join(DIR), 0, read_from_us, usize::MAX);
            let page = page.map_err(|error| format!("the events of {}: {error}", node.name))?;
            records.push(NodeRecords::parse(&node.name, &page.lines));
        }
        Ok(Story::merge(records).within(&window))
    }

    fn presence(&self, node: &DemoNode) -> Presence {
        match self.status_of(&node.name) {
            Ok(status) if status.role == NodeRole::Leader => Presence::Leads(status.term),
            Ok(_) => Presence::Runs,
            Err(_) if node.is_paused() => Presence::Paused,
            Err(_) if node.is_running() => Presence::Silent,
            Err(_) => Presence::Ended,
        }
    }
}
