//! Recognizes reports and values that no correct member sends.

use super::types::Report;
use crate::{
    holds,
    multicast::{self, Cut},
    tokenring,
    view::{Value, is_successor},
};

/// No correct counter reaches this value within centuries.
const COUNTER_LIMIT: u64 = 1 << 62;

/// Whether a member of a view with `n` members could have sent this report.
pub(super) fn is_valid_report(report: &Report, n: usize) -> bool {
    report.order.as_ref().is_none_or(|order| is_valid_order_report(order, n))
        && report.lock.as_ref().is_none_or(|lock| is_valid_lock_report(lock, n))
        && report.ceiling < COUNTER_LIMIT
}

/// Whether a correct group could have decided this value.
pub(super) fn is_possible(value: &Value) -> bool {
    let Cut { ends, stable, begins, clock, position, .. } = &value.order;
    let counts = ends.iter().chain(stable).chain(begins).chain([clock, position]);
    let hops = value.lock.tokens.iter().map(|token| &token.hops);

    counts.chain(hops).chain([&value.view.number]).all(|count| *count < COUNTER_LIMIT)
        && holds::has_valid_table(value)
}

/// Whether the cut fits the view. After a loss, all members must have new incarnations (V5).
pub(super) fn is_consistent(Value { view, order, .. }: &Value) -> bool {
    order.begins.len() == view.len()
        && (!order.lost || view.members.iter().all(|member| member.is_new(view.number)))
}

/// Whether a value can decide the end of this installed view.
pub(super) fn follows(value: &Value, installed: &Value) -> bool {
    let view = &installed.view;
    is_successor(view.number, value.view.number)
        && value.order.follows(&installed.order)
        && value.lineage.is_none()
        && value.order.stable.len() == view.len()
        && value.order.begins.len() == value.view.len()
}

fn is_valid_order_report(report: &multicast::Report, n: usize) -> bool {
    let mut counts = report.received.iter().chain([&report.clock]);
    report.received.len() == n && counts.all(|count| *count < COUNTER_LIMIT)
}

fn is_valid_lock_report(report: &tokenring::Report, n: usize) -> bool {
    let mut tokens = report.held.iter().chain(report.sent.iter().map(|sent| &sent.token));

    report.received.len() == n
        && report.sent.iter().all(|sent| usize::from(sent.to) < n)
        && tokens.all(|token| token.hops < COUNTER_LIMIT)
}
