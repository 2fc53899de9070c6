//! Checks a connection before a lock depends on it.

use crate::{
    api::v1,
    boot,
    explanation::Explanation,
    fault::{CallError, CallResult},
    link::Link,
};
use std::time::Duration;

/// Reads the status of the agent. It has to be on this machine, because deadlines refer to its clock.
pub(super) async fn greet(link: &mut Link) -> CallResult<v1::StatusResponse> {
    const NEED: &str =
        "`roundelay lock` needs an agent on the machine where the command runs; start one here";
    if !link.agent.is_here {
        return Err(CallError::misconfigured(format!("{NEED}, and omit --agent")));
    }

    let asked = boot::now();
    let status = link.local_status().await?;
    if !shares_boot_clock(&status, asked) {
        let need =
            Explanation::either(NEED, "a lock needs an agent on this machine; start one here");
        return Err(CallError::misconfigured(need.map(|need| {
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
