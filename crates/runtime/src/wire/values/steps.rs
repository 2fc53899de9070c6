//! Encodes and validates the steps towards confirmed changes of values.

use super::{from_value, from_version, to_list, to_value, to_version};
use crate::wire::{
    fields::{Checked, required},
    v1::{self, value_outcome::Kind as OutcomeKind, value_step::Kind},
};
use roundelay_core::values::{Base, Batch, Change, Outcome, Refusal, Round, Step, Value};
use std::sync::Arc;

pub(super) fn from_step(view: u64, step: &Step) -> v1::ValueStep {
    let (number, kind) = match step {
        Step::Submit { number, changes } => {
            let changes = changes.iter().map(from_change).collect();
            (*number, Kind::Submit(v1::ValueSubmission { changes }))
        }
        Step::Decline => (0, Kind::Decline(true)),
        Step::Collect => (0, Kind::Collect(true)),
        Step::Collected(batch) => {
            (0, Kind::Collected(v1::ValuesCollected { batch: batch.as_ref().map(from_batch) }))
        }
        Step::Propose { round, values, outcomes } => {
            let proposal = v1::ValueProposal {
                has_batch: values.is_some(),
                values: from_values(values.as_deref().unwrap_or_default()),
                has_submission: outcomes.is_some(),
                outcomes: outcomes.iter().flatten().copied().map(from_outcome).collect(),
            };
            (*round, Kind::Propose(proposal))
        }
        Step::Accept { round, is_saved } => (*round, Kind::Accept(*is_saved)),
        Step::Commit(round) => (*round, Kind::Commit(true)),
    };

    v1::ValueStep { view, number, kind: Some(kind) }
}

pub(super) fn to_step(v1::ValueStep { number, kind, .. }: v1::ValueStep) -> Checked<Step> {
    Ok(match required(kind, "kind of a step")? {
        Kind::Submit(it) => Step::Submit { number, changes: to_list(&it.changes, to_change)? },
        Kind::Decline(_) => Step::Decline,
        Kind::Collect(_) => Step::Collect,
        Kind::Collected(it) => Step::Collected(it.batch.as_ref().map(to_batch).transpose()?),
        Kind::Propose(it) => Step::Propose {
            round: number,
            values: it.has_batch.then_some(to_list(&it.values, to_value)?),
            outcomes: it.has_submission.then_some(to_list(&it.outcomes, to_outcome)?),
        },
        Kind::Accept(is_saved) => Step::Accept { round: number, is_saved },
        Kind::Commit(_) => Step::Commit(number),
    })
}

pub(crate) fn from_batch(Batch { group, round, values }: &Batch) -> v1::ValueBatch {
    v1::ValueBatch {
        group: *group,
        view: round.view,
        round: round.number,
        values: from_values(values),
    }
}

pub(crate) fn to_batch(batch: &v1::ValueBatch) -> Checked<Batch> {
    let round = Round { view: batch.view, number: batch.round };
    Ok(Batch { group: batch.group, round, values: to_list(&batch.values, to_value)? })
}

fn from_values(values: &[Arc<Value>]) -> Vec<v1::TopicValue> {
    values.iter().map(|value| from_value(value)).collect()
}

fn from_change(Change { value, base }: &Change) -> v1::SubmittedValue {
    let version = match *base {
        Base::Any | Base::Blank => None,
        Base::Version(version) | Base::Since(version) => Some(version),
    };
    v1::SubmittedValue {
        value: Some(from_value(value)),
        has_condition: matches!(base, Base::Blank | Base::Version(_)),
        base: version.map(from_version),
    }
}

fn to_change(change: &v1::SubmittedValue) -> Checked<Change> {
    let value = to_value(required(change.value.as_ref(), "value")?)?;
    let version = change.base.map(to_version).transpose()?;

    let base = if change.has_condition {
        Base::of(version)
    } else {
        version.map_or(Base::Any, Base::Since)
    };
    Ok(Change { value, base })
}

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of refusal needs an arm")]
fn from_outcome(outcome: Outcome) -> v1::ValueOutcome {
    let (kind, version, had_value) = match outcome {
        Outcome::Done { version, had_value } => (OutcomeKind::Done, Some(version), had_value),
        Outcome::Repeated(version) => (OutcomeKind::Repeated, Some(version), false),
        Outcome::Moved { version, has_value } => (OutcomeKind::Moved, version, has_value),
        Outcome::Unknown => (OutcomeKind::Unknown, None, false),
        Outcome::Refused(reason) => match reason {
            Refusal::TooLarge => (OutcomeKind::TooLarge, None, false),
            Refusal::TooMany => (OutcomeKind::TooMany, None, false),
            Refusal::Full => (OutcomeKind::Full, None, false),
            _ => unreachable!("the core has the same version, so all its refusals are listed"),
        },
    };
    v1::ValueOutcome { kind: kind.into(), version: version.map(from_version), had_value }
}

fn to_outcome(outcome: &v1::ValueOutcome) -> Checked<Outcome> {
    let version = outcome.version.map(to_version).transpose()?;
    let had_value = outcome.had_value;

    Ok(match outcome.kind() {
        OutcomeKind::Done => Outcome::Done { version: required(version, "version")?, had_value },
        OutcomeKind::Repeated => Outcome::Repeated(required(version, "version")?),
        OutcomeKind::Moved => Outcome::Moved { version, has_value: had_value },
        OutcomeKind::TooLarge => Outcome::Refused(Refusal::TooLarge),
        OutcomeKind::TooMany => Outcome::Refused(Refusal::TooMany),
        OutcomeKind::Full => Outcome::Refused(Refusal::Full),
        OutcomeKind::Unknown => Outcome::Unknown,
    })
}
