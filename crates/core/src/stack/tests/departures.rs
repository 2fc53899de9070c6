//! Members that hand over their places or stop together, and the recovery by a former member.

use super::{
    roles::{automatic, fleet},
    *,
};
use crate::{
    change::ForceError,
    mutation::RestartMutation,
    protocol::Rng,
    roles::{self, Storage},
    view::EPOCH_VIEWS,
};
use rand_core::SeedableRng as _;

impl Group<Stack> {
    /// Lets these nodes leave at once, and ends each of them when it is done.
    pub(super) fn shut_down(&mut self, nodes: &[usize]) {
        self.events.clear();
        for i in nodes {
            self.command(*i, Command::Leave);
        }

        for _ in 0..150 {
            self.run(100 * MS);
            for i in self.running() {
                if self.events.contains(&(i, Event::LeaveDone)) {
                    self.kill(i);
                }
            }
        }
        assert!(self.running().iter().all(|i| !nodes.contains(i)));
    }

    pub(super) fn boot(&mut self, nodes: &[usize]) {
        for i in nodes {
            self.restart(automatic(*i, 1, 100 + *i as u128, Storage::DataDir));
        }
        self.run(10_000 * MS);
    }

    /// Returns the refusal, if there is one.
    pub(super) fn recover(
        &mut self,
        i: usize,
        dead: &[usize],
        fence_above: u64,
    ) -> Option<ForceError> {
        self.events.clear();
        self.command(
            i,
            Command::Recover { dead: dead.iter().copied().map(name).collect(), fence_above },
        );
        self.run(1000 * MS);

        self.events_at(i).find_map(|event| match event {
            Event::Change(change::Event::ForceRefused(error)) => Some(error.clone()),
            _ => None,
        })
    }
}

#[test]
fn any_majority_continues_after_a_common_stop() {
    for majority in [[0, 1], [0, 2], [1, 2]] {
        let mut fleet = fleet(3, 1);
        for i in 0..3 {
            fleet.command(i, Command::Holds(crate::holds::Command::Load(<_>::default())));
            fleet.send(i, 1);
        }
        fleet.shut_down(&[0, 1, 2]);

        fleet.boot(&majority);
        fleet.send(majority[0], 2);
        fleet.run(1000 * MS);
        assert_eq!(fleet.losses(), 0);
        assert_eq!(fleet.delivered(majority[1]).last().map(|last| last.0), Some(4));
    }
}

#[test]
fn late_decision_does_not_change_the_record_of_a_stopped_member() {
    let mut fleet = fleet(3, 1);
    let newcomer = fleet.members(0)[2];
    let admission = fleet.records[&newcomer].clone();
    fleet.resize(3);

    for i in 0..3 {
        fleet.command(i, Command::Holds(crate::holds::Command::Load(<_>::default())));
        fleet.command(i, Command::Leave);
    }
    fleet.run_until(|fleet| fleet.events.contains(&(newcomer, Event::LeaveDone)));
    let last = fleet.records[&newcomer].clone();

    let view = admission.installed.view.number - 1;
    let body = change::Body::Decided { value: admission.installed.into() };
    let message = Message::Change(change::Message { cluster: admission.cluster, view, body });
    fleet.input(newcomer, Input::Message { from: id(0), message });
    assert_eq!(fleet.records[&newcomer], last);
}

#[test]
fn members_stop_together_although_they_miss_the_goodbye_of_an_observer() {
    let mut fleet = fleet(4, 1);
    fleet.resize(3);
    let members = fleet.members(0);
    for i in &members {
        fleet.command(*i, Command::Holds(crate::holds::Command::Load(<_>::default())));
    }
    let view = fleet.view_number(members[0]).unwrap();

    fleet.kill(fleet.observers()[0]);
    fleet.shut_down(&members);

    fleet.boot(&members[1..]);
    assert_eq!(fleet.view_number(members[1]), Some(view + 1));
}

#[test]
fn observer_behind_a_firewall_is_promoted_last() {
    for seed in 0..10 {
        let mut fleet = fleet(6, seed);
        fleet.resize(3);
        let observers = fleet.observers();
        for i in &observers[1..] {
            fleet.command(*i, Command::Roles(roles::Command::AcceptsConnections(false)));
        }

        fleet.shut_down(&[0]);
        assert_eq!(fleet.observers(), observers[1..]);

        fleet.shut_down(&observers[..1]);
        fleet.check_roles(3);
    }
}

