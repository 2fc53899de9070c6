//! Labels arrive with their message, and change nothing else.

use super::*;
use crate::{
    label::{Facts, Label, MessageKey},
    testing::name,
};

fn label() -> Label {
    let message = MessageKey { time: 9, sequence: 3, sender: name("p2").id(), incarnation: 4 };
    let id = Some(crate::MessageId::new("payment", 7));
    Label { message, facts: Facts { origin: Some(name("edge")), id } }
}

fn data(bytes: usize) -> Message {
    let payload = vec![7; bytes].into();
    let body =
        multicast::Body::Data { sequence: 3, time: 9, index: 0, count: 1, payload, collects: true };
    Message::Order(multicast::Message { view: 4, body })
}

/// Decodes a message that has a label with this origin.
fn with_origin(origin: &str) -> Result<Decoded, WireError> {
    let v1::message::Kind::Order(mut order) = encode::from_message(&data(5)) else {
        unreachable!()
    };
    order.labels.push(v1::Label { origin: origin.into(), ..v1::Label::default() });

    let bytes = v1::Message { kind: Some(v1::message::Kind::Order(order)) }.encode_to_vec();
    super::super::decode(bytes.into(), &mut DecodeCache::default(), |_| None)
}

#[test]
fn labels_survive_encoding_whole_and_in_parts() {
    for bytes in [0, 5, MESSAGE_BYTES_MAX + 1] {
        let mut frame = BytesMut::new();
        encode_labeled(&data(bytes), &[label()], &mut frame);

        let mut parts = Parts::default();
        let mut cache = DecodeCache::default();
        let decoded = messages(frame.freeze())
            .map(|entry| super::super::decode(entry?, &mut cache, |part| parts.add(part)));
        let last = decoded.collect::<Result<Vec<_>, _>>().unwrap().pop();
        assert!(last == Some(Decoded::Labeled(data(bytes), vec![label()])), "{bytes}");
    }
}

#[test]
fn fast_path_handles_a_label_as_the_generated_code_does() {
    let v1::message::Kind::Order(mut order) = encode::from_message(&data(5)) else {
        unreachable!()
    };
    order.labels = crate::wire::labels::from_labels(&[label()]);
    let mut slow = BytesMut::new();
    frame::append(v1::message::Kind::Order(order), &mut slow);

    let mut fast = BytesMut::new();
    assert!(fast_path::encode(&data(5), &[label()], &mut fast));
    assert_eq!(fast, slow);

    let decoded = fast_path::decode(&first_entry(fast.freeze()), &mut DecodeCache::default());
    assert_eq!(decoded, Some((data(5), Some(label()))));
}

#[test]
fn invalid_origin_is_refused_and_a_missing_one_skipped() {
    assert_eq!(with_origin("two words"), Err(WireError::Field("name")));
    assert_eq!(with_origin(""), Ok(Decoded::Message(data(5))));
}

#[test]
fn stored_labels_differ_from_padding() {
    let mut rest = Vec::new();
    append_labels(&[], &mut rest);
    assert!(rest.is_empty());
    assert_eq!(read_labels(&[0; 40]), []);

    append_labels(&[label()], &mut rest);
    assert_eq!(read_labels(&rest), [label()]);
    assert_eq!(read_labels(&[&rest[..], &[0; 40]].concat()), [label()]);
    assert_eq!(read_labels(&rest[..rest.len() - 1]), []);
}
