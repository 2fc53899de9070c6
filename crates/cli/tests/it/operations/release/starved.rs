//! A rolling upgrade and a downgrade beside a machine that runs for only a tenth of the time.

use crate::{
    harness::{Group, PROGRAM, Starvation, wait_until},
    released::programs,
};

/// The default time to live grows with the lease, and has to outlast a restart on a busy machine.
const FLAGS: &str = "--data-dir $NAME --lease 15s";
const STARVED: usize = 3;

#[test]
fn upgrade_and_downgrade_beside_a_starved_machine() {
    // Only the newest release is certain to keep its locks across a restart.
    let Some(released) = programs().pop() else { return };
    let mut group = Group { program: released.clone().into(), ..Group::new(4) };
    (0..4).for_each(|index| group.join(index, FLAGS));

    let mut holder = group.hold(0, "service");
    let mut starvation = Starvation::of(&group[STARVED]);
    let mut sent = Vec::new();

    for next in [PROGRAM, &released] {
        group.program = next.into();
        starvation.end();
        restart(&mut group, STARVED);
        starvation = Starvation::of(&group[STARVED]);

        for index in 0..STARVED {
            restart(&mut group, index);
            sent.push(format!("m{}", sent.len()));
            group.ok(index, &format!("send {} --timeout 1m", sent[sent.len() - 1]));
            assert!(holder.is_running(), "{:?}", holder.finish());
        }

        // Stalls do not count beside members of 0.1.5 or earlier.
        if next == PROGRAM {
            wait_until("the starved machine to observe", || {
                group.json(STARVED, "status --timeout 1m")["role"] == "observer"
            });
        }
    }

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
