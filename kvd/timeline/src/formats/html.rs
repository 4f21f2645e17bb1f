//! A page with the picture, a zoom, and a list of all events.

use std::fmt::Write as _;

use super::escape;
use super::svg::Picture;
use crate::order::{Entry, Story};
use crate::phrases::precise_clock;

/// Style and script of the page. Neither loads anything.
const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

const CONTROLS: &str = r#"<header>
<h1>kvd timeline</h1>
<button id="smaller" aria-label="zoom out">&minus;</button>
<output id="zoom"></output>
<button id="larger" aria-label="zoom in">+</button>
<input id="filter" type="search" placeholder="filter events" aria-label="filter events">
</header>
"#;

/// A page in one file, for light and dark screens: the picture of [`draw_svg`](super::draw_svg)
/// with a zoom, and the details of each event with a filter. It needs no other file and no network.
#[must_use]
pub fn draw_html(story: &Story) -> String {
    let course = story.course();
    let picture = Picture::new(story, &course);
    let incident = story.incident_us().map(|at_us| picture.y(at_us));
    let incident = incident.map_or_else(String::new, |y| format!(" data-incident=\"{y}\""));
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>kvd timeline</title>\n<style>\n{STYLE}</style>\n{CONTROLS}\
         <main>\n<figure{incident}>\n{}</figure>\n<section id=\"events\">\n<table>\n\
         <thead><tr><th>time</th><th>node</th><th>event</th></tr></thead>\n<tbody>\n",
        picture.draw()
    );
    for (_, entry) in story.shown() {
        page.push_str(&row(story, entry, &picture));
    }
    let _ = write!(
        page,
        "</tbody>\n</table>\n</section>\n</main>\n\
         <aside id=\"details\" aria-live=\"polite\" hidden></aside>\n\
         <script>\n{SCRIPT}</script>\n</html>\n"
    );
    page
}

/// A row of the list, with the position of its event in the picture.
fn row(story: &Story, entry: &Entry, picture: &Picture<'_>) -> String {
    let (x, y) = picture.place_of(entry);
    let record = serde_json::to_string(&entry.record).expect("all keys of a record are text");
    format!(
        "<tr data-x=\"{x}\" data-y=\"{y}\" data-record=\"{}\" tabindex=\"0\">\
         <td>{}</td><td>{}</td><td>{}</td></tr>\n",
        escape(&record),
        precise_clock(entry.at_us),
        escape(&story.lanes[entry.lane].node),
        escape(&entry.record.event.to_string())
    )
}
