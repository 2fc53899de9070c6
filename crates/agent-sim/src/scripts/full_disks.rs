//! A full disk costs a machine its vote, and not its agent or its holders. Too many of them only stop ordered messages.

use super::on_fleet;
use crate::{
    fleet::{Fleet, Setup, Storage},
    secs,
};

fn durable(machines: usize) -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(machines) }
}

impl Fleet {
    fn votes(&self, at: usize) -> bool {
        self.judge.is_member(self.name(at))
    }

    /// Sends a message, and returns its position or the error.
    fn send_bytes(&mut self, at: usize, bytes: usize) -> Result<u64, String> {
        self.call(at, async move |client| {
            let sent = client.with_timeout(secs(20)).send(vec![b'x'; bytes]).await;
            sent.map(|it| it.position).map_err(|error| error.to_string())
        })
    }

    #[track_caller]
    fn expect_full(&mut self, at: usize, full: usize) {
        let error = self.send_bytes(at, 1).unwrap_err();
        assert!(
            error.contains("the disk is full on") && error.contains(self.name(full)),
            "{error}"
        );
    }
}

#[test]
fn full_member_observes_until_it_has_room() {
    on_fleet(durable(3), |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.wait(secs(3));

        fleet.fill_disk(2);
        for second in 0..15 {
            fleet.send_bytes(second % 3, 20_000).unwrap();
            fleet.wait(secs(1));
        }
        assert!(!fleet.votes(2) && holder.is_running());
        assert!(fleet.has_printed(2, "the disk of the data directory is full; free some space"));
        assert!(fleet.has_printed(0, "the disk of n2 is full"));

        fleet.kill(2);
        fleet.start_all(&[2]);
        fleet.wait(secs(30));
        assert!(!fleet.votes(2) && holder.is_running());

        fleet.heal();
        fleet.wait(secs(30));
        assert!(fleet.votes(2) && holder.is_running());
        assert_eq!(fleet.doctor(0).unwrap(), [""; 0]);
    });
}

#[test]
fn needed_members_keep_their_votes_and_refuse_messages() {
    let fixed = Setup { has_key: false, ..durable(3) };
    let observed = Setup { observers: 1, ..durable(3) };
    for (setup, count) in
        [(durable(1), 1), (durable(2), 1), (observed, 2), (observed, 3), (fixed, 1)]
    {
        on_fleet(setup, |fleet| {
            let holder = fleet.hold(0, "service");
            let first = fleet.send(0, "first");

            (0..count).for_each(|at| fleet.fill_disk(at));
            fleet.wait(secs(40));
            for at in fleet.present() {
                fleet.expect_full(at, 0);
            }

            let later = fleet.hold(0, "later");
            fleet.wait(secs(30));
            assert!((0..setup.machines).all(|at| fleet.votes(at)));

            fleet.heal();
            fleet.wait(secs(3));
            assert_eq!(fleet.send(setup.machines - 1, "second"), first + 1);
            assert!(holder.is_running() && later.is_running());
        });
    }
}

#[test]
fn disks_fill_one_after_the_other() {
    on_fleet(durable(3), |fleet| {
        let holders = [0, 1, 2].map(|at| fleet.hold(at, &format!("service{at}")));
        for at in [2, 1, 0] {
            fleet.fill_disk(at);
            fleet.wait(secs(30));
        }
        fleet.expect_full(2, 0);

        fleet.heal();
        fleet.wait(secs(30));
        fleet.send(2, "afterwards");
        assert!((0..3).all(|at| fleet.votes(at) && holders[at].is_running()));
    });
}

#[test]
fn agents_restart_on_full_disks() {
    for machines in [1, 3] {
        on_fleet(durable(machines), |fleet| {
            let all = fleet.present();
            let first = fleet.send(0, "first");
            let holder = fleet.hold(0, "service");
            fleet.wait(secs(3));
            (0..machines).for_each(|at| fleet.fill_disk(at));
            fleet.wait(secs(3));

            for at in 1..machines {
                fleet.stop(&[at]);
                fleet.start_all(&[at]);
                fleet.wait(secs(15));
            }
            assert!(holder.is_running() && all.iter().all(|at| fleet.votes(*at)));
            fleet.end(&holder);

            fleet.stop(&all);
            fleet.start_all(&all);
            (0..machines).for_each(|at| fleet.cut_power(at));
            fleet.start_all(&all);
            fleet.expect_full(0, 0);

            fleet.heal();
            fleet.wait(secs(3));
            assert_eq!(fleet.send(0, "second"), first + 1);
        });
    }
}

#[test]
fn full_witness_takes_the_place_of_a_lost_member() {
    on_fleet(durable(3), |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.fill_disk(2);
        fleet.wait(secs(15));
        fleet.send(0, "first");
        assert!(!fleet.votes(2));

        fleet.cut_power(0);
        fleet.wait(secs(40));
        fleet.lock(1, "afterwards");
        assert!(holder.is_running());

        fleet.start_all(&[0]);
        fleet.wait(secs(30));
        fleet.send(2, "second");
    });
}

/// The witness is full, lacks more messages than its reserve could take, and replaces the first member.
fn admit_full_witness(fleet: &mut Fleet) -> u64 {
    fleet.fill_disk(2);
    fleet.wait(secs(15));
    let last = (0..30).map(|_| fleet.send_bytes(0, 1_000_000).unwrap()).max().unwrap();

    fleet.cut_power(0);
    fleet.wait(secs(20));
    assert!(fleet.votes(2));
    last
}

#[test]
fn full_witness_that_is_far_behind_still_votes() {
    on_fleet(durable(3), |fleet| {
        let last = admit_full_witness(fleet);

        for at in [1, 2, 1] {
            fleet.cut_power(at);
            fleet.start_all(&[at]);
        }
        fleet.expect_full(1, 2);

        fleet.heal();
        fleet.wait(secs(30));
        assert_eq!(fleet.send(2, "afterwards"), last + 1);
    });
}

#[test]
fn full_witness_that_is_far_behind_gives_the_place_back() {
    on_fleet(durable(3), |fleet| {
        let holder = fleet.hold(1, "service");
        let last = admit_full_witness(fleet);

        fleet.start(0);
        fleet.wait(secs(15));
        assert!(fleet.votes(0) && !fleet.votes(2) && holder.is_running());
        assert_eq!(fleet.send(2, "afterwards"), last + 1);
    });
}

#[test]
fn member_that_has_used_up_its_reserve_catches_up_later() {
    on_fleet(durable(3), |fleet| {
        let holder = fleet.hold(2, "service");
        fleet.wait(secs(3));

        fleet.fill_disk(2);
        let last = (0..30).map(|_| fleet.send_bytes(0, 1_000_000).unwrap()).max().unwrap();
        fleet.wait(secs(15));
        assert!(!fleet.votes(2));

        fleet.heal();
        fleet.wait(secs(30));
        assert!(fleet.votes(2) && holder.is_running());

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(2, "afterwards"), last + 1);
    });
}

#[test]
fn witness_replaces_a_full_member_that_it_cannot_reach() {
    on_fleet(durable(3), |fleet| {
        fleet.kill(2);
        fleet.wait(secs(10));
        fleet.cut_link(1, 2);
        fleet.fill_disk(1);
        fleet.start(2);
        fleet.wait(secs(40));

        fleet.send_bytes(0, 1).unwrap();
        assert!(fleet.votes(2) && !fleet.votes(1) && fleet.time_job(0) < secs(2));
    });
}
