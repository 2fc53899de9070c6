//! Creates the line editor, and restores the settings of the terminal at the end.

mod resume;
mod status_line;

pub(crate) use resume::{is_in_background, on_resume, read_single_keys};
pub(crate) use status_line::StatusLine;

use roundelay_program::output::Printer;
use rustix::termios::{self, OptionalActions, Termios};
use rustyline::{Config, DefaultEditor, ExternalPrinter as _};
use std::io::{self, Write};

/// The settings of the terminal at the start of the program. A line editor changes them, and may
/// still be reading when the program exits.
pub(crate) struct Terminal {
    found: Option<Termios>,
}

impl Terminal {
    /// Reads the settings, if there is a terminal.
    pub(crate) fn find() -> Self {
        Self { found: termios::tcgetattr(io::stdin()).ok() }
    }

    /// Whether standard input is a terminal.
    pub(crate) fn exists(&self) -> bool {
        self.found.is_some()
    }

    /// Creates a line editor, with a printer that prints above the edited line. Returns `None` if
    /// the terminal lacks the necessary features.
    #[expect(clippy::unused_self, reason = "only a caller that can restore the settings may edit")]
    pub(crate) fn editor(&self, status: StatusLine) -> Option<(DefaultEditor, Printer)> {
        // Pasted lines are separate commands.
        let config = Config::builder().bracketed_paste(false).build();
        let mut editor = DefaultEditor::with_config(config).ok()?;
        repair_on_resume(&mut editor, status.clone())?;

        let mut printer = editor.create_external_printer().ok()?;
        let print = move |text: String| match status.render(&text) {
            Some(text) => printer.print(text).map_err(io::Error::other),
            None => Ok(()),
        };
        Some((editor, Box::new(print)))
    }

    pub(crate) fn restore(&self) {
        let Some(found) = &self.found else { return };
        let now = termios::tcgetattr(io::stdin());
        if now.is_ok_and(|now| now.local_modes != found.local_modes) {
            // Moves below a line that was being edited. An error means that the terminal was
            // closed.
            let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, found);
            let _ = writeln!(io::stdout());
        }
    }
}

/// Puts the terminal back into the mode of the editor after `fg`, and shows the typed text again.
///
/// The editor tries that itself at Ctrl-Z. But another thread receives its signal, so the editor
/// usually sets its mode before the program has stopped.
fn repair_on_resume(editor: &mut DefaultEditor, status: StatusLine) -> Option<()> {
    let mut printer = editor.create_external_printer().ok()?;

    let repair = move || {
        if status.is_editing() && read_single_keys().unwrap_or(false) {
            // An error means that the editor has ended.
            let _ = printer.print(status.render_again());
        }
    };
    on_resume(repair).ok()
}

/// The width of the terminal at standard output, if it has one.
pub(crate) fn columns() -> Option<usize> {
    let size = termios::tcgetwinsize(io::stdout()).ok()?;
    (size.ws_col > 0).then_some(size.ws_col.into())
}
