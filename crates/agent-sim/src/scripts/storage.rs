//! Stops beside machines without disks: only `leave` gives the group to those.

use super::{before_start, on_fleet};
use crate::{
    fleet::{Fleet, List, Setup, Storage, calls},
    millis, secs,
};
use roundelay_client::api::v1;

const DISKS: [usize; 3] = [0, 1, 2];

fn with_disks(machines: usize) -> Setup {
    Setup { list: List::Addresses, ..Setup::of(machines) }
}

impl Fleet {
    fn add_diskless(&mut self) -> usize {
        let new = self.add_machine(false);
        self.set_storage(new, Storage::Memory);
        self.start_all(&[new]);
        new
    }

    fn add_diskless_observer(&mut self) -> usize {
        let request = v1::ResizeRequest { size: 3 };
        self.run(0, async move { calls().await.unwrap().resize(request).await.unwrap() });
        self.add_diskless()
    }
}

#[test]
fn disks_keep_the_view_if_members_without_disks_stop_last() {
    for count in [1, 4] {
        on_fleet(with_disks(3), |fleet| {
            let diskless: Vec<_> = (0..count).map(|_| fleet.add_diskless()).collect();
            let first = fleet.send(0, "first");

            for at in DISKS {
                fleet.terminate(at);
            }
            fleet.wait(millis(500));
            fleet.stop(&diskless);

            fleet.start_all(&[1, 2]);
            assert_eq!(fleet.send(1, "second"), first + 1);
        });
    }
}

#[test]
fn member_without_disk_waits_for_the_disks_and_joins_again() {
    on_fleet(with_disks(3), |fleet| {
        let diskless = fleet.add_diskless();
        let first = fleet.send(diskless, "first");

        fleet.stop(&DISKS);
        fleet.wait(secs(60));
        fleet.start_all(&[0, 1]);
        assert_eq!(fleet.send(diskless, "second"), first + 1);
    });
}

#[test]
fn observer_without_disk_does_not_get_the_group_in_a_stop() {
    for at_once in [1, 3] {
        on_fleet(with_disks(3), |fleet| {
            let observer = fleet.add_diskless_observer();
            let first = fleet.send(observer, "first");

            DISKS.chunks(at_once).for_each(|machines| fleet.stop(machines));
            fleet.stop(&[observer]);

            fleet.start_all(&[1, 2]);
            assert_eq!(fleet.send(1, "second"), first + 1);
        });
    }
}

#[test]
fn leave_gives_the_group_to_an_observer_without_disk() {
    on_fleet(with_disks(3), |fleet| {
        let observer = fleet.add_diskless_observer();
        for at in DISKS {
            let leave = fleet.leave(at);
            fleet.join(leave).unwrap();
        }

        fleet.lock(observer, "afterwards");
        assert!(fleet.has_printed(2, "the group continues with less storage"));
    });
}

#[test]
fn majority_without_disks_goes_on() {
    on_fleet(with_disks(1), |fleet| {
        let diskless = [fleet.add_diskless(), fleet.add_diskless()];
        fleet.stop(&[0]);
        fleet.lock(diskless[0], "afterwards");
    });
}

#[test]
fn last_disk_keeps_the_view_if_another_has_died_unnoticed() {
    on_fleet(with_disks(2), |fleet| {
        let diskless = fleet.add_diskless();
        fleet.cut_power(1);
        fleet.wait(millis(100));
        fleet.stop(&[0]);
        fleet.stop(&[diskless]);

        fleet.start_all(&[0]);
    });
}

#[test]
fn majority_continues_beside_a_fixed_member_without_a_log() {
    before_start(Setup { storage: Storage::Durable, has_key: false, ..Setup::of(3) }, |fleet| {
        fleet.set_storage(2, Storage::DataDir);
        fleet.start_all(&DISKS);
        let first = fleet.send(0, "first");

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[0, 2]);
        assert!(fleet.send(2, "second") > first);
    });
}
