//! Members restart: in a crash loop, and one after the other.

use core::time::Duration;
use roundelay_core::{
    NodeId,
    protocol::Input,
    stack::{Command, Event},
    time::Time,
    tokenring::{self, Access, LockName, Mode, Wait},
};
use roundelay_sim::{
    Scenario, attempt,
    scenario::{FaultPlan, Outage, Protocols, Selection},
    work::Task,
};
use std::collections::BTreeMap;

const SEEDS: u64 = 16;
const FAULT_TIME: Duration = Duration::from_secs(40);
/// The time within which the group detects a dead member and ends its view.
const VIEW_CHANGE: Duration = Duration::from_secs(5);
const LEAVE: Duration = Duration::from_secs(6);

/// Returns a group of three. Its last node restarts every `period`, and the others request a new
/// lock every 500 ms.
fn crash_loop(seed: u64) -> Option<Scenario> {
    let protocols = Protocols { lock: true, order: false, gossip: false };
    let mut scenario = Scenario::with(seed, Selection { protocols, nodes: Some(3) });
    if !scenario.group_can_start() || scenario.mode == Mode::Circulate {
        return None;
    }
    let faults = "skew,lateness,bandwidth,loss,duplication,straggling,bursts,blackout,partition,jam,\
                  slowness,pause,outage,power,force,restore,drill,hold";
    scenario = scenario.without(&scenario.find(faults).expect("these are all faults"));
    scenario.fault_time = FAULT_TIME;
    let restarted = scenario.nodes[2].id();
    let period = Duration::from_millis(500 + seed * 7500 / SEEDS);
    for crash in 1..FAULT_TIME.as_millis() / period.as_millis() {
        let (at, span) = (Time::ZERO + period * crash as u32, Duration::from_millis(10));
        let outage = Outage { node: restarted, at, crash_point: None, span, keeps_disk: true };
        scenario.fault_plan.outages.push(outage);
    }
    for (number, node) in scenario.nodes.iter_mut().enumerate() {
        let lock = node.config.group.as_mut().and_then(|group| group.lock.as_mut());
        let lock = lock.expect("the group has locks");
        (lock.locks_max, lock.waiters_max) = (1000, 1000);
        node.plan.leaves_when_cut = None;
        node.plan.from_install.clear();
        let tasks = (0..70).filter(|_| number < 2).map(|task| {
            let name = LockName::new(&format!("new-{number}-{task}")).expect("a short name");
            let lock = Task::Lock(name, Access::Exclusive, Wait::Queue, Duration::ZERO);
            (Duration::from_millis(500) * task, lock)
        });
        node.plan.from_install.extend(tasks);
    }
    Some(scenario)
}

/// Returns the longest wait for an unused lock, and the lease.
fn longest_wait(seed: u64) -> Option<(Duration, Duration)> {
    let scenario = crash_loop(seed)?;
    let lease = scenario.nodes[0].config.group.as_ref()?.founding.lease;
    let mut waiting: BTreeMap<(NodeId, u64), Time> = BTreeMap::new();
    let mut longest = Duration::ZERO;
    let report = attempt(&scenario, &mut |step| {
        if let Input::Command(Command::Lock(tokenring::Command::Lock { lock, ticket, .. })) =
            &step.input
            && lock.as_str().starts_with("new")
        {
            waiting.insert((step.node, *ticket), step.time);
        }
        for event in step.events() {
            if let Event::Lock(tokenring::Event::Granted { ticket, .. }) = event
                && let Some(since) = waiting.remove(&(step.node, *ticket))
            {
                longest = longest.max(step.time.since(since));
            }
        }
    });
    assert!(report.is_ok(), "seed {seed}: {report:?}");
    assert!(waiting.is_empty(), "seed {seed}: {waiting:?}");
    Some((longest, lease))
}

#[test]
fn crash_loop_does_not_block_new_locks() {
    let mut runs = 0;
    for seed in 0..SEEDS {
        let Some((longest, lease)) = longest_wait(seed) else { continue };
        // Only the first loss may affect all locks, because the member was the home of some until
        // then.
        let bound = lease * 5 / 4 + VIEW_CHANGE;
        assert!(longest <= bound, "seed {seed}: {longest:?}, with a lease of {lease:?}");
        runs += 1;
    }
    assert!(runs >= 5, "only {runs} seeds draw a suitable group");
}

/// Returns a group whose members leave and restart at once, one after the other. Their links follow
/// gossip, as those of agents do.
fn rolling_restart(seed: u64) -> Option<Scenario> {
    let protocols = Protocols { lock: true, order: false, gossip: true };
    let mut scenario = Scenario::with(seed, Selection { protocols, nodes: Some(3) });
    if !scenario.group_can_start() || !scenario.protocols.gossip || scenario.all_leave {
        return None;
    }
    scenario = scenario.with_joined_links();
    scenario.holds.clear();
    (scenario.fault_plan, scenario.fault_time) = (FaultPlan::default(), LEAVE * 2);
    for node in &mut scenario.nodes {
        node.plan.from_start.retain(|(_, task)| *task == Task::Start);
        node.plan.from_install.clear();
        (node.start, node.plan.leaves_when_cut) = (Time::ZERO, None);
    }
    for (turn, leaver) in (0..).zip(&mut scenario.nodes) {
        // A member of an open group first waits whether the others stop, too (R11).
        let is_open = leaver.config.group.as_ref().is_some_and(|group| group.founding.open);
        let wait = Duration::from_millis(1250) * u32::from(is_open);
        let leave = LEAVE + (wait + Duration::from_millis(200 + seed % 400)) * turn;
        leaver.plan.from_start.push((leave, Task::Leave));
        let (node, at) = (leaver.id(), Time::ZERO + leave + wait + Duration::from_millis(50));
        let outage = Outage { node, at, crash_point: None, span: Duration::ZERO, keeps_disk: true };
        scenario.fault_plan.outages.push(outage);
    }
    Some(scenario)
}

#[test]
fn rolling_restart_removes_no_member() {
    let scenarios: Vec<_> = (0..500).filter_map(rolling_restart).collect();
    assert!(scenarios.len() >= 150);
    for scenario in scenarios {
        let mut removals = 0;
        let report = attempt(&scenario, &mut |step| {
            // Nodes that join a group are outside at first, too.
            if step.time >= Time::ZERO + LEAVE {
                removals +=
                    step.events().filter(|it| matches!(it, Event::Out { left: false, .. })).count();
            }
        });
        // Each new instance starts outside the view.
        assert!(report.is_ok() && removals <= 3, "seed {}: {removals}, {report:?}", scenario.seed);
    }
}
