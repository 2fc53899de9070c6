//! Planned stops: members hand over their places, or stop together and keep their view.

use crate::harness::Group;

fn start(group: &mut Group, indices: impl IntoIterator<Item = usize>) {
    for index in indices {
        group.start_listed(index, "--data-dir $NAME");
    }
}

/// Starts seven members, and observers up to this size.
fn fleet(size: usize) -> Group {
    let mut group = Group::new(size);
    group.list(size);
    start(&mut group, 0..size);
    (0..size).for_each(|index| _ = group.wait_ok(index, "lock ready -- true"));
    group
}

#[test]
fn majority_continues_without_a_loss_after_a_common_stop() {
    let mut group = Group::listed(3, "--data-dir $NAME");
    let before = group.json(0, "send first")["position"].as_u64().unwrap();
    group.stop();
    group.nodes.clear();

    start(&mut group, [1, 2]);
    group.wait_view();
    assert_eq!(group.json(1, "send second")["position"], before + 1);
}

#[test]
fn members_leave_after_their_successors_have_joined() {
    let mut group = fleet(9);
    let leavers = [0, 1].map(|index| group.remove(index));
    for agent in &leavers {
        agent.signal("TERM");
    }

    let mut largest = 0;
    loop {
        let view = group[2].wait_for("view");
        let members = view["members"].as_array().unwrap();
        assert!(members.len() >= 7, "{view}");

        largest = largest.max(members.len());
        if members.iter().all(|name| name != "web1" && name != "web2") {
            break;
        }
    }
    assert_eq!(largest, 9);
}

#[test]
fn last_member_warns_of_a_successor_with_less_storage() {
    let mut group = Group::joined(3, "--durable");
    group.ok(0, "resize 3");
    group.start(3, &format!("--data-dir $NAME --durable=false --join {}", group.address(2)));
    group.wait_ok(3, "lock ready -- true");

    (0..2).for_each(|index| group.remove(index).stop());
    group.ok(2, "leave");
    group[2].wait_stderr("with less storage than this agent has; start web4 without");
    group.wait_ok(3, "lock after -- true");
}
