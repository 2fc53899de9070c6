//! `roundelay config`: shows the settings of the agent and where each one comes from.

use crate::{
    args::{
        Cli,
        client::Lock,
        config::{Config, ConfigCommand, Show},
    },
    failure::Usage,
    output::Output,
    shutdown::Shutdown,
};
use clap::CommandFactory as _;
use roundelay_agent::config::{self as settings, show};
use std::{env, ffi::OsString, process::ExitCode};

/// The command line, extended by the settings of the environment and the configuration file.
pub(crate) fn command_line() -> Result<Vec<OsString>, Usage> {
    let is_lock = env::args_os().nth(1).is_some_and(|word| word == "lock");
    settings::command_line(&if is_lock { Lock::program() } else { Cli::command() })
}

/// Runs `roundelay config`.
pub(crate) async fn run(args: Config) -> anyhow::Result<ExitCode> {
    let ConfigCommand::Show(Show { config, output }) = args.what;
    let output = Output::start(output.format, None, Shutdown::new());
    let ended = match show(&Cli::command(), config) {
        Ok((report, flaw)) => {
            output.report(report).await;
            flaw.map_or(Ok(ExitCode::SUCCESS), |flaw| Err(flaw.into()))
        }
        Err(error) => Err(error.into()),
    };
    crate::tell(ended, &output).await
}
