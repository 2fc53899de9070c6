//! Engines, with a network and a clock that the test provides.

use crate::testing::name;
use roundelay::{
    Access, Builder, Engine, Gossip, Group, LockName, Node, Time, Topic,
    core::{
        Input, holds,
        jobs::Call,
        multicast, roles, rules,
        scheduler::{self, Request, Timing},
        stack::{Command, Event},
        tokenring::{self, Wait},
        values,
    },
};
use std::time::Duration;

const NAMES: [&str; 3] = ["p1", "p2", "p3"];
const TICK: Duration = Duration::from_millis(10);
const TICKS_MAX: usize = 3000;

/// Engines whose frames arrive at once.
struct Network {
    engines: Vec<Engine>,
    now: Time,
}

impl Network {
    fn start(builders: impl IntoIterator<Item = Builder>) -> Self {
        let mut engines: Vec<_> = builders.into_iter().map(|it| it.engine().unwrap()).collect();
        let ids: Vec<_> = engines.iter().map(|engine| engine.stack().id()).collect();

        for (engine, own) in engines.iter_mut().zip(&ids) {
            engine.input(Time::ZERO, Input::Start(None));
            for peer in ids.iter().filter(|peer| *peer != own) {
                engine.input(Time::ZERO, Input::LinkUp(*peer));
            }
        }
        Self { engines, now: Time::ZERO }
    }

    /// Starts a group of three, and waits for its first view.
    fn group() -> Self {
        let mut network = Self::start(NAMES.map(|it| Node::builder(it).group(Group::of(NAMES))));
        for at in 0..NAMES.len() {
            network.await_event(at, |event| matches!(event, Event::View { .. }).then_some(()));
        }
        network
    }

    fn command(&mut self, at: usize, command: Command) {
        self.engines[at].command(self.now, command);
    }

    /// Takes the lock at the first engine, and returns its fencing token and slot.
    fn acquire(&mut self) -> (u64, u16) {
        let access = Access::Exclusive;
        let request =
            tokenring::Command::Lock { lock: lock(), ticket: 1, access, wait: Wait::Queue };
        self.command(0, Command::Lock(request));

        self.await_event(0, |event| match event {
            Event::Lock(tokenring::Event::Granted { fence, slot, .. }) => Some((fence, slot)),
            _ => None,
        })
    }

    /// Runs until `select` accepts an event of this engine.
    fn await_event<T>(&mut self, at: usize, mut select: impl FnMut(Event) -> Option<T>) -> T {
        for _ in 0..TICKS_MAX {
            if let Some(found) = self.engines[at].events().into_iter().find_map(&mut select) {
                return found;
            }
            self.tick();
        }
        panic!("the event is missing");
    }

    fn tick(&mut self) {
        self.now = self.now + TICK;

        for at in 0..self.engines.len() {
            let from = self.engines[at].stack().id();
            self.engines[at].fire(self.now);

            for (to, frame) in self.engines[at].end_batch(self.now) {
                let peer = self.engines.iter_mut().find(|it| it.stack().id() == to).unwrap();
                peer.receive(self.now, from, frame).unwrap();
            }
        }
    }
}

fn lock() -> LockName {
    LockName::new("deploy").unwrap()
}

#[test]
fn members_have_the_current_rules_and_no_log() {
    let network = Network::group();
    let view = network.engines[0].stack().view().unwrap();

    assert_eq!(view.len(), 3);
    for member in view.members.iter() {
        assert_eq!(rules::known_to(member.life), rules::CURRENT);
        assert!(roles::lacks_log(member.life));
    }
}

#[test]
fn hold_needs_no_save() {
    let mut network = Network::group();
    let access = Access::Exclusive;
    let (fence, slot) = network.acquire();

    let terms = holds::Terms::new(name("p1"), Duration::from_secs(5), 0).into();
    let take = holds::Command::Take { ticket: 2, lock: lock(), fence, access, slot, terms };
    network.command(0, Command::Holds(take));
    let answer = network.await_event(0, |event| match event {
        Event::Holds(holds::Event::Answered { answer, .. }) => Some(answer),
        _ => None,
    });

    assert!(matches!(answer, holds::Answer::Taken(_)), "{answer:?}");
    assert_eq!(network.engines[2].stack().holds().unwrap().count(), 1);
}

#[test]
fn job_needs_no_save() {
    let mut network = Network::group();
    let (fence, _) = network.acquire();

    let call = Call { machine: name("p1"), time_ms: 1, period_ms: 60_000 };
    let request = Request::new(lock(), call, Timing::Period(None)).into();
    let begin = scheduler::Command::Begin {
        ticket: 2,
        lock: lock(),
        request,
        fence,
        waited: Duration::ZERO,
    };
    network.command(0, Command::Scheduler(begin));
    let answer = network.await_event(0, |event| match event {
        Event::Scheduler(scheduler::Event::Answered { answer, .. }) => Some(answer),
        _ => None,
    });

    assert!(matches!(answer, scheduler::Answer::Started { .. }), "{answer:?}");
    assert!(network.engines[2].stack().scheduler().unwrap().job(&lock()).last().is_some());
}

#[test]
fn block_of_messages_is_delivered() {
    let mut network = Network::group();
    network.command(0, Command::SendAll(vec![(1, "a".into()), (2, "b".into())]));

    let mut payloads = Vec::new();
    network.await_event(2, |event| {
        if let Event::Order(multicast::Event::Delivered(delivery)) = event {
            payloads.push(delivery.payload);
        }
        (payloads.len() == 2).then_some(())
    });
    assert_eq!(payloads, ["a", "b"]);
}

#[test]
fn joined_network_keeps_values() {
    let mut network = Network::start([Node::builder("p1").gossip(Gossip::join::<&str>([]))]);

    let topic = Topic::new("color").unwrap();
    let set = values::Command::Set { ticket: 1, topic, payload: Some("red".into()) };
    network.command(0, Command::Values(set));
    let value = network.await_event(0, |event| match event {
        Event::Values(values::Event::Changed(value)) => Some(value),
        _ => None,
    });

    assert_eq!(value.payload, Some("red".into()));
}
