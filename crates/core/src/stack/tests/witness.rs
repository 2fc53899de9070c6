//! Any two of three machines continue (W1 to W5), and a sick or paused member harms no healthy one (V10).

use super::{
    roles::{automatic, fleet, fleet_with},
    *,
};
use crate::{
    roles::{self, Storage},
    values::{
        Command::{Load, Saved},
        Value, Version,
    },
};

impl Group<Stack> {
    /// Stops a node that will start again.
    pub(super) fn terminate(&mut self, i: usize) {
        self.command(i, Command::Roles(roles::Command::KeepStorage));
        self.shut_down(&[i]);
    }

    fn crash(&mut self, i: usize) {
        self.kill(i);
        self.run(3000 * MS);
    }

    /// Returns the absent members in the plan of a node, and whether the first one is the witness.
    pub(super) fn absent(&self, i: usize) -> (Vec<usize>, bool) {
        let absent = &self.node(i).plan().unwrap().absent;
        (absent.members.iter().map(|it| self.index(it.name.id())).collect(), absent.has_witness)
    }

    pub(super) fn grants(&mut self, i: usize) -> bool {
        let before = self.fences(i).len();
        self.lock(i, 100 + before as u64);
        self.run(5000 * MS);
        self.fences(i).len() > before
    }
}

/// Returns three machines with data directories, and their order in the view.
pub(super) fn trio() -> (Group<Stack>, [usize; 3]) {
    let trio = fleet(3, 1);
    let members = trio.members(0).try_into().unwrap();
    (trio, members)
}

#[test]
fn any_two_continue_after_a_reboot() {
    for [stays, dies, reboots] in [[0, 1, 2], [1, 0, 2], [0, 2, 1], [2, 0, 1], [1, 2, 0], [2, 1, 0]]
    {
        let (mut trio, _) = trio();
        trio.terminate(reboots);
        trio.send(dies, 1);
        trio.run(100 * MS);

        trio.crash(dies);
        assert!(!trio.change(stays).quorum);

        trio.boot(&[reboots]);
        assert_eq!(trio.members(stays), [stays, reboots]);
        assert_eq!(trio.absent(reboots), (vec![dies], true));
        assert_eq!((trio.delivered(reboots).len(), trio.losses()), (1, 0));
        assert!(trio.grants(reboots));
    }
}

#[test]
fn first_member_does_not_continue_without_a_network() {
    let (mut trio, [first, second, third]) = trio();
    for peer in [second, third] {
        trio.set_link(first, peer, false);
        trio.run(5000 * MS);
    }

    assert_eq!(trio.members(third), [third, second]);
    assert_eq!(trio.members(first), [first, third]);
    assert!(!trio.grants(first) && trio.grants(second));
}

#[test]
fn end_of_two_broken_links_goes() {
    let (mut trio, [first, second, third]) = trio();
    trio.set_link(first, second, false);
    trio.run(3000 * MS);
    trio.set_link(first, second, true);
    trio.run(5000 * MS);
    assert_eq!(trio.members(first), [first, third, second]);

    trio.set_link(first, third, false);
    trio.run(5000 * MS);
    assert_eq!(trio.members(third), [third, second]);
}

#[test]
fn paused_member_does_not_act_on_old_beats() {
    let mut group = group(2, 1);
    group.scheduler.sleep(5000 * MS);

    let pace = multicast::Pace::default();
    let body = change::Body::Beat { hears: 0b10, joiners: Vec::new(), wedged: None, pace };
    let message = change::Message { cluster: group.records[&0].cluster, view: 1, body };
    group.input(0, Input::Message { from: id(1), message: Message::Change(message) });

    group.run(5000 * MS);
    assert_eq!(group.view_size(0), Some((1, 2)));

    group.crash(1);
    assert_eq!(group.view_size(0), Some((2, 1)));
}

#[test]
fn witness_returns_after_a_view_of_one() {
    let (mut trio, [first, second, third]) = trio();
    trio.terminate(third);
    trio.terminate(second);
    assert_eq!(trio.absent(first), (vec![second, third], false));
    assert!(trio.grants(first));

    trio.events.clear();
    trio.boot(&[second]);
    let has_witness = |event: &Event| match event {
        Event::Roles(roles::Event::Plan(plan)) => Some(plan.absent.has_witness),
        _ => None,
    };
    let plans: Vec<bool> = trio.events_at(first).filter_map(has_witness).collect();
    assert_eq!(plans, [false, true], "the second member first fetches all data");

    trio.crash(first);
    trio.boot(&[third]);
    assert_eq!(trio.members(second), [second, third]);
}

#[test]
fn retired_machine_is_no_witness() {
    for is_forgotten in [false, true] {
        // With this seed, the news of the retirement does not overtake that of the departure, as on a real link.
        let mut trio = fleet(3, 3);
        let [first, second, third] = trio.members(0).try_into().unwrap();
        if is_forgotten {
            trio.crash(third);
            trio.command(second, Command::Roles(roles::Command::Retire(name(third))));
            trio.run(1000 * MS);
        } else {
            trio.shut_down(&[third]);
        }
        assert_eq!(trio.absent(second), (vec![], false));

        trio.crash(second);
        assert_eq!(trio.members(first), [first]);
    }
}

