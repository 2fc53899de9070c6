//! An observer or its member fails while a client of the observer uses both.

use super::on_fleet;
use crate::{
    fleet::{Setup, calls, connect},
    millis, secs,
};
use roundelay_client::api::v1;

const OBSERVER: usize = 3;

fn observed() -> Setup {
    Setup { observers: 1, ..Setup::of(3) }
}

#[test]
fn waiting_observer_switches_members() {
    on_fleet(observed(), |fleet| {
        let used = fleet.member_of(OBSERVER);
        let holder = fleet.hold(usize::from(used == 0), "x");
        let waiter = fleet.spawn(OBSERVER, async { connect().await.lock("x").await.map(drop) });
        fleet.wait(secs(1));
        assert!(waiter.is_running());

        fleet.freeze(used);
        holder.process.terminate();
        assert!(fleet.run_until(secs(15), |_| !waiter.is_running()));
        fleet.join(waiter).unwrap();
    });
}

#[test]
fn stopping_observer_does_not_refuse_a_relayed_message() {
    on_fleet(observed(), |fleet| {
        let used = fleet.member_of(OBSERVER);
        fleet.freeze(usize::from(used == 0));
        let sender = fleet.spawn(OBSERVER, async {
            let request = v1::SendRequest { payload: "pay".into(), ..<_>::default() };
            calls().await.unwrap().send(request).await
        });
        fleet.wait(millis(500));

        // The position arrives while the observer waits for its last calls.
        fleet.terminate(OBSERVER);
        fleet.wait(millis(50));
        fleet.heal();
        assert_eq!(fleet.join(sender).unwrap().into_inner().position, 1);
    });
}
