//! Fits tables to the screen.

use crate::screen::line::fit;
use ratatui::{
    style::Stylize as _,
    text::{Line, Span},
};
use roundelay_program::output::{Columns, grouped};

pub(super) type Row = [Span<'static>; 5];

pub(super) struct Table {
    /// Wide enough that usual changes move no column.
    pub(super) header: [&'static str; 5],
    /// The most important one first.
    pub(super) rows: Vec<Row>,
    /// How many of the rows need attention.
    pub(super) urgent: usize,
}

/// Draws the tables that have rows, in at most `height` lines. One that does not fit shows this page.
pub(super) fn stack(
    mut tables: Vec<Table>,
    page: usize,
    width: usize,
    height: usize,
) -> Vec<Line<'static>> {
    tables.retain(|table| !table.rows.is_empty());

    // Each table has an empty line and a header.
    let heights = share(&tables, height.saturating_sub(2 * tables.len()));
    tables
        .into_iter()
        .zip(heights)
        .flat_map(|(table, height)| table.draw(page, width, height))
        .collect()
}

/// Deals the lines to the tables in turn: two to each, then for their urgent rows, then for the others.
fn share(tables: &[Table], mut left: usize) -> Vec<usize> {
    let mut heights = vec![0; tables.len()];
    let rounds: [fn(&Table) -> usize; 3] =
        [|_| 2, |table| table.urgent + 1, |table| table.rows.len()];

    for wanted in rounds {
        while left > 0 {
            let is_short =
                |at: &usize| heights[*at] < wanted(&tables[*at]).min(tables[*at].rows.len());
            let Some(lowest) = (0..tables.len()).filter(is_short).min_by_key(|at| heights[*at])
            else {
                break;
            };
            heights[lowest] += 1;
            left -= 1;
        }
    }
    heights
}

impl Table {
    /// The last of `height` rows says how to see the hidden ones. After its last page, a table begins again.
    fn draw(self, page: usize, width: usize, height: usize) -> Vec<Line<'static>> {
        let count = self.rows.len();
        let shown = if count <= height { count } else { height.saturating_sub(1) };
        let header = self.header.map(|name| Span::from(name).bold());

        let first = page % count.div_ceil(shown.max(1)) * shown;
        let rows = self.rows.into_iter().skip(first).take(shown);
        let cells: Vec<_> = [header].into_iter().chain(rows).collect();

        // One space separates the columns.
        let mut columns = Columns::measure(&cells, Span::width);
        columns.shrink_to(width.saturating_sub(columns.widths().len() - 1));

        let mut lines = vec![Line::default()];
        lines.extend(cells.iter().map(|cells| line(cells, &columns)));
        if shown < count {
            let hidden = grouped((count + 1 - cells.len()) as u64);
            let way = if shown > 0 {
                "press PageDown to see them"
            } else {
                "`roundelay top --once` lists all"
            };
            lines.push(Line::from(format!("… and {hidden} more; {way}")).dim());
        }
        lines
    }
}

fn line(cells: &Row, columns: &Columns) -> Line<'static> {
    let fitted = cells.iter().zip(columns.widths());
    fitted.map(|(cell, width)| Span::styled(fit(&cell.content, *width) + " ", cell.style)).collect()
}
