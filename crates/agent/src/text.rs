//! Makes texts from elsewhere safe to show on a terminal.

use serde::Serialize;
use std::fmt::Write as _;

/// Makes a text from elsewhere safe to show: what could move the cursor, change colours or the
/// direction of writing is spelled out.
pub fn escape(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if moves_the_cursor(c) {
            shown.extend(c.escape_default());
        } else {
            shown.push(c);
        }
    }
    shown
}

/// The same of a text that may have several lines.
pub fn escape_lines(text: &str) -> String {
    text.lines().map(escape).collect::<Vec<_>>().join("\n")
}

/// One line of JSON that is safe to show on a terminal.
pub fn to_json(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("what is said has only text keys");
    if !json.chars().any(moves_the_cursor) {
        return json;
    }
    // Outside of its strings the line is ASCII, so this changes how a text is written only.
    let mut safe = String::with_capacity(json.len() + 16);
    for c in json.chars() {
        if moves_the_cursor(c) {
            write!(safe, "\\u{:04x}", u32::from(c)).expect("a string takes everything");
        } else {
            safe.push(c);
        }
    }
    safe
}

/// Says roughly how long this number of milliseconds is.
pub fn lasting(ms: u64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds @ ..259_200 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Control characters, and the ones that reorder the text around them.
fn moves_the_cursor(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_from_elsewhere_moves_the_cursor() {
        assert_eq!(
            escape("a\x1b[2Jb\r\n\u{9b}31m\u{202e}x\t."),
            "a\\u{1b}[2Jb\\r\\n\\u{9b}31m\\u{202e}x\\t."
        );
        assert_eq!(escape("Grüße, 世界 🎵"), "Grüße, 世界 🎵");
        assert_eq!(escape_lines("a\nb\x07"), "a\nb\\u{7}");
    }
}
