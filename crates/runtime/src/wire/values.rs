//! Encodes and validates values, and the stamps of rumors.

pub(crate) mod steps;

use super::{
    fields::{Checked, IfKnown, WireError, check, from_instance, required, to_instance, to_name},
    v1::{self, values::Body},
};
use bytes::Bytes;
use roundelay_core::{
    gossip::{Stamp, Topic, Version},
    id::MessageId,
    values::{LIST_MAX, Message, Summary, VALUE_BYTES_MAX, Value},
};
use std::sync::Arc;

#[deny(clippy::wildcard_enum_match_arm, reason = "a new kind of message needs an arm")]
pub(super) fn from_values(message: &Message) -> v1::Values {
    let (request, body) = match *message {
        Message::Summary { summary, answer } => (0, Body::Summary(from_summary(summary, answer))),
        Message::Stale { summary, answer } => {
            (0, Body::Summary(v1::ValueSummary { is_stale: true, ..from_summary(summary, answer) }))
        }
        Message::Confirm(summary) => (0, Body::Confirm(from_summary(summary, false))),
        Message::Leaving(summary) => (0, Body::Leaving(from_summary(summary, false))),
        Message::Kept(summary) => (0, Body::Kept(from_summary(summary, false))),
        Message::Ask { request, instance, after } => {
            (request, Body::Ask(v1::AskChanges { instance: from_instance(instance), after }))
        }
        Message::Changes { request, last, ref versions } => {
            let changes = versions.iter().map(from_change).collect();
            (request, Body::Changes(v1::ValueChanges { last, changes }))
        }
        Message::Want { request, ref topics } => {
            let topics = topics.iter().map(Topic::to_string).collect();
            (request, Body::Want(v1::WantValues { topics }))
        }
        Message::Values { request, covered, ref values } => {
            let values = values.iter().map(|value| from_value(value)).collect();
            (request, Body::List(v1::ValueList { covered, values }))
        }
        Message::Exchange { request, view, summary } => {
            let summary = Some(from_summary(summary, false));
            (request, Body::Exchange(v1::ValueExchange { view, summary }))
        }
        Message::Exchanged { request, summary, is_saved, is_complete } => {
            let summary = summary.map(|summary| from_summary(summary, false));
            (request, Body::Exchanged(v1::ValuesExchanged { summary, is_saved, is_complete }))
        }
        Message::Sequence { view, ref step } => (0, Body::Step(steps::from_step(view, step))),
        _ => unreachable!("the core has the same version, so all its messages are listed"),
    };

    v1::Values { request, body: Some(body) }
}

pub(super) fn to_values(message: v1::Values) -> IfKnown<Message> {
    let v1::Values { request, body: Some(body) } = message else { return Ok(None) };

    Ok(Some(match body {
        Body::Summary(it) if it.is_stale => {
            Message::Stale { summary: to_summary(&it)?, answer: it.answer }
        }
        Body::Summary(it) => Message::Summary { summary: to_summary(&it)?, answer: it.answer },
        Body::Confirm(summary) => Message::Confirm(to_summary(&summary)?),
        Body::Leaving(summary) => Message::Leaving(to_summary(&summary)?),
        Body::Kept(summary) => Message::Kept(to_summary(&summary)?),
        Body::Ask(v1::AskChanges { instance, after }) => {
            Message::Ask { request, instance: to_instance(&instance)?, after }
        }
        Body::Changes(v1::ValueChanges { last, changes }) => {
            Message::Changes { request, last, versions: to_list(&changes, to_change)? }
        }
        Body::Want(want) => {
            Message::Want { request, topics: to_list(&want.topics, |text| to_topic(text))? }
        }
        Body::List(v1::ValueList { covered, values }) => {
            Message::Values { request, covered, values: to_list(&values, to_value)? }
        }
        Body::Exchange(v1::ValueExchange { view, summary }) => Message::Exchange {
            request,
            view,
            summary: to_summary(&required(summary, "summary")?)?,
        },
        Body::Exchanged(v1::ValuesExchanged { summary, is_saved, is_complete }) => {
            let summary = summary.as_ref().map(to_summary).transpose()?;
            Message::Exchanged { request, summary, is_saved, is_complete }
        }
        Body::Step(step) => Message::Sequence { view: step.view, step: steps::to_step(step)? },
    }))
}

