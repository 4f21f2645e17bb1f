//! Line charts of measurements, as SVG.
//!
//! ```
//! use kvd_timeline::chart::{Axis, Chart, Panel};
//!
//! let rate = Panel::new("Puts per second", Axis::Linear, "nodes", Axis::Linear)
//!     .line("a & b", vec![(1.0, 90_000.0), (3.0, 50_000.0)]);
//! let svg = Chart::new("Scaling").panel(rate).to_svg();
//! assert!(svg.contains("a &amp; b"));
//! ```

mod axis;

pub use axis::Axis;

use self::axis::Scale;
use super::escape;

/// Sizes in pixels. A panel includes its title, its legend and the labels of its axes.
const PANEL_WIDTH: f64 = 400.0;
const PANEL_HEIGHT: f64 = 298.0;
const PLOT_LEFT: f64 = 58.0;
const PLOT_TOP: f64 = 68.0;
const PLOT_WIDTH: f64 = 316.0;
const PLOT_HEIGHT: f64 = 180.0;
const MARGIN: f64 = 16.0;
const LINE_HEIGHT: f64 = 19.0;
/// About the width of a letter.
const LETTER: f64 = 6.6;

const COLUMNS: usize = 2;
/// A line with more points has no dots.
const DOTS_MAX: usize = 12;

/// People with a colour deficiency can tell them apart, on white and on black.
const COLOURS: [&str; 6] = [
    "#2b83d6", "#e0730b", "#12a37f", "#cc6aa7", "#8a8f98", "#b59a00",
];

const STYLE: &str = "\
text{font:12px sans-serif;fill:#424a53}.title{font-size:16px}.title,.name{font-weight:bold;fill:#1f2328}\
.back{fill:#fff}.grid{stroke:#d8dee4}polyline{fill:none;stroke-width:2;stroke-linejoin:round}\
@media(prefers-color-scheme:dark){text{fill:#b1bac4}.title,.name{fill:#e6edf3}\
.back{fill:#0d1117}.grid{stroke:#30363d}}";

/// A title, and panels in two columns.
#[derive(Clone, Debug)]
pub struct Chart {
    title: String,
    captions: Vec<String>,
    panels: Vec<Panel>,
}

/// Lines between two axes.
#[derive(Clone, Debug)]
pub struct Panel {
    title: String,
    x: Axis,
    x_name: String,
    y: Axis,
    lines: Vec<Line>,
}

#[derive(Clone, Debug)]
struct Line {
    name: String,
    points: Vec<(f64, f64)>,
}

impl Chart {
    /// A chart without panels.
    #[must_use]
    pub fn new(title: &str) -> Chart {
        Chart {
            title: title.to_owned(),
            captions: Vec::new(),
            panels: Vec::new(),
        }
    }

    /// Adds a line of text below the title.
    #[must_use]
    pub fn caption(mut self, text: &str) -> Chart {
        self.captions.push(text.to_owned());
        self
    }

    /// Adds a panel.
    #[must_use]
    pub fn panel(mut self, panel: Panel) -> Chart {
        self.panels.push(panel);
        self
    }

    /// The SVG document. It follows the reader's choice of light or dark.
    #[must_use]
    pub fn to_svg(&self) -> String {
        let top = MARGIN + LINE_HEIGHT * (self.captions.len() + 1) as f64;
        let width = PANEL_WIDTH * COLUMNS as f64;
        let height = top + PANEL_HEIGHT * self.panels.len().div_ceil(COLUMNS) as f64;
        let mut svg = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
             viewBox=\"0 0 {width} {height}\" role=\"img\">\n<title>{}</title>\n\
             <style>{STYLE}</style>\n<rect class=\"back\" width=\"100%\" height=\"100%\"/>\n",
            escape(&self.title)
        );
        svg += &self.heading();
        for (place, panel) in self.panels.iter().enumerate() {
            let x = PANEL_WIDTH * (place % COLUMNS) as f64;
            let y = top + PANEL_HEIGHT * (place / COLUMNS) as f64;
            svg += &format!(
                "<g transform=\"translate({x} {y})\">\n{}</g>\n",
                panel.draw(self)
            );
        }
        svg + "</svg>\n"
    }

    fn heading(&self) -> String {
        let baseline = |line: usize| MARGIN + 12.0 + LINE_HEIGHT * line as f64;
        let mut svg = text(MARGIN, baseline(0), " class=\"title\"", &self.title);
        for (place, caption) in self.captions.iter().enumerate() {
            svg += &text(MARGIN, baseline(place + 1), "", caption);
        }
        svg
    }

    /// Lines of one name have one colour in all panels.
    fn colour(&self, line: &Line) -> &'static str {
        let mut names = Vec::new();
        for other in self.panels.iter().flat_map(|panel| &panel.lines) {
            if other.name == line.name {
                break;
            }
            if !names.contains(&&other.name) {
                names.push(&other.name);
            }
        }
        COLOURS[names.len() % COLOURS.len()]
    }
}

