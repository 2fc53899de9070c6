//! A group gets `durable` after it has run without it.

use super::on_fleet;
use crate::{
    fleet::{Fleet, Setup, Storage},
    secs,
};
use roundelay_client::Event;

impl Fleet {
    /// Stops all agents together, and starts these again with `durable`.
    fn turn_durable_on(&mut self, returning: &[usize]) {
        self.stop(&self.present());
        for at in self.present() {
            self.set_storage(at, Storage::Durable);
        }
        self.start_all(returning);
    }

    /// Returns the gaps and messages that a reader gets from position `first` to `last`.
    fn read(&mut self, at: usize, first: u64, last: u64) -> Vec<String> {
        self.call(at, async move |client| {
            let mut stream = client.deliveries().start(first).await.unwrap();
            let mut items = Vec::new();

            loop {
                match stream.next().await.unwrap().unwrap() {
                    Event::Message(message) => {
                        items.push(String::from_utf8_lossy(&message.payload).into_owned());
                        if message.position == last {
                            return items;
                        }
                    }
                    Event::Gap(positions) => items.push(format!("gap {positions:?}")),
                    _ => {}
                }
            }
        })
    }
}

#[test]
fn orderly_stop_keeps_positions_and_ids() {
    for returning in [&[0, 1, 2][..], &[0, 1], &[1, 2]] {
        for has_key in [true, false] {
            on_fleet(Setup { has_key, ..Setup::of(3) }, |fleet| {
                assert_eq!([fleet.send(0, "first"), fleet.send(2, "second")], [1, 2]);

                fleet.turn_durable_on(returning);
                assert_eq!([fleet.send(1, "first"), fleet.send(1, "third")], [1, 3]);

                fleet.start_all(&[0, 1, 2]);
                for at in 0..3 {
                    assert_eq!(fleet.send(at, "second"), 2);
                    assert_eq!(fleet.read(at, 3, 3), ["third"]);
                    assert_eq!(fleet.read(at, 2, 3), ["gap 2..=2", "third"]);
                }
            });
        }
    }
}

#[test]
fn single_agent_keeps_positions_and_ids() {
    on_fleet(Setup::of(1), |fleet| {
        fleet.send(0, "first");

        fleet.turn_durable_on(&[0]);
        assert_eq!([fleet.send(0, "first"), fleet.send(0, "second")], [1, 2]);
        assert_eq!(fleet.read(0, 1, 2), ["gap 1..=1", "second"]);
    });
}

#[test]
fn new_log_survives_a_power_failure() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.send(0, "first");
        fleet.turn_durable_on(&[0, 1, 2]);
        fleet.send(0, "second");

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[1, 2]);
        assert_eq!(["first", "second", "third"].map(|text| fleet.send(1, text)), [1, 2, 3]);
        assert_eq!(fleet.read(2, 1, 3), ["gap 1..=1", "second", "third"]);
    });
}

#[test]
fn crash_without_a_log_is_still_a_loss() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.send(0, "first");

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.wait(secs(1));
        fleet.turn_durable_on(&[0, 1, 2]);
        assert!(fleet.send(0, "second") > 2);
    });
}

#[test]
fn former_observers_are_promoted() {
    on_fleet(Setup::of(4), |fleet| {
        // One observer has been a member, and the other has not.
        fleet.resize(0, 3);
        let new = fleet.add_machine(false);
        fleet.start_all(&[new]);
        fleet.send(new, "first");

        fleet.turn_durable_on(&[0, 1, 2, 3, new]);
        fleet.resize(0, 5);
        fleet.wait(secs(20));

        // Only a view of five survives this.
        (0..2).for_each(|at| fleet.cut_power(at));
        assert_eq!([fleet.send(3, "first"), fleet.send(new, "second")], [1, 2]);
    });
}