#[test]
fn late_successor_has_time_to_catch_up() {
    let mut fleet = fleet(3, 1);
    fleet.resize(3);
    (1..=3).for_each(|ticket| fleet.send(0, ticket));

    // The application of the successor reads nothing, so it never catches up.
    let mut successor = automatic(3, 1, 3, Storage::DataDir);
    successor.group.as_mut().unwrap().order.as_mut().unwrap().unread_bytes_max = 1;
    fleet.replace(successor);
    fleet.run(3000 * MS);

    fleet.command(2, Command::Leave);
    fleet.run_until(|fleet| fleet.members(2).contains(&3));
    fleet.run(7500 * MS);
    assert!(!fleet.events.contains(&(2, Event::LeaveDone)));

    fleet.run(2000 * MS);
    assert!(fleet.events.contains(&(2, Event::LeaveDone)));
}

#[test]
fn member_that_does_not_return_is_down() {
    let mut fleet = fleet(3, 1);
    for i in 0..3 {
        fleet.command(i, Command::Holds(crate::holds::Command::Load(<_>::default())));
    }
    fleet.shut_down(&[0, 1, 2]);

    for i in [1, 2] {
        let mut config = automatic(i, 1, 100 + i as u128, Storage::DataDir);
        let known = vec![(name(0), "0".into())];
        config.gossip.as_mut().unwrap().neighbors =
            gossip::Neighbors::Joined { address: format!("{i}"), in_group: true, known };
        fleet.restart(config);
    }
    fleet.run(30_000 * MS);

    assert_eq!(fleet.members(1).len(), 2);
    assert!(fleet.node(1).status().peers.contains(&(id(0), detector::State::Down)));
}

#[test]
fn only_the_last_member_hands_over_to_less_storage() {
    let mut fleet = fleet(3, 1);
    fleet.resize(3);
    fleet.replace(automatic(3, 1, 3, Storage::Memory));
    fleet.run(3000 * MS);

    fleet.shut_down(&[0, 1]);
    assert_eq!(fleet.voters(), [2]);

    fleet.shut_down(&[2]);
    assert_eq!(fleet.voters(), [3]);
}

#[test]
fn former_member_recovers_only_without_all_last_members() {
    let mut fleet = fleet(4, 1);
    fleet.resize(3);
    let members = fleet.members(0);
    let former = fleet.observers()[0];
    assert!(matches!(fleet.recover(former, &members, 0), Some(ForceError::Alive { .. })));

    for i in &members {
        fleet.kill(*i);
    }
    assert_eq!(
        fleet.recover(former, &members[1..], 0),
        Some(ForceError::Missing(vec![name(members[0])]))
    );
    assert_eq!(fleet.recover(former, &members, 1 << 60), None);

    fleet.lock(former, 1);
    fleet.run(10_000 * MS);
    assert!(fleet.fences(former)[0] > 1 << 60);
}

/// The lost members have used `force` themselves, which the former member does not know.
#[test]
fn former_member_skips_an_unknown_epoch() {
    let first_view = |mutation| {
        let mut fleet = fleet(4, 1);
        fleet.resize(3);
        let members = fleet.members(0);
        let former = fleet.observers()[0];

        fleet.cut.insert((members[0], former));
        members[1..].iter().for_each(|i| fleet.kill(*i));
        fleet.run(10_000 * MS);
        assert_eq!(fleet.recover(members[0], &members[1..], 0), None);
        assert_eq!(fleet.view_number(members[0]), Some(EPOCH_VIEWS));
        fleet.kill(members[0]);

        let mut stack = fleet.node(former).clone();
        let dead = members.into_iter().map(name).collect();
        let mut rng = Rng::seed_from_u64(1);
        let mut effects = Vec::new();
        #[expect(clippy::disallowed_methods, reason = "a test can leave out a rule")]
        let mut cx = Context::new(fleet.scheduler.now, &mut rng, &mut effects)
            .with_restart_mutation(mutation);
        stack.handle(Input::Command(Command::Recover { dead, fence_above: 0 }), &mut cx);
        stack.view().unwrap().number
    };

    assert!(first_view(None) > EPOCH_VIEWS);
    assert_eq!(first_view(Some(RestartMutation::SkipsNoEpoch)), EPOCH_VIEWS);
}

/// The newest plan tells restarted members that their view needs them.
#[test]
fn older_plan_does_not_win_because_a_clock_was_set_back() {
    let mut fleet = fleet(4, 1);
    fleet.resize(3);
    let observer = fleet.observers()[0];
    fleet.voters().into_iter().for_each(|i| fleet.kill(i));
    fleet.run(60_000 * MS);

    let newest = fleet.node(observer).plan().unwrap().clone();
    let earlier_instance = InstanceId(fleet.node(observer).instance().0 + 1);
    let voters = vec![roles::Voter::new(name(observer), earlier_instance, None)];
    let mut older = newest.with_voters(voters);
    older.view -= 1;

    let message = Message::Roles(roles::Message::Plan(older.into()));
    fleet.input(observer, Input::Message { from: id(0), message });
    assert_eq!(fleet.node(observer).plan(), Some(&newest));
}
