//! Nodes that are on their way into a group, and are not members yet.

use super::*;
use crate::{branch::Branch, testing::messages};

/// Returns a group of p1 and p2, which has removed p3. No heartbeat is in flight.
fn group_without_p3() -> Group<Stack> {
    let mut group = group(3, 1);
    group.kill(2);
    group.run(3250 * MS);
    assert_eq!(group.view_size(0), Some((2, 2)));
    group
}

/// Lets a new instance of p3 ask both members to admit it. It has not announced that it is active.
fn request_admission(group: &mut Group<Stack>) {
    let life = instance_id(100);
    let hears = vec![id(0), id(1)];
    let body = change::Body::Join { name: name(2), life, next: None, hears, shares: true };
    let cluster = group.records[&0].cluster;
    let message = Message::Change(change::Message { cluster, view: 0, body });

    for member in [0, 1] {
        group.input(member, Input::LinkUp(id(2)));
        group.input(member, Input::Message { from: id(2), message: message.clone() });
    }
}

/// After a power cut, the group would wait forever for such a member (V5).
#[test]
fn joiner_that_disconnects_is_not_admitted() {
    let is_admitted = |disconnects: bool| {
        let mut group = group_without_p3();
        group.events.clear();

        request_admission(&mut group);
        if disconnects {
            group.tell_others(2, Input::LinkDown);
        }
        group.run(1000 * MS);

        let lists_p3 = |event: &Event| matches!(event, Event::View { view, .. } if view.len() == 3);
        group.events_at(0).any(lists_p3)
    };

    assert!(is_admitted(false));
    assert!(!is_admitted(true));
}

/// Returns the branch that a node claims on a new link.
fn claimed_branch(node: &mut Driver<Stack>) -> Branch {
    let effects = node.handle(Input::LinkUp(id(3)));
    let claim = messages(effects).find_map(|(_, message)| match message {
        Message::Change(change::Message { body: change::Body::Claim(claim), .. }) => Some(claim),
        _ => None,
    });
    claim.expect("the node is on a branch").branch
}

/// Members that were restored from backups may have forgotten the messages that a joiner gets from
/// another node outside of the group. The joiner must not take those into their view (V12).
#[test]
fn joiner_follows_the_branch_of_its_catch_up_source() {
    // p3 stays outside, because it reaches only p2.
    let mut group = group_without_p3();
    group.cut.extend([(0, 2), (2, 0)]);
    group.replace(config(2, 3, 100, false));
    group.run(1000 * MS);
    let mut p3 = Driver { now: group.scheduler.now, ..Driver::of(group.node(2).clone()) };
    let mut branch = claimed_branch(&mut p3);
    let restored = branch.clone().next(3, 0, Some(100));

    // p2 claims to be outside as well, after it has delivered a message.
    branch.delivered = 1;
    let claim = change::Claim { branch, is_listed: false, condition: change::Condition::Waiting };
    let cluster = group.records[&1].cluster;
    let body = change::Body::Claim(claim.into());
    let message = Message::Change(change::Message { cluster, view: 2, body });
    p3.handle(Input::Message { from: id(1), message });
    assert!(claimed_branch(&mut p3).leads_to(&restored));

    // p3 catches up with that message.
    let delivery = multicast::Delivery {
        position: 1,
        time: 1,
        sender: id(1),
        incarnation: 1,
        sequence: 1,
        payload: payload(1),
    };
    let body = multicast::Body::Lesson { from: 1, deliveries: vec![delivery], position: 1 };
    let message = Message::Order(multicast::Message { view: 0, body });
    p3.handle(Input::Message { from: id(1), message });
    assert!(claimed_branch(&mut p3).diverges_from(&restored));
}
