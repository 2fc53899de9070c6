//! Large transfers on slow links, while each machine runs a command under a lock.
//!
//! `make test-slow-links` runs the ignored tests, which send the largest messages.

use crate::harness::{
    Process, SOON,
    machines::{Machines, Shape, address},
    ms, secs, wait_until,
};
use std::{
    fs, thread,
    time::{Duration, Instant},
};

const MIB: u32 = 1 << 20;
const DISTANT: Shape = Shape { bits_per_s: 10_000_000, buffer: ms(100), delay: ms(100), loss: 0.0 };
const LOSSY: Shape = Shape { loss: 0.01, ..DISTANT };
/// A router whose buffer holds more than a lease.
const BLOATED: Shape = Shape { bits_per_s: 2_000_000, buffer: secs(10), delay: ms(5), loss: 0.0 };
/// No transfer is slower than this, in bytes per second. Losses limit TCP to about 90 KB/s on `LOSSY`.
const RATE_MIN: u32 = 25_000;

/// The agents of machines 1, 2, …, and the commands that hold their locks.
struct Site {
    agents: Vec<Process>,
    holders: Vec<Process>,
    shape: Shape,
    machines: Machines,
}

impl Site {
    /// Starts this many members. One more machine has no agent yet.
    fn new(members: usize, shape: Shape) -> Option<Self> {
        let machines = Machines::shaped(members + 1, shape)?;
        let mut site = Self { agents: Vec::new(), holders: Vec::new(), shape, machines };
        for _ in 0..members {
            site.add_agent("").wait_for("view");
        }

        for machine in 1..=members {
            site.hold_lock(machine);
        }
        site.agents.iter_mut().for_each(Process::drain);
        Some(site)
    }

    fn add_agent(&mut self, flags: &str) -> &mut Process {
        let machine = self.agents.len() + 1;
        let join = if machine == 1 { String::new() } else { format!("--join {}", address(1)) };
        let own = format!("--name web{machine} --listen {}", address(machine));
        let line = format!("agent --output json --group-key group.key {own} {join} {flags}");
        self.agents.push(self.machines.spawn(machine, &line));
        if machine == 1 {
            self.machines.run(1, "init").ok();
        }
        &mut self.agents[machine - 1]
    }

    fn hold_lock(&mut self, machine: usize) {
        let line = format!("lock backup{machine} -- sh -c echo started; exec sleep 10000");
        let mut holder = self.machines.spawn(machine, &line);
        assert_eq!(holder.line(), "started");
        self.holders.push(holder);
    }

    /// Starts a command that sends a message of this size.
    fn start(&self, machine: usize, command: &str, bytes: u32) -> Process {
        let file = format!("message-{bytes}");
        if !fs::exists(self.machines.dir.join(&file)).unwrap() {
            self.machines.dir.write(&file, vec![b'x'; bytes as usize]);
        }
        self.machines.spawn(machine, &format!("{command} --file {file} --timeout 1h"))
    }

    /// Passes a lock between the first two machines until the command ends. Returns the time of its output.
    fn lock_until_end(&self, mut command: Process, bytes: u32) -> Instant {
        let limit = Instant::now() + SOON + secs((bytes / RATE_MIN).into());
        let mut longest = Duration::ZERO;
        for machine in [1, 2].into_iter().cycle() {
            let asked = Instant::now();
            self.machines.run(machine, "lock other --timeout 15s -- true").ok();
            longest = longest.max(asked.elapsed());

            thread::sleep(ms(300));
            if !command.is_running() {
                break;
            }
            assert!(Instant::now() < limit, "the transfer does not end");
        }
        println!("the longest wait for a lock was {longest:.1?}");

        let (answered, _) = command.timed_line();
        command.finish().ok();
        answered
    }

    /// Sends a message from the first machine to two others. Returns the time that it took, divided by the time
    /// that the bandwidth requires for two copies.
    fn transfer(&mut self, command: &str, bytes: u32) -> f64 {
        let (started, before) = (Instant::now(), self.machines.sent_bytes(1));
        // `send` ends as soon as a majority has the message.
        let readers = [2, 3].iter().filter(|_| command == SEND).map(|it| self.start_reader(*it));
        let commands: Vec<_> = readers.chain([self.start(1, command, bytes)]).collect();
        let ends = commands.into_iter().map(|command| self.lock_until_end(command, bytes));

        let took = ends.max().unwrap() - started;

        let copies = f64::from(self.machines.sent_bytes(1) - before) / f64::from(bytes);
        let required = f64::from(2 * bytes * 8) / f64::from(self.shape.bits_per_s);
        println!(
            "{command}: {bytes} bytes in {took:.1?} ({required:.1}s required), {copies:.2} copies"
        );
        assert!(copies < 2.9, "{command} has sent the data again");
        self.expect_no_disturbance();
        took.as_secs_f64() / required
    }

    fn expect_no_disturbance(&mut self) {
        self.expect_running_commands();
        for agent in &mut self.agents {
            while let Some(event) = agent.poll() {
                assert!(event["event"] != "view" && event["state"] != "down", "{event}");
            }
        }
    }

    fn expect_running_commands(&mut self) {
        for holder in &mut self.holders {
            assert!(holder.is_running(), "a command was stopped: {}", holder.finish().stderr);
        }
    }

    /// Starts a command that ends when its machine has delivered the first message.
    fn start_reader(&self, machine: usize) -> Process {
        self.machines.shell(machine, "roundelay deliveries --from 1 | head -c 1 | wc -c | grep 1")
    }
}

