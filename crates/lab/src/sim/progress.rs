//! The progress of long simulations: a bar on a terminal, or a line from time to time. It goes to
//! stderr, since the results go to stdout.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::{
    cell::Cell,
    io::{self, IsTerminal, Write},
    time::{Duration, Instant},
};

/// The progress display of a run.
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
        let target =
            if terminal { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(None, target);
        bar.set_style(ProgressStyle::with_template(template).expect("a template that was tried"));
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

    /// Removes the bar.
    pub(super) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}
