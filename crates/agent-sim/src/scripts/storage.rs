//! Agents that store less than the members get no vote. Only `leave` or a restart of all gives the group to them.

use super::{before_start, on_fleet};
use crate::{
    fleet::{Fleet, List, Setup, Storage, calls},
    millis, secs,
};
use roundelay_client::api::v1;
use std::fs;

const DISKS: [usize; 3] = [0, 1, 2];

fn with_disks(machines: usize) -> Setup {
    Setup { list: List::Addresses, ..Setup::of(machines) }
}

fn durable(has_key: bool) -> Setup {
    Setup { storage: Storage::Durable, has_key, ..Setup::of(3) }
}

/// Runs a script on a group whose first machines have disks. The others are at least half of it, so they keep their votes.
fn on_mixed_fleet(disks: usize, diskless: usize, script: impl FnOnce(&mut Fleet)) {
    before_start(Setup::of(disks + diskless), |fleet| {
        (disks..disks + diskless).for_each(|at| fleet.set_storage(at, Storage::Memory));
        fleet.start_all(&fleet.present());
        assert_eq!(fleet.voters(0).len(), disks + diskless);

        script(fleet);
    });
}

impl Fleet {
    fn add_diskless_observer(&mut self) -> usize {
        let new = self.add_machine(false);
        self.set_storage(new, Storage::Memory);
        self.start_all(&[new]);
        new
    }

    /// Returns the names of the members, as an agent lists them.
    fn voters(&mut self, at: usize) -> Vec<String> {
        let list = self.run(at, async {
            calls().await.unwrap().members(v1::MembersRequest::default()).await.unwrap()
        });
        list.into_inner().members.into_iter().filter(|it| it.member).map(|it| it.name).collect()
    }

    #[track_caller]
    fn expect_finding(&mut self, at: usize, text: &str) {
        let findings = self.doctor(at).unwrap();
        assert!(findings.iter().any(|line| line.contains(text)), "{findings:?}");
    }

    /// Takes `durable` from a stopped agent, as the manual describes.
    fn turn_durable_off(&mut self, at: usize) {
        self.set_storage(at, Storage::DataDir);
        for file in fs::read_dir(self.data_dir(at)).unwrap().map(Result::unwrap) {
            if file.file_name().to_string_lossy().starts_with("order-") {
                fs::remove_file(file.path()).unwrap();
            }
        }
    }
}

#[test]
fn member_that_returns_with_less_storage_observes() {
    for storage in [Storage::Memory, Storage::DataDir] {
        on_fleet(durable(true), |fleet| {
            fleet.judge.expect_tie_rule();
            fleet.erase(2);
            fleet.set_storage(2, storage);
            fleet.start_all(&[2]);
            fleet.wait(secs(20));

            assert_eq!(fleet.voters(0), ["n0", "n1"]);
            assert!(fleet.has_printed(2, "only observes, because it stores less than the members"));
            for at in [0, 2] {
                fleet.expect_finding(at, "cannot be promoted without durable messages");
            }

            let first = fleet.send(2, "first");
            (0..3).for_each(|at| fleet.cut_power(at));
            fleet.start(0);
            fleet.start(2);
            fleet.wait(secs(20));
            fleet.start_all(&[1]);
            assert_eq!([fleet.send(1, "first"), fleet.send(1, "second")], [first, first + 1]);
        });
    }
}

#[test]
fn founder_with_less_storage_retires() {
    for weak in [0, 2] {
        before_start(durable(true), |fleet| {
            fleet.set_storage(weak, Storage::DataDir);
            fleet.start_all(&DISKS);
            fleet.wait(secs(10));

            assert_eq!(fleet.voters(1), if weak == 0 { ["n1", "n2"] } else { ["n0", "n1"] });
            assert!(fleet.has_printed(weak, "only observes"));

            fleet.stop(&[weak]);
            fleet.set_storage(weak, Storage::Durable);
            fleet.start_all(&[weak]);
            assert_eq!(fleet.voters(1).len(), 3);
        });
    }
}

