//! The end of a command: its last output, and the exit by a signal.

use roundelay_program::output::Output;
use rustix::process::Signal;
use signal_hook::low_level::emulate_default_handler;
use std::process::{self, ExitCode};

/// Flushes the output. In JSON mode, it first adds the error, for programs that read only stdout.
pub(crate) async fn finish(
    ended: anyhow::Result<ExitCode>,
    output: &Output,
) -> anyhow::Result<ExitCode> {
    if let Err(error) = &ended
        && !output.is_human()
    {
        output.error(format!("{error:#}")).await;
    }
    output.hurry();
    output.flush().await;
    ended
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