impl Panel {
    /// A panel without lines. The title names the vertical axis.
    #[must_use]
    pub fn new(title: &str, x: Axis, x_name: &str, y: Axis) -> Panel {
        Panel {
            title: title.to_owned(),
            x,
            x_name: x_name.to_owned(),
            y,
            lines: Vec::new(),
        }
    }

    /// Adds a line through these points, each of them x and y. Points that an axis cannot show are
    /// left out, and so is a line without points.
    #[must_use]
    pub fn line(mut self, name: &str, mut points: Vec<(f64, f64)>) -> Panel {
        points.retain(|(x, y)| self.x.shows(*x) && self.y.shows(*y));
        if !points.is_empty() {
            let name = name.to_owned();
            self.lines.push(Line { name, points });
        }
        self
    }

    fn draw(&self, chart: &Chart) -> String {
        let points = || self.lines.iter().flat_map(|line| &line.points);
        let x = self.x.scale(points().map(|it| it.0), PLOT_LEFT, PLOT_WIDTH);
        let bottom = PLOT_TOP + PLOT_HEIGHT;
        let y = self.y.scale(points().map(|it| it.1), bottom, -PLOT_HEIGHT);
        let mut svg =
            text(MARGIN, 24.0, " class=\"name\"", &self.title) + &grid(&x, &self.x_name, &y);
        for line in &self.lines {
            svg += &line.draw(&x, &y, chart.colour(line));
        }
        svg + &self.legend(chart)
    }

    /// There is room for two rows.
    fn legend(&self, chart: &Chart) -> String {
        let (mut svg, mut left, mut baseline) = (String::new(), MARGIN, 42.0);
        for line in &self.lines {
            let width = 22.0 + LETTER * line.name.chars().count() as f64;
            if left + width > PANEL_WIDTH {
                (left, baseline) = (MARGIN, baseline + 15.0);
            }
            svg += &dot(left + 4.0, baseline - 4.0, chart.colour(line));
            svg += &text(left + 12.0, baseline, "", &line.name);
            left += width;
        }
        svg
    }
}

impl Line {
    fn draw(&self, x: &Scale, y: &Scale, colour: &str) -> String {
        let pixels = || self.points.iter().map(|it| (x.pixel(it.0), y.pixel(it.1)));
        let points: Vec<String> = pixels().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        let mut svg = format!(
            "<polyline stroke=\"{colour}\" points=\"{}\"/>\n",
            points.join(" ")
        );
        if points.len() <= DOTS_MAX {
            svg.extend(pixels().map(|(x, y)| dot(x, y, colour)));
        }
        svg
    }
}

fn grid(x: &Scale, x_name: &str, y: &Scale) -> String {
    const MIDDLE: &str = " text-anchor=\"middle\"";
    let bottom = PLOT_TOP + PLOT_HEIGHT;
    let mut svg = text(PLOT_LEFT + PLOT_WIDTH / 2.0, bottom + 34.0, MIDDLE, x_name);
    for (pixel, label) in x.ticks() {
        svg += &format!("<path class=\"grid\" d=\"M{pixel:.1} {PLOT_TOP}v{PLOT_HEIGHT}\"/>\n");
        svg += &text(pixel, bottom + 17.0, MIDDLE, label);
    }
    for (pixel, label) in y.ticks() {
        svg += &format!("<path class=\"grid\" d=\"M{PLOT_LEFT} {pixel:.1}h{PLOT_WIDTH}\"/>\n");
        svg += &text(PLOT_LEFT - 7.0, pixel + 4.0, " text-anchor=\"end\"", label);
    }
    svg
}

fn text(x: f64, y: f64, attributes: &str, text: &str) -> String {
    format!(
        "<text x=\"{x:.1}\" y=\"{y:.1}\"{attributes}>{}</text>\n",
        escape(text)
    )
}

fn dot(x: f64, y: f64, colour: &str) -> String {
    format!("<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3.5\" fill=\"{colour}\"/>\n")
}