pub(crate) fn from_value(value: &Value) -> v1::TopicValue {
    v1::TopicValue {
        topic: value.topic.to_string(),
        version: Some(from_version(value.version)),
        origin: value.origin.to_string(),
        time_ms: value.time_ms,
        payload: value.payload.clone(),
    }
}

pub(crate) fn to_value(value: &v1::TopicValue) -> Checked<Arc<Value>> {
    let payload = value.payload.as_deref();
    check(payload.is_none_or(|payload| payload.len() <= VALUE_BYTES_MAX), "size of a value")?;

    let topic = to_topic(&value.topic)?;
    let version = to_version(required(value.version, "version")?)?;
    // A slice would keep the whole frame in memory.
    let payload = payload.map(Bytes::copy_from_slice);
    Ok(Arc::new(Value::new(topic, version, to_name(&value.origin)?, value.time_ms, payload)))
}

/// Returns None for a rumor whose stamp says nothing.
pub(super) fn from_stamp(topic: &Topic) -> Option<v1::Stamped> {
    let stamp = topic.stamp().filter(|stamp| **stamp != Stamp::default())?;

    Some(v1::Stamped {
        time_ms: stamp.time_ms,
        age_ms: stamp.age_ms,
        id: stamp.id.map(from_id),
        version: stamp.version.map(from_version),
        is_removal: stamp.is_removal,
    })
}

/// A rumor without a stamp gets an empty one, so that it has an age from here on.
pub(super) fn to_stamp(encoded: Option<v1::Stamped>) -> Checked<Stamp> {
    let v1::Stamped { time_ms, age_ms, id, version, is_removal } = encoded.unwrap_or_default();

    let mut stamp = Stamp::default();
    stamp.time_ms = time_ms;
    stamp.age_ms = age_ms;
    stamp.id = id.map(to_id);
    stamp.version = version.map(to_version).transpose()?;
    stamp.is_removal = is_removal;
    Ok(stamp)
}

pub(super) fn from_id(id: MessageId) -> v1::MessageId {
    v1::MessageId { series: id.series, number: id.number }
}

pub(super) fn to_id(id: v1::MessageId) -> MessageId {
    MessageId::from_raw(id.series, id.number)
}

fn from_summary(summary: Summary, answer: bool) -> v1::ValueSummary {
    let Summary { instance, end, hash, is_informed, .. } = summary;
    let instance = from_instance(instance);
    v1::ValueSummary { instance, end, hash, is_informed, answer, is_stale: false }
}

fn to_summary(summary: &v1::ValueSummary) -> Checked<Summary> {
    let v1::ValueSummary { ref instance, end, hash, is_informed, .. } = *summary;
    Ok(Summary::new(to_instance(instance)?, end, hash, is_informed))
}

fn from_change((topic, version): &(Topic, Version)) -> v1::ValueChange {
    v1::ValueChange { topic: topic.to_string(), version: Some(from_version(*version)) }
}

fn to_change(change: &v1::ValueChange) -> Checked<(Topic, Version)> {
    Ok((to_topic(&change.topic)?, to_version(required(change.version, "version")?)?))
}

fn from_version(version: Version) -> v1::Version {
    v1::Version { counter: version.counter(), writer: version.writer() }
}

/// Rejects huge counters: no later value could exceed the maximum.
fn to_version(v1::Version { counter, writer }: v1::Version) -> Checked<Version> {
    check(counter < 1 << 63, "version")?;
    Ok(Version::new(counter, writer))
}

fn to_topic(text: &str) -> Checked<Topic> {
    Topic::new(text).ok_or(WireError::Field("topic"))
}

fn to_list<E, T>(list: &[E], convert: impl Fn(&E) -> Checked<T>) -> Checked<Vec<T>> {
    check(list.len() <= LIST_MAX, "number of values")?;
    list.iter().map(convert).collect()
}
