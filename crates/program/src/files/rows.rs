//! Splits a text into rows, and a row into cells or words.

use super::{Mistake, Parsed, is_address, port};
use csv::ReaderBuilder;

/// Quotes that people and word processors put around a word.
const QUOTES: [char; 12] = ['"', '\'', '`', '“', '”', '„', '‟', '‘', '’', '‚', '«', '»'];

/// Characters that editors leave at the start of a line.
pub(super) const INVISIBLE: [char; 2] = ['\u{feff}', '\u{200b}'];

/// A spreadsheet writes these in place of a value whose formula has failed.
const FORMULA_ERRORS: [&str; 7] =
    ["#DIV/0!", "#N/A", "#NAME?", "#NULL!", "#NUM!", "#REF!", "#VALUE!"];

/// A line of a text, or a row of a table. A cell in quotes may continue a row in the next line.
pub(super) struct Row<'a> {
    source: &'a str,
    cells: Vec<Cell<'a>>,
}

struct Cell<'a> {
    text: String,
    /// The rest of the row from this cell on, as it is in the file.
    source: &'a str,
    /// Whether the cell has no quotes around it, or the two that belong there.
    is_well_formed: bool,
}

/// Splits a text at a separator. Without one, each line is one cell.
pub(super) fn split(text: &str, separator: Option<u8>) -> Vec<Row<'_>> {
    let Some(separator) = separator else {
        return text.lines().map(|line| Row::new(line, [line])).collect();
    };

    let mut options = ReaderBuilder::new();
    options.delimiter(separator).has_headers(false).flexible(true);
    let mut reader = options.from_reader(text.as_bytes());

    let mut rows = Vec::new();
    let mut start = 0;
    while let Some(record) = reader.records().next() {
        let record = record.expect("the text is UTF-8, and its rows may differ in length");
        let end = reader.position().byte() as usize;
        rows.push(Row::new(text[start..end].trim_matches(['\r', '\n']), &record));
        start = end;
    }
    rows
}

/// Returns the place in the file of a cell or word of these rows. Any other text is returned unchanged.
pub(super) fn source_of<'a>(rows: &[Row<'a>], part: &'a str) -> &'a str {
    let in_cell = |cell: &Cell<'a>| {
        let start = cell.text.substr_range(part)?.start;
        Some(&cell.source[cell.source.floor_char_boundary(start)..])
    };
    rows.iter().flat_map(|row| &row.cells).find_map(in_cell).unwrap_or(part)
}

impl<'a> Row<'a> {
    fn new<'b>(source: &'a str, texts: impl IntoIterator<Item = &'b str>) -> Self {
        let mut cells = Vec::new();
        let mut rest = source;

        // The reader tells neither where a cell is, nor whether its quotes are closed.
        for text in texts {
            let quoted = format!("\"{}\"", text.replace('"', "\"\""));
            let (source, after) = match rest.strip_prefix(&quoted) {
                Some(after) => (&rest[1..], Some(after)),
                None => (rest, rest.strip_prefix(text)),
            };

            cells.push(Cell { text: text.into(), source, is_well_formed: after.is_some() });
            rest = after.and_then(|after| after.get(1..)).unwrap_or(rest);
        }
        Self { source, cells }
    }

    /// The row as it is in the file, up to a comment.
    pub(super) fn line(&self) -> &'a str {
        before_comment(self.source)
    }

    /// Refuses a quote that is not closed, because its cell would hide the machines of the next lines.
    pub(super) fn check_quotes(&self) -> Parsed<(), &str> {
        let is_open =
            |cell: &&Cell<'_>| !cell.is_well_formed && cell.text.trim_end().contains('\n');

        match self.cells.iter().find(is_open) {
            Some(cell) => {
                Err(Mistake::new(cell.source, "this cell lacks its closing quote; add it"))
            }
            None => Ok(()),
        }
    }

    /// All cells. Each one ends at a `#`.
    pub(super) fn cells(&self) -> Vec<&str> {
        self.cells.iter().map(|cell| bare(before_comment(&cell.text))).collect()
    }

    /// The cells up to a comment. `is_text` names the columns in which a `#` begins no comment.
    pub(super) fn cells_before_comment(&self, is_text: impl Fn(usize) -> bool) -> Vec<&str> {
        let has_comment = |column: &usize| {
            let text = &self.cells[*column].text;
            !is_text(*column) && before_comment(text) != text
        };

        let mut cells = self.cells();
        if let Some(last) = (0..cells.len()).find(has_comment) {
            cells.truncate(last + 1);
        }
        cells
    }

    /// The values of a row whose columns are separated by blanks.
    pub(super) fn between_blanks(&self) -> Vec<&str> {
        self.cells_before_comment(|_| false).into_iter().flat_map(split_at_blanks).collect()
    }

    /// The values of a row whose columns have no labels: its cells, or the words of a line.
    pub(super) fn words(&self) -> Vec<&str> {
        let mut cells = self.cells_before_comment(|_| false);
        cells.retain(|cell| !cell.is_empty());

        let is_line = cells.len() == 1;
        let mut words = Vec::new();
        for cell in cells {
            let parts = words_of(cell, words.is_empty());
            // A cell with blanks is one value, unless it has an address as a line would.
            let has_address = parts.iter().any(|part| is_address(part))
                || parts.get(2).is_some_and(|part| port(part).is_ok());

            if is_line || has_address || !cell.contains(is_blank) {
                words.extend(parts);
            } else {
                words.push(cell);
            }
        }
        words
    }
}

/// Splits a text at blanks, and between the name and the address in `p1=h:7001` and `p1:h:7001`.
fn words_of(text: &str, begins_row: bool) -> Vec<&str> {
    let mut words = Vec::new();
    for word in split_at_blanks(text) {
        let is_name = begins_row && words.is_empty();
        let at_equals = word.split_once('=').filter(|(_, host)| is_name || is_address(host));
        let at_colon =
            word.split_once(':').filter(|(_, host)| !word.contains("::") && is_address(host));

        match at_equals.or(at_colon) {
            Some((name, host)) => words.extend([name, host].map(bare)),
            None => words.push(word),
        }
    }

    words.retain(|word| !word.is_empty());
    words
}

fn split_at_blanks(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_blank).map(bare).filter(|word| !word.is_empty())
}

pub(super) fn before_comment(text: &str) -> &str {
    if is_formula_error(text) {
        return text;
    }
    text.split_once('#').map_or(text, |(before, _)| before)
}

pub(super) fn is_formula_error(cell: &str) -> bool {
    FORMULA_ERRORS.contains(&cell.trim())
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() || INVISIBLE.contains(&c)
}

/// Removes the blanks and the punctuation around a word.
pub(super) fn bare(text: &str) -> &str {
    let is_edge = |c: char| is_blank(c) || [',', ';'].contains(&c) || QUOTES.contains(&c);
    text.trim_start_matches(is_edge).trim_end_matches(|c| is_edge(c) || [':', '='].contains(&c))
}
