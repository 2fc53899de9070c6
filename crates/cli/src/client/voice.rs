//! The messages of `roundelay lock`.

use crate::{
    args::Format,
    log,
    output::{Report, describe, to_json},
};
use std::io::{self, Write as _};

/// Prints messages of this program. They go to stderr, because stdout belongs to CMD.
#[derive(Clone, Copy)]
pub(super) struct Voice {
    pub(super) format: Format,
    /// Whether a user watches the output.
    pub(super) is_watched: bool,
}

impl Voice {
    /// Reports an event for programs. Users see the effects in the output of CMD.
    pub(super) fn report(self, report: &Report) {
        if self.format == Format::Json {
            // A closed stderr is ignored.
            let _ = writeln!(io::stderr(), "{}", to_json(report));
        }
    }

    /// Reports an event for users, too.
    pub(super) fn tell(self, report: &Report) {
        match self.format {
            Format::Json => self.report(report),
            Format::Human => drop(writeln!(io::stderr(), "{}", log::note(&describe(report)))),
        }
    }

    pub(super) fn complain(self, text: &str) {
        let _ = writeln!(io::stderr(), "{}", self.error(text));
    }

    /// Formats an error message.
    pub(super) fn error(self, text: &str) -> String {
        match self.format {
            Format::Json => to_json(&Report::Error { message: text.into() }),
            Format::Human => log::error(text),
        }
    }
}
