//! A member ignores impossible claims of a peer and continues.

use super::*;

/// Changes one number of a value, as a defective peer might.
fn corrupt(group: &mut Group<Stack>, value: &mut Value) {
    let kind = group.dice(9);
    let at = group.dice(value.view.len());
    let by = [u64::MAX, 1, 1, 2, 7][group.dice(5)];

    let number = match kind {
        0..3 => &mut value.view.number,
        3 => &mut value.order.position,
        4 => &mut value.order.clock,
        5 => &mut value.order.begins[at],
        6 if !value.order.ends.is_empty() => {
            let at = at % value.order.ends.len();
            &mut value.order.ends[at]
        }
        7 => {
            let mut members = value.view.members.to_vec();
            members[at].incarnation = members[at].incarnation.wrapping_add(by);
            value.view.members = members.into();
            return;
        }
        _ => {
            value.order.lost = !value.order.lost;
            return;
        }
    };
    *number = number.wrapping_add(by);
}

fn admits_anybody(view: &View) -> bool {
    view.members.iter().any(|member| member.is_new(view.number))
}

/// Tells a member that another one's installed value, with a few wrong numbers, was decided.
fn announce_corrupted(group: &mut Group<Stack>, to: usize, n: usize) {
    let from = (to + 1 + group.dice(n - 1)) % n;
    let Some(record) = group.records.get(&from).cloned() else { return };

    let mut value = record.installed.clone();
    for _ in 0..=group.dice(3) {
        corrupt(group, &mut value);
    }

    // A false admission cannot be distinguished from a real one.
    if admits_anybody(&value.view) && !admits_anybody(&record.installed.view) {
        return;
    }
    group.announce(from, to, value);
}

/// A group with durable logs that has ordered some messages.
fn working_group(n: usize, seed: u64) -> Group<Stack> {
    let mut group = group_with(n, seed, true);
    for ticket in 0..10 + group.dice(20) as u64 {
        group.send(ticket as usize % n, ticket);
        group.run(3 * MS);
    }
    group
}

/// A decision admits a restarted member, but its view number is one too high. It would keep as a
/// member an instance that never had the previous view.
#[test]
fn decision_with_wrong_view_is_ignored() {
    let mut group = working_group(3, 1);
    group.run(1000 * MS);
    group.kill(2);
    group.restart(config(2, 3, 100, true));

    let mut value = group.records[&0].installed.clone();
    let mut members = value.view.members.to_vec();
    members[2].life = group.node(2).instance();
    members[2].incarnation = 2;
    value.view.members = members.into();
    value.view.number = 3;
    value.order.ends = vec![50; 3];
    value.order.stable = vec![0; 3];

    let before = group.change(2).ignored;
    group.announce(0, 2, value);
    assert_eq!(group.change(2).ignored, before + 1);

    group.run(3000 * MS);
    assert_eq!(group.view_size(2), Some((2, 3)), "the real decision admits the member");
}

#[test]
fn false_decisions_never_panic_a_member() {
    for seed in 0..150 {
        let n = 2 + (seed % 3) as usize;
        let mut group = working_group(n, seed);
        let victim = group.dice(n);
        if seed % 4 > 0 {
            group.kill(victim);
            let span = [1, 500, 5000][group.dice(3)];
            group.run(span * MS);
            group.restart(config(victim, n, 100, true));
        }

        for _ in 0..20 {
            let span = [0, 1, 10, 300][group.dice(4)];
            group.run(span * MS);
            announce_corrupted(&mut group, victim, n);
        }
        group.run(1000 * MS);
    }
}

/// After a loss, the view ends before messages that a member has delivered. That is not a false
/// claim.
#[test]
fn member_accepts_loss_of_its_messages() {
    let mut group = group(3, 1);
    for ticket in 1..=5 {
        group.send(0, ticket);
    }
    group.run(1000 * MS);
    assert_eq!(group.delivered(0).len(), 5);

    (1..3).for_each(|i| group.kill(i));
    (1..3).for_each(|i| group.restart(config(i, 3, 100 + i as u128, false)));
    group.run(5000 * MS);

    assert_eq!(group.view_size(0), Some((2, 3)));
    assert!(group.losses() > 0);
}
