//! `roundelay init`, on a machine with a network address.

use crate::harness::{assert_contains, machines::Machines};

const AGENT: &str = "agent --name web1 --listen 10.0.0.4 --group-key group.key --data-dir web1";

#[test]
fn waiting_agent_names_init_with_its_condition() {
    const REMEDY: &str =
        "Only if there is no group yet, create one on this machine: roundelay init";
    let Some(machines) = Machines::new(1) else { return };
    let mut agent = machines.spawn(1, AGENT);
    agent.wait_text(REMEDY);

    for line in ["status", "doctor", "locks", "lock a --try -- true", "send a --timeout 3s"] {
        let ended = machines.run(1, line);
        assert_contains(&(ended.stdout + &ended.stderr), REMEDY);
    }
    assert_eq!(machines.run(1, "status --output json").json()["awaits_init"], true);

    machines.run(1, "init").prints(0, "created a new group");
    machines.run(1, "lock a -- true").ok();
    assert!(machines.run(1, "status --output json").json()["awaits_init"].is_null());
    agent.stop();
}

#[test]
fn init_waits_for_its_agent_and_changes_nothing_when_repeated() {
    let Some(machines) = Machines::new(1) else { return };
    let fence = || {
        let printed = machines.run(1, "lock a -- sh -c echo $ROUNDELAY_FENCE").ok();
        printed.trim().parse::<u64>().unwrap()
    };

    // The larger of the two bounds counts.
    let mut init = machines.spawn(1, "init --fence-above 7");
    let mut agent = machines.spawn(1, &format!("{AGENT} --fence-above {}", 1_u64 << 45));
    init.finish().ok();
    let first = fence();
    assert!(first > 1 << 45, "{first}");

    machines
        .run(1, &format!("init --fence-above {}", 1_u64 << 50))
        .reports(1, "already knows a group");
    assert_eq!(fence(), first + 1);
    agent.stop();
}
