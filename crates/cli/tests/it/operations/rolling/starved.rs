//! A rolling restart beside a machine that runs for only a tenth of the time.

use crate::harness::{Group, Starvation, wait_until};

/// The default time to live grows with the lease, and has to outlast a restart on a busy machine.
const FLAGS: &str = "--data-dir $NAME --lease 15s";
const STARVED: usize = 3;

#[test]
fn rolling_restart_beside_a_starved_machine() {
    let mut group = Group::new(4);
    (0..4).for_each(|index| group.join(index, FLAGS));

    let mut holder = group.hold(0, "service");
    let starvation = Starvation::of(&group[STARVED]);
    let mut sent = Vec::new();

    for index in 0..STARVED {
        restart(&mut group, index);
        sent.push(format!("m{index}"));
        group.ok(index, &format!("send m{index} --timeout 1m"));
        assert!(holder.is_running(), "{:?}", holder.finish());
    }
    wait_until("the starved machine to observe", || {
        group.json(STARVED, "status --timeout 1m")["role"] == "observer"
    });

    starvation.end();
    group.wait_output(STARVED, "deliveries --once --raw", &sent.concat());
    holder.release();
    group.stop();
}

fn restart(group: &mut Group, index: usize) {
    group.remove(index).stop();
    group.start(index, FLAGS);
    group.wait_ok(index, "lock probe --timeout 1m -- true");
}
