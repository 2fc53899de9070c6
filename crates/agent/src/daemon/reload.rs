//! Reloads the settings on `SIGHUP`. The agent applies those that can change while it runs, and
//! lists the others.

use super::systemd;
use crate::{config::Settings, log::Level};
use clap::Command;
use futures_util::future::OptionFuture;
use sd_notify::NotifyState;
use std::{
    env,
    ffi::OsString,
    io::{self, IsTerminal as _},
};
use tokio::signal::unix::{Signal, SignalKind, signal};

const LOG: &str = "log";

/// The settings that the agent runs with.
#[derive(Debug)]
pub(super) struct Reload {
    /// None at a terminal, where SIGHUP means that the terminal was closed and ends the agent.
    signals: Option<Signal>,
    /// The definition of the command line.
    command: Command,
    line: Vec<OsString>,
    settings: Settings,
    level: Level,
}

impl Reload {
    pub(super) fn new(command: Command, level: Level) -> anyhow::Result<Self> {
        let hangup = || signal(SignalKind::hangup());
        let signals = (!io::stdin().is_terminal()).then(hangup).transpose()?;
        let line: Vec<OsString> = env::args_os().collect();
        let settings = Settings::find(&command, &line)?;
        Ok(Self { signals, command, line, settings, level })
    }

    /// Waits for the request to reload.
    pub(super) async fn requested(&mut self) {
        if OptionFuture::from(self.signals.as_mut().map(Signal::recv)).await.flatten().is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// Reloads the settings and returns the result as text.
    pub(super) fn run(&mut self) -> Result<String, String> {
        if let Ok(now) = NotifyState::monotonic_usec_now() {
            systemd::notify(&[NotifyState::Reloading, now]);
        }
        let done = self.apply();
        systemd::notify(&[NotifyState::Ready]);
        done
    }

    fn apply(&mut self) -> Result<String, String> {
        let failed = |error| {
            format!("cannot reload the settings: {error}; the agent keeps its current ones")
        };
        let now = Settings::find(&self.command, &self.line).map_err(failed)?;
        let (log, rest): (Vec<_>, Vec<_>) =
            self.settings.changes(&now).into_iter().partition(|(name, _)| name == LOG);
        let mut results = Vec::new();
        if let Some((_, level)) = log.into_iter().next() {
            self.level.set(level.as_deref()).map_err(failed)?;
            results.push(format!("log level is now {}", level.as_deref().unwrap_or("the default")));
        }
        // The other settings keep their old values, so the next reload lists them again.
        self.settings.copy_from(LOG, &now);
        if !rest.is_empty() {
            let names: Vec<String> = rest.into_iter().map(|(name, _)| name).collect();
            results.push(format!("restart the agent to apply {}", names.join(", ")));
        }
        if results.is_empty() {
            results.push("no changes".into());
        }
        Ok(format!("settings reloaded: {}", results.join("; ")))
    }
}
