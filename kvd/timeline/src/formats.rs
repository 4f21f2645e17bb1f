//! Diagrams for documents and browsers.

pub mod chart;
mod html;
mod mermaid;
mod svg;
#[cfg(test)]
mod tests;

pub use html::draw_html;
pub use mermaid::draw_mermaid;
pub use svg::draw_svg;

use crate::phrases::printable;

/// Text between tags and in attributes.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for letter in printable(text).chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
}
