//! `roundelay config`: shows the settings of the agent and where each one comes from.

use crate::{
    args::{
        Cli,
        tools::{Config, Show},
    },
    output::Output,
    shutdown::Shutdown,
};
use clap::CommandFactory as _;
use roundelay_agent::config::show;
use std::process::ExitCode;

pub(crate) async fn run(Config::Show(Show { config, output }): Config) -> anyhow::Result<ExitCode> {
    let output = Output::start(output.format, None, Shutdown::new());
    let ended = match show(&Cli::command(), config) {
        Ok((report, invalid)) => {
            output.report(report).await;
            invalid.map_or(Ok(ExitCode::SUCCESS), |invalid| Err(invalid.into()))
        }
        Err(error) => Err(error.into()),
    };
    crate::exit::finish(ended, &output).await
}
