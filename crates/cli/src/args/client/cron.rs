//! The command that runs a crontab.

use super::AgentTarget;
use clap::Args;
use roundelay_program::args::{path, time};
use std::{path::PathBuf, time::Duration};

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay cron --check crontab         list its jobs and their next times
  roundelay cron crontab                 run this on every machine
  roundelay cron crontab --keep-output   let `jobs NAME` show why a run failed

FILE is a crontab without a user column. Each of its lines is a job, which one machine runs at each scheduled time. No line \
overlaps itself. `roundelay jobs` lists and pauses the jobs.

After a failed run, another machine waits for 10 s and tries again, and a third one after another 20 s. Each machine tries a \
scheduled time only once.

A comment directly above a line gives it a name, and options of `roundelay lock`:
  # @roundelay --job backup --time-limit 2h
  0 2 * * * ./backup.sh
The options are --job, --lock, --timezone, --attempts, --retry-delay, --keep-output, --max-delay, --time-limit, --timeout, \
--grace, --ttl, --note and --close.

The command reads FILE again when it has changed, and at SIGHUP. Running jobs go on. If the new file has an error, the old one \
stays in force.

After SIGTERM or SIGINT, no run starts. Jobs that still run after --drain, or at a second signal, get SIGTERM, and SIGKILL \
5 s later.

Exit codes: 0 stopped by a signal, or the file is valid; 2 invalid usage, or an invalid file.")]
pub(crate) struct Cron {
    /// Crontab to run; use the same one on every machine
    #[arg(value_name = "FILE", value_parser = path())]
    pub(crate) file: PathBuf,

    /// Print each job with its next three times, or all errors, and exit; this needs no agent
    #[arg(long)]
    pub(crate) check: bool,

    /// Store the last 4 KiB of a failed run's output in the group, where `roundelay jobs NAME` shows it.
    ///
    /// Every machine can then read any secrets in it.
    #[arg(long)]
    pub(crate) keep_output: bool,

    /// After SIGTERM, give running jobs this long to finish
    #[arg(long, value_name = "TIME", default_value = "20s", value_parser = time)]
    pub(crate) drain: Duration,

    #[command(flatten)]
    pub(crate) target: AgentTarget,
}
