//! The admission of joiners (V4).

use super::*;

/// The node returns before the others notice its absence, and remembers none of their views.
#[test]
fn immediate_restart_is_admitted() {
    let mut group = group(3);
    group.machines.remove(&2);
    group.join(2, machine(2, 100));
    group.run_secs(5);
    assert_eq!(group.common_view().unwrap().members[2].life, instance_id(100));
}

#[test]
fn newcomer_chooses_its_place_on_the_ring() {
    let mut group = group(3);
    group.kill(1);
    group.run_secs(1);

    let mut p2 = machine(1, 100);
    p2.change.node.config.next = Some(name(2));
    group.join(1, p2);
    group.run_secs(1);

    assert_eq!(names(group.chain()[&3]), ["p1", "p3", "p2"]);
    assert_eq!(*group.chain()[&3].view.ring, [0, 2, 1], "p1, p2, p3");
}

#[test]
fn newcomers_never_outnumber_survivors() {
    let mut group = group(5);
    for killed in [&[2, 3][..], &[1], &[4]] {
        for i in killed {
            group.kill(*i);
        }
        group.run_secs(2);
    }
    assert_eq!(group.common_view().unwrap().len(), 1);

    (1..5).for_each(|i| group.join(i, machine(i, 100 + i as u128)));
    group.heal(5);

    assert_eq!(group.common_view().unwrap().len(), 5);
    let sizes: Vec<usize> = group.chain().values().map(|value| value.view.len()).collect();
    assert!(sizes.windows(2).all(|pair| pair[1] <= 2 * pair[0]), "{sizes:?}");
}

#[test]
fn joiner_waits_for_earlier_newcomer() {
    let views_after = |behind: &[bool]| {
        let mut group = group(2);
        group.join(2, machine(2, 100));
        for behind in behind.iter().copied() {
            group.command(1, Command::Pace(Pace { behind, ..Pace::default() }));
            group.run_secs(1);
        }
        group.chain().len()
    };

    assert_eq!(views_after(&[true; 5]), 1);
    assert_eq!(views_after(&[true, true, true, true, true, false]), 2, "p2 has caught up");
    assert!(views_after(&[true; 60]) > 1, "the wait is limited");
}

/// p3 asks p1 but cannot reach p2.
#[test]
fn refusal_names_the_missing_link() {
    let mut group = group(2);
    group.cut.insert((2, 1));
    group.join(2, machine(2, 100));
    group.run_secs(20);

    assert_eq!(group.chain().len(), 1, "p3 is not admitted");
    let reason = JoinRefusal::Unheard { of: id(2), by: id(1) };
    assert!(group.has_event(2, Event::JoinRefused(reason)), "{:?}", group.events);
}

#[test]
fn suspected_joiner_is_forgotten() {
    let hears = (0..5).map(id).collect();
    let join = Body::Join { name: name(6), life: instance_id(7), next: None, hears, shares: true };
    let join = message(6, join);
    let heartbeat = Input::Command(Command::Beat);
    let has_joiner =
        |body: &Body| matches!(body, Body::Beat { joiners, .. } if !joiners.is_empty());

    assert!(answers(&[join.clone(), heartbeat.clone()]).iter().any(has_joiner));
    assert!(!answers(&[join, suspect(6), heartbeat]).iter().any(has_joiner));
}

/// The joiner leaves while the only member fetches the messages of the cut.
#[test]
fn departed_joiner_is_not_proposed() {
    let members_after = |inputs: &[InputOf<Idle>]| {
        let mut p1 = Driver::of(ViewChange::new(config(0, 0)));
        p1.command(bootstrap(1));

        let join = Body::Join {
            name: name(1),
            life: instance_id(7),
            next: None,
            hears: vec![id(0)],
            shares: true,
        };
        p1.handle(message(1, join));
        let Report { order, lock, .. } = idle_report(1, 0);
        p1.command(Command::Report { order, lock: lock.map(Into::into) });

        p1.feed(inputs);
        p1.machine.view().map(|view| (view.number, view.len()))
    };

    let gathered = || Input::Command(Command::Gathered);
    assert_eq!(members_after(&[gathered()]), Some((2, 2)));
    assert_eq!(members_after(&[suspect(1), gathered(), gathered()]), Some((2, 1)));
}
