//! Fits texts into a line of the screen.

use ratatui::{style::Stylize as _, text::Line};
use unicode_segmentation::UnicodeSegmentation as _;
use unicode_width::UnicodeWidthStr as _;

/// The first line of a screen, in reverse video across the whole width.
pub(crate) fn title(text: &str, width: usize) -> Line<'static> {
    Line::from(fit(text, width)).reversed()
}

/// Pads a text to exactly this number of columns, or shortens it with an ellipsis.
pub(crate) fn fit(text: &str, width: usize) -> String {
    if (1..text.width()).contains(&width) {
        return cut_or_pad(text, width - 1) + "…";
    }
    cut_or_pad(text, width)
}

/// Returns the start of a text in exactly `width` columns, without control characters.
fn cut_or_pad(text: &str, width: usize) -> String {
    let mut taken = String::new();
    let mut free = width;
    for symbol in text.graphemes(true).filter(|symbol| !symbol.contains(char::is_control)) {
        let Some(rest) = free.checked_sub(symbol.width()) else { break };
        free = rest;
        taken.push_str(symbol);
    }
    taken + &" ".repeat(free)
}

#[test]
fn text_is_fitted_by_columns() {
    let fitted = [("世界a", 4), ("a\u{1b}\u{9b}\nb", 5), ("👍🏽b", 3)].map(|(text, n)| fit(text, n));
    assert_eq!(fitted, ["世 …", "ab   ", "👍🏽b"]);
}
