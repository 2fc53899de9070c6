//! The parts of its machine that a process depends on: network, clocks, randomness, threads, disk and limits.
//!
//! The library, the client and the agent get these only from here, and the linter checks that. So a simulation can
//! take the place of the machine, and runs the code that users run. Files and Unix sockets stay real.
//!
//! A simulation needs the feature `simulated`, which only tests turn on. Even then, a thread uses the real machine
//! until it enters a simulated process.
//!
//! The crates of Roundelay share this module. It is not part of the library's API.

#![allow(clippy::disallowed_methods, reason = "this module is the way to the machine")]

/// Returns from the calling function with this result if the process is simulated.
macro_rules! return_if_simulated {
    ($process:pat => $result:expr) => {
        #[cfg(feature = "simulated")]
        if let Some($process) = $crate::host::simulated::current() {
            return $result;
        }
    };
}

pub mod clock;
pub mod disk;
pub mod limits;
pub mod net;
#[cfg(unix)]
pub mod process;
pub mod random;
#[cfg(feature = "simulated")]
pub mod simulated;
pub mod thread;
pub(crate) mod timer;
pub(crate) mod worker;

/// Returns the rule that a simulation leaves out, to prove that its checks can fail. A real process follows all rules.
pub(crate) fn mutation() -> Option<roundelay_core::mutation::RestartMutation> {
    return_if_simulated!(process => process.mutation());
    None
}
