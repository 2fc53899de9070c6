//! The short names and the colors of the peers, and the width of the terminal.

use crate::{
    names::{Names, is_monochrome},
    terminal,
};
use roundelay_program::output::{Screen, escape};
use std::sync::{Mutex, MutexGuard, PoisonError};
use textwrap::{Options, WordSplitter};

/// The names that a program knows, which it shares with its output.
#[derive(Debug, Default)]
pub(crate) struct ShortNames(Mutex<Names>);

impl ShortNames {
    pub(crate) fn known(&self) -> MutexGuard<'_, Names> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The short name of a sender, escaped and in its color.
    pub(super) fn colored(&self, name: &str) -> String {
        let mut names = self.known();
        names.learn([name]);

        let color =
            if is_monochrome() { String::new() } else { format!(";38;5;{}", names.color(name)) };
        format!("\x1b[1{color}m{}\x1b[0m", escape(names.short(name)))
    }
}

impl Screen for ShortNames {
    fn label(&self, name: &str) -> String {
        self.known().short(name).into()
    }

    fn wrap(&self, line: &str) -> String {
        wrap(line, 2)
    }
}

/// Breaks a line between words to fit the terminal, and indents its further rows.
pub(super) fn wrap(line: &str, indent: usize) -> String {
    let Some(width) = terminal::columns() else { return line.into() };

    let indent = " ".repeat(indent);
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation).break_words(false);
    textwrap::fill(line, options.subsequent_indent(&indent))
}
