//! The meaning of a typed line.

use crate::classic::split_command;

/// A typed line. Each kind of chat has its own commands.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Entry<'a> {
    Blank,
    /// Not trimmed, because spaces may be significant.
    Text(&'a str),
    /// A word that begins with a slash, and the rest of the line.
    Command(&'a str, &'a str),
}

impl<'a> Entry<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        match split_command(line.trim()) {
            ("", _) => Self::Blank,
            ("/help", "") => Self::Command("/help", ""),
            // A pipe may carry indented paths.
            _ if !line.starts_with('/') => Self::Text(line),
            ("/send", text) if !text.is_empty() => Self::Text(text.trim_start()),
            (word, rest) => Self::Command(word, rest.trim_start()),
        }
    }
}
