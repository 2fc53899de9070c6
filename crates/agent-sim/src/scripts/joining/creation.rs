//! No agent creates a second group by accident.

use crate::{
    dice::Dice,
    fleet::{DNS_NAME, Fleet, List, Setup, calls},
    scripts::{before_start, on_fleet, with_trace},
    secs,
};
use roundelay_client::api::v1::{ForceRequest, StatusRequest};

fn by_addresses(has_key: bool) -> Setup {
    Setup { list: List::Addresses, has_key, ..Setup::of(3) }
}

fn grants(fleet: &mut Fleet, at: usize) -> bool {
    fleet.call(at, async |client| client.with_timeout(secs(20)).lock("x").await.is_ok())
}

fn set_value(fleet: &mut Fleet, at: usize) {
    fleet.call(at, async |client| client.set("workers", "8").await.unwrap());
}

fn has_value(fleet: &mut Fleet, at: usize) -> bool {
    fleet.call(at, async |client| client.get("workers").await.unwrap().is_some())
}

#[test]
fn first_agent_waits_for_init_and_takes_it_once() {
    for has_key in [false, true] {
        before_start(by_addresses(has_key), |fleet| {
            fleet.start_without_list(0);
            fleet.start(1);
            assert!(!grants(fleet, 0));
            assert!(fleet.doctor(0).unwrap()[0].ends_with("roundelay init"));
            assert!(fleet.init(1, 0).unwrap_err().contains("does not wait for `init`"));

            fleet.init(0, 1 << 50).unwrap();
            assert!(fleet.lock(1, "x") > 1 << 50);
            for at in 0..2 {
                assert!(fleet.init(at, 0).unwrap_err().contains("already knows a group"));
            }
        });
    }
}

#[test]
fn lock_with_a_time_limit_names_init() {
    before_start(by_addresses(true), |fleet| {
        fleet.start_without_list(0);

        let error = fleet.call(0, async |client| {
            client.with_timeout(secs(5)).lock("x").await.unwrap_err().to_string()
        });
        assert!(error.contains("roundelay init") && !error.contains("majority"), "{error}");
    });
}

#[test]
fn only_machine_of_a_file_waits_for_its_former_group() {
    before_start(by_addresses(true), |fleet| {
        fleet.start_with_own_line(0);
        fleet.lock(0, "ready");
        fleet.start_all(&[1, 2]);
        let fence = fleet.lock(1, "x");
        fleet.erase(0);
        fleet.wait(secs(60));

        // The request comes before the group has found the machine.
        fleet.cut_off(&[0]);
        fleet.start_with_own_line(0);
        let early = fleet.wait_for_lock(0, "x");
        fleet.wait(secs(1));
        assert!(early.is_running());
        fleet.end(&early);

        fleet.heal();
        assert!(fleet.lock(0, "x") > fence);
    });
}

#[test]
fn waiting_survives_a_restart_and_so_does_the_group() {
    before_start(by_addresses(true), |fleet| {
        fleet.start_without_list(0);
        fleet.wait(secs(10));
        fleet.stop(&[0]);

        fleet.start_without_list(0);
        fleet.init(0, 0).unwrap();
        let fence = fleet.lock(0, "x");
        fleet.cut_power(0);

        fleet.start_without_list(0);
        assert!(fleet.init(0, 0).is_err());
        assert!(fleet.lock(0, "x") > fence);
    });
}

#[test]
fn first_machine_without_its_disk_waits_for_its_former_group() {
    for has_key in [false, true] {
        on_fleet(by_addresses(has_key), |fleet| {
            set_value(fleet, 1);
            fleet.erase(0);
            fleet.wait(secs(20));

            fleet.cut_off(&[0]);
            fleet.start_without_list(0);
            assert!(!grants(fleet, 0));

            fleet.heal();
            fleet.lock(0, "x");
            assert!(has_value(fleet, 0));
        });
    }
}

#[test]
fn init_after_a_reinstallation_does_not_overtake_the_former_group() {
    on_fleet(by_addresses(true), |fleet| {
        fleet.erase(0);
        fleet.wait(secs(60));

        fleet.start_without_list(0);
        assert!(fleet.init(0, 0).unwrap_err().contains("already knows a group"));
    });
}