#[test]
fn agent_that_cannot_observe_is_refused() {
    for (group, own) in [(Storage::Durable, Storage::DataDir), (Storage::DataDir, Storage::Memory)]
    {
        on_fleet(Setup { storage: group, ..durable(false) }, |fleet| {
            fleet.erase(2);
            fleet.set_storage(2, own);
            fleet.start(2);
            fleet.wait(secs(30));

            assert_eq!(fleet.voters(0), ["n0", "n1"]);
            assert!(fleet.has_printed(2, "refuses this agent, because it stores less"));
            assert!(!fleet.has_printed(2, "force"));
            fleet.expect_finding(2, "refuses this agent, because it stores less");

            fleet.stop(&[2]);
            fleet.set_storage(2, group);
            fleet.start_all(&[2]);
        });
    }
}

#[test]
fn storage_is_raised_one_agent_at_a_time() {
    for has_key in [true, false] {
        on_fleet(Setup { has_key, ..Setup::of(3) }, |fleet| {
            for (at, text) in ["first", "second", "third"].into_iter().enumerate() {
                fleet.stop(&[at]);
                fleet.set_storage(at, Storage::Durable);
                fleet.start_all(&[at]);
                fleet.wait(secs(5));
                assert_eq!(fleet.send(2, text), at as u64 + 1);
            }
            assert_eq!(fleet.voters(0).len(), 3);
        });
    }
}

#[test]
fn restart_of_all_lowers_the_storage() {
    for has_key in [true, false] {
        on_fleet(durable(has_key), |fleet| {
            let first = fleet.send(0, "first");

            fleet.stop(&DISKS);
            (0..3).for_each(|at| fleet.turn_durable_off(at));
            fleet.start_all(&[1, 2]);
            fleet.start_all(&[0]);
            fleet.wait(secs(10));

            assert_eq!(fleet.voters(0).len(), 3);
            assert_eq!([fleet.send(0, "first"), fleet.send(0, "second")], [first, first + 1]);
            assert!(DISKS.iter().all(|at| !fleet.has_printed(*at, "stores less")));
        });
    }
}

#[test]
fn disks_keep_the_view_if_members_without_disks_stop_last() {
    on_mixed_fleet(3, 4, |fleet| {
        let first = fleet.send(0, "first");

        for at in DISKS {
            fleet.terminate(at);
        }
        fleet.wait(millis(500));
        fleet.stop(&[3, 4, 5, 6]);

        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(1, "second"), first + 1);
    });
}

#[test]
fn member_without_disk_waits_for_the_disks_and_observes() {
    on_mixed_fleet(3, 3, |fleet| {
        let first = fleet.send(3, "first");

        fleet.stop(&DISKS);
        fleet.wait(secs(60));
        fleet.start_all(&[0, 1]);
        assert_eq!(fleet.send(3, "second"), first + 1);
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
    on_mixed_fleet(1, 2, |fleet| {
        fleet.stop(&[0]);
        fleet.lock(1, "afterwards");
    });
}

#[test]
fn last_disk_keeps_the_view_if_another_has_died_unnoticed() {
    on_mixed_fleet(2, 2, |fleet| {
        fleet.cut_power(1);
        fleet.cut_power(3);
        fleet.wait(millis(100));
        fleet.stop(&[0]);
        fleet.stop(&[2]);

        fleet.start_all(&[0]);
    });
}

#[test]
fn majority_continues_beside_a_fixed_member_without_a_log() {
    before_start(durable(false), |fleet| {
        fleet.set_storage(2, Storage::DataDir);
        fleet.start_all(&DISKS);
        assert!(fleet.has_printed(2, "this agent stores less than other members"));
        fleet.expect_finding(0, "not all members have durable messages: n2");
        let first = fleet.send(0, "first");

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[0, 2]);
        assert!(fleet.send(2, "second") > first);
    });
}
