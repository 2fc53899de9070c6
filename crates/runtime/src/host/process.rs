//! The process itself: its machine, its environment, its signals and its end.

use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use std::{convert::Infallible, env, fs, io, os::unix::process::CommandExt as _, process::Command};
use tokio::signal::unix::{SignalKind, signal};

pub fn host_name() -> String {
    return_if_simulated!(process => process.host_name());
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Returns the ids of the machine and of its current boot. Only Linux has them, and most containers lack the first.
pub fn boot_ids() -> Option<(String, String)> {
    return_if_simulated!(process => Some((process.host_name(), process.boot_id())));

    // Such a container gets a new id with each start, while commands outside of it go on.
    if fs::exists("/run/systemd/container").unwrap_or(true) {
        return None;
    }

    let read =
        |path| Some(fs::read_to_string(path).ok()?.trim().to_owned()).filter(|id| id.len() >= 32);
    Some((read("/etc/machine-id")?, read("/proc/sys/kernel/random/boot_id")?))
}

/// Returns the prefix for the names of abstract sockets, which all processes of a machine share.
pub fn namespace() -> String {
    return_if_simulated!(process => process.namespace());
    "roundelay".into()
}

/// Reads a variable that [`exec`] may have set.
pub fn variable(name: &str) -> Option<String> {
    return_if_simulated!(process => process.variable(name));
    env::var(name).ok()
}

/// Catches a signal from now on.
pub fn signals(kind: SignalKind) -> io::Result<BoxStream<'static, ()>> {
    return_if_simulated!(process => Ok(process.signals(kind.as_raw_value())));

    let mut signals = signal(kind)?;
    Ok(stream::poll_fn(move |cx| signals.poll_recv(cx)).boxed())
}

/// Ends this process without running destructors.
#[allow(clippy::unused_async, reason = "a simulated process waits for its end")]
pub async fn exit(code: i32) -> Infallible {
    #[cfg(feature = "simulated")]
    if let Some(process) = super::simulated::current() {
        process.exit(code);
        std::future::pending::<()>().await;
    }
    std::process::exit(code)
}

/// Replaces this process. Returns only on failure.
pub fn exec(command: &mut Command) -> io::Error {
    return_if_simulated!(process => {
        process.exec(command);
        io::ErrorKind::Interrupted.into()
    });
    command.exec()
}
