//! Says what each call needs of the agent. The router serves no call that is missing here, and refuses one whose need
//! cannot be met. The waiting is left to the call, which has its own time limit and must read its request first.

use roundelay_agent_core::readiness::Need;

/// Returns the need of the call with this name.
pub(super) fn of(call: &str) -> Option<Need> {
    Some(match call {
        "Lock" | "Detach" => Need::Grant,
        "Send" | "SendStream" | "Renew" | "Release" | "Break" | "BreakHolder" | "TakeHold"
        | "RenewHolds" | "EndHold" | "FinishJob" | "WithdrawRun" | "ForgetJob" | "PauseJob"
        | "OfferJobs" | "Resize" => Need::Write,
        "Publish" | "PublishStream" | "ChangeValue" => Need::Publish,
        // Only the request shows whether the call needs more.
        "Retain" => Need::RetainConfirmed,
        "Values" | "Listen" | "Subscribe" => Need::Values,
        "Locks" | "Holders" | "Members" | "Deliveries" | "FollowLog" => Need::Group,
        "Jobs" => Need::Jobs,
        "Status" | "Examine" | "Diagnose" | "LastView" | "SentIds" | "Init" | "Force" | "Join"
        | "Forget" | "ForgetDead" | "Leave" | "Drain" | "CancelDrain" | "Unlock" | "Decline"
        | "ReportLeftover" | "ReportProgress" | "ReportStopping" | "Deadline" | "ListLog"
        | "ReadLog" | "Summary" => Need::Nothing,
        _ => return None,
    })
}

/// Returns whether the call with this name waits for messages without end.
pub(super) fn is_reader(call: &str) -> bool {
    matches!(call, "Listen" | "Subscribe" | "Deliveries" | "FollowLog")
}

#[cfg(test)]
mod tests;
