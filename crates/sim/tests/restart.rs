//! Members leave and restart at once, one after the other. Their links follow gossip, as those of
//! agents do.

use core::time::Duration;
use roundelay_core::{gossip::Neighbors, node::Event, time::Time};
use roundelay_sim::{
    Scenario, attempt,
    scenario::{FaultPlan, Outage, Protocols, Selection, Versions},
    work::Task,
};

const LEAVE: Duration = Duration::from_secs(6);

fn scenario(seed: u64) -> Option<Scenario> {
    let protocols = Protocols { lock: true, order: false, gossip: true };
    let mut scenario = Scenario::with(seed, Selection { protocols, nodes: Some(3) });
    if !scenario.group_can_start() || !scenario.protocols.gossip || scenario.all_leave {
        return None;
    }
    scenario = scenario.with_versions(Versions::Current);
    (scenario.joined, scenario.fault_time) = (true, LEAVE * 2);
    scenario.fault_plan = FaultPlan::default();
    for node in &mut scenario.nodes {
        let (address, known) = (node.config.name.to_string(), Vec::new());
        node.config.gossip.as_mut()?.neighbors =
            Neighbors::Joined { address, in_group: true, known };
        node.plan.from_start.retain(|(_, task)| *task == Task::Start);
        node.plan.from_install.clear();
        (node.start, node.plan.leaves_when_cut) = (Time::ZERO, None);
    }
    for (turn, leaver) in (0..).zip(&mut scenario.nodes) {
        let leave = LEAVE + Duration::from_millis(200 + seed % 400) * turn;
        leaver.plan.from_start.push((leave, Task::Leave));
        let (node, at) = (leaver.id(), Time::ZERO + leave + Duration::from_millis(50));
        let outage = Outage { node, at, crash_point: None, span: Duration::ZERO, keeps_disk: true };
        scenario.fault_plan.outages.push(outage);
    }
    Some(scenario)
}

#[test]
fn rolling_restart_removes_no_member() {
    let scenarios: Vec<_> = (0..500).filter_map(scenario).collect();
    assert!(scenarios.len() >= 150);
    for scenario in scenarios {
        let mut removals = 0;
        let report = attempt(&scenario, &mut |step| {
            removals +=
                step.events().filter(|it| matches!(it, Event::Out { left: false, .. })).count();
        });
        // Each new instance starts outside the view.
        assert!(report.is_ok() && removals <= 3, "seed {}: {removals}, {report:?}", scenario.seed);
    }
}
