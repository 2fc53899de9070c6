//! The messages of `roundelay lock`.

use crate::report::LockReport;
use roundelay_program::{
    args::Format,
    log,
    output::{Printable, Report, to_json},
};
use std::io::{self, Write as _};

/// Prints to stderr, because stdout belongs to the command. A closed stderr is ignored.
#[derive(Clone, Copy)]
pub(super) struct Reporter {
    pub(super) format: Format,
    /// Whether stderr is a terminal.
    pub(super) is_terminal: bool,
}

impl Reporter {
    /// Prints an event only as JSON. People see its effect in the output of the command.
    pub(super) fn report(self, report: &LockReport) {
        if self.format == Format::Json {
            let _ = writeln!(io::stderr(), "{}", to_json(report));
        }
    }

    /// Prints an event in either format.
    pub(super) fn announce(self, report: &LockReport) {
        match self.format {
            Format::Json => self.report(report),
            Format::Human => drop(writeln!(io::stderr(), "{}", log::note(&report.describe()))),
        }
    }

    /// Prints an event only for a person at a terminal.
    pub(super) fn tell(self, report: &LockReport) {
        if self.format == Format::Human && self.is_terminal {
            self.announce(report);
        }
    }

    /// Prints advice only for people. A program could take an error event for a failure.
    pub(super) fn advise(self, text: &str) {
        if self.format == Format::Human {
            let _ = writeln!(io::stderr(), "{}", log::note(text));
        }
    }

    /// Explains a wait. In JSON, this is an error event.
    pub(super) fn waiting(self, text: &str) {
        match self.format {
            Format::Json => self.error(text),
            Format::Human => drop(writeln!(io::stderr(), "{}", log::note(text))),
        }
    }

    pub(super) fn error(self, text: &str) {
        let _ = writeln!(io::stderr(), "{}", self.format_error(text));
    }

    pub(super) fn format_error(self, text: &str) -> String {
        match self.format {
            Format::Json => to_json(&Report::Error { message: text.into() }),
            Format::Human => log::error(text),
        }
    }
}
