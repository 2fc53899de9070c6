//! During a partition, the majority continues and the minority stops.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Setup, connect},
    secs,
};
use roundelay_client::ErrorKind;

#[test]
fn only_the_majority_grants_locks_and_orders_messages() {
    // The first member proposes the views, and decides a tie.
    for (machines, minority) in [(3, &[0][..]), (3, &[2]), (5, &[0, 1])] {
        on_fleet(Setup::of(machines), |fleet| {
            let outside = minority[0];
            fleet.lock(outside, "file");
            fleet.cut_off(minority);
            let sender = fleet.spawn(outside, async { connect().await.send("late").await });

            // A member relies on the locks that it has for one lease.
            fleet.wait(secs(5));
            let waiter = fleet.wait_for_lock(outside, "file");

            let inside = (0..machines).find(|at| !minority.contains(at)).unwrap();
            fleet.lock(inside, "file");
            assert_eq!(fleet.send(inside, "first"), 1);
            fleet.wait(secs(10));
            assert!(sender.is_running() && waiter.is_running());

            fleet.heal();
            fleet.join(waiter);
            assert_eq!(fleet.join(sender).unwrap().position, 2);
        });
    }
}

#[test]
fn waiting_observer_leaves_a_member_of_the_minority() {
    on_fleet(observed(), |fleet| {
        let used = fleet.member_of(OBSERVER);
        let others = [(used + 1) % 3, (used + 2) % 3];
        let holder = fleet.hold(others[0], "file");
        let waiter = fleet.wait_for_lock(OBSERVER, "file");
        fleet.wait(secs(1));

        // The observer still reaches all members, so its call stays open.
        for other in others {
            fleet.cut_link(used, other);
        }
        holder.process.terminate();
        assert!(fleet.run_until(secs(60), |_| !waiter.is_running()));
        fleet.join(waiter);
    });
}

#[test]
fn late_goodbye_does_not_shut_out_the_restarted_agent() {
    // After one of these times, a new connection is open before the old one has delivered its goodbye.
    for seconds in 10..=14 {
        on_fleet(Setup::of(4), |fleet| {
            fleet.cut_link(1, 3);
            fleet.stop(&[1]);
            fleet.start(1);
            fleet.wait(secs(seconds));
            fleet.heal();

            fleet.wait(secs(40));
            assert!(fleet.doctor(1).unwrap().is_empty());
        });
    }
}

/// An agent needs about three seconds to notice that it is cut off.
#[test]
fn agent_that_was_just_cut_off_lists_no_jobs() {
    for asks_observer in [false, true] {
        on_fleet(observed(), |fleet| {
            let member = fleet.member_of(OBSERVER);
            let at = if asks_observer { OBSERVER } else { member };
            fleet.cut_off(&[member, OBSERVER]);

            let error = fleet.call(at, async |client| client.jobs().await.unwrap_err());
            assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");

            fleet.call((member + 1) % 3, async |client| client.jobs().await.unwrap());
        });
    }
}
