//! Splits a text into rows, and a row into cells or words.

use super::{Mistake, Parsed, is_address, is_comment, port};
use csv::{Position, ReaderBuilder, StringRecord};
use std::{io::Cursor, iter};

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

/// Splits a text into rows, and each row at a separator.
pub(super) fn split(text: &str, separator: u8) -> impl Iterator<Item = Row<'_>> {
    let mut options = ReaderBuilder::new();
    options.delimiter(separator).has_headers(false).flexible(true);
    let mut reader = options.from_reader(Cursor::new(text));
    let mut record = StringRecord::new();

    iter::from_fn(move || {
        let start = reader.position().byte() as usize;
        if !reader.read_record(&mut record).expect("the text is UTF-8, and rows have any length") {
            return None;
        }
        let end = reader.position().byte() as usize;
        let source = text[start..end].trim_matches(['\r', '\n']);

        // A comment ends with its line. Otherwise a quote in it would hide the next machines.
        if let Some((line, rest)) = source.split_once('\n')
            && is_comment(line)
            && !is_formula_error(&record[0])
        {
            let mut next_line = Position::new();
            next_line.set_byte(text.substr_range(rest)?.start as u64);
            reader.seek(next_line).expect("the text is in memory");
            return Some(Row::of_line(line));
        }
        Some(Row::new(source, &record))
    })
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
    /// A row with one cell.
    pub(super) fn of_line(line: &'a str) -> Self {
        Self::new(line, [line])
    }

    fn new<'b>(source: &'a str, texts: impl IntoIterator<Item = &'b str>) -> Self {
        let mut cells = Vec::new();
        let mut rest = source;

        // The reader tells neither where a cell is, nor whether its quotes are closed.
        for text in texts {
            let after_quotes = rest.strip_prefix('"').and_then(|inner| {
                inner.strip_prefix(&text.replace('"', "\"\""))?.strip_prefix('"')
            });
            let (source, after) = match after_quotes {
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

    /// Whether no cell has a value, or the row begins with a comment.
    pub(super) fn is_empty(&self) -> bool {
        let is_empty = |cell: &Cell<'_>| bare(before_comment(&cell.text)).is_empty();
        let Some(first) = self.cells.first() else { return true };

        is_empty(first) && (first.text.contains('#') || self.cells.iter().all(is_empty))
    }

    /// All cells. Each one ends at a `#`.
    pub(super) fn cells(&self) -> Vec<&str> {
        self.cells.iter().map(|cell| bare(before_comment(&cell.text))).collect()
    }

    /// Returns the cells before a comment. In the columns that `is_text` accepts, `#` is ordinary text.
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

    /// The three words of a row that has both a blank and a separator, such as `p1 web1, 7001`.
    pub(super) fn mixed_words(&self) -> Option<Vec<&str>> {
        let [_, _] = *self.cells else { return None };

        let words = words_of(self.line(), true);
        matches!(*words, [_, _, last] if port(last).is_ok()).then_some(words)
    }
}

/// Splits a text at blanks, commas and semicolons, and between the name and the address in `p1=h:7001` and `p1:h:7001`.
fn words_of(text: &str, begins_row: bool) -> Vec<&str> {
    let mut words = Vec::new();
    for word in text.split([',', ';']).flat_map(split_at_blanks) {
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
    match text.split_once('#') {
        Some((before, _)) if !is_formula_error(text) => before,
        _ => text,
    }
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
