//! Messages of view changes.

use super::*;
use roundelay_core::{
    branch::Branch,
    change::{Body, Claim, Condition, JoinRefusal, Message, Report},
    multicast::{Cut, Pace},
    tokenring::{Known, Permits, Placed, Placement, Sent},
    view::{Ballot, INSTANCES_MAX, Record, Recovery, Value},
};

impl Random {
    pub(super) fn change(&mut self) -> Message {
        let [group, view, hears, accused, underway] = self.numbers();
        let ballot = self.ballot();
        let unheard = JoinRefusal::Unheard { of: self.id(), by: self.id() };
        let reason = self.pick(&[JoinRefusal::Full, unheard]);

        let body = match self.below(12) {
            0 => Body::Prepare { ballot },
            1 => Body::Refuse { promised: ballot },
            2 => Body::Accept { ballot, value: Box::new(self.value()) },
            3 => Body::Accepted { ballot },
            4 => Body::Decided { value: Box::new(self.value()) },
            5 => Body::Ask,
            6 => Body::JoinRefused { reason },
            7 => Body::Leave,
            8 => Body::Claim(Box::new(self.claim())),
            9 => {
                let accepted = self.maybe(|random| Box::new((random.ballot(), random.value())));
                Body::Promise { ballot, accepted, report: Box::new(self.report()) }
            }
            10 => Body::Join {
                name: self.name(),
                life: self.instance(),
                next: self.maybe(Self::name),
                hears: self.list(0..=8, Self::id),
                shares: true,
            },
            _ => {
                let pace = Pace { accused, underway, behind: self.flag() };
                let joiners = self.list(0..=8, Self::instance);
                Body::Beat { hears, joiners, wedged: self.maybe(Self::ballot), pace }
            }
        };

        Message { cluster: group, view, body }
    }

    pub(crate) fn record(&mut self) -> Record {
        let [group, ceiling, clock] = self.numbers();
        let installed = self.value();
        let instances = self.list(1..=INSTANCES_MAX, Self::instance);
        let promised = self.maybe(Self::ballot);
        let accepted = self.maybe(|random| (random.ballot(), random.value()));

        let received = vec![clock / 2; installed.view.len()];
        let stopped = self.flag().then_some(multicast::Report { received, clock });

        Record { cluster: group, lives: instances, installed, promised, accepted, ceiling, stopped }
    }

    fn claim(&mut self) -> Claim {
        let condition = self.pick(&[Condition::Working, Condition::Waiting, Condition::Stalled]);
        let branch = Branch::of(self.number(), &self.value());
        Claim { branch, is_listed: self.flag(), condition }
    }

    fn ballot(&mut self) -> Ballot {
        Ballot { round: self.number() as u32, by: self.position() }
    }

    pub(super) fn value(&mut self) -> Value {
        let view = self.view();
        let [group, former, after] = self.numbers();
        let order = self.cut(view.len());
        let lock = self.placement(view.len() as u16);
        let lineage = self.flag().then_some(Recovery { cluster: group, former, after });
        let later = self.list(0..=8, Self::byte).into();

        Value { view, order, lock, loss: self.flag(), lineage, later }
    }

    fn cut(&mut self, members: usize) -> Cut {
        let ends = self.vector();
        let [clock, position] = self.numbers();
        let stable = ends.iter().map(|_| self.number()).collect();
        let begins = (0..self.pick(&[0, members])).map(|_| self.number()).collect();
        Cut { ends, stable, begins, clock, position, lost: self.flag() }
    }

    fn placement(&mut self, members: u16) -> Placement {
        let [lost, unknown_fresh] = self.flags();
        let locks = BTreeSet::from_iter(self.list(0..=8, Self::lock_name));
        let tokens = locks.into_iter().map(|lock| Placed {
            lock,
            at: self.position() % members,
            hops: self.number(),
            fresh: self.flag(),
            kind: self.kind(),
            taken: self.taken(members),
        });

        Placement { tokens: tokens.collect(), lost, unknown_fresh }
    }

    fn report(&mut self) -> Report {
        let order = self.maybe(|random| multicast::Report {
            received: random.vector(),
            clock: random.number(),
        });
        let instance = self.maybe(Self::instance);
        let lock = self.maybe(Self::lock_report);

        let completeness = crate::wire::to_completeness(i32::try_from(self.below(3)).unwrap());
        let flags = roundelay_core::change::Flags::new(self.flag(), completeness)
            .renewed_ahead(self.flag());
        Report { life: instance, flags, order, lock, ceiling: self.number() }
    }

    fn known(&mut self) -> Known {
        let [sequence, hops, taken] = self.numbers();
        let fresh = self.flag();
        Known { lock: self.lock_name(), sequence, hops, fresh, kind: self.kind(), taken }
    }

