//! The layout of all tables: each column is as wide as its widest cell.

/// The widths of the columns of a table.
#[derive(Debug)]
pub struct Columns {
    widths: Vec<usize>,
    /// The first column whose cells are aligned to the right.
    first_right: usize,
}

impl Columns {
    /// The columns for rows of plain texts.
    pub fn of(rows: &[impl AsRef<[String]>]) -> Self {
        Self::measure(rows, |text| text.chars().count())
    }

    /// The columns for cells of any kind. Rows may differ in length.
    pub fn measure<Cell>(rows: &[impl AsRef<[Cell]>], width: impl Fn(&Cell) -> usize) -> Self {
        let mut widths = Vec::new();
        for row in rows.iter().map(AsRef::as_ref) {
            widths.resize(widths.len().max(row.len()), 0);
            for (widest, cell) in widths.iter_mut().zip(row) {
                *widest = width(cell).max(*widest);
            }
        }
        Self { widths, first_right: usize::MAX }
    }

    /// Aligns this column and all later ones to the right.
    #[must_use]
    pub fn right_aligned_from(self, column: usize) -> Self {
        Self { first_right: column, ..self }
    }

    /// Narrows the widest columns until all together have at most this width.
    pub fn shrink_to(&mut self, total: usize) {
        while self.widths.iter().sum::<usize>() > total {
            *self.widths.iter_mut().max().expect("a column has a width") -= 1;
        }
    }

    pub fn widths(&self) -> &[usize] {
        &self.widths
    }

    /// Pads each cell to the width of its column, with two spaces between them.
    pub fn line(&self, row: &[String]) -> String {
        let pad = |(column, (cell, &width)): (usize, (&String, &usize))| {
            if column < self.first_right {
                format!("{cell:<width$}")
            } else {
                format!("{cell:>width$}")
            }
        };
        let cells: Vec<String> = row.iter().zip(&self.widths).enumerate().map(pad).collect();
        cells.join("  ")
    }
}

/// Formats rows as a table whose columns are aligned to the left.
pub fn align<const N: usize>(rows: &[[String; N]]) -> String {
    let columns = Columns::of(rows);
    let line = |row: &[String; N]| columns.line(row).trim_end().to_owned();
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows() -> [[String; 3]; 2] {
        [["JOB", "EVERY", "DUE"], ["größte", "1h", ""]].map(|row| row.map(String::from))
    }

    #[test]
    fn cells_are_aligned() {
        assert_eq!(align(&rows()), "JOB     EVERY  DUE\ngrößte  1h");

        let columns = Columns::of(&rows()).right_aligned_from(1);
        assert_eq!(columns.line(&["a".into(), "1h".into()]), "a          1h");
    }

    #[test]
    fn widest_columns_shrink_first() {
        let mut columns = Columns::of(&rows());
        columns.shrink_to(11);
        assert_eq!(columns.widths(), [4, 4, 3]);
        columns.shrink_to(0);
        assert_eq!(columns.widths(), [0, 0, 0]);
    }
}
