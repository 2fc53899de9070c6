//! Keeps saying, in one line, for whom a program waits.

use super::{Console, Exercise};
use crate::{
    screen::line::fit,
    terminal::{self, StatusLine},
};
use roundelay::{NodeId, core::stack::Status};
use roundelay_program::{
    node::{Monitor, Timer},
    output::{escape, join_with_and},
};
use std::{sync::Arc, time::Duration};
use unicode_width::UnicodeWidthStr as _;

/// Peers get this time to connect.
const FIRST_CHECK: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_millis(500);
/// Without a terminal, the line is repeated after this many intervals.
const REPEAT_INTERVALS: u32 = 60;
const DEFAULT_WIDTH: usize = 80;

/// The line "waiting for PEERS REST".
pub(crate) struct Wait {
    peers: Vec<String>,
    rest: String,
}

impl Wait {
    /// A wait for these peers, if there are any.
    pub(crate) fn for_peers(peers: Vec<String>, rest: &str) -> Option<Self> {
        (!peers.is_empty()).then(|| Self { peers, rest: rest.into() })
    }

    pub(crate) fn for_ids(ids: &[NodeId], monitor: &Monitor, rest: &str) -> Option<Self> {
        Self::for_peers(ids.iter().map(|id| monitor.name(*id)).collect(), rest)
    }

    /// A wait that no single peer can end.
    pub(crate) fn for_event(event: impl Into<String>) -> Self {
        Self { peers: Vec::new(), rest: event.into() }
    }

    /// The wait of a group that lacks peers. `start_without` is that command, if this peer may use it.
    pub(crate) fn of_group(
        status: &Status,
        monitor: &Monitor,
        start_without: Option<&str>,
    ) -> Option<Self> {
        if monitor.is_outside {
            return Some(Self::for_event("a majority of the group to admit this peer"));
        }
        if monitor.view.is_some() {
            let change = status.change.as_ref().filter(|change| !change.quorum)?;
            return Self::for_ids(&change.unheard, monitor, "; the others are no majority");
        }

        let absent = &status.founding.as_ref()?.absent;
        let listed = monitor.book.lines(|_| None).len() + 1;
        let rest = match start_without {
            Some(command) if 2 * absent.len() < listed => format!("; or type {command} NAMES"),
            _ => String::new(),
        };
        Self::for_ids(absent, monitor, &rest)
    }

    /// Names as many peers as fit, and counts the others.
    fn line(&self, width: usize) -> String {
        let with_names = |count: usize| {
            let more = self.peers.len() - count;
            let more = (more > 0).then(|| format!("{more} more"));
            let names = join_with_and(self.peers[..count].iter().chain(&more));
            escape(&format!("waiting for {names}{}", self.rest))
        };

        let most = self.peers.len().min(width);
        let fitting = (1..=most).rev().map(with_names).find(|line| line.width() <= width);
        fitting.unwrap_or_else(|| with_names(most.min(1)))
    }
}

/// Shows the wait of a program, and the peers that do another exercise.
pub(crate) struct Waiting {
    /// Expires when the program should call [`Self::show`].
    pub(crate) due: Timer,
    exercise: Arc<Exercise>,
    line: String,
    /// The number of intervals for which the line has not changed.
    age: u32,
}

impl Waiting {
    pub(super) fn new(exercise: Arc<Exercise>) -> Self {
        Self { due: Timer::after(FIRST_CHECK), exercise, line: String::new(), age: 0 }
    }

    pub(crate) async fn show(&mut self, wait: Option<Wait>, console: &Console) {
        for text in self.exercise.news() {
            console.output.error(text).await;
        }

        // Some terminals wrap a line that fills their last column.
        let width = terminal::columns().unwrap_or(DEFAULT_WIDTH) - 1;
        let line = wait.map_or_default(|wait| self.with_remarks(wait, console).line(width));
        self.age = if line == self.line { self.age.wrapping_add(1) } else { 0 };
        self.line = line;

        if console.input.has_editor() {
            StatusLine::set(&console.output, fit(&self.line, width).trim_end()).await;
        } else if !self.line.is_empty() && self.age % REPEAT_INTERVALS == 1 {
            console.output.note(&self.line).await;
        }
        self.due = Timer::after(INTERVAL);
    }

    /// Shortens the names, and begins with the peers that have made a mistake.
    fn with_remarks(&self, mut wait: Wait, console: &Console) -> Wait {
        wait.peers.sort_by_cached_key(|name| self.exercise.remark(name).is_none());
        for name in &mut wait.peers {
            let remark = self.exercise.remark(name).map(|it| format!(" ({it})"));
            *name = console.output.label(name) + &remark.unwrap_or_default();
        }
        wait
    }
}

#[test]
fn line_counts_the_peers_that_do_not_fit() {
    let wait = Wait::for_peers((1..=19).map(|n| format!("p{n}")).collect(), "; why").unwrap();
    assert_eq!(wait.line(40), "waiting for p1, p2, p3 and 16 more; why");
    assert!(wait.line(200).ends_with("p18 and p19; why"));
}
