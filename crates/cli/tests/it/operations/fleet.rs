//! Commands under a lock outlive the agents of a whole fleet.

use crate::harness::{Group, Process, wait_until, web};

const MEMBERS: usize = 5;
const MACHINES: usize = 25;

/// Starts an agent, and waits until it is ready, as the manual says for a rolling restart.
fn start(group: &mut Group, index: usize) {
    let role = if index < MEMBERS { "--data-dir $NAME" } else { "--observer" };
    let others = (0..MEMBERS).filter(|other| *other != index).map(|other| group.address(other));
    let others = others.collect::<Vec<_>>().join(",");

    group.start(index, &format!("{role} --join {others}")).wait_for("ready");
    wait_until("a ready agent", || web::get(group.ports[index], "/readyz").status == 200);
}

#[test]
fn commands_end_only_on_lost_machines() {
    let mut group = Group::new(MACHINES);
    (0..MEMBERS).for_each(|index| group.join(index, "--data-dir $NAME"));
    (MEMBERS..MACHINES).for_each(|index| start(&mut group, index));

    let hold = |index| group.hold(index, &Group::name(index));
    let mut commands: Vec<Process> = (0..MACHINES).map(hold).collect();
    let all_held = format!("\nroundelay_holds {MACHINES}\n");
    wait_until("a hold for each command", || group.get(0, "/metrics").contains(&all_held));

    for index in 0..MACHINES {
        group.remove(index).stop();
        start(&mut group, index);
    }

    // An observer that has just started may know only the member through which it has joined.
    let known = || group.json(MACHINES - 1, "members")["members"].as_array().unwrap().len();
    wait_until("the member table", || known() == MACHINES);

    // The first member proposes the views, so its loss takes longest. One failure comes at a time.
    let [killed, frozen, witness] = [1, 0, 2];
    group.kill(&[killed]);
    group[witness].wait_view(&["web1", "web3", "web4", "web5"]);
    group[frozen].signal("STOP");

    // Their locks are free a time to live later, so all other holds must have been renewed since.
    for lost in [killed, frozen] {
        group.ok(witness, &format!("lock {} -- true", Group::name(lost)));
        assert!(!commands[lost].is_running(), "the command has ended before the next one began");
        commands[lost].expect_exit(76);
    }

    let listed = group.ok(witness, "locks --output json");
    for (index, command) in commands.iter_mut().enumerate().skip(witness) {
        assert!(command.is_running(), "{}: {:?}", Group::name(index), command.finish());
        assert!(listed.contains(&format!(r#""member":"{}""#, Group::name(index))), "{listed}");
        command.release();
    }
    group[frozen].signal("CONT");
}
