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
        let ([cluster, view, hears, accused, underway], ballot) = (self.numbers(), self.ballot());
        let unheard = JoinRefusal::Unheard { of: self.id(), by: self.id() };
        let reason = self.pick(&[JoinRefusal::NameTaken, JoinRefusal::Full, unheard]);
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
                let accepted = self.maybe(|it| Box::new((it.ballot(), it.value())));
                Body::Promise { ballot, accepted, report: Box::new(self.report()) }
            }
            10 => {
                let (name, life, next) = (self.name(), self.instance(), self.maybe(Self::name));
                let hears = self.list(0..=8, Self::id);
                Body::Join { name, life, next, hears, shares: self.flag() }
            }
            _ => {
                let pace = Pace { accused, underway, behind: self.flag() };
                let joiners = self.list(0..=8, Self::instance);
                Body::Beat { hears, joiners, wedged: self.maybe(Self::ballot), pace }
            }
        };
        Message { cluster, view, body }
    }

    pub(crate) fn record(&mut self) -> Record {
        let ([cluster, ceiling, clock], installed) = (self.numbers(), self.value());
        let lives = self.list(1..=INSTANCES_MAX, Self::instance);
        let promised = self.maybe(Self::ballot);
        let accepted = self.maybe(|it| (it.ballot(), it.value()));
        let received = vec![clock / 2; installed.view.len()];
        let stopped = self.flag().then_some(multicast::Report { received, clock });
        Record { cluster, lives, installed, promised, accepted, ceiling, stopped }
    }

    fn claim(&mut self) -> Claim {
        let condition = self.pick(&[Condition::Working, Condition::Waiting, Condition::Stalled]);
        let branch = Branch::of(self.number(), &self.value());
        Claim { branch, is_listed: self.flag(), condition }
    }

    fn ballot(&mut self) -> Ballot {
        Ballot { round: self.number() as u32, by: self.position() }
    }

    fn value(&mut self) -> Value {
        let (view, [cluster, former, after]) = (self.view(), self.numbers());
        let (order, lock) = (self.cut(view.len()), self.placement(view.len() as u16));
        let lineage = self.flag().then_some(Recovery { cluster, former, after });
        let later = self.list(0..=8, Self::byte).into();
        Value { view, order, lock, loss: self.flag(), lineage, later }
    }

    fn cut(&mut self, members: usize) -> Cut {
        let (ends, [clock, position]) = (self.vector(), self.numbers());
        let stable = ends.iter().map(|_| self.number()).collect();
        let begins = (0..self.pick(&[0, members])).map(|_| self.number()).collect();
        Cut { ends, stable, begins, clock, position, lost: self.flag() }
    }

    fn placement(&mut self, members: u16) -> Placement {
        let [lost, unknown_fresh] = self.flags();
        let locks = BTreeSet::from_iter(self.list(0..=8, Self::lock_name));
        let tokens = locks.into_iter().map(|lock| {
            let (at, hops, fresh) = (self.position() % members, self.number(), self.flag());
            Placed { lock, at, hops, fresh, kind: self.kind(), taken: self.taken(members) }
        });
        Placement { tokens: tokens.collect(), lost, unknown_fresh }
    }

    fn report(&mut self) -> Report {
        let order =
            self.maybe(|it| multicast::Report { received: it.vector(), clock: it.number() });
        let (life, lock) = (self.maybe(Self::instance), self.maybe(Self::lock_report));
        Report { life, leaves: self.flag(), order, lock, ceiling: self.number() }
    }

    fn known(&mut self) -> Known {
        let ([sequence, hops, taken], fresh) = (self.numbers(), self.flag());
        Known { lock: self.lock_name(), sequence, hops, fresh, kind: self.kind(), taken }
    }

    fn lock_report(&mut self) -> tokenring::Report {
        let sent =
            |it: &mut Self| Sent { to: it.position(), number: it.number(), token: it.known() };
        tokenring::Report {
            held: self.list(0..=8, Self::known),
            sent: self.list(0..=8, sent),
            received: self.list(0..=8, Self::received),
            home: self.list(0..=8, Self::lock_name),
            guards: self.list(0..=8, Self::lock_name),
            permits: self.list(0..=8, |it| {
                let slots = it.ascending(1..=4, PERMITS_MAX);
                Permits { lock: it.lock_name(), kind: it.kind(), fence: it.number(), slots }
            }),
        }
    }
}

#[test]
fn impossible_fields_are_errors() {
    use v1::change::Body;
    let change = |body| {
        let change = v1::Change { cluster: 1, view: 1, body: Some(body) };
        decode_kind(v1::message::Kind::Change(change))
    };
    let ballot = |by| v1::Ballot { round: 1, by };
    let value = |change: fn(&mut v1::Value)| {
        let cut = v1::Cut { ends: vec![1], stable: vec![1], begins: vec![0; 3], ..<_>::default() };
        let placement = v1::Placement::default();
        let (view, order, lock) = (Some(valid_view()), Some(cut), Some(placement));
        let mut value = v1::Value { view, order, lock, ..v1::Value::default() };
        change(&mut value);
        Body::Decided(value)
    };
    assert!(change(value(|_| {})).unwrap().is_some());
    // An unknown mode.
    assert_eq!(change(value(|value| value.view.as_mut().unwrap().mode = 9)), Ok(None));
    assert_eq!(change(Body::JoinRefused(9)), Ok(None));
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
