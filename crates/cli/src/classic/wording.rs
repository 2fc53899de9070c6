//! The words of the classic programs: "peer" for every participant, short names, and short numbers for views.

use crate::{
    names::{Names, is_monochrome},
    terminal,
};
use roundelay::{View, core::view::EPOCH_VIEWS};
use roundelay_program::{
    node::{Monitor, member_names},
    output::{Reword, escape},
};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use textwrap::{Options, WordSplitter};

/// The library and the agent have these words for a peer.
const SYNONYMS: [(&str, &str); 4] =
    [("node", "peer"), ("nodes", "peers"), ("member", "peer"), ("members", "peers")];
/// A line about a larger view only counts its peers.
const LISTED_MAX: usize = 6;

/// Rewords the sentences of a program. Only a terminal gets short names, colors and wrapped lines.
#[derive(Debug, Default)]
pub(crate) struct Wording {
    names: Mutex<Names>,
    file: OnceLock<String>,
    is_terminal: bool,
}

impl Wording {
    pub(super) fn new(is_terminal: bool) -> Self {
        Self { is_terminal, ..Self::default() }
    }

    /// Keeps the name of the list of peers as it is, even if that is `nodes`.
    pub(super) fn keep_file(&self, file: &str) {
        self.file.get_or_init(|| file.into());
    }

    pub(crate) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A name as the user reads it.
    pub(crate) fn short(&self, name: &str) -> String {
        if self.is_terminal { self.names().short(name).into() } else { name.into() }
    }

    /// The short name of a sender, escaped and in its color.
    pub(super) fn colored(&self, name: &str) -> String {
        let mut names = self.names();
        names.learn([name]);

        let color =
            if is_monochrome() { String::new() } else { format!(";38;5;{}", names.color(name)) };
        format!("\x1b[1{color}m{}\x1b[0m", escape(names.short(name)))
    }

    fn reword_line(&self, line: &str) -> String {
        let names = self.names();
        let replace = |word: &str| {
            let bare = word.trim_end_matches([' ', ',', ';', ':', '.', '…', '`']);
            let is_name = names.contains(bare) || self.file.get().is_some_and(|file| file == bare);
            match SYNONYMS.iter().find(|(other, _)| *other == bare && !is_name) {
                Some((other, own)) => word.replacen(other, own, 1),
                None if self.is_terminal => word.replacen(bare, names.short(bare), 1),
                None => word.to_owned(),
            }
        };

        let line: String = line.split_inclusive([' ', ',']).map(replace).collect();
        if self.is_terminal { wrap(&line, 2) } else { line }
    }
}

impl Reword for Wording {
    fn reword(&self, text: &str) -> String {
        text.lines().map(|line| self.reword_line(line)).collect::<Vec<_>>().join("\n")
    }
}

/// Breaks a line between words to fit the terminal, and indents its further rows.
pub(super) fn wrap(line: &str, indent: usize) -> String {
    let Some(width) = terminal::columns() else { return line.into() };

    let indent = " ".repeat(indent);
    let options = Options::new(width).word_splitter(WordSplitter::NoHyphenation).break_words(false);
    textwrap::fill(line, options.subsequent_indent(&indent))
}

/// Names a view. Its number jumps to the next epoch with `start without` and `force`, so people read 1, 2, … B1, B2, … C1.
pub(crate) fn view_name(number: u64) -> String {
    match ('A'..='Z').nth((number / EPOCH_VIEWS) as usize) {
        Some('A') | None => format!("view {number}"),
        Some(letter) => format!("view {letter}{}", number % EPOCH_VIEWS + 1),
    }
}

/// Names a view and its peers.
pub(crate) fn describe_view(view: &View) -> String {
    let name = view_name(view.number);
    match view.len() {
        ..=LISTED_MAX => format!("{name}: {}", member_names(view).join(" ")),
        count => format!("{name}: {count} peers"),
    }
}

/// Says who has come or gone since the last view. Returns `None` for the first one.
pub(crate) fn describe_change(monitor: &Monitor, view: &View) -> Option<String> {
    let mut parts = monitor.book.changes(monitor.view.as_ref()?, view, "is no longer in the group");
    parts.push(describe_view(view));
    Some(parts.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_commands_are_not_reworded() {
        let wording = Wording::default();
        wording.names().learn(["member"]);
        wording.keep_file("nodes");

        let kept = "member, nodes, node1, /nodes, nodes.txt";
        assert_eq!(wording.reword(&format!("this node: {kept}")), format!("this peer: {kept}"));
    }

    #[test]
    fn views_of_later_epochs_have_letters() {
        let names = [2, EPOCH_VIEWS, EPOCH_VIEWS + 1, 2 * EPOCH_VIEWS].map(view_name);
        assert_eq!(names, ["view 2", "view B1", "view B2", "view C1"]);
    }
}
