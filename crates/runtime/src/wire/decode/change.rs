//! Decodes messages of view changes.

use crate::wire::{
    fields::{
        Checked, IfKnown, check, required, to_completeness, to_instance, to_kind, to_lock_name,
        to_name, to_position, to_received, to_slots, to_taken, to_vector, to_view,
    },
    holds::STORED_TABLE_BYTES_MAX,
    v1,
};
use roundelay_core::{
    InstanceId, NodeId,
    branch::Branch,
    change::{Body as Core, Claim, Condition, Flags, JoinRefusal, Message, Report},
    multicast::{self, Cut, Pace},
    tokenring::{self, LockName, Permits, Placed, Placement, Sent},
    view::{Ballot, MEMBERS_MAX, Record, Recovery, Value},
};

pub(super) fn to_change(change: v1::Change) -> IfKnown<Message> {
    let Some(body) = change.body else { return Ok(None) };
    let Some(body) = to_body(body)? else { return Ok(None) };
    Ok(Some(Message { cluster: change.cluster, view: change.view, body }))
}

fn to_body(body: v1::change::Body) -> IfKnown<Core> {
    use v1::change::Body;

    Ok(Some(match body {
        Body::Beat(beat) => Core::Beat {
            hears: beat.hears,
            joiners: to_instances(&beat.joiners)?,
            wedged: beat.wedged.map(to_ballot).transpose()?,
            pace: Pace { accused: beat.accused, underway: beat.underway, behind: beat.behind },
        },
        Body::Prepare(ballot) => Core::Prepare { ballot: to_ballot(ballot)? },
        Body::Promise(promise) => return to_promise(promise),
        Body::Refuse(ballot) => Core::Refuse { promised: to_ballot(ballot)? },
        Body::Accept(proposal) => match to_proposal(proposal)? {
            Some((ballot, value)) => Core::Accept { ballot, value: Box::new(value) },
            None => return Ok(None),
        },
        Body::Accepted(ballot) => Core::Accepted { ballot: to_ballot(ballot)? },
        Body::Decided(value) => match to_value(value)? {
            Some(value) => Core::Decided { value: Box::new(value) },
            None => return Ok(None),
        },
        Body::Ask(_) => Core::Ask,
        Body::Join(join) => to_join(join)?,
        Body::JoinRefused(reason) => match v1::JoinRefusal::try_from(reason) {
            Ok(v1::JoinRefusal::Full) => Core::JoinRefused { reason: JoinRefusal::Full },
            Ok(v1::JoinRefusal::Unknown) | Err(_) => return Ok(None),
        },
        Body::Claim(claim) => to_claim(&claim)?,
        Body::Leave(_) => Core::Leave,
        Body::Unheard(v1::Unheard { of, by }) => {
            let of = NodeId::from_raw(of);
            let by = NodeId::from_raw(by);
            Core::JoinRefused { reason: JoinRefusal::Unheard { of, by } }
        }
    }))
}

fn to_promise(promise: v1::Promise) -> IfKnown<Core> {
    let accepted = match promise.accepted {
        None => None,
        Some(proposal) => {
            let Some(accepted) = to_proposal(proposal)? else { return Ok(None) };
            Some(Box::new(accepted))
        }
    };

    let report = Box::new(to_report(required(promise.report, "report")?)?);
    let ballot = to_ballot(required(promise.ballot, "ballot")?)?;
    Ok(Some(Core::Promise { ballot, accepted, report }))
}

fn to_join(join: v1::Join) -> Checked<Core> {
    check(join.hears.len() <= MEMBERS_MAX, "list of members")?;

    Ok(Core::Join {
        name: to_name(&join.name)?,
        life: to_instance(&join.life)?,
        next: join.next.as_deref().map(to_name).transpose()?,
        hears: join.hears.into_iter().map(NodeId::from_raw).collect(),
        shares: true,
    })
}

fn to_claim(claim: &v1::Claim) -> Checked<Core> {
    let branch = required(Branch::decode(&claim.branch), "branch")?;
    let condition = match (claim.works, claim.stalled) {
        (true, _) => Condition::Working,
        (false, true) => Condition::Stalled,
        (false, false) => Condition::Waiting,
    };

    Ok(Core::Claim(Box::new(Claim { branch, is_listed: claim.listed, condition })))
}

fn to_instances(ids: &[bytes::Bytes]) -> Checked<Vec<InstanceId>> {
    check(ids.len() <= MEMBERS_MAX, "list of instances")?;
    ids.iter().map(|id| to_instance(id)).collect()
}

fn to_ballot(ballot: v1::Ballot) -> Checked<Ballot> {
    Ok(Ballot { round: ballot.round, by: to_position(ballot.by)? })
}

fn to_proposal(proposal: v1::Proposal) -> IfKnown<(Ballot, Value)> {
    let ballot = to_ballot(required(proposal.ballot, "ballot")?)?;
    let value = to_value(required(proposal.value, "value")?)?;
    Ok(value.map(|value| (ballot, value)))
}

