//! Checks a connection before a lock depends on it.

use crate::{api::v1, boot, connection::Misconfigured, explanation::Explanation, link::Link};
use std::time::Duration;

/// Reads the status of the agent. It has to be on this machine, because deadlines refer to its clock.
pub(super) async fn greet(link: &mut Link) -> anyhow::Result<v1::StatusResponse> {
    const NEED: &str =
        "`roundelay lock` needs an agent on the machine where the command runs; start one here";
    anyhow::ensure!(link.agent.is_here, Misconfigured::new(format!("{NEED}, and omit --agent")));

    let asked = boot::now();
    let status = link.local_status().await?;
    if !shares_boot_clock(&status, asked) {
        let need =
            Explanation::either(NEED, "a lock needs an agent on this machine; start one here");
        anyhow::bail!(Misconfigured(need.map(|need| {
            format!("the agent runs on another machine or has its own clock (a tunnel or a virtual machine?), but {need}")
        })));
    }
    Ok(status)
}

/// Whether the deadlines of an agent refer to the boot clock of this machine.
fn shares_boot_clock(status: &v1::StatusResponse, asked: Duration) -> bool {
    let read = Duration::from_nanos(status.clock_ns);
    (asked..=boot::now()).contains(&read)
}
