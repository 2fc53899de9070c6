//! Listed nodes that are active in another group (V9).

use super::*;
use crate::protocol::Effect;

/// Passes an announcement of p2 for view 1 of another group, and returns the events.
fn announce(node: &mut Driver<Bootstrap>, group_id: u64, nonce: u64) -> Vec<Event> {
    let message = Message::Announce { nonce, run: group_id, view: view(1, 3), founder: 1 };
    let effects = node.handle(Input::Message { from: id(1), message });

    let event = |effect| match effect {
        Effect::Emit(event) => Some(event),
        _ => None,
    };
    effects.into_iter().filter_map(event).collect()
}

/// p2 has lost its disk, and is active in a group that was started anew in the same epoch.
#[test]
fn unrelated_group_is_reported_once() {
    let mut p1 = Driver::of(started(RING, 0, 1).machines[&0].clone());
    let own = p1.machine.group_id().unwrap();
    let its = own ^ 1;

    let sent = receive(&mut p1, 1, Message::Active { run: its, answer: false });
    let [Message::Ask { nonce, .. }] = sent[..] else { panic!("{sent:?}") };
    assert_eq!(announce(&mut p1, its, 0), [], "only a fresh answer counts");

    let report = Event::OtherGroup { peer: id(1), its, own, kin: Kin::Apart };
    assert_eq!(announce(&mut p1, its, nonce), [report]);
    assert_eq!(announce(&mut p1, its, nonce), []);

    assert_eq!(p1.machine.group_id(), Some(own));
    assert!(p1.machine.is_active_elsewhere(id(1)));
    assert!(!p1.machine.is_superseded());
}
