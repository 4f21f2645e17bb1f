//! Formats tables for a terminal. Each column is as wide as its widest cell.

/// A table with a line of headings.
pub(super) fn table(head: &[&str], rows: &[Vec<String>]) -> String {
    let head = head.iter().map(|&title| title.to_owned()).collect();
    columns(&[&[head], rows].concat())
}

/// A table without headings. All rows have the same number of cells.
pub(super) fn columns(rows: &[Vec<String>]) -> String {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.max().unwrap_or(0)
    };
    let count = rows.first().map_or(0, Vec::len);
    let widths: Vec<usize> = (0..count).map(width).collect();
    rows.iter().map(|row| line(row, &widths)).collect()
}

fn line(row: &[String], widths: &[usize]) -> String {
    let padded = |(cell, width): (&String, &usize)| format!("{cell:width$}");
    let cells: Vec<String> = row.iter().zip(widths).map(padded).collect();
    format!("{}\n", cells.join("  ").trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_by_characters_and_lines_end_without_spaces() {
        let rows = [["gr\u{fc}ner", ""], ["a", "yes"]];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(
            table(&["NAME", "OK"], &rows),
            "NAME    OK\ngr\u{fc}ner\na       yes\n"
        );
    }
}
