//! The total order across views, without durable logs. Messages are lost, duplicated and reordered,
//! applications read slowly, and members are cut off or restart without their memory.

use super::*;
use crate::multicast::Refusal;

/// Every second node collects the clocks for its messages (T11).
fn settings(i: usize, n: usize, instance: u64) -> Config {
    let mut config = config(i, n, instance.into(), false);
    let order = config.group.as_mut().unwrap().order.as_mut().unwrap();
    order.near = if i.is_multiple_of(2) { Duration::MAX } else { Duration::ZERO };
    order.unread_bytes_max = 2000;
    config
}

#[test]
fn order_holds_across_random_views() {
    let views: u64 = seeds().map(random_run).sum();
    assert!(views >= 3 * seeds().count() as u64, "only {views} views");
}

#[test]
fn all_sends_within_the_room_are_delivered() {
    for durable in [false, true] {
        let mut group = group_of(3, 0, |i| {
            let mut config = config(i, 3, i as u128, durable);
            config.group.as_mut().unwrap().order.as_mut().unwrap().unstable_bytes_max = 300;
            config
        });

        let mut room = group.node(0).order().unwrap().room();
        let count = (1..100).find(|_| !room.take(7)).unwrap();
        assert_eq!(count, 15, "the last one waits for room");

        let text = |ticket| Bytes::from(format!("{ticket:7}"));
        group.command(0, Command::SendAll((0..=count).map(|it| (it, text(it))).collect()));
        group.run(1000 * MS);

        let refused = multicast::Event::Refused { ticket: count, reason: Refusal::WindowFull };
        assert!(group.events_at(0).any(|event| *event == Event::Order(refused.clone())));
        assert!(group.delivered(2).into_iter().map(|it| it.2).eq((0..count).map(text)));
    }
}

/// Returns the number of the last view.
fn random_run(seed: u64) -> u64 {
    let n = 3 + (seed % 3) as usize;
    let mut group = group_of(n, seed, |i| settings(i, n, i as u64));
    group.faults = Faults { loss: 10, duplication: 10 };

    // The sender of each ticket, while it runs.
    let mut senders = BTreeMap::new();
    for step in 100..300 {
        let a = group.dice(n);
        let b = group.dice(n);
        match group.dice(20) {
            // A majority of the members must keep their memory (V5).
            0 if is_complete(&group, n) => {
                group.kill(a);
                group.replace(settings(a, n, step));
                senders.retain(|_, sender| *sender != a);
            }
            1 if a != b => group.set_link(a, b, false),
            2 => reconnect(&mut group),
            3..6 => group.read(a),
            6..9 => group.pause(),
            9.. if group.node(a).accepts_sends() => {
                senders.insert(step, a);
                group.send(a, step);
            }
            _ => {}
        }
        group.run(2 * MS);
    }

    group.faults = Faults::NONE;
    reconnect(&mut group);
    for _ in 0..30 {
        (0..n).for_each(|i| group.read(i));
        group.run(500 * MS);
    }
    group.check_settled(n, seed);

    let mut answered = BTreeSet::new();
    for (_, event) in &group.events {
        let Event::Order(event) = event else { continue };
        match event {
            multicast::Event::Delivered(_) => {}
            multicast::Event::Sent { ticket, .. }
            | multicast::Event::Refused { ticket, reason: Refusal::NotStarted } => {
                assert!(answered.insert(*ticket), "seed {seed}: two answers for {ticket}");
            }
            _ => panic!("seed {seed}: {event:?}"),
        }
    }
    senders.retain(|ticket, _| !answered.contains(ticket));
    assert!(senders.is_empty(), "seed {seed}: no answer for {senders:?}");

    group.view_number(0).unwrap()
}

/// Whether all nodes are members that have caught up, and no view change has begun.
fn is_complete(group: &Group<Stack>, n: usize) -> bool {
    let is_active = |i| group.change(i).complete && !group.change(i).wedged;
    (0..n).all(|i| group.members(i).len() == n && is_active(i))
}

fn reconnect(group: &mut Group<Stack>) {
    while let Some((a, b)) = group.cut.pop_first() {
        group.set_link(a, b, true);
    }
}
