//! The progress of long simulations: a bar on a terminal, or a line from time to time. It goes to
//! stderr, since the results go to stdout.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::{
    cell::Cell,
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

/// The progress display of a run. Dropping it removes the bar.
pub(super) struct Meter {
    pub(super) bar: ProgressBar,
    /// The interval between lines without a terminal.
    every: Duration,
    /// The time of the next line.
    line_at: Cell<Option<Instant>>,
}

impl Meter {
    /// Creates a display with this template of `indicatif`.
    pub(super) fn new(template: &str, every: Duration) -> Self {
        let terminal = io::stderr().is_terminal();
        // indicatif hides the bar if stderr is not a terminal.
        let bar = ProgressBar::no_length().with_finish(ProgressFinish::AndClear);
        bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        let line_at = Cell::new((!terminal).then(|| Instant::now() + every));
        Self { bar, every, line_at }
    }

    /// Writes a line if one is due.
    pub(super) fn line(&self, line: impl FnOnce() -> String) {
        let now = Instant::now();
        if self.line_at.get().is_some_and(|at| at <= now) {
            self.line_at.set(Some(now + self.every));
            // A closed stderr is ignored.
            let _ = writeln!(io::stderr(), "{}", line());
        }
    }
}
