//! Agents are promoted and retire while their clients work.

use super::{DATA, is_member, through, wait_member, wait_through};
use crate::harness::{
    Group, Process,
    calls::{Client, connect},
    members, wait_until,
};

/// The newest of four members is the one that retires.
const NEWEST: usize = 3;
const OBSERVER: usize = 4;

/// A pipe that sends numbered lines through an agent, and a reader of the order there.
struct Traffic {
    pipe: Process,
    reader: Process,
    machine: String,
    lines: u64,
}

impl Traffic {
    fn start(group: &Group, index: usize) -> Self {
        let pipe = group.spawn(index, "send");
        let reader = group.spawn(index, "deliveries --from 1 --output json");
        let mut traffic = Self { pipe, reader, machine: Group::name(index), lines: 0 };

        traffic.send_until(|| true);
        traffic
    }

    /// Keeps messages under way until the condition holds, and for a moment after that.
    fn send_until(&mut self, mut is_done: impl FnMut() -> bool) {
        wait_until("a change of the role", || {
            let was_done = is_done();
            for _ in 0..100 {
                self.lines += 1;
                self.pipe.say(&self.lines.to_string());
            }
            was_done
        });
    }

    /// Expects each line once, at the position of its number.
    fn finish(mut self) {
        let positions = self.pipe.pipe("").ok();
        assert!(positions.lines().eq((1..=self.lines).map(|line| line.to_string())), "{positions}");

        for line in 1..=self.lines {
            let event = self.reader.wait("a message", |_| true);
            let text = line.to_string();
            let is_expected = event["position"] == line && event["text"] == text;
            assert!(is_expected && event["sender"] == self.machine, "line {line}: {event}");
        }
    }
}

fn resize(group: &Group, size: usize) -> Process {
    group.spawn(0, &format!("resize {size}"))
}

/// Starts an observer that uses this member. Its name decides which one it prefers.
fn observe_through(group: &mut Group, member: usize) -> String {
    let flags = format!("--listen {} --join {}", group.address(OBSERVER), group.address(member));

    for name in (1..100).map(|number| format!("edge{number}")) {
        group.start_line(OBSERVER, &format!("agent --name {name} --observer {flags}"));
        group[OBSERVER].wait_for("ready");
        if wait_through(group, OBSERVER) == Group::name(member) {
            return name;
        }
        group.remove(OBSERVER).stop();
    }
    panic!("no observer has chosen the member");
}

#[tokio::test]
async fn clients_survive_retirement_and_promotion() {
    let mut group = Group::joined(4, "");
    let mut command = group.hold(NEWEST, "held");
    let mut blocker = group.hold(0, "wanted");
    let mut waiter = Client::new(connect(group.ports[NEWEST]).await, "wanted").await;
    let mut traffic = Traffic::start(&group, NEWEST);

    let mut shrinking = resize(&group, 3);
    traffic.send_until(|| through(&group, NEWEST).is_some());
    shrinking.expect_exit(0);
    group[0].wait_view(&["web1", "web2", "web3"]);
    group.run(1, "lock held --try -- true").reports(75, "");

    // One call has moved to a member, and one begins there.
    let mut late_waiter = Client::new(connect(group.ports[NEWEST]).await, "wanted").await;
    group.wait_output(0, "locks", "2 waiting");

    let mut growing = resize(&group, 4);
    traffic.send_until(|| is_member(&group, NEWEST));
    growing.expect_exit(0);
    traffic.finish();

    blocker.release();
    tokio::join!(waiter.release(), late_waiter.release());
    group.run(1, "lock held --try -- true").reports(75, "");
    command.release();
}

#[test]
fn member_retires_after_its_ordinary_locks() {
    let mut group = Group::joined(4, "");
    let holder = group.hold_ordinary(NEWEST, "held");

    resize(&group, 3).expect_exit(0);
    wait_through(&group, NEWEST);
    group.ok(NEWEST, "lock other -- true");
    group.wait_output(0, "locks held", "held by web4");
    group[0].drain();
    assert_eq!(members(group[0].view().unwrap()).len(), 4, "the lock keeps its member in the view");

    holder.release();
    group[0].wait_view(&["web1", "web2", "web3"]);
}

#[tokio::test]
async fn observer_survives_the_end_of_its_members() {
    let mut group = Group::new(5);
    (0..4).for_each(|index| group.join(index, DATA));
    let machine = observe_through(&mut group, NEWEST);

    let mut blocker = group.hold(OBSERVER, "wanted");
    let mut waiter = Client::new(connect(group.ports[OBSERVER]).await, "wanted").await;
    let mut traffic = Traffic { machine, ..Traffic::start(&group, OBSERVER) };
    let uses_other = |group: &Group, former: &str| {
        through(group, OBSERVER).is_some_and(|member| member != former)
    };

    // The first member retires.
    let mut shrinking = resize(&group, 3);
    traffic.send_until(|| uses_other(&group, "web4"));
    shrinking.expect_exit(0);

    // The second one leaves, and the first one takes its place.
    let second = wait_through(&group, OBSERVER);
    let index = (0..NEWEST).find(|index| Group::name(*index) == second).unwrap();
    group[index].signal("TERM");
    traffic.send_until(|| uses_other(&group, &second));

    // The observer returns to the member that it prefers.
    traffic.send_until(|| through(&group, OBSERVER).is_some_and(|member| member == "web4"));
    traffic.finish();
    blocker.release();
    waiter.release().await;
}

#[tokio::test]
async fn early_calls_wait_for_the_role() {
    let mut group = Group::new(4);
    (0..3).for_each(|index| group.join(index, DATA));
    resize(&group, 3).expect_exit(0);
    group.ok(0, "send first");

    // The agent cannot know its role while the only node of its --join is suspended.
    group[2].signal("STOP");
    group.start(NEWEST, &format!("--join {}", group.address(2))).wait_for("ready");
    let mut waiter = Client::new(connect(group.ports[NEWEST]).await, "early").await;
    let sender = group.spawn(NEWEST, "send second");
    sender.wait_stderr("not in a group yet");
    group[2].signal("CONT");

    // Without a data directory, the agent is not promoted.
    waiter.release().await;
    assert_eq!(sender.pipe("").ok(), "2\n");
    wait_through(&group, NEWEST);
    wait_member(&group, 2);
}
