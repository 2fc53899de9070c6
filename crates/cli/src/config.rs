//! `roundelay config`: shows the settings of the agent and where each one comes from.

use crate::{
    args::{
        Cli,
        client::Lock,
        tools::{Config, Show},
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

pub(crate) async fn run(Config::Show(Show { config, output }): Config) -> anyhow::Result<ExitCode> {
    let output = Output::start(output.format, None, Shutdown::new());
    let ended = match show(&Cli::command(), config) {
        Ok((report, invalid)) => {
            output.report(report).await;
            invalid.map_or(Ok(ExitCode::SUCCESS), |invalid| Err(invalid.into()))
        }
        Err(error) => Err(error.into()),
    };
    crate::finish(ended, &output).await
}
