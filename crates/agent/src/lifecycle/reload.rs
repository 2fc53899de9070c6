//! Reloads the settings on `SIGHUP`. The agent applies those that can change while it runs, and
//! lists the others.

use crate::systemd;
use futures_util::{StreamExt as _, stream::BoxStream};
use roundelay::host::process::signals;
use roundelay_program::{Usage, log::Level};
use sd_notify::NotifyState;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IsTerminal as _},
};
use tokio::signal::unix::SignalKind;

const LOG: &str = "log";

/// Reads the settings that do not come from the command line, by the names of their flags.
pub type ReadSettings = fn() -> Result<BTreeMap<String, String>, Usage>;

/// The settings that the agent runs with.
pub(super) struct Reload {
    /// None at a terminal, where SIGHUP means that the terminal was closed and ends the agent.
    signals: Option<BoxStream<'static, ()>>,
    read_settings: ReadSettings,
    settings: BTreeMap<String, String>,
    level: Level,
}

impl Reload {
    pub(super) fn new(read_settings: ReadSettings, level: Level) -> anyhow::Result<Self> {
        let signals =
            if io::stdin().is_terminal() { None } else { Some(signals(SignalKind::hangup())?) };
        Ok(Self { signals, read_settings, settings: read_settings()?, level })
    }

    /// Waits for the request to reload. Returns None at once if there can be none.
    pub(super) async fn requested(&mut self) -> Option<()> {
        self.signals.as_mut()?.next().await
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
        let now = (self.read_settings)().map_err(failed)?;

        let mut results = Vec::new();
        if self.settings.get(LOG) != now.get(LOG) {
            let level = now.get(LOG).map(String::as_str);
            self.level.set(level).map_err(failed)?;
            self.settings.remove(LOG);
            self.settings.extend(level.map(|level| (LOG.into(), level.into())));
            results.push(format!("log level is now {}", level.unwrap_or("the default")));
        }

        // The other settings keep their old values, so the next reload lists them again.
        let names: BTreeSet<&String> = self.settings.keys().chain(now.keys()).collect();
        let changed = names.into_iter().filter(|name| self.settings.get(*name) != now.get(*name));
        let changed: Vec<&str> = changed.map(String::as_str).collect();
        if !changed.is_empty() {
            results.push(format!("restart the agent to apply {}", changed.join(", ")));
        }

        if results.is_empty() {
            results.push("no changes".into());
        }
        Ok(format!("settings reloaded: {}", results.join("; ")))
    }
}
