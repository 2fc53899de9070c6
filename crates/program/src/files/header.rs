//! Reads a table by its title line. The labels name the columns of the name, the address and the port.

use super::{Mistake, Parsed, columns::Columns, has_value, is_address, port, rows::Row};
use roundelay_client::address::Address;

/// How the values of a row are separated.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    Cells,
    Words,
}

/// A row with the labels of the columns.
pub(super) struct Header<'a> {
    layout: Layout,
    labels: Vec<&'a str>,
    columns: Columns,
}

/// The values of a row that describe a node.
pub(super) struct Values<'a> {
    pub(super) name: Option<&'a str>,
    pub(super) host: &'a str,
    pub(super) port: Option<&'a str>,
}

impl<'a> Header<'a> {
    /// Reads a row as a header. Only known labels make one, because `ana ana.local laptop` is a mistyped node.
    pub(super) fn of(row: &'a Row<'_>, layout: Layout) -> Option<Self> {
        let labels = if layout == Layout::Cells { row.cells() } else { row.between_blanks() };
        let columns = Columns::find(labels.iter().copied());

        let is_labeled = columns.address.is_some() && columns.name.or(columns.port).is_some();
        (is_labeled && !has_value(&labels)).then_some(Self { layout, labels, columns })
    }

    /// Whether this row repeats the header, as in two files that were joined.
    pub(super) fn is_repeated_by(&self, row: &Row<'_>) -> bool {
        Header::of(row, self.layout).is_some_and(|other| other.labels == self.labels)
    }

    /// Reads a row by the columns. Returns `None` for a row that does not follow them, and is safe to read without labels.
    pub(super) fn read<'r>(&self, row: &'r Row<'_>) -> Parsed<Option<Values<'r>>, &'r str> {
        let cells = match self.layout {
            Layout::Cells => row.cells_before_comment(|column| self.is_text(column)),
            Layout::Words => row.between_blanks(),
        };
        let cell = |column: Option<usize>| cells.get(column?).copied().filter(|it| !it.is_empty());
        let name = cell(self.columns.name);

        let Some(host) = cell(self.columns.address) else {
            // Without labels, the text of another column would become the host.
            if cells.len() > 1 && self.has_other_columns() {
                let label = self.columns.address.map_or_default(|column| self.labels[column]);
                let reason = format!("the host is missing; write it in the column {label:?}");
                return Err(Mistake::new(name.unwrap_or(row.line()), reason));
            }
            return Ok(None);
        };
        if self.columns.name.is_some() && name.is_none() {
            return Err(Mistake::new(host, format!("the name of {host} is missing")));
        }

        let port_column = match self.columns.port {
            None if !Address::has_port(host) => self.find_port(&cells)?,
            column => column,
        };
        self.check_length(&cells, host, port_column)?;
        Ok(Some(Values { name, host, port: cell(port_column) }))
    }

    /// Refuses a row with more cells than labels, if its values may have moved to other columns, or if it has a second address.
    fn check_length<'r>(
        &self,
        cells: &[&'r str],
        host: &'r str,
        port_column: Option<usize>,
    ) -> Parsed<(), &'r str> {
        let last = self.last_column().max(port_column.unwrap_or_default());
        let surplus = cells.get(self.labels.len().max(last + 1)..).unwrap_or_default();
        if surplus.is_empty() {
            return Ok(());
        }

        let only_ends_in_separators = surplus.iter().all(|cell| cell.is_empty())
            && !(0..last).any(|column| self.is_text(column));
        let is_aligned = has_value(&[cells[last]]) || only_ends_in_separators;
        if is_aligned && !surplus.iter().any(|cell| is_address(cell)) {
            return Ok(());
        }

        let remedy = match self.layout {
            Layout::Cells => {
                "write one machine per line, and put quotes around a cell that contains the separator, with no blank before them"
            }
            Layout::Words => {
                "write one machine per line, and separate the columns by commas if a value has blanks"
            }
        };
        let counts =
            format!("{} values, but the title line has {}", cells.len(), self.labels.len());
        let first = surplus.iter().copied().find(|cell| !cell.is_empty());
        Err(Mistake::new(first.unwrap_or(host), format!("this line has {counts}; {remedy}")))
    }

    /// Finds the port in a column whose label is not exactly `port`.
    fn find_port<'r>(&self, cells: &[&'r str]) -> Parsed<Option<usize>, &'r str> {
        for (column, cell) in cells.iter().enumerate() {
            let label = self.labels.get(column).copied().unwrap_or_default();
            // Numbered nodes have an `id` beside their name.
            let is_name = Columns::find([label]).name.is_some();
            if is_name || Some(column) == self.columns.address || port(cell).is_err() {
                continue;
            }

            let mut words = label.split(|c: char| !c.is_alphanumeric());
            if label.is_empty() || words.any(|word| word.eq_ignore_ascii_case("port")) {
                return Ok(Some(column));
            }
            let hint = format!("write port instead of {label} in the title, or delete this column");
            return Err(Mistake::new(*cell, format!("{cell} could be a port; {hint}")));
        }
        Ok(None)
    }

    fn known_columns(&self) -> impl Iterator<Item = usize> {
        let Columns { name, address, port } = self.columns;
        [name, address, port].into_iter().flatten()
    }

    fn last_column(&self) -> usize {
        self.known_columns().max().unwrap_or_default()
    }

    /// Whether this is a column of any text, which comes before a value of the node.
    fn is_text(&self, column: usize) -> bool {
        column < self.last_column() && !self.known_columns().any(|known| known == column)
    }

    fn has_other_columns(&self) -> bool {
        self.labels.iter().filter(|label| !label.is_empty()).count() > self.known_columns().count()
    }
}
