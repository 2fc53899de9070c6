//! Flags that control how a command handles the messages that it receives.

use clap::{ArgGroup, Args, ValueEnum};
use roundelay_client::{state_dir, streams::subscription_name};
use roundelay_program::{
    Usage,
    args::{duration, number, path, state_dir_variable},
};
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    time::Duration,
};

/// The default of `--exec-timeout`.
const EXEC_TIMEOUT: Duration = Duration::from_mins(10);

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
#[command(group(ArgGroup::new("handler").args(["exec", "command"]).multiple(true)))]
pub(crate) struct Handle {
    /// Run this program for each event, without a shell
    #[arg(long, value_name = "PROGRAM", value_parser = path())]
    pub(crate) exec: Option<PathBuf>,

    /// Stop the program if one run takes longer [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = duration, requires = "handler")]
    pub(crate) exec_timeout: Option<Duration>,

    /// Repeat a failed run only up to N times, and then skip the message, unless --on-failure says otherwise.
    ///
    /// Without these two flags, a failed run is repeated until it succeeds, and a reader with --once or --count exits
    /// with code 1 instead.
    #[arg(long, value_name = "N", value_parser = number(0..=u32::MAX), requires = "handler")]
    pub(crate) retries: Option<u32>,

    /// What to do after the last of the --retries, or else after the first failed run
    #[arg(long, value_name = "ACTION", value_enum, requires = "handler")]
    pub(crate) on_failure: Option<OnFailure>,

    /// Pass this argument to the program; can be repeated
    #[arg(long = "arg", value_name = "ARGUMENT", allow_hyphen_values = true, requires = "exec")]
    pub(crate) arguments: Vec<OsString>,

    /// Program to run for each event, with its arguments
    #[arg(value_name = "COMMAND", last = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnFailure {
    /// Continue with the next message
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

    /// Returns the state directory of a reader that can do without one.
    pub(crate) fn any_state_dir(&self) -> Option<PathBuf> {
        self.state_dir.clone().or_else(|| state_dir_variable().ok()?).or_else(state_dir::default)
    }
}

impl Handle {
    /// The program and its arguments, in either spelling.
    pub(crate) fn program(&self) -> Option<(&Path, &[OsString])> {
        match &self.exec {
            Some(program) => Some((program, &self.arguments)),
            None => self.command.split_first().map(|(first, rest)| (Path::new(first), rest)),
        }
    }

    /// The longest time for one run.
    pub(crate) fn time_limit(&self) -> Duration {
        self.exec_timeout.unwrap_or(EXEC_TIMEOUT)
    }

    /// Whether a flag is set that makes sense only with a program.
    pub(crate) fn has_options(&self) -> bool {
        self.retries.is_some() || self.on_failure.is_some() || self.exec_timeout.is_some()
    }
}
