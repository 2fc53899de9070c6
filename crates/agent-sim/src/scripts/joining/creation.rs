//! No agent creates a second group by accident.

use crate::{
    dice::Dice,
    fleet::{DNS_NAME, Fleet, List, Setup, calls, http_get},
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
        fleet.init(0, 0).unwrap();
        fleet.start_all(&[1, 2]);
        let fence = fleet.lock(1, "x");
        fleet.erase(0);
        fleet.wait(secs(60));

        fleet.cut_off(&[0]);
        fleet.start_with_own_line(0);
        assert!(!grants(fleet, 0));
        assert!(fleet.doctor(0).unwrap()[0].ends_with("roundelay init"));

        fleet.heal();
        assert!(fleet.lock(0, "x") > fence);
    });
}

#[test]
fn only_machine_in_dns_waits_for_init_unless_it_is_a_founder() {
    for (flags, is_founder) in [(&[][..], false), (&["--founders=n0"], true)] {
        before_start(by_addresses(true), |fleet| {
            fleet.set_dns("one.test", &["10.0.0.1"]);
            fleet.start_with_list(0, &[&["--join=dns:one.test", "--expect=1"], flags].concat());
            assert_eq!(grants(fleet, 0), is_founder);

            assert_eq!(fleet.init(0, 0).is_err(), is_founder);
            assert!(grants(fleet, 0));
        });
    }
}

#[test]
fn first_lock_of_a_new_agent_says_why_it_waits() {
    before_start(by_addresses(true), |fleet| {
        fleet.set_dns("one.test", &["10.0.0.1"]);
        fleet.start_with_list(0, &["--join=dns:one.test", "--expect=1", "--founders=n0"]);
        assert!(fleet.run_until(secs(2), |fleet| fleet.has_printed(0, "in the group")));

        let error = fleet.call(0, async |client| {
            client.with_timeout(secs(1)).lock("x").await.unwrap_err().to_string()
        });
        assert!(error.contains("the agent has just started"), "{error}");
    });
}

/// Lets a machine create a group of its own, and stops it.
fn run_alone(fleet: &mut Fleet, at: usize) {
    fleet.start_without_list(at);
    fleet.init(at, 0).unwrap();
    fleet.lock(at, "ready");
    fleet.stop(&[at]);
}

#[test]
fn group_of_one_waits_for_its_new_join_address() {
    const REMEDY: &str = "Only if there is no other group, confirm this one on n1: roundelay init";

    before_start(by_addresses(true), |fleet| {
        run_alone(fleet, 1);
        fleet.start_without_list(0);
        fleet.init(0, 0).unwrap();
        fleet.cut_off(&[1]);

        // A restart does not make the address an old one.
        for _ in 0..2 {
            fleet.stop(&[1]);
            fleet.start_with_list(1, &["--join=n0"]);
            assert!(!grants(fleet, 1));
        }

        let errors = fleet.call(1, async |client| {
            let limited = client.with_timeout(secs(5));
            [
                client.with_timeout(secs(0)).lock("x").await.unwrap_err(),
                limited.lock("x").await.unwrap_err(),
                limited.send("text").await.unwrap_err(),
                limited.publish("news", "text").await.unwrap_err(),
                limited.get("workers").await.unwrap_err(),
                client.jobs().await.unwrap_err(),
            ]
        });
        for error in errors.map(|error| error.to_string()) {
            assert!(error.contains("n0:7464") && error.contains(REMEDY), "{error}");
        }
        assert!(fleet.has_printed(1, REMEDY));
        assert!(fleet.doctor(1).unwrap()[0].ends_with(REMEDY));
        assert!(fleet.run(1, http_get("/readyz")).contains(REMEDY));
        assert!(fleet.join_other_group(1).unwrap_err().contains(REMEDY));

        fleet.heal();
        assert!(fleet.run_until(secs(20), |fleet| fleet.has_printed(1, "roundelay join")));
        assert!(fleet.init(1, 0).is_err());
        assert!(!grants(fleet, 1));
    });
}

#[test]
fn init_confirms_a_group_for_its_present_join_addresses() {
    before_start(by_addresses(true), |fleet| {
        run_alone(fleet, 0);
        fleet.start_with_list(0, &["--join=n1"]);
        assert!(fleet.init(0, 1 << 50).unwrap_err().contains("--fence-above"));
        assert!(!grants(fleet, 0));
        fleet.init(0, 0).unwrap();
        assert!(grants(fleet, 0));

        for (list, is_confirmed) in [("--join=n1", true), ("--join=n1,n2", false)] {
            fleet.stop(&[0]);
            fleet.start_with_list(0, &[list]);
            assert_eq!(grants(fleet, 0), is_confirmed);
        }
    });
}

#[test]
fn init_does_not_overtake_the_answer_of_a_join_address() {
    before_start(by_addresses(true), |fleet| {
        run_alone(fleet, 1);
        fleet.start_without_list(0);
        fleet.init(0, 0).unwrap();
        fleet.slow_down_dns(secs(1));

        fleet.start_with_list(1, &["--join=n0"]);
        assert!(fleet.init(1, 0).unwrap_err().contains("already knows a group"));
    });
}

#[test]
fn group_of_one_continues_once_its_new_join_addresses_have_answered() {
    // n1 joins the group, observes it, or waits for another one.
    for flags in [&["--join=n0"][..], &["--join=n0", "--observer"], &["--join=n2"]] {
        before_start(by_addresses(true), |fleet| {
            run_alone(fleet, 0);
            // The first address leads to n0 itself.
            fleet.start_with_list(0, &["--join=n0,n1"]);
            assert!(!grants(fleet, 0));

            fleet.start_with_list(1, flags);
            assert!(grants(fleet, 0));
        });
    }
}

#[test]
fn new_join_address_halts_no_last_survivor_and_no_restored_machine() {
    let outlive = |fleet: &mut Fleet| [0, 2].into_iter().for_each(|at| fleet.stop(&[at]));

    for leave_alone in [outlive, restore] {
        on_fleet(by_addresses(true), |fleet| {
            leave_alone(fleet);
            fleet.stop(&[1]);

            fleet.start_with_list(1, &["--join=10.0.0.99"]);
            assert!(grants(fleet, 1));
        });
    }
}

#[test]
fn directory_of_an_earlier_release_takes_its_present_join_as_the_original_one() {
    before_start(by_addresses(true), |fleet| {
        run_alone(fleet, 0);
        fleet.write_data(0, "addresses.txt", "");

        for (list, is_original) in [("--join=n1", true), ("--join=n2", false), ("--join=n1", true)]
        {
            fleet.stop(&[0]);
            fleet.start_with_list(0, &[list]);
            assert_eq!(grants(fleet, 0), is_original);
        }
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
