//! Formats texts for a terminal, and escapes untrusted ones.

pub use roundelay_client::text::{first_names, grouped};

use serde::{Serialize, Serializer};
use shlex::Quoter;
use std::fmt::{self, Write as _};

/// Escapes the characters that could move the cursor, or change the colors or the text direction.
pub fn escape(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    push_escaped(&mut shown, text);
    shown
}

/// Like [`escape`], but appends the result to `shown`.
pub(crate) fn push_escaped(shown: &mut String, text: &str) {
    push_replaced(shown, text, |shown, c| shown.extend(c.escape_default()));
}

/// Like [`escape`], but keeps line breaks.
pub(crate) fn escape_lines(text: &str) -> String {
    text.lines().map(escape).collect::<Vec<_>>().join("\n")
}

/// Writes a flattened fencing token as `fence`, and as the string `fence_text`. It may exceed 2⁵³, and many programs
/// round such a number.
pub fn fence_fields<S: Serializer>(
    fence: &(impl Copy + Into<Option<u64>>),
    to: S,
) -> Result<S::Ok, S::Error> {
    #[derive(Serialize)]
    struct Fields {
        fence: Option<u64>,
        fence_text: Option<String>,
    }

    let fence = (*fence).into();
    Fields { fence, fence_text: fence.map(|fence| fence.to_string()) }.serialize(to)
}

/// One line of JSON that is safe to show on a terminal.
pub fn to_json(value: &impl Serialize) -> String {
    let json = serde_json::to_string(value).expect("all keys are strings");

    let mut safe = String::with_capacity(json.len());
    push_json(&mut safe, &json);
    safe
}

/// Appends a line of JSON in a form that is safe to show on a terminal.
pub(crate) fn push_json(safe: &mut String, json: &str) {
    // Such characters occur only in strings, where an escape sequence has the same meaning.
    push_replaced(safe, json, |safe, c| push_fmt(safe, format_args!("\\u{:04x}", u32::from(c))));
}

/// Appends a formatted text.
pub(crate) fn push_fmt(text: &mut String, more: fmt::Arguments<'_>) {
    text.write_fmt(more).expect("writing to a string cannot fail");
}

/// Lists names as in a sentence: "p4", "p4 and p5", "p4, p5 and p6".
pub fn join_with_and(names: impl IntoIterator<Item = impl ToString>) -> String {
    let names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// A number with a noun that has a regular plural.
pub fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", grouped(count as u64))
}

/// Removes the error codes of the operating system.
pub fn without_codes(mut text: String) -> String {
    while let Some(begin) = text.find(" (os error ")
        && let Some(length) = text[begin..].find(')')
    {
        text.replace_range(begin..=begin + length, "");
    }
    text
}

/// Formats a duration in milliseconds, rounded down to one unit.
pub fn lasting(ms: u64) -> String {
    match ms / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds @ ..259_200 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Formats a size, rounded down to one unit.
pub fn bytes_text(bytes: u64) -> String {
    let units = [("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let (unit, shift) =
        units.into_iter().find(|(_, shift)| bytes >> shift >= 10).unwrap_or(("B", 0));
    format!("{} {unit}", grouped(bytes >> shift))
}

/// Formats a duration in milliseconds as the value of a flag, such as `1h30m`.
pub fn exactly(mut ms: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)];
    let parts = units.map(|(name, unit)| {
        let count = ms / unit;
        ms %= unit;
        if count == 0 { String::new() } else { format!("{count}{name}") }
    });
    parts.concat()
}

/// Quotes a word if necessary, so that a suggested command can be pasted into a shell.
pub fn shell_word(word: &str) -> String {
    let quoted = Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only a forbidden NUL is an error").into_owned()
}

/// Appends a text, and lets `replace` append a substitute for each unsafe character.
fn push_replaced(shown: &mut String, mut text: &str, replace: fn(&mut String, char)) {
    while let Some((at, c)) = find_unsafe(text) {
        shown.push_str(&text[..at]);
        replace(shown, c);
        text = &text[at + c.len_utf8()..];
    }
    shown.push_str(text);
}

/// The first unsafe character, with its offset.
fn find_unsafe(text: &str) -> Option<(usize, char)> {
    // Most texts are ASCII, which needs no decoding.
    let plain = text.bytes().position(|byte| !(b' '..=b'~').contains(&byte))?;

    let (at, c) = text[plain..].char_indices().find(|(_, c)| is_unsafe(*c))?;
    Some((plain + at, c))
}

/// Whether this is a control character, a line separator or a bidirectional override.
fn is_unsafe(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(
            escape("a\x1b[2Jb\r\n\u{9b}31m\u{202e}x\t."),
            "a\\u{1b}[2Jb\\r\\n\\u{9b}31m\\u{202e}x\\t."
        );
        assert_eq!(escape("Grüße, 世界 🎵"), "Grüße, 世界 🎵");
        assert_eq!(escape_lines("a\nb\x07"), "a\nb\\u{7}");
    }

    #[test]
    fn shell_reads_a_quoted_word_unchanged() {
        for word in ["", "web1:7464", "a b", "it's $HOME", "\"`id`\\", "*", "~", "#a", "büro!"] {
            let script = format!("set -- {}; printf '%s:%s' $# \"$1\"", shell_word(word));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("1:{word}"));
        }
    }

    #[test]
    fn characters_are_escaped_at_any_offset() {
        for c in ('\0'..='\u{ff}').chain(['\u{61c}', '\u{202e}', '世', '🎵']) {
            let shown = if is_unsafe(c) { c.escape_default().to_string() } else { c.into() };

            for offset in 0..20 {
                let before = " ".repeat(offset);
                let text = format!("{before}{c}~~~~~~~~~{c}");
                assert_eq!(escape(&text), format!("{before}{shown}~~~~~~~~~{shown}"));
            }
        }
    }
}
