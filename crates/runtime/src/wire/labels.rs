//! Encodes the labels of ordered messages, for peers and for the durable log.

use super::{
    fields::{Checked, to_name},
    v1,
    values::{from_id, to_id},
};
use crate::label::{Facts, Label, MessageKey};
use prost::Message as _;
use roundelay_core::{Name, NodeId};

/// Appends labels to an entry of the durable log. An entry without labels stays as it is.
pub(crate) fn append_labels(labels: &[Label], entry: &mut Vec<u8>) {
    if !labels.is_empty() {
        let stored = v1::Labels { labels: from_labels(labels) };
        stored.encode_length_delimited(entry).expect("a vector grows as needed");
    }
}

/// Reads the labels from the bytes after an entry of the durable log. Padding is zero, so it reads
/// as an empty list. Unreadable labels are skipped, because the message is valid without them.
pub(crate) fn read_labels(rest: &[u8]) -> Vec<Label> {
    if rest.is_empty() {
        return Vec::new();
    }

    let stored = v1::Labels::decode_length_delimited(rest).unwrap_or_default();
    to_labels(&stored.labels).unwrap_or_default()
}

pub(super) fn from_labels(labels: &[Label]) -> Vec<v1::Label> {
    labels.iter().map(from_label).collect()
}

pub(super) fn to_labels(labels: &[v1::Label]) -> Checked<Vec<Label>> {
    labels.iter().filter(|label| is_known(label)).map(to_label).collect()
}

/// A later version may send labels without a known fact. They are skipped.
pub(super) fn is_known(label: &v1::Label) -> bool {
    !label.origin.is_empty() || label.id.is_some()
}

pub(super) fn from_label(label: &Label) -> v1::Label {
    let MessageKey { time, sequence, sender, incarnation } = label.message;
    let origin = label.facts.origin.as_ref().map_or_default(Name::to_string);
    let id = label.facts.id.map(from_id);
    v1::Label { time, sender: sender.raw(), incarnation, sequence, origin, id }
}

pub(super) fn to_label(label: &v1::Label) -> Checked<Label> {
    let v1::Label { time, sender, incarnation, sequence, ref origin, id } = *label;
    let message = MessageKey { time, sequence, sender: NodeId::from_raw(sender), incarnation };

    let origin = if origin.is_empty() { None } else { Some(to_name(origin)?) };
    Ok(Label { message, facts: Facts { origin, id: id.map(to_id) } })
}
