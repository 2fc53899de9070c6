//! Messages of view changes.

use super::{
    arbitrary::{kind, lock_name, position, received, slots, taken, view},
    *,
};
use roundelay_core::{
    branch::Branch,
    change::{Body, Claim, Condition, JoinRefusal, Message, Report},
    multicast::{Cut, Pace},
    tokenring::{Known, Permits, Placed, Placement, Sent},
    view::{Ballot, INSTANCES_MAX, Record, Recovery, Value},
};

pub(super) fn change() -> impl Strategy<Value = Message> {
    let body = prop_oneof![
        (any::<u64>(), vec(instance(), 0..9), option::of(ballot()), any::<(u64, u64, bool)>())
            .prop_map(|(hears, joiners, wedged, (accused, underway, behind))| {
                let pace = Pace { accused, underway, behind };
                Body::Beat { hears, joiners, wedged, pace }
            }),
        ballot().prop_map(|ballot| Body::Prepare { ballot }),
        (ballot(), option::of((ballot(), value())), report()).prop_map(
            |(ballot, accepted, report)| {
                let (accepted, report) = (accepted.map(Box::new), Box::new(report));
                Body::Promise { ballot, accepted, report }
            }
        ),
        ballot().prop_map(|promised| Body::Refuse { promised }),
        (ballot(), value().prop_map(Box::new))
            .prop_map(|(ballot, value)| Body::Accept { ballot, value }),
        ballot().prop_map(|ballot| Body::Accepted { ballot }),
        value().prop_map(|value| Body::Decided { value: Box::new(value) }),
        Just(Body::Ask),
        (name(), instance(), option::of(name()), vec(any::<u64>(), 0..9), any::<bool>()).prop_map(
            |(name, life, next, hears, shares)| {
                let hears = hears.into_iter().map(NodeId::from_raw).collect();
                Body::Join { name, life, next, hears, shares }
            }
        ),
        select(&[JoinRefusal::NameTaken, JoinRefusal::Full])
            .prop_map(|reason| Body::JoinRefused { reason }),
        any::<[u64; 2]>().prop_map(|ids| {
            let [of, by] = ids.map(NodeId::from_raw);
            Body::JoinRefused { reason: JoinRefusal::Unheard { of, by } }
        }),
        Just(Body::Leave),
        claim().prop_map(|claim| Body::Claim(Box::new(claim))),
    ];
    (any::<[u64; 2]>(), body).prop_map(|([cluster, view], body)| Message { cluster, view, body })
}

fn claim() -> impl Strategy<Value = Claim> {
    let condition = select(&[Condition::Working, Condition::Waiting, Condition::Stalled]);
    let branch = (any::<u64>(), value()).prop_map(|(cluster, value)| Branch::of(cluster, &value));
    let fields = (branch, any::<bool>(), condition);
    fields.prop_map(|(branch, is_listed, condition)| Claim { branch, is_listed, condition })
}

fn ballot() -> impl Strategy<Value = Ballot> {
    (any::<u32>(), position()).prop_map(|(round, by)| Ballot { round, by })
}

fn value() -> impl Strategy<Value = Value> {
    let parts = (view(), any::<bool>(), option::of(any::<[u64; 3]>()), vec(any::<u8>(), 0..9));
    parts.prop_flat_map(|(view, loss, recovery, later)| {
        let (order, lock) = (cut(view.len()), placement(view.len() as u16));
        let recovery = recovery.map(|[cluster, former, after]| Recovery { cluster, former, after });
        let later = Bytes::from(later);
        (order, lock).prop_map(move |(order, lock)| {
            let (view, later) = (view.clone(), later.clone());
            Value { view, order, lock, loss, lineage: recovery, later }
        })
    })
}

pub(crate) fn record() -> impl Strategy<Value = Record> {
    let promised = option::of(ballot());
    let accepted = option::of((ballot(), value()));
    let lives = vec(instance(), 1..=INSTANCES_MAX);
    let fields = (any::<(u64, u64, Option<u64>)>(), lives, value(), promised, accepted);
    fields.prop_map(|((cluster, ceiling, clock), lives, installed, promised, accepted)| {
        let members = installed.view.len();
        let stopped =
            clock.map(|clock| multicast::Report { received: vec![clock / 2; members], clock });
        Record { cluster, lives, installed, promised, accepted, ceiling, stopped }
    })
}

fn cut(members: usize) -> impl Strategy<Value = Cut> {
    let old = vec(any::<(u64, u64)>(), 0..=MEMBERS_MAX);
    let new = prop_oneof![Just(Vec::new()), vec(any::<u64>(), members)];
    let numbers = any::<(u64, u64, bool)>();
    (old, new, numbers).prop_map(|(old, begins, (clock, position, lost))| {
        let (ends, stable) = old.into_iter().unzip();
        Cut { ends, stable, begins, clock, position, lost }
    })
}

fn placement(members: u16) -> impl Strategy<Value = Placement> {
    let token = (0..members, any::<(u64, bool)>(), kind(), taken(members.into()));
    (btree_map(lock_name(), token, 0..9), any::<[bool; 2]>()).prop_map(
        |(tokens, [lost, unknown_fresh])| {
            let placed = |(lock, (at, (hops, fresh), kind, taken))| Placed {
                lock,
                at,
                hops,
                fresh,
                kind,
                taken,
            };
            Placement { tokens: tokens.into_iter().map(placed).collect(), lost, unknown_fresh }
        },
    )
}

fn report() -> impl Strategy<Value = Report> {
    let order = (vec(any::<u64>(), 0..=MEMBERS_MAX), any::<u64>())
        .prop_map(|(received, clock)| multicast::Report { received, clock });
    let numbers = any::<(bool, u64)>();
    (option::of(instance()), numbers, option::of(order), option::of(lock_report())).prop_map(
        |(life, (leaves, ceiling), order, lock)| Report { life, leaves, order, lock, ceiling },
    )
}

fn known_token() -> impl Strategy<Value = Known> {
    (lock_name(), any::<(u64, u64, u64, bool)>(), kind()).prop_map(|(lock, numbers, kind)| {
        let (sequence, hops, taken, fresh) = numbers;
        Known { lock, sequence, hops, fresh, kind, taken }
    })
}

fn lock_report() -> impl Strategy<Value = tokenring::Report> {
    let permits = (lock_name(), kind(), any::<u64>(), slots(1))
        .prop_map(|(lock, kind, fence, slots)| Permits { lock, kind, fence, slots });
    let sent = (position(), any::<u64>(), known_token());
    let sent = sent.prop_map(|(to, number, token)| Sent { to, number, token });
    let names = || vec(lock_name(), 0..9);
    let tokens = (vec(known_token(), 0..9), vec(sent, 0..9), vec(received(), 0..9));
    (tokens, names(), names(), vec(permits, 0..9)).prop_map(|(tokens, home, guards, permits)| {
        let (held, sent, received) = tokens;
        tokenring::Report { held, sent, received, home, guards, permits }
    })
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
