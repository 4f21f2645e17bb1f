//! Draws the screen of a real demo for the manual. With `UPDATE=1`, writes it to
//! `docs/images/demo.svg`.

use std::fmt::Write as _;

use vt100::{Cell, Color, Screen};

use super::{Person, command, home, typed_in};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/images/demo.svg");
const TYPED: [&str; 4] = ["set color red", "crash leader", "get color", "why"];

/// Sizes in pixels, for a monospaced font of 15.
const CELL_WIDTH: u16 = 9;
const ROW_HEIGHT: u16 = 20;
const MARGIN: u16 = 16;
/// The least width. The picture grows with its longest line.
const COLUMNS: usize = 80;

const BACKGROUND: &str = "#161b22";
const FOREGROUND: &str = "#e6edf3";
/// The eight colours of a terminal, readable on the background.
const PALETTE: [&str; 8] = [
    "#8b949e", "#ff7b72", "#56d364", "#e3b341", "#79c0ff", "#d2a8ff", "#56d4dd", FOREGROUND,
];

/// The attributes that give a text the look of this cell.
fn style(cell: &Cell) -> String {
    let mut style = String::new();
    if let Color::Idx(index) = cell.fgcolor() {
        style += &format!(" fill=\"{}\"", PALETTE[usize::from(index) % PALETTE.len()]);
    }
    if cell.bold() {
        style += " font-weight=\"bold\"";
    }
    if cell.dim() {
        style += " fill-opacity=\".65\"";
    }
    style
}

/// The first `columns` cells of a row, as one span for each run of cells that look the same.
fn spans(screen: &Screen, row: u16, columns: u16) -> String {
    let cells: Vec<&Cell> = (0..columns)
        .filter_map(|column| screen.cell(row, column))
        .collect();
    let mut spans = String::new();
    for run in cells.chunk_by(|left, right| style(left) == style(right)) {
        let text: String = run.iter().map(|cell| character(cell)).collect();
        spans += &format!("<tspan{}>{text}</tspan>", style(run[0]));
    }
    spans
}

fn character(cell: &Cell) -> &str {
    match cell.contents() {
        "" => " ",
        "&" => "&amp;",
        "<" => "&lt;",
        ">" => "&gt;",
        other => other,
    }
}

/// Draws the command that started the demo, and the screen below it.
fn draw(screen: &Screen) -> Result<String, Box<dyn std::error::Error>> {
    let text = screen.contents();
    let lengths: Vec<usize> = text
        .lines()
        .map(|it| it.trim_end().chars().count())
        .collect();
    let columns = lengths.iter().copied().fold(COLUMNS, usize::max);
    let width = u16::try_from(columns)? * CELL_WIDTH + 2 * MARGIN;
    let height = u16::try_from(lengths.len() + 1)? * ROW_HEIGHT + 2 * MARGIN;
    let baseline = |line: u16| MARGIN + line * ROW_HEIGHT + ROW_HEIGHT * 3 / 4;

    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" viewBox=\"0 0 {width} {height}\" \
         font-family=\"ui-monospace, Menlo, Consolas, 'DejaVu Sans Mono', monospace\" \
         font-size=\"15\" fill=\"{FOREGROUND}\">\n\
         <rect width=\"{width}\" height=\"{height}\" rx=\"8\" fill=\"{BACKGROUND}\"/>\n"
    );
    let mut line = |number: u16, content: &str| {
        let place = format!("x=\"{MARGIN}\" y=\"{}\"", baseline(number));
        writeln!(svg, "<text {place} xml:space=\"preserve\">{content}</text>")
    };
    line(0, "$ kvd demo")?;
    for (row, length) in (0..).zip(lengths) {
        line(row + 1, &spans(screen, row, u16::try_from(length)?))?;
    }
    Ok(svg + "</svg>\n")
}

/// The text of a picture without its numbers, which differ from run to run.
fn words(svg: &str) -> String {
    let parts = svg.split('<').filter_map(|part| part.split_once('>'));
    let text: String = parts.map(|(_, text)| text).collect();
    let text = text.replace("&gt;", ">");
    text.replace(|letter: char| letter.is_ascii_digit(), "")
}

/// The lines before the first prompt, and the typed commands. The answers depend on the timing.
fn outline(svg: &str) -> Vec<String> {
    let words = words(svg);
    let banner = words.lines().take_while(|line| typed_in(line).is_none());
    let typed = words.lines().filter_map(typed_in);
    banner.chain(typed).map(str::to_owned).collect()
}

#[test]
fn picture_of_the_manual_shows_this_demo() {
    let home = home();
    let mut person = Person::run(command(&home, &[]).env_remove("NO_COLOR"));
    let answers = TYPED.map(|line| person.enter(line));
    assert!(answers[2].contains("red"), "{answers:?}");
    let picture = person.0.look(draw).expect("the screen is small");
    person.press("quit\r");
    person.end();

    if std::env::var_os("UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(FILE, &picture).expect("the checkout can be written");
    }
    let stored = std::fs::read_to_string(FILE).expect("the checkout can be read");
    // A busy machine adds lines, for example about a further election.
    let present = outline(&picture);
    for line in outline(&stored) {
        assert!(
            present.contains(&line),
            "{line:?} is outdated: UPDATE=1 draws it again"
        );
    }
    assert!(words(&stored).contains("n crashed; no leader for  ms"));
}
