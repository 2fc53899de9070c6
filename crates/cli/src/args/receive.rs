//! Flags that control how a command handles the messages that it receives.

use clap::{Args, ValueEnum};
use roundelay_client::streams::subscription_name;
use roundelay_program::{
    Usage,
    args::{duration, number, path, state_dir_variable},
};
use std::{ffi::OsString, path::PathBuf, time::Duration};

/// Flags of `roundelay subscribe` and `roundelay deliveries`.
#[derive(Default, Args)]
pub(crate) struct Receive {
    /// Continue where the subscription of this name stopped, also after a restart of the machine
    #[arg(long = "as", value_name = "NAME", value_parser = subscription_name)]
    pub(crate) name: Option<String>,

    #[arg(long, value_name = "DIR", value_parser = path())]
    #[arg(
        help = "Directory in which --as keeps its progress [default: ~/.local/state/roundelay] \
                  [env: ROUNDELAY_STATE_DIR]"
    )]
    pub(crate) state_dir: Option<PathBuf>,

    /// Exit after N messages
    #[arg(long, value_name = "N", value_parser = number(1..=u64::MAX))]
    pub(crate) count: Option<u64>,

    /// Write only the bytes of each message, with nothing between them
    #[arg(long, conflicts_with_all = ["save", "exec", "format"])]
    pub(crate) raw: bool,

    /// Write each message to a new file in this directory, and print its path
    #[arg(long, value_name = "DIR", conflicts_with = "exec", value_parser = path())]
    pub(crate) save: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) handle: Handle,
}

/// The program that handles each message or change.
#[derive(Default, Args)]
pub(crate) struct Handle {
    /// Run this program for each event, without a shell
    #[arg(long, value_name = "PROGRAM", value_parser = path())]
    pub(crate) exec: Option<PathBuf>,

    /// Stop the program if one run takes longer
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "10m", requires = "exec")]
    pub(crate) exec_timeout: Duration,

    /// Repeat a failed run up to N times, after 1s, 2s, 4s and so on
    #[arg(long, value_name = "N", default_value_t = 0, requires = "exec")]
    #[arg(value_parser = number(0..=u32::MAX))]
    pub(crate) retries: u32,

    /// What to do when the last run for a message has failed
    #[arg(long, value_name = "ACTION", value_enum, default_value_t, requires = "exec")]
    pub(crate) on_failure: OnFailure,

    /// Pass this argument to the program; can be repeated
    #[arg(long = "arg", value_name = "ARGUMENT", allow_hyphen_values = true, requires = "exec")]
    pub(crate) arguments: Vec<OsString>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnFailure {
    /// Continue with the next message
    #[default]
    Skip,
    /// Exit with code 1; with --as, the next start begins with this message
    Stop,
}

impl Receive {
    /// Returns the directory that the user has chosen for `--as`. Without a name, a wrong variable stops nothing.
    pub(crate) fn state_dir(&self) -> Result<Option<PathBuf>, Usage> {
        if self.name.is_some() && self.state_dir.is_none() {
            return state_dir_variable();
        }
        Ok(self.state_dir.clone())
    }
}
