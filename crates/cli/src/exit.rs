//! The end of a command: its last output, and the exit by a signal.

use crate::{failure::error_text, os, report::Answer};
use futures_util::{
    StreamExt as _,
    future::OptionFuture,
    stream::{self, BoxStream, SelectAll, poll_fn},
};
use roundelay_client::fault::{Fault, WorkError as _};
use roundelay_program::output::Output;
use rustix::process::Signal;
use signal_hook::{flag::register_conditional_shutdown, low_level::emulate_default_handler};
use std::{
    io,
    pin::pin,
    process::{self, ExitCode},
    sync::Arc,
    time::Duration,
};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{Instant, sleep_until, timeout},
};

/// The signals that ask a command to end.
pub(crate) const STOP_SIGNALS: [Signal; 4] = [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP];
/// How long a command that was stopped still waits for its reader.
const GRACE: Duration = Duration::from_secs(1);

/// Waits until the output is written. A command that has failed waits only until its `deadline`.
/// In JSON mode, it first adds the error, for programs that read only stdout.
pub(crate) async fn finish(
    ended: anyhow::Result<ExitCode>,
    output: &Output,
    deadline: Option<Instant>,
) -> anyhow::Result<ExitCode> {
    output.hurry();
    if let Err(error) = &ended
        && !output.is_human()
    {
        let message = error_text(error);
        match error.fault() {
            Some(Fault::Conflict(version)) => {
                let version = version.as_ref().map(ToString::to_string);
                output.report(Answer::Conflict { message, version }).await;
            }
            _ => output.error(message).await,
        }
    }

    match wait_for_reader(output, deadline.filter(|_| ended.is_err())).await {
        // Exit code 0 would say that the output is complete.
        Err(signal) if matches!(ended, Ok(ExitCode::SUCCESS)) => by_signal(signal),
        _ => ended,
    }
}

/// Returns whether all output is written, or the signal that has prevented that. The wait has no
/// limit, unless the command is stopped or has a `deadline`.
pub(crate) async fn wait_for_reader(
    output: &Output,
    deadline: Option<Instant>,
) -> Result<bool, Signal> {
    // The command may have caught signals for its work, so that they would have no effect now.
    let mut signals = catch(&STOP_SIGNALS).unwrap_or_else(|_| stream::empty().boxed());
    let mut written = pin!(output.is_written());

    let signal = tokio::select! {
        biased;
        is_written = &mut written => return Ok(is_written),
        Some(signal) = signals.next() => Some(signal),
        () = output.stop().requested() => None,
        Some(()) = OptionFuture::from(deadline.map(sleep_until)) => None,
    };

    output.stop().request();
    timeout(GRACE, written).await.or_else(|_| signal.map_or(Ok(false), Err))
}

/// Receives these signals. From now on, they have no other effect on this process, even if the
/// stream is dropped. Ignored signals stay ignored.
pub(crate) fn catch(wanted: &[Signal]) -> io::Result<BoxStream<'static, Signal>> {
    let mut all = SelectAll::new();
    for one in wanted.iter().copied().filter(|one| !os::processes().is_ignored(*one)) {
        let mut listener = signal(SignalKind::from_raw(one.as_raw()))?;
        all.push(poll_fn(move |cx| listener.poll_recv(cx)).map(move |()| one));
    }
    Ok(all.boxed())
}

/// From now on, a signal ends this process at once, with this code.
pub(crate) fn on_signal(code: u8) {
    for signal in STOP_SIGNALS.into_iter().filter(|it| !os::processes().is_ignored(*it)) {
        // After an error, the signal keeps its effect.
        let _ = register_conditional_shutdown(signal.as_raw(), code.into(), Arc::new(true.into()));
    }
}

/// Terminates this process by a signal. After Ctrl-C, a shell ends its script only if the program
/// that it waits for was terminated in this way.
pub(crate) fn by_signal(signal: Signal) -> ! {
    // The kernel does not terminate the first process of a container by an unhandled signal.
    if process::id() != 1 {
        // Returns only if the signal is unknown.
        let _ = emulate_default_handler(signal.as_raw());
    }
    process::exit(128 + signal.as_raw())
}
