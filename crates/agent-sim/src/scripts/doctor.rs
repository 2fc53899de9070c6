//! `doctor` knows the state of the other members, and `force` agrees with it.

use super::{before_start, on_fleet, under_load};
use crate::{
    fleet::{Fleet, List, Setup},
    judge::Excuse,
    secs,
    trial::Trial,
};
use roundelay::{Credentials, file};
use roundelay_client::api::v1::ForceRequest;

fn without(names: [&str; 2]) -> ForceRequest {
    ForceRequest { dead: names.map(String::from).into(), ..<_>::default() }
}

impl Fleet {
    fn follow_doctor(&mut self, asked: usize) {
        let (at, request) = self.advised_force(asked).expect("`doctor` prints a command");
        assert!(!request.anyway);
        self.force(at, request).unwrap();
        self.lock(at, "recovered");
    }
}

#[test]
fn one_member_restarts_while_another_loses_its_disk() {
    for has_key in [true, false] {
        let excuses = under_load(Setup { has_key, ..Setup::of(3) }, |Trial { fleet, .. }| {
            fleet.kill(1);
            fleet.erase(2);
        });
        assert!(excuses.contains(&Excuse::OnlyCopyAbsent), "{excuses:?}");
    }
}

#[test]
fn advice_works_if_the_last_member_returns_without_its_disk() {
    for (list, has_key) in [(List::File, false), (List::Dns, true), (List::Addresses, false)] {
        on_fleet(Setup { list, has_key, ..Setup::of(3) }, |fleet| {
            (0..2).for_each(|at| fleet.stop(&[at]));
            fleet.erase(2);
            (0..3).for_each(|at| fleet.start(at));
            fleet.wait(secs(20));

            let is_referred = fleet.doctor(0).unwrap()[0].ends_with("on n1 for the command");
            assert_eq!(is_referred, !has_key);
            fleet.follow_doctor(is_referred.into());
        });
    }
}

/// The port of a killed agent is closed, while a machine without power is silent. Each has its own finding.
#[test]
fn advice_after_force_warns_of_the_old_data() {
    for fail in [Fleet::kill, Fleet::cut_power] {
        on_fleet(Setup::of(3), |fleet| {
            (1..3).for_each(|at| fail(fleet, at));
            fleet.wait(secs(20));
            fleet.follow_doctor(0);
            fleet.wait(secs(20));

            let mut advice = fleet.doctor(0).unwrap();
            advice.retain(|line| line.contains("Start "));
            assert!(!advice.is_empty());
            assert!(advice.iter().all(|line| line.contains("old data directory")), "{advice:?}");
        });
    }
}

#[test]
fn open_port_needs_anyway_even_right_after_a_start() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.freeze(1);
        fleet.cut_power(2);
        fleet.kill(0);
        fleet.start(0);
        fleet.call(0, async |_| ());

        let refusal = fleet.force(0, without(["n1", "n2"])).unwrap_err().to_string();
        assert!(refusal.starts_with("n1 may be alive"), "{refusal}");
        let report = fleet.doctor(0).unwrap().concat();
        assert!(report.contains("ports are open: n1.") && !report.contains("force"));

        fleet.force(0, ForceRequest { anyway: true, ..without(["n1", "n2"]) }).unwrap();
    });
}

#[test]
fn successor_at_the_same_address_is_not_the_member() {
    for asked in [0, 1] {
        on_fleet(Setup { list: List::Addresses, ..Setup::of(3) }, |fleet| {
            (1..3).for_each(|at| fleet.erase(at));
            (1..3).for_each(|at| fleet.start_with(at, &[&format!("--name=new{at}")]));
            fleet.wait(secs(20));

            assert_eq!(fleet.advised_force(asked), Some((asked, without(["n1", "n2"]))));
            fleet.follow_doctor(asked);
        });
    }
}

#[test]
fn every_machine_names_the_member_with_a_failing_disk() {
    on_fleet(Setup { observers: 1, ..Setup::of(3) }, |fleet| {
        fleet.wait(secs(5));
        fleet.fill_disk(2);

        for at in [0, 3] {
            assert!(fleet.doctor(at).unwrap().concat().starts_with("disk: on n2: cannot write"));
        }
    });
}

#[test]
fn member_with_a_hanging_disk_is_named() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(5));
        fleet.slow_down_disk(2, secs(20));

        assert!(fleet.doctor(0).unwrap().concat().contains("disk: on n2: "));
    });
}

#[test]
fn member_that_misses_a_new_key_is_named_while_its_links_work() {
    before_start(Setup::of(2), |fleet| {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["0.key", "1.key"].map(|name| dir.path().join(name));
        let [old, new] = [(); 2].map(|()| Credentials::new_group_key().unwrap());
        for (at, path) in paths.iter().enumerate() {
            file::replace(path, old.as_bytes()).unwrap();
            fleet.start_with(at, &[&format!("--group-key={}", path.display())]);
        }
        fleet.lock(0, "ready");

        for (keys, differ) in [(old.clone() + &new, false), (new.clone() + &old, true), (new, true)]
        {
            file::replace(&paths[0], keys.as_bytes()).unwrap();
            fleet.wait(secs(11));

            for at in 0..2 {
                let text = format!("to n{} fail, because the keys differ", 1 - at);
                assert_eq!(fleet.doctor(at).unwrap().concat().contains(&text), differ);
            }
        }
    });
}
