//! The contents of a screen: rows of styled text.

use crossterm::style::StyledContent;
use unicode_segmentation::UnicodeSegmentation as _;
use unicode_width::UnicodeWidthStr as _;

/// A text in one style.
pub(crate) type Span = StyledContent<String>;
/// One row of the screen. It is cut off at the right edge.
pub(crate) type Row = Vec<Span>;

/// Everything that a screen shows at one time.
pub(crate) struct Frame {
    pub(crate) rows: Vec<Row>,
    /// The column of the cursor in the last row, if it is visible.
    pub(crate) cursor: Option<usize>,
}

/// Pads a text to exactly this number of columns, or shortens it with an ellipsis.
pub(crate) fn fit(text: &str, mut width: usize) -> String {
    if (1..text.width()).contains(&width) {
        return take_columns(text, &mut (width - 1)) + "…";
    }
    take_columns(text, &mut width) + &" ".repeat(width)
}

/// Cuts a row off after this number of columns.
pub(super) fn clip(row: &Row, mut width: usize) -> impl Iterator<Item = Span> {
    row.iter().map(move |span| Span::new(*span.style(), take_columns(span.content(), &mut width)))
}

/// Returns the start of a text that fits into the `free` columns, and subtracts its width. Control
/// characters are dropped, so no text can send commands to the terminal.
fn take_columns(text: &str, free: &mut usize) -> String {
    let mut taken = String::new();
    for symbol in text.graphemes(true).filter(|it| !it.contains(char::is_control)) {
        let Some(rest) = free.checked_sub(symbol.width()) else {
            return taken + &" ".repeat(std::mem::take(free));
        };
        *free = rest;
        taken.push_str(symbol);
    }
    taken
}

#[test]
fn text_is_fitted_by_columns() {
    let fitted = [("世界a", 4), ("a\u{1b}\u{9b}\nb", 5), ("👍🏽b", 3)].map(|(text, n)| fit(text, n));
    assert_eq!(fitted, ["世 …", "ab   ", "👍🏽b"]);
}