const SEND: &str = "send";
const PUBLISH: &str = "publish news --wait all";

#[test]
fn transfers_on_lossy_links_disturb_nothing() {
    let Some(mut site) = Site::new(3, LOSSY) else { return };
    site.transfer(SEND, 2 * MIB);
    site.transfer(PUBLISH, MIB);
}

#[test]
fn transfers_through_large_buffers_disturb_nothing() {
    let Some(mut site) = Site::new(3, BLOATED) else { return };
    site.transfer(SEND, 2 * MIB);
    site.transfer(PUBLISH, 2 * MIB);
}

#[test]
fn small_message_and_newcomer_overtake_a_large_rumor() {
    let Some(mut site) = Site::new(2, BLOATED) else { return };
    let before = site.machines.sent_bytes(1);
    let mut publisher = site.start(1, PUBLISH, 8 * MIB);
    wait_until("the transfer", || site.machines.sent_bytes(1) > before + MIB / 8);

    site.machines.run(1, "send small").ok();
    site.expect_no_disturbance();
    site.add_agent("").wait_for("view");
    assert!(publisher.is_running() && site.machines.sent_bytes(1) < before + 6 * MIB);
    site.expect_running_commands();
}

#[test]
fn newcomer_catches_up_on_a_slow_link() {
    let Some(mut site) = Site::new(2, Shape { bits_per_s: 4_000_000, ..DISTANT }) else { return };
    site.start(1, SEND, 3 * MIB).finish().ok();
    let before = site.machines.sent_bytes(1) + site.machines.sent_bytes(2);

    site.add_agent("").wait_for("view");
    site.lock_until_end(site.start_reader(3), 3 * MIB);
    site.expect_running_commands();
    let sent = site.machines.sent_bytes(1) + site.machines.sent_bytes(2) - before;
    println!("the members sent {sent} bytes");
    assert!(sent < 3 * 3 * MIB, "a member has sent the message twice");
}

#[test]
fn locks_survive_a_crash_during_a_transfer() {
    let Some(mut site) = Site::new(3, Shape { bits_per_s: 2_000_000, ..DISTANT }) else { return };
    let before = site.machines.sent_bytes(1);
    let mut sender = site.start(1, SEND, 3 * MIB);
    wait_until("the transfer", || site.machines.sent_bytes(1) > before + MIB);

    site.holders.pop();
    site.agents[2].kill();
    sender.finish().ok();
    site.agents[0].wait_view_size(2);
    site.machines.run(2, "lock backup3 -- true").ok();
    site.expect_running_commands();
}

/// The second member of two has no majority if the first one exits before the next view.
#[test]
fn leaving_member_waits_for_a_transfer() {
    let Some(mut site) = Site::new(2, Shape { bits_per_s: 2_000_000, ..DISTANT }) else { return };
    let before = site.machines.sent_bytes(2);
    let mut sender = site.start(2, SEND, 4 * MIB);
    wait_until("the transfer", || site.machines.sent_bytes(2) > before + MIB);

    site.holders.remove(0);
    site.machines.run(1, "leave").ok();
    sender.finish().ok();
    site.agents[1].wait_view_size(1);
    site.machines.run(2, "lock backup1 -- true").ok();
    site.expect_running_commands();
}

#[test]
fn observer_sends_and_receives_on_a_slow_link() {
    let Some(mut site) = Site::new(1, Shape { bits_per_s: 400_000, ..DISTANT }) else { return };
    site.add_agent("--observer").wait_for("ready");
    site.hold_lock(2);

    site.lock_until_end(site.start(2, SEND, MIB / 2), MIB / 2);
    site.lock_until_end(site.start_reader(2), MIB / 2);
    site.expect_running_commands();
}

#[test]
fn count_under_a_lock_is_exact_beside_a_transfer() {
    const ROUNDS: usize = 3;
    let Some(mut site) = Site::new(2, Shape { delay: ms(5), ..DISTANT }) else { return };
    site.add_agent("--observer").wait_for("ready");

    let increment = "roundelay get count > old
        { echo $(($(head -n 1 old) + 1)); head -c 500000 /dev/urandom; } | roundelay set count";
    site.machines.dir.write("increment.sh", increment);
    site.machines.run(1, "set count 0 --wait all").ok();

    let mut transfer = site.start(1, PUBLISH, 8 * MIB);
    let script = "roundelay lock count -- sh -e ../increment.sh || exit\n".repeat(ROUNDS);
    for mut counter in [1, 2, 3].map(|machine| site.machines.shell(machine, &script)) {
        counter.expect_exit_within(0, 3 * SOON);
    }

    let mut count =
        site.machines.shell(3, "roundelay lock count -- roundelay get count | head -n 1");
    assert_eq!(count.line(), (3 * ROUNDS).to_string());
    transfer.finish().ok();
}

#[test]
#[ignore = "a long run on slow links (make test-slow-links)"]
fn largest_messages_arrive_despite_losses() {
    let Some(mut site) = Site::new(3, LOSSY) else { return };
    site.transfer(SEND, 16 * MIB);
    site.transfer(PUBLISH, 64 * MIB);
}

#[test]
#[ignore = "measures time, so it needs an idle machine (make test-slow-links)"]
fn largest_messages_use_the_bandwidth() {
    let Some(mut site) = Site::new(3, DISTANT) else { return };
    let slowdowns = [site.transfer(SEND, 16 * MIB), site.transfer(PUBLISH, 64 * MIB)];
    assert!(slowdowns.iter().all(|slowdown| *slowdown <= 1.3), "{slowdowns:?}");
}