    fn lock_report(&mut self) -> tokenring::Report {
        tokenring::Report {
            held: self.list(0..=8, Self::known),
            sent: self.list(0..=8, Self::sent),
            received: self.list(0..=8, Self::received),
            home: self.list(0..=8, Self::lock_name),
            guards: self.list(0..=8, Self::lock_name),
            permits: self.list(0..=8, Self::permits),
        }
    }

    fn sent(&mut self) -> Sent {
        Sent { to: self.position(), number: self.number(), token: self.known() }
    }

    fn permits(&mut self) -> Permits {
        let slots = self.ascending(1..=4, PERMITS_MAX);
        Permits { lock: self.lock_name(), kind: self.kind(), fence: self.number(), slots }
    }
}

/// Encodes and decodes a message with this body.
fn change(body: v1::change::Body) -> Result<Option<super::Message>, WireError> {
    let change = v1::Change { cluster: 1, view: 1, body: Some(body) };
    decode_kind(v1::message::Kind::Change(change))
}

/// Returns the decision for a valid value, after `edit` has changed it.
fn value(edit: fn(&mut v1::Value)) -> v1::change::Body {
    let cut = v1::Cut { ends: vec![1], stable: vec![1], begins: vec![0; 3], ..<_>::default() };
    let mut value = v1::Value {
        view: Some(valid_view()),
        order: Some(cut),
        lock: Some(v1::Placement::default()),
        ..v1::Value::default()
    };

    edit(&mut value);
    v1::change::Body::Decided(value)
}

#[test]
fn unknown_values_are_skipped() {
    assert!(change(value(|_| {})).unwrap().is_some());

    // An unknown mode, and an unknown reason.
    assert_eq!(change(value(|value| value.view.as_mut().unwrap().mode = 9)), Ok(None));
    assert_eq!(change(v1::change::Body::JoinRefused(9)), Ok(None));
}

#[test]
fn impossible_fields_are_errors() {
    use v1::change::Body;

    let ballot = |by| v1::Ballot { round: 1, by };
    let report = |lock| {
        let report = v1::Report { lock: Some(lock), ..v1::Report::default() };
        let promise = v1::Promise { ballot: Some(ballot(1)), accepted: None, report: Some(report) };
        Body::Promise(promise)
    };

    let token = |lock: &str, at| v1::PlacedToken { lock: lock.into(), at, ..<_>::default() };
    let placed = |tokens: &[v1::PlacedToken]| {
        let lock = v1::Placement { tokens: tokens.to_vec(), ..<_>::default() };
        let Body::Decided(value) = value(|_| {}) else { unreachable!() };
        Body::Decided(v1::Value { lock: Some(lock), ..value })
    };

    let taken = |at, slots: &[u32]| v1::Taken { at, fence: 1, slots: slots.to_vec() };
    let beat = |joiners| Body::Beat(v1::Beat { joiners, ..<_>::default() });
    let many = vec![v1::Received::default(); MEMBERS_MAX + 1];
    let join = v1::Join { name: "p9".into(), life: Bytes::from_static(&[0; 16]), ..<_>::default() };

    for (body, field) in [
        (Body::Prepare(ballot(64)), "position"),
        (beat(vec![Bytes::new()]), "instance id"),
        (beat(vec![join.life.clone(); 65]), "list of instances"),
        (Body::Accept(v1::Proposal::default()), "ballot"),
        (Body::Accept(v1::Proposal { ballot: Some(ballot(1)), value: None }), "value"),
        (Body::Promise(v1::Promise { ballot: Some(ballot(1)), ..<_>::default() }), "report"),
        (value(|value| value.view = None), "view"),
        (value(|value| value.order = None), "cut"),
        (value(|value| value.lock = None), "placement"),
        (value(|value| value.order.as_mut().unwrap().stable.clear()), "cut"),
        (value(|value| value.order.as_mut().unwrap().begins.push(1)), "cut"),
        (value(|value| value.view.as_mut().unwrap().lease = 0), "lease"),
        (placed(&[token("l", 3)]), "position"),
        (placed(&[token("", 0)]), "lock name"),
        (placed(&[token("l", 0), token("l", 1)]), "placement"),
        (report(v1::LockReport { received: many, ..<_>::default() }), "vector"),
        (report(v1::LockReport { home: vec![String::new()], ..<_>::default() }), "lock name"),
        (placed(&[v1::PlacedToken { kind: 1001, ..token("l", 0) }]), "kind of lock"),
        (placed(&[v1::PlacedToken { taken: vec![taken(3, &[0])], ..token("l", 0) }]), "position"),
        (report(v1::LockReport { permits: vec![<_>::default()], ..<_>::default() }), "permit"),
        (report(v1::LockReport { sent: vec![<_>::default()], ..<_>::default() }), "token"),
        (Body::Join(v1::Join { name: "a b".into(), ..join.clone() }), "name"),
        (Body::Join(v1::Join { next: Some(String::new()), ..join.clone() }), "name"),
        (Body::Join(v1::Join { hears: vec![1; 65], ..join }), "list of members"),
    ] {
        assert_eq!(change(body), Err(WireError::Field(field)));
    }
}
