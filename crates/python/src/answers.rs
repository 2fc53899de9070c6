//! Turns answers into tuples, from which Python builds its public classes. Times are in milliseconds since 1970.
//!
//! A tuple takes no code of Python. Such code could give up the interpreter, which ends a daemon thread at exit.

use bytes::Bytes;
use roundelay_client::{
    Hold, Holder, Member, MemberState, Published, Role, Sent, Version, api::v1,
};

type Time = Option<u64>;

pub(crate) type Receipt = (u64, bool, bool, Option<u64>, Option<String>);
pub(crate) type Rumor = (Bytes, String, String, u64, u64, u64, bool, bool, bool, Option<String>);
pub(crate) type Run =
    (String, u64, u64, u64, Time, Option<u32>, Time, Time, bool, bool, Option<String>);
pub(crate) type Job =
    (String, Option<Run>, Option<Run>, bool, String, String, bool, Time, String, Time, Vec<Run>);

pub(crate) fn published(it: Published) -> Receipt {
    (it.sequence, it.repeated, it.keeps_value, it.reached, it.version.map(|it| it.to_string()))
}

pub(crate) fn sent(it: Sent) -> Receipt {
    (it.position, it.repeated, false, None, None)
}

pub(crate) fn rumor(it: v1::Rumor, missed: u64) -> Rumor {
    let version = Version::from_bytes(&it.version).map(|it| it.to_string());
    (
        it.payload,
        it.topic,
        it.origin,
        it.sequence,
        missed,
        it.time_ms,
        it.removed,
        it.reverted,
        it.may_be_old,
        version,
    )
}

pub(crate) fn run(it: v1::Run) -> Run {
    let v1::Run { machine, called_ms, period_ms, fence, duration_ms, exit_code, .. } = it;
    let v1::Run { next_due_ms, scheduled_ms, out_of_turn, broken, output, .. } = it;
    (
        machine,
        called_ms,
        period_ms,
        fence,
        duration_ms,
        exit_code,
        next_due_ms,
        scheduled_ms,
        out_of_turn,
        broken,
        output,
    )
}

pub(crate) fn job(it: v1::JobInfo) -> Job {
    let v1::JobInfo { name, running, schedule, timezone, overdue_ms, lock, next_ms, .. } = it;
    let is_paused = it.paused_ms.is_some();
    let history = it.history.into_iter().map(run).collect();
    (
        name,
        it.last.map(run),
        it.success.map(run),
        running,
        schedule,
        timezone,
        is_paused,
        overdue_ms,
        lock,
        next_ms,
        history,
    )
}

pub(crate) fn hold(it: Hold) -> (String, String, u64, Option<u32>, f64, f64) {
    (it.name, it.id, it.fence, it.slot, it.ttl.as_secs_f64(), it.valid_for.as_secs_f64())
}

pub(crate) fn holder(it: Holder) -> (String, u64, Option<String>) {
    (it.machine, it.fence, it.note)
}

pub(crate) fn member(
    it: Member,
) -> (String, &'static str, &'static str, Option<String>, Option<String>) {
    let role = match it.role {
        Role::Member => "member",
        Role::Observer => "observer",
        _ => "outside",
    };
    let state = match it.state {
        MemberState::Up => "up",
        MemberState::Suspect => "suspect",
        MemberState::Down => "down",
        MemberState::Left => "left",
        _ => "unknown",
    };
    (it.name, role, state, it.address, it.zone)
}
