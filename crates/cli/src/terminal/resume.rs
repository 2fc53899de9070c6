//! Takes the terminal back after a suspension, because the shell leaves it in its own mode.

use rustix::{
    process,
    termios::{self, InputModes, LocalModes, OptionalActions, SpecialCodeIndex},
};
use signal_hook::{consts::SIGCONT, iterator::Signals};
use std::{io, thread, time::Duration};

/// A shell may send no signal when it moves a running job to the foreground.
const FOREGROUND_POLL: Duration = Duration::from_millis(100);

/// Calls `resume` on a separate thread whenever the program continues in the foreground.
pub(crate) fn on_resume(mut resume: impl FnMut() + Send + 'static) -> io::Result<()> {
    let mut signals = Signals::new([SIGCONT])?;

    thread::Builder::new().name("resume".into()).spawn(move || {
        for _ in signals.forever() {
            while is_in_background() {
                thread::sleep(FOREGROUND_POLL);
            }
            resume();
        }
    })?;
    Ok(())
}

/// Makes the terminal pass on each key without echo. Returns whether it was in another mode.
pub(crate) fn read_single_keys() -> io::Result<bool> {
    let mut mode = termios::tcgetattr(io::stdin())?;
    let by_line = LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG | LocalModes::IEXTEN;
    if !mode.local_modes.intersects(by_line) {
        return Ok(false);
    }

    mode.local_modes -= by_line;
    mode.input_modes -= InputModes::ICRNL | InputModes::IXON;
    mode.special_codes[SpecialCodeIndex::VMIN] = 1;
    mode.special_codes[SpecialCodeIndex::VTIME] = 0;
    termios::tcsetattr(io::stdin(), OptionalActions::Now, &mode)?;
    Ok(true)
}

/// A change of the mode would suspend a program in the background again.
pub(crate) fn is_in_background() -> bool {
    termios::tcgetpgrp(io::stdin()).is_ok_and(|foreground| foreground != process::getpgrp())
}
