//! A line that stays directly above the prompt, while other output scrolls past it.

use roundelay_program::output::Output;
use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Marks a text for the printer as the status. All other output has this character escaped.
const MARK: char = '\r';
const ERASE_LINE_ABOVE: &str = "\x1b[A\r\x1b[K";
/// The editor ends each output with a line feed. This one leaves the cursor where it is.
const STAY: &str = "\x1b[A\n";

/// The printer of a line editor shares this with the thread that reads.
#[derive(Clone, Default)]
pub(crate) struct StatusLine(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    text: String,
    is_above_prompt: bool,
    /// Whether the editor shows a prompt.
    is_editing: bool,
}

impl StatusLine {
    /// Replaces the status with an escaped text that fits into one row. An empty text removes it.
    pub(crate) async fn set(output: &Output, text: &str) {
        output.bytes(format!("{MARK}{text}").into()).await;
    }

    /// Lets the user edit a line, which is above the prompt afterwards.
    pub(crate) fn while_editing<T>(&self, edit: impl FnOnce() -> T) -> T {
        self.state().is_editing = true;
        let edited = edit();

        let mut state = self.state();
        state.is_editing = false;
        state.is_above_prompt = false;
        edited
    }

    pub(super) fn is_editing(&self) -> bool {
        self.state().is_editing
    }

    /// Returns what the editor has to print after another program has written to the terminal.
    pub(super) fn render_again(&self) -> String {
        self.state().is_above_prompt = false;
        self.render("").unwrap_or_default()
    }

    /// Returns what the editor has to print for this output, if anything.
    pub(super) fn render(&self, mut output: &str) -> Option<String> {
        let mut state = self.state();
        if let Some(text) = output.strip_prefix(MARK) {
            let before = mem::replace(&mut state.text, text.into());
            if text == if state.is_above_prompt { before.as_str() } else { "" } {
                return None;
            }
            output = "";
        }

        let erase = if state.is_above_prompt { ERASE_LINE_ABOVE } else { "" };
        state.is_above_prompt = !state.text.is_empty();
        Some(match (output, state.text.as_str()) {
            ("", "") => format!("{erase}{STAY}"),
            (_, "") => format!("{erase}{output}"),
            (_, status) => format!("{erase}{output}\x1b[7m{status}\x1b[0m\n"),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