#[test]
fn forgotten_machine_that_returns_is_a_witness_again() {
    let (mut trio, [first, second, third]) = trio();
    let set_links = |trio: &mut Group<Stack>, is_up| {
        trio.set_link(third, first, is_up);
        trio.set_link(third, second, is_up);
        trio.run(5000 * MS);
    };

    set_links(&mut trio, false);
    trio.command(first, Command::Roles(roles::Command::Retire(name(third))));
    trio.run(1000 * MS);
    assert_eq!(trio.absent(first), (vec![], false));

    set_links(&mut trio, true);
    trio.crash(third);
    assert_eq!(trio.absent(first), (vec![third], true));
}

#[test]
fn machine_that_returns_only_to_observe_is_no_witness() {
    let (mut trio, [first, _, third]) = trio();
    trio.terminate(third);
    assert_eq!(trio.absent(first), (vec![third], true));

    let mut observer = Config { group: None, ..automatic(third, 1, 9, Storage::DataDir) };
    observer.life = crate::rules::current(InstanceId(9));
    observer.gossip.as_mut().unwrap().life = observer.life;
    trio.replace(observer);
    trio.run(5000 * MS);

    assert_eq!(trio.absent(first), (vec![], false));
}

#[test]
fn new_machine_replaces_the_witness() {
    let (mut trio, [first, _, third]) = trio();
    trio.crash(third);
    trio.replace(automatic(3, 1, 3, Storage::DataDir));
    trio.run(5000 * MS);

    assert_eq!(trio.members(first).len(), 3);
    assert_eq!(trio.absent(first), (vec![], false));
}

#[test]
fn observing_witness_draws_lots_for_its_place() {
    let mut fleet = fleet_with(4, 1, |_| Storage::DataDir);
    fleet.resize(3);
    let [first, second, witness] = fleet.members(fleet.voters()[0]).try_into().unwrap();

    // The observer cannot have the place, but tells the witness that the fleet exceeds the view.
    fleet.set_link(fleet.observers()[0], second, false);
    fleet.crash(witness);
    fleet.restart(automatic(witness, 1, 100, Storage::DataDir));
    for is_linked in [false, true] {
        fleet.set_link(witness, first, is_linked);
        fleet.set_link(witness, second, is_linked);
        fleet.run(800 * MS);
    }
    assert!(fleet.node(witness).observes());
    assert_eq!(fleet.members(first), [first, second], "it may be in a crash loop");

    fleet.run(5000 * MS);
    assert_eq!(fleet.members(first), [first, second, witness]);
}

#[test]
fn witness_that_returns_with_less_storage_is_forgotten() {
    let mut trio = fleet_with(3, 1, |_| Storage::Durable);
    let [first, second, witness] = trio.members(0).try_into().unwrap();
    trio.crash(witness);
    assert_eq!(trio.absent(first), (vec![witness], true));

    trio.restart(automatic(witness, 1, 100, Storage::DataDir));
    trio.run(10_000 * MS);
    assert_eq!(trio.members(first), [first, second]);
    assert_eq!(trio.absent(first), (vec![], false));
}

#[test]
fn witness_with_a_new_disk_leaves_the_group_to_force() {
    let (mut trio, [first, second, third]) = trio();
    trio.crash(third);
    trio.crash(second);
    trio.replace(automatic(third, 1, 100, Storage::DataDir));
    trio.run(10_000 * MS);
    assert!(!trio.change(first).quorum);

    assert_eq!(trio.recover(first, &[second, third], 0), None);
    trio.run(10_000 * MS);
    assert_eq!(trio.members(first), [first, third]);
}

#[test]
fn witness_that_has_voted_is_still_a_former_member() {
    let (mut trio, [first, second, third]) = trio();
    trio.crash(third);
    trio.crash(second);

    trio.restart(automatic(third, 1, 100, Storage::DataDir));
    trio.run_until(|trio| trio.records[&third].installed.view.position(id(third)).is_none());
    trio.kill(first);
    trio.kill(third);

    trio.restart(automatic(third, 1, 101, Storage::DataDir));
    trio.run(5000 * MS);
    let last = trio.node(third).last_view().unwrap();
    assert!(last.has_left && (1..last.number).contains(&last.stored), "{last:?}");

    assert_eq!(trio.recover(third, &[first, second], 0), None);
    assert_eq!(trio.members(third), [third]);
}

#[test]
fn second_member_saves_the_values_before_it_asks_for_a_witness() {
    let (mut trio, [first, second, third]) = trio();
    trio.terminate(third);
    trio.terminate(second);
    let load = |topic| {
        let topic = gossip::Topic::new(topic).unwrap();
        let value = Value::new(topic, Version::new(1, 1), name(first), 5, Some("new".into()));
        Command::Values(Load(vec![value.into()]))
    };
    trio.command(first, load("earlier"));

    // The values have to see the link come up.
    trio.restart(automatic(second, 1, 100, Storage::DataDir));
    trio.set_link(first, second, false);
    trio.command(second, Command::Values(Load(Vec::new())));
    trio.command(second, Command::Values(Saved(0)));
    trio.set_link(first, second, true);
    trio.run(10_000 * MS);
    assert_eq!(trio.absent(first), (vec![third], false));

    trio.command(second, Command::Values(Saved(1)));
    trio.command(second, load("later"));
    trio.run(3000 * MS);
    assert_eq!(trio.absent(first), (vec![third], true));
}
