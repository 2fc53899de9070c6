//! Encodes and validates the messages about holds.

use super::{
    fields::{Checked, IfKnown, check, required},
    v1,
};
use roundelay_core::holds::{Body, Change, Hold, HoldId, Message, TABLE_BYTES_MAX};
use std::time::Duration;

/// The maximum size of a table of holds, alone or in a decision, in bytes. A full table still grows when its holds are
/// broken, because each then names who broke it.
pub(super) const STORED_TABLE_BYTES_MAX: usize = 8 * TABLE_BYTES_MAX;

/// The maximum length of a list of ids. The largest table has fewer holds.
pub(super) const IDS_MAX: usize = 1 << 20;

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of message needs an arm")]
pub(super) fn from_holds(message: &Message) -> v1::Holds {
    use v1::holds::Body as Wire;

    let body = match message.body {
        Body::Changes { number, ref changes } => {
            let changes = changes.iter().map(from_change).collect();
            Wire::Changes(v1::HoldChanges { number, changes })
        }
        Body::Changed { number, ref refused, has_disk, holds } => {
            Wire::Changed(v1::HoldsChanged { number, refused: from_ids(refused), has_disk, holds })
        }
        Body::Renew { number, ref ids } => Wire::Renew(v1::HoldIds { number, ids: from_ids(ids) }),
        Body::Renewed { number, ref refused } => {
            Wire::Renewed(v1::HoldIds { number, ids: from_ids(refused) })
        }
        Body::AskTable => Wire::AskTable(v1::Empty {}),
        Body::Table { ref table, is_complete } => {
            Wire::Table(v1::HoldTable { table: table.clone(), is_complete })
        }
        Body::AskTimers { number } => Wire::AskTimers(number),
        Body::Timers { number, ref left } => {
            let nanos = |span: &Duration| u64::try_from(span.as_nanos()).unwrap_or(u64::MAX);
            let (ids, left_ns) = left.iter().map(|(id, span)| (id.0, nanos(span))).unzip();
            Wire::Timers(v1::HoldTimers { number, ids, left_ns })
        }
        Body::RenewAhead { number, ref ids } => {
            Wire::RenewAhead(v1::HoldIds { number, ids: from_ids(ids) })
        }
        Body::RenewedAhead { number, ref refused, needed } => {
            Wire::RenewedAhead(v1::RenewedAhead { number, refused: from_ids(refused), needed })
        }
        _ => unreachable!("the core has the same version, so all its messages are listed"),
    };

    v1::Holds { view: message.view, body: Some(body) }
}

pub(super) fn to_holds(holds: v1::Holds) -> IfKnown<Message> {
    use v1::holds::Body as Wire;

    let Some(body) = holds.body else { return Ok(None) };
    let body = match body {
        Wire::Changes(v1::HoldChanges { number, changes }) => {
            // A reply would confirm all changes, so this node must understand each of them.
            let changes: IfKnown<Vec<Change>> = changes.into_iter().map(to_change).collect();
            let Some(changes) = changes? else { return Ok(None) };
            Body::Changes { number, changes }
        }
        Wire::Changed(v1::HoldsChanged { number, refused, has_disk, holds }) => {
            Body::Changed { number, refused: to_ids(refused)?, has_disk, holds }
        }
        Wire::Renew(v1::HoldIds { number, ids }) => Body::Renew { number, ids: to_ids(ids)? },
        Wire::Renewed(v1::HoldIds { number, ids }) => {
            Body::Renewed { number, refused: to_ids(ids)? }
        }
        Wire::RenewAhead(v1::HoldIds { number, ids }) => {
            Body::RenewAhead { number, ids: to_ids(ids)? }
        }
        Wire::RenewedAhead(v1::RenewedAhead { number, refused, needed }) => {
            Body::RenewedAhead { number, refused: to_ids(refused)?, needed }
        }
        Wire::AskTable(v1::Empty {}) => Body::AskTable,
        Wire::Table(v1::HoldTable { table, is_complete }) => {
            check(table.len() <= STORED_TABLE_BYTES_MAX, "table of holds")?;
            Body::Table { table, is_complete }
        }
        Wire::AskTimers(number) => Body::AskTimers { number },
        Wire::Timers(v1::HoldTimers { number, ids, left_ns }) => {
            check(ids.len() == left_ns.len(), "number of timers")?;
            let spans = left_ns.into_iter().map(Duration::from_nanos);
            Body::Timers { number, left: to_ids(ids)?.into_iter().zip(spans).collect() }
        }
    };

    Ok(Some(Message { view: holds.view, body }))
}

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of change needs an arm")]
fn from_change(change: &Change) -> v1::HoldChange {
    use v1::hold_change::Kind;

    let kind = match change {
        Change::Take(hold) => Kind::Take(hold.encode().into()),
        Change::Break { ids, by } => {
            Kind::Broken(v1::BrokenHolds { ids: from_ids(ids), by: by.to_string() })
        }
        Change::Close(id) => Kind::Close(id.0),
        Change::End(id) => Kind::End(id.0),
        Change::Switch(_) => unreachable!("only recordings have this change"),
        _ => unreachable!("the core has the same version, so all its changes are listed"),
    };

    v1::HoldChange { kind: Some(kind) }
}

fn to_change(change: v1::HoldChange) -> IfKnown<Change> {
    use v1::hold_change::Kind;

    let Some(kind) = change.kind else { return Ok(None) };
    Ok(Some(match kind {
        Kind::Take(hold) => Change::Take(required(Hold::decode(&hold), "hold")?.into()),
        Kind::Broken(v1::BrokenHolds { ids, by }) => {
            Change::Break { ids: to_ids(ids)?, by: required(by.parse().ok(), "note")? }
        }
        Kind::Close(id) => Change::Close(HoldId(id)),
        Kind::End(id) => Change::End(HoldId(id)),
    }))
}

fn from_ids(ids: &[HoldId]) -> Vec<u64> {
    ids.iter().map(|id| id.0).collect()
}

fn to_ids(ids: Vec<u64>) -> Checked<Vec<HoldId>> {
    check(ids.len() <= IDS_MAX, "number of holds")?;
    Ok(ids.into_iter().map(HoldId).collect())
}
