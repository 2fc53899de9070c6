//! Planned stops: agents hand over their data, and commands go on.

use super::on_fleet;
use crate::{
    fleet::{List, Program, Setup},
    millis, secs,
};
use roundelay_client::Event;

#[test]
fn ids_and_positions_outlast_a_common_stop() {
    on_fleet(Setup::of(3), |fleet| {
        let first = fleet.send(0, "first");
        fleet.stop(&[0, 1, 2]);

        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(2, "first"), first);
        assert_eq!(fleet.send(1, "second"), first + 1);
    });
}

#[test]
fn publish_before_a_stop_is_delivered() {
    on_fleet(Setup { list: List::Addresses, ..Setup::of(1) }, |fleet| {
        // The new agent has to publish and to stop before anyone answers.
        fleet.freeze(0);
        let new = fleet.add_machine(false);
        fleet.start(new);
        fleet.call(new, async |client| client.publish("news", "farewell").await.unwrap());
        fleet.terminate(new);
        fleet.wait(millis(500));

        fleet.heal();
        fleet.wait(secs(5));
        let first =
            fleet.call(0, async |client| client.subscribe("news").once().await?.next().await);
        assert!(matches!(first, Ok(Some(Event::Message(it))) if it.payload == "farewell"));
    });
}

#[test]
fn holders_lose_their_locks_only_on_lost_machines() {
    on_fleet(Setup { observers: 7, ..Setup::of(5) }, |fleet| {
        let all = fleet.present();
        let holders: Vec<_> = all.iter().map(|at| fleet.hold(*at, &format!("lock{at}"))).collect();
        fleet.wait(secs(1));

        for at in all {
            fleet.stop(&[at]);
            fleet.start_all(&[at]);
        }

        // The first member proposes the views, so its loss takes longest. One failure comes at a time.
        fleet.kill(1);
        fleet.wait(secs(2));
        fleet.freeze(0);

        // Their locks are free a time to live later, so all other holds must have been renewed since.
        for lost in [1, 0] {
            fleet.lock(2, &format!("lock{lost}"));
            assert!(!holders[lost].is_running());
        }
        assert!(holders[2..].iter().all(Program::is_running));
    });
}