/// Accepts view number 0, which stands for a record without a group.
fn to_value(value: v1::Value) -> IfKnown<Value> {
    let Some(view) = to_view(required(value.view, "view")?)? else { return Ok(None) };

    let order = to_cut(required(value.order, "cut")?, view.len())?;
    let lock = to_placement(required(value.lock, "placement")?, view.len())?;
    let lineage = value.lineage.map(to_recovery);
    check(value.later.len() <= STORED_TABLE_BYTES_MAX, "addition")?;

    Ok(Some(Value { view, order, lock, loss: value.loss, lineage, later: value.later }))
}

fn to_recovery(lineage: v1::Lineage) -> Recovery {
    Recovery { cluster: lineage.cluster, former: lineage.former, after: lineage.after }
}

/// Decodes a record. Returns `None` if only a newer version understands it.
pub(crate) fn to_record(record: v1::Record) -> IfKnown<Record> {
    let Some(installed) = to_value(required(record.installed, "value")?)? else { return Ok(None) };
    let accepted = match record.accepted {
        None => None,
        Some(proposal) => {
            let Some(accepted) = to_proposal(proposal)? else { return Ok(None) };
            Some(accepted)
        }
    };

    let promised = record.promised.map(to_ballot).transpose()?;
    let instances = to_instances(&record.lives)?;
    let stopped = record.stopped.map(to_order_report).transpose()?;
    if let Some(report) = &stopped {
        check(report.received.len() == installed.view.len(), "vector")?;
    }

    Ok(Some(Record {
        cluster: record.cluster,
        lives: instances,
        installed,
        promised,
        accepted,
        ceiling: record.ceiling,
        stopped,
    }))
}

/// Decodes the cut at the beginning of a view. Without a total order, it is empty.
fn to_cut(cut: v1::Cut, members: usize) -> Checked<Cut> {
    let v1::Cut { ends, stable, begins, clock, position, lost } = cut;
    check(ends.len() == stable.len(), "cut")?;
    check(begins.is_empty() || begins.len() == members, "cut")?;

    Ok(Cut { ends: to_vector(ends)?, stable: to_vector(stable)?, begins, clock, position, lost })
}

fn to_placement(placement: v1::Placement, members: usize) -> Checked<Placement> {
    let tokens = placement.tokens.iter().map(|token| to_placed(token, members));
    let tokens = tokens.collect::<Checked<Vec<_>>>()?;
    check(tokens.windows(2).all(|pair| pair[0].lock < pair[1].lock), "placement")?;

    Ok(Placement { tokens, lost: placement.lost, unknown_fresh: placement.unknown_fresh })
}

fn to_placed(token: &v1::PlacedToken, members: usize) -> Checked<Placed> {
    let at = to_position(token.at)?;
    check(usize::from(at) < members, "position")?;

    let taken = to_taken(&token.taken)?;
    check(taken.iter().all(|taken| usize::from(taken.at) < members), "position")?;

    let lock = to_lock_name(&token.lock)?;
    let kind = to_kind(token.kind.into())?;
    Ok(Placed { lock, at, hops: token.hops, fresh: token.fresh, kind, taken })
}

fn to_report(report: v1::Report) -> Checked<Report> {
    Ok(Report {
        life: report.life.map(|id| to_instance(&id)).transpose()?,
        flags: Flags::new(report.leaves, to_completeness(report.completeness))
            .renewed_ahead(report.renewed_ahead),
        order: report.order.map(to_order_report).transpose()?,
        lock: report.lock.map(to_lock_report).transpose()?,
        ceiling: report.ceiling,
    })
}

fn to_order_report(report: v1::OrderReport) -> Checked<multicast::Report> {
    Ok(multicast::Report { received: to_vector(report.received)?, clock: report.clock })
}

fn to_lock_report(report: v1::LockReport) -> Checked<tokenring::Report> {
    check(report.received.len() <= MEMBERS_MAX, "vector")?;

    Ok(tokenring::Report {
        held: report.held.iter().map(to_known).collect::<Checked<_>>()?,
        sent: report.sent.into_iter().map(to_sent).collect::<Checked<_>>()?,
        received: report.received.into_iter().map(to_received).collect::<Checked<_>>()?,
        home: to_lock_names(&report.home)?,
        guards: to_lock_names(&report.guards)?,
        permits: report.permits.iter().map(to_permits).collect::<Checked<_>>()?,
    })
}

fn to_sent(sent: v1::SentToken) -> Checked<Sent> {
    let token = to_known(&required(sent.token, "token")?)?;
    Ok(Sent { to: to_position(sent.to)?, number: sent.number, token })
}

fn to_permits(permits: &v1::Permits) -> Checked<Permits> {
    check(!permits.slots.is_empty(), "permit")?;

    let lock = to_lock_name(&permits.lock)?;
    let kind = to_kind(permits.kind.into())?;
    Ok(Permits { lock, kind, fence: permits.fence, slots: to_slots(&permits.slots)? })
}

fn to_known(token: &v1::KnownToken) -> Checked<tokenring::Known> {
    let v1::KnownToken { sequence, hops, fresh, taken, .. } = *token;
    let lock = to_lock_name(&token.lock)?;
    let kind = to_kind(token.kind.into())?;
    Ok(tokenring::Known { lock, sequence, hops, fresh, kind, taken })
}

fn to_lock_names(names: &[String]) -> Checked<Vec<LockName>> {
    names.iter().map(|name| to_lock_name(name)).collect()
}
