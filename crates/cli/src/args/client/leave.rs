//! The arguments of `roundelay leave`.

use super::Call;
use clap::Args;
use roundelay_program::args::time;
use std::time::Duration;

#[derive(Args)]
#[command(after_help = "\
Examples:
  roundelay leave                          stop the commands that hold locks
  roundelay leave --drain 6h               wait for them instead
  roundelay leave --drain 1h --keep-vote   wait, and stop only for a while
  roundelay leave --cancel                 end the drain, and stay

The group continues without the agent. To rejoin, start the agent again. For a restart or an upgrade, send the agent \
SIGTERM instead: that spares the commands, which go on if the agent is back within a few seconds.

An agent that drains grants no new locks, and exits when its last command has ended. It goes on \
draining if you interrupt this command. Call it again to change the time limit.

With --keep-vote, a machine in a group of three remains the witness. If it does not return, run `roundelay forget`.")]
pub(crate) struct Leave {
    /// Wait up to this time for the commands that hold locks through the agent, then stop them
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub(crate) drain: Option<Duration>,

    /// After the drain, stop as after SIGTERM, so that the group expects the agent back
    #[arg(long, requires = "drain", conflicts_with = "cancel")]
    pub(crate) keep_vote: bool,

    /// End a drain, so that the agent stays and grants locks again
    #[arg(long, conflicts_with = "drain")]
    pub(crate) cancel: bool,

    #[command(flatten)]
    pub(crate) call: Call,
}
