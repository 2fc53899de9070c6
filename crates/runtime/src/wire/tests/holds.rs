//! Messages about holds, and view changes that carry their table.

use super::{
    super::holds::{IDS_MAX, STORED_TABLE_BYTES_MAX},
    *,
};
use crate::limits::Limits;
use roundelay_core::{
    change,
    holds::{Body, Change, Hold, HoldId, Message as HoldsMessage, Note, State, Terms},
    tokenring::Access,
    view::Value,
};
use v1::{hold_change::Kind as WireChange, holds::Body as WireBody};

impl Random {
    pub(super) fn holds(&mut self) -> HoldsMessage {
        let [view, number, holds] = self.numbers();
        let body = match self.below(10) {
            0 => Body::Changes { number, changes: self.list(0..=6, Self::hold_change) },
            1 => Body::Changed { number, refused: self.hold_ids(), has_disk: self.flag(), holds },
            2 => Body::Renew { number, ids: self.hold_ids() },
            3 => Body::Renewed { number, refused: self.hold_ids() },
            4 => Body::AskTable,
            5 => Body::AskTimers { number },
            6 => {
                let left =
                    self.hold_ids().into_iter().map(|id| (id, Duration::from_nanos(self.number())));
                Body::Timers { number, left: left.collect() }
            }
            7 => Body::RenewAhead { number, ids: self.hold_ids() },
            8 => Body::RenewedAhead { number, refused: self.hold_ids(), needed: self.number() },
            _ => Body::Table { table: self.payload(), is_complete: self.flag() },
        };

        HoldsMessage { view, body }
    }

    pub(crate) fn hold(&mut self) -> Hold {
        // Outside the core, only decoding creates a hold. These are its numbers and flags, and its four texts.
        let blank = [&[0; 37][..], b"\x01l\x01m\0\0"].concat();
        let mut hold = Hold::decode(&blank).unwrap();

        let [id, fence, ttl_ns, since_ms] = self.numbers();
        hold.id = HoldId(id);
        hold.lock = self.lock_name();
        hold.fence = fence;

        let accesses = [(Access::Exclusive, 0), (Access::Shared, 0), (Access::Counted(4), 3)];
        (hold.access, hold.slot) = self.pick(&accesses);

        hold.terms = Terms::new(self.name(), Duration::from_nanos(ttl_ns), since_ms);
        hold.terms.note = self.maybe(Self::note);
        hold.terms.is_detached = self.flag();

        hold.state = match self.below(3) {
            0 => State::Held,
            1 => State::Broken(self.note()),
            _ => State::Closed,
        };
        hold
    }

    fn hold_change(&mut self) -> Change {
        match self.below(4) {
            0 => Change::Take(self.hold().into()),
            1 => Change::Break { ids: self.hold_ids(), by: self.note() },
            2 => Change::Close(HoldId(self.number())),
            _ => Change::End(HoldId(self.number())),
        }
    }

    fn hold_ids(&mut self) -> Vec<HoldId> {
        self.list(0..=8, |random| HoldId(random.number()))
    }

    fn note(&mut self) -> Note {
        self.text(40, "az ü\"09").parse().unwrap()
    }
}

fn decode_changes(kinds: Vec<Option<WireChange>>) -> Result<Option<Message>, WireError> {
    let changes = kinds.into_iter().map(|kind| v1::HoldChange { kind }).collect();
    let body = Some(WireBody::Changes(v1::HoldChanges { number: 1, changes }));
    decode_kind(v1::message::Kind::Holds(v1::Holds { view: 1, body }))
}

/// Sends a message in parts, if necessary. All of them have to fit into the queue of a link at once.
fn transfer(message: &Message) -> Result<Option<Message>, WireError> {
    let mut frame = BytesMut::new();
    let encoded = encode_in_parts(message, &mut frame);
    assert!(encoded.bytes() < Limits::default().bulk_bytes_max / 3 * 2);

    let mut parts = Parts::default();
    messages(frame.freeze()).map(|entry| decode_into(entry?, &mut parts)).last().unwrap()
}

fn with_body(body: Body) -> Message {
    Message::Holds(HoldsMessage { view: 1, body })
}

#[test]
fn unknown_change_is_never_confirmed() {
    let close = Some(WireChange::Close(7));
    assert!(decode_changes(vec![close.clone()]).unwrap().is_some());
    assert_eq!(decode_changes(vec![close, None]), Ok(None));
}

#[test]
fn impossible_changes_are_errors() {
    let broken = |by: &str| WireChange::Broken(v1::BrokenHolds { ids: vec![7], by: by.into() });

    for (change, field) in
        [(WireChange::Take("half".into()), "hold"), (broken(""), "note"), (broken("a\nb"), "note")]
    {
        assert_eq!(decode_changes(vec![Some(change)]), Err(WireError::Field(field)));
    }
}

#[test]
fn one_message_renews_a_full_table() {
    let renew = |count| with_body(Body::Renew { number: 1, ids: vec![HoldId(7); count] });

    assert!(transfer(&renew(100_000)) == Ok(Some(renew(100_000))));
    assert_eq!(transfer(&renew(IDS_MAX + 1)).err(), Some(WireError::Field("number of holds")));
}

#[test]
fn largest_table_is_transferred() {
    let alone: fn(Bytes) -> Message = |table| with_body(Body::Table { table, is_complete: true });
    let decided: fn(Bytes) -> Message = |later| {
        let value = Box::new(Value { later, ..Random::new(1).value() });
        let body = change::Body::Decided { value };
        Message::Change(change::Message { cluster: 1, view: 1, body })
    };

    let too_large = Bytes::from(vec![7; STORED_TABLE_BYTES_MAX + 1]);
    for (message, field) in [(alone, "table of holds"), (decided, "addition")] {
        let largest = message(too_large.slice(1..));
        assert!(transfer(&largest) == Ok(Some(largest)), "{field}");
        assert_eq!(transfer(&message(too_large.clone())).err(), Some(WireError::Field(field)));
    }
}
