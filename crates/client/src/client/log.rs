//! Passes warnings and outages to `tracing`, or to the log of a binding.

use crate::{LOG_TARGET, link::Notice};
use std::{fmt::Display, sync::Arc};

/// Takes the lines of one call. It must not block.
pub type Log = Arc<dyn Fn(Line) + Send + Sync>;

tokio::task_local! {
    /// The log of a binding.
    pub static LOG: Log;
}

/// A line for the log.
#[derive(Debug)]
pub enum Line {
    /// The call has a problem that the user should know.
    Warning(String),
    /// The call has begun to wait for its agent.
    Outage(String),
    /// The agent is back.
    Return(String),
}

pub(super) fn warn(text: impl Display) {
    if LOG.try_with(|log| log(Line::Warning(text.to_string()))).is_err() {
        tracing::warn!(target: LOG_TARGET, "{text}");
    }
}

/// Returns the function that reports the outages of a link, which may move to another task.
pub(super) fn outages() -> impl Fn(Notice<'_>) + Send + Sync + 'static {
    let log = LOG.try_get().ok();

    move |Notice { text, cause }| match &log {
        Some(log) if cause.is_some() => log(Line::Outage(text.into())),
        Some(log) => log(Line::Return(text.into())),
        None => tracing::info!(target: LOG_TARGET, "{text}"),
    }
}