#[test]
fn unused_group_of_a_wrong_init_gives_way() {
    // The judge rightly objects to the second group, so this script does not ask it.
    with_trace(|| {
        let fleet = &mut Fleet::new(by_addresses(true), Dice::new(0));
        fleet.start_all(&[0, 1, 2]);
        set_value(fleet, 1);
        fleet.erase(0);
        fleet.wait(secs(20));
        fleet.cut_off(&[0]);
        fleet.start_without_list(0);
        fleet.init(0, 1 << 50).unwrap();

        fleet.heal();
        assert!(fleet.run_until(secs(20), |fleet| fleet.has_printed(0, "now rejoins it")));
    });
}

/// Loses all disks, and restores n1 as the manual says.
fn restore(fleet: &mut Fleet) {
    set_value(fleet, 1);
    fleet.stop(&[1]);
    let put_back = fleet.back_up(1);
    for at in [0, 2] {
        fleet.erase(at);
    }

    put_back(fleet);
    fleet.start(1);
    fleet.wait(secs(10));
    let dead = vec!["n0".into(), "n2".into()];
    fleet.force(1, ForceRequest { dead, ..<_>::default() }).unwrap();
    fleet.wait(secs(120));
}

#[test]
fn restore_gives_one_group() {
    for list in [List::Addresses, List::File, List::Dns] {
        on_fleet(Setup { list, ..Setup::of(3) }, |fleet| {
            restore(fleet);
            if list == List::Addresses {
                fleet.start_without_list(0);
            }

            fleet.start_all(&[0, 2]);
            assert!(has_value(fleet, 0) && has_value(fleet, 2));
        });
    }
}

#[test]
fn every_advice_keeps_the_group_with_the_data() {
    before_start(by_addresses(true), |fleet| {
        for at in 0..2 {
            fleet.start_without_list(at);
            fleet.init(at, 0).unwrap();
        }
        set_value(fleet, 1);
        fleet.stop(&[1]);
        fleet.start(1);
        fleet.wait(secs(10));

        for at in 0..2 {
            let report = fleet.doctor(at).unwrap().concat();
            assert!(report.contains("is empty, so keep the data of n1"), "{report}");
            assert!(!report.contains("roundelay join"), "{report}");

            let status = fleet.run(at, async {
                calls().await.unwrap().status(StatusRequest::default()).await.unwrap().into_inner()
            });
            assert!(status.joins_other.iter().chain(&status.strays).any(|it| it.join_loses_data));
        }
        assert!(fleet.has_printed(1, "is empty, so keep the data of n1"));
        assert!(!fleet.has_printed(1, "roundelay join"));
        assert!(
            fleet
                .join_other_group(1)
                .unwrap_err()
                .contains("n1 keeps its group, because it has data")
        );

        // Only the operator can choose between two groups with data.
        set_value(fleet, 0);
        for at in 0..2 {
            assert!(fleet.doctor(at).unwrap().concat().contains("on n1: roundelay join"));
        }
    });
}

#[test]
fn no_group_is_created_without_its_founders() {
    for machines in [3, 8] {
        before_start(Setup { list: List::Dns, ..Setup::of(machines) }, |fleet| {
            let new: Vec<usize> = (0..machines).map(|_| fleet.add_machine(false)).collect();
            let list = |fleet: &mut Fleet, machines: &[usize]| {
                let ips: Vec<_> = machines.iter().map(|at| format!("10.0.0.{}", at + 1)).collect();
                fleet.set_dns(DNS_NAME, &ips.iter().map(String::as_str).collect::<Vec<_>>());
            };
            let start = |fleet: &mut Fleet, machines: &[usize]| {
                list(fleet, machines);
                for at in machines {
                    fleet.start_with(*at, &["--founders=n0,n1,n2"]);
                }
            };

            start(fleet, &new);
            assert!(!grants(fleet, new[0]));
            assert!(fleet.has_printed(new[0], "--founders"));
            fleet.stop(&new);

            start(fleet, &(0..machines).collect::<Vec<_>>());
            assert!(grants(fleet, 0));

            let all = fleet.present();
            start(fleet, &all);
            fleet.lock(new[0], "x");
        });
    }
}
