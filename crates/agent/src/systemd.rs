//! Notifies the service manager (`sd_notify(3)`), if one has started the agent.

use roundelay_program::log::TARGET;
use sd_notify::NotifyState;
use std::{env, ffi::OsStr, future::pending, io, os::unix::net::UnixDatagram, time::Duration};
use tokio::time::interval;

/// The agent may end or ask again this much later than it has said.
const STOP_MARGIN: Duration = Duration::from_secs(10);

pub(crate) fn notify(states: &[NotifyState<'_>]) {
    let Some(manager) = env::var_os("NOTIFY_SOCKET") else { return };
    let lines: Vec<String> = states.iter().map(|state| format!("{state}\n")).collect();
    if let Err(error) = send(&manager, &lines.concat()) {
        tracing::debug!(target: TARGET, %error, "cannot notify the service manager");
    }
}

/// Sets the text that `systemctl status` shows.
pub(crate) fn set_status(text: &str) {
    notify(&[NotifyState::Status(text)]);
}

/// Asks the service manager not to kill the agent during this time.
pub(crate) fn extend_stop_timeout(wait: Duration) {
    // `NotifyState::ExtendTimeoutUsec` has only 32 bits, which are 71 minutes.
    let extension = format!("EXTEND_TIMEOUT_USEC={}", (wait + STOP_MARGIN).as_micros());
    notify(&[NotifyState::Custom(&extension)]);
}

/// Sends the watchdog signal while the agent is alive. Without it, the service manager restarts the
/// agent.
pub(crate) async fn watchdog(is_alive: impl AsyncFn() -> Result<(), &'static str>) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return pending().await };
    // sd_watchdog_enabled(3) recommends half of the limit.
    let mut ticks = interval((limit / 2).max(Duration::from_millis(1)));
    loop {
        ticks.tick().await;
        match is_alive().await {
            Ok(()) => notify(&[NotifyState::Watchdog]),
            Err(why) => {
                tracing::warn!(target: TARGET, "no watchdog signal for the service manager: {why}");
            }
        }
    }
}

/// The `sd_notify` crate cannot send to a socket in the abstract namespace, which `@` stands for.
fn send(manager: &OsStr, text: &str) -> io::Result<()> {
    let address = crate::os::socket_address(manager)?;
    UnixDatagram::unbound()?.send_to_addr(text.as_bytes(), &address).map(drop)
}
