//! An observer can do everything that a member can, but is not part of the group.

use crate::harness::{Group, retry, web};
use serde_json::{Value, json};

/// Waits until the observer uses another member than `former`, and returns the member's index.
fn wait_member(group: &Group, observer: usize, former: Option<usize>) -> usize {
    retry("a connection to a member", || {
        let status = group.json(observer, "status");
        (0..observer).find(|at| status["through"] == Group::name(*at) && Some(*at) != former)
    })
}

#[test]
fn observer_switches_members() {
    const OBSERVER: usize = 2;
    let mut group = Group::joined(2, "");
    assert_eq!(group.json(0, "send before")["position"], 1);
    group.observe(OBSERVER);
    // "All" includes the members, even right after the start.
    assert_eq!(group.json(OBSERVER, "publish news hello --wait all")["heard"], 3);
    let first = wait_member(&group, OBSERVER, None);
    assert_eq!(web::get(group.ports[OBSERVER], "/readyz").status, 200);

    // Members and observers exchange messages and share one order from its beginning.
    let mut order = group.spawn(OBSERVER, "deliveries --from 1 --output json");
    assert_eq!(group.json(OBSERVER, "send 'from outside'")["position"], 2);
    for (from, to) in [(OBSERVER, 1), (1, OBSERVER)] {
        group.subscribe(to, "", from);
    }

    // A lock that is held through the observer excludes clients of members, and vice versa.
    let mut holder = group.spawn(OBSERVER, "lock nightly -- sh -c echo $ROUNDELAY_FENCE; read x");
    let fence: u64 = holder.line().parse().unwrap();
    group.spawn(0, "lock nightly --try -- true").expect_exit(75);
    holder.release();
    assert!(group.fence(1, "nightly --try") > fence);
    group.spawn(OBSERVER, "lock nightly --timeout=1m -- sh -c exit 7").expect_exit(7);

    // The observer does not appear in the view.
    let list = group.json(OBSERVER, "members");
    assert_eq!(list["view"], group.json(0, "members")["view"]);
    let members = list["members"].as_array().unwrap().iter();
    let roles: Value = members.map(|it| json!([it["name"], it["role"]])).collect();
    assert_eq!(roles, json!([["web1", "member"], ["web2", "member"], ["web3", "observer"]]));

    // After its member has left, the observer uses the other one without a gap.
    group[first].stop();
    let second = wait_member(&group, OBSERVER, Some(first));
    assert_eq!(group.json(OBSERVER, "send after")["position"], 3);
    for (position, text) in [(1, "before"), (2, "from outside"), (3, "after")] {
        let delivered = order.wait_for("delivered");
        assert!(delivered["position"] == position && delivered["text"] == text, "{delivered}");
    }
    group[OBSERVER].stop();
    group[second].stop();
}
