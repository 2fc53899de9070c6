//! The true time of a run, and its log: what the operator does, agents print and clients see.

use std::{
    cell::RefCell, collections::BTreeMap, env, fmt::Display, io, path::Path, time::Duration,
};
use tracing::subscriber::{DefaultGuard, set_default};

#[derive(Default)]
struct Trace {
    now: Duration,
    /// The process that runs now, or None for the operator.
    speaker: Option<String>,
    is_muted: bool,
    /// The directory of the run, which differs each time.
    root: String,
    lines: Vec<String>,
    /// The step of a stop that each process has logged last.
    steps: BTreeMap<String, String>,
}

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::default();
}

/// Begins the trace of this thread. It includes log lines until the result is dropped.
pub(crate) fn begin(root: &Path) -> DefaultGuard {
    TRACE.set(Trace { root: format!("{}/", root.display()), ..Trace::default() });

    let filter = env::var("LOG").unwrap_or_else(|_| "warn".into());
    let filter = format!("{filter},roundelay_agent::lifecycle::stop=debug");
    let lines = tracing_subscriber::fmt().without_time().with_ansi(false).with_target(false);
    set_default(lines.with_env_filter(filter).with_writer(|| LogWriter).finish())
}

pub(crate) fn lines() -> Vec<String> {
    TRACE.with_borrow(|trace| trace.lines.clone())
}

/// Returns the step that a stopping agent has entered since the last call.
pub(crate) fn take_step(process: &str) -> Option<String> {
    TRACE.with_borrow_mut(|trace| trace.steps.remove(process))
}

pub(crate) fn now() -> Duration {
    TRACE.with_borrow(|trace| trace.now)
}

pub(crate) fn advance(time: Duration) {
    TRACE.with_borrow_mut(|trace| trace.now += time);
}

/// Attributes the lines of `work` to a process.
pub(crate) fn speaking(name: &str, work: impl FnOnce()) {
    TRACE.with_borrow_mut(|trace| trace.speaker = Some(name.into()));
    work();
    TRACE.with_borrow_mut(|trace| trace.speaker = None);
}

/// Discards the lines of `work`.
pub(crate) fn muted(work: impl FnOnce()) {
    TRACE.with_borrow_mut(|trace| trace.is_muted = true);
    work();
    TRACE.with_borrow_mut(|trace| trace.is_muted = false);
}

/// Adds a line, and returns it with its time and process.
pub(crate) fn note(text: impl Display) -> String {
    let text = text.to_string();
    TRACE.with_borrow_mut(|trace| {
        let speaker = trace.speaker.as_deref().unwrap_or("--");
        let text = text.trim().replace(&trace.root, "");
        let line = format!("{:7.2} {speaker:11} {text}", trace.now.as_secs_f64());

        if let Some(step) = text.strip_prefix("DEBUG stop: ") {
            trace.steps.insert(speaker.into(), step.into());
        }
        if !trace.is_muted {
            trace.lines.push(line.clone());
        }
        line
    })
}

struct LogWriter;

impl io::Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        note(String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
