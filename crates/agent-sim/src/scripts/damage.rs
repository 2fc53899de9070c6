//! A member that may lack values, job records or holds does not count as having them (V17).

use super::{jobs::DAY, on_fleet};
use crate::{
    fleet::{Damage, Fleet, JOBS, Plant, RECORD, STOP_MAX, Setup, Storage, VALUES},
    secs,
};
use roundelay::host::simulated::Limits;
use roundelay_client::{Schedule, Turn};
use std::{fs, num::NonZeroUsize};

/// So many job records take a while on a slow uplink.
const JOB_COUNT: usize = 80;

fn durable(machines: usize) -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(machines) }
}

fn set(fleet: &mut Fleet, at: usize, text: &'static str) {
    fleet.call(at, async move |client| client.set("primary", text).await.unwrap());
}

/// Returns the current value, or `None` if the call fails.
fn get(fleet: &mut Fleet, at: usize) -> Option<String> {
    fleet.call(at, async |client| {
        let value = client.with_timeout(secs(20)).get("primary").await.ok()?;
        Some(value.map_or_default(|it| String::from_utf8_lossy(&it.payload).into_owned()))
    })
}

/// Lets n0 and n1 confirm a value and a job while n2 is off, and then cuts their power.
fn confirm_without_n2(fleet: &mut Fleet) {
    set(fleet, 0, "old");
    fleet.wait(secs(2));
    fleet.kill(2);
    fleet.wait(secs(2));

    set(fleet, 0, "new");
    assert!(fleet.runs_daily_job(0, "payroll"));
    (0..2).for_each(|at| fleet.cut_power(at));
}

fn expect_all_data(fleet: &mut Fleet, at: usize) {
    assert_eq!(get(fleet, at).as_deref(), Some("new"));
    assert!(!fleet.runs_daily_job(at, "payroll"));
}

/// Starts n0 and n2, which have to wait for n1.
fn expect_wait_for_n1(fleet: &mut Fleet) {
    fleet.start(0);
    fleet.start(2);
    assert_eq!(get(fleet, 2), None);
    for at in [0, 2] {
        let advice = fleet.doctor(at).unwrap().concat();
        assert!(advice.to_lowercase().contains("start n1"), "{advice}");
    }

    fleet.start(1);
    expect_all_data(fleet, 2);
}

/// Appends the beginning of an entry to the journal, as a power cut can.
fn tear_journal(fleet: &Fleet, at: usize) {
    let path = fleet.data_dir(at).join(JOBS);
    fs::write(&path, [fs::read(&path).unwrap(), vec![0, 0, 1, 0, 7]].concat()).unwrap();
}

#[test]
fn majority_waits_for_the_only_intact_file() {
    for name in [VALUES, JOBS] {
        for damage in Damage::ALL {
            on_fleet(durable(3), |fleet| {
                confirm_without_n2(fleet);
                fleet.damage(0, name, damage);
                expect_wait_for_n1(fleet);
            });
        }
    }
}

#[test]
fn majority_without_the_rule_loses_data() {
    for name in [VALUES, JOBS] {
        on_fleet(Setup { plant: Some(Plant::BlindTrust), ..durable(3) }, |fleet| {
            confirm_without_n2(fleet);
            fleet.damage(0, name, Damage::Flip);
            fleet.start_all(&[0, 2]);

            assert_eq!(get(fleet, 2).as_deref() == Some("old"), name == VALUES);
            assert_eq!(fleet.runs_daily_job(2, "payroll"), name == JOBS);
        });
    }
}

#[test]
fn detached_lock_outlasts_a_damaged_record() {
    on_fleet(durable(3), |fleet| {
        fleet.kill(2);
        fleet.wait(secs(2));
        let hold = fleet.call(0, async |client| client.acquire("deploy", secs(600)).await.unwrap());

        fleet.cut_power(1);
        fleet.damage(0, RECORD, Damage::Flip);
        fleet.start(0);
        fleet.start(2);
        let rival = fleet.wait_for_lock(2, "deploy");
        fleet.wait(secs(20));

        fleet.start_all(&[1, 0]);
        assert!(rival.is_running() && fleet.data_dir(0).join("set-aside-1").join(RECORD).exists());
        fleet.call(0, async move |client| client.release("deploy", &hold.id).await.unwrap());
        fleet.join(rival);
    });
}

#[test]
fn second_start_remembers_the_loss() {
    on_fleet(durable(3), |fleet| {
        confirm_without_n2(fleet);
        fleet.damage(0, VALUES, Damage::Flip);
        fleet.start(0);
        fleet.start(2);
        fleet.wait(secs(10));

        fleet.cut_power(0);
        expect_wait_for_n1(fleet);
    });
}

#[test]
fn file_from_before_the_stored_view_is_incomplete() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "older");
        fleet.wait(secs(1));
        let path = fleet.data_dir(0).join(VALUES);
        let older = fs::read(&path).unwrap();

        confirm_without_n2(fleet);
        fs::write(path, older).unwrap();
        expect_wait_for_n1(fleet);
    });
}

/// No view changes after the copy, so the record does not know of the later writes.
#[test]
fn file_that_lacks_its_last_writes_is_incomplete() {
    for name in [VALUES, JOBS, RECORD] {
        on_fleet(durable(1), |fleet| {
            set(fleet, 0, "old");
            assert!(fleet.runs_daily_job(0, "backup"));
            fleet.wait(secs(1));
            let path = fleet.data_dir(0).join(name);
            let older = fs::read(&path).unwrap();

            set(fleet, 0, "new");
            assert!(fleet.runs_daily_job(0, "payroll"));
            fleet.call(0, async |client| client.acquire("deploy", secs(600)).await.unwrap());
            fleet.kill(0);
            fs::write(path, older).unwrap();

            fleet.start(0);
            assert_eq!(get(fleet, 0), None, "{name}");
            assert!(fleet.has_printed(0, "may lack confirmed data"));
            assert!(!fleet.has_printed(0, "roundelay init"));

            let (at, request) = fleet.advised_force(0).unwrap();
            fleet.force(at, request).unwrap();
            fleet.kill(0);
            fleet.start_all(&[0]);
        });
    }
}

/// A job record is confirmed once a majority has saved it.
#[test]
fn member_that_could_not_save_a_job_does_not_vouch() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        let obstacle = fleet.data_dir(0).join("jobs.journal.new");
        fs::create_dir(&obstacle).unwrap();
        assert!(fleet.runs_daily_job(1, "payroll"));

        (0..3).for_each(|at| fleet.cut_power(at));
        fs::remove_dir(obstacle).unwrap();
        fleet.damage(2, JOBS, Damage::Remove);
        expect_wait_for_n1(fleet);
    });
}

#[test]
fn broken_link_does_not_cost_the_only_complete_member() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        assert!(fleet.runs_daily_job(0, "payroll"));
        (0..3).for_each(|at| fleet.cut_power(at));
        (0..2).for_each(|at| fleet.damage(at, VALUES, Damage::Remove));

        fleet.cut_link(0, 2);
        (0..3).for_each(|at| fleet.start(at));
        fleet.wait(secs(20));
        expect_all_data(fleet, 1);
    });
}

#[test]
fn newcomer_completes_its_copy_beside_a_full_disk() {
    on_fleet(Setup::of(1), |fleet| {
        set(fleet, 0, "new");
        fleet.fill_disk(0);
        assert!(fleet.call(0, async |client| {
            client.with_timeout(secs(2)).set("other", "unsaved").await.is_err()
        }));
        fleet.kill(0);
        fleet.start_all(&[0]);

        let newcomer = fleet.add_machine(false);
        fleet.start_all(&[newcomer]);
        let leaving = fleet.leave(0);
        assert!(fleet.run_until(secs(60), |_| !leaving.is_running()));
        assert_eq!(get(fleet, newcomer).as_deref(), Some("new"));
    });
}

/// The list is empty after all agents have stopped together.
#[test]
fn join_address_is_enough_to_replace_a_damaged_record() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        fleet.damage(2, RECORD, Damage::Remove);
        fleet.write_data(2, "members.txt", "");

        fleet.start_all(&[2]);
        assert_eq!(get(fleet, 2).as_deref(), Some("new"));
    });
}

#[test]
fn former_member_refers_to_the_doctor_of_the_last_one() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        for at in [2, 1, 0] {
            fleet.stop(&[at]);
        }
        fleet.damage(0, VALUES, Damage::Remove);
        (0..3).for_each(|at| fleet.start(at));
        fleet.wait(secs(30));

        let advice = fleet.doctor(1).unwrap().concat();
        assert!(advice.contains("`roundelay doctor` on n0"), "{advice}");
        assert!(!(0..3).any(|at| fleet.has_printed(at, "none of them knows a group")));
    });
}

#[test]
fn member_repairs_itself_beside_an_intact_one() {
    for name in [VALUES, JOBS, RECORD] {
        on_fleet(durable(3), |fleet| {
            confirm_without_n2(fleet);
            fleet.damage(0, name, Damage::Flip);
            fleet.start_all(&[0, 1, 2]);
            fleet.wait(secs(5));

            // Now n0 has to vouch for everything.
            fleet.kill(2);
            fleet.wait(secs(2));
            (0..2).for_each(|at| fleet.cut_power(at));
            fleet.start_all(&[0, 2]);
            expect_all_data(fleet, 0);
        });
    }
}

/// The only complete member has no log, so a view would usually leave it out after its restart.
#[test]
fn next_view_keeps_the_only_complete_member() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        assert!(fleet.runs_daily_job(0, "payroll"));
        fleet.send(0, "first");

        (0..3).for_each(|at| fleet.cut_power(at));
        (0..2).for_each(|at| fleet.damage(at, VALUES, Damage::Remove));
        for entry in fs::read_dir(fleet.data_dir(2)).unwrap().flatten() {
            if entry.path().extension().is_some_and(|it| it == "log") {
                fs::remove_file(entry.path()).unwrap();
            }
        }

        (0..3).for_each(|at| fleet.start(at));
        expect_all_data(fleet, 0);
    });
}

#[test]
fn torn_journals_wait_for_absent_members_and_need_no_force() {
    on_fleet(durable(3), |fleet| {
        confirm_without_n2(fleet);
        (0..2).for_each(|at| tear_journal(fleet, at));
        expect_wait_for_n1(fleet);
    });

    on_fleet(durable(1), |fleet| {
        assert!(fleet.runs_daily_job(0, "payroll"));
        fleet.cut_power(0);
        tear_journal(fleet, 0);

        fleet.start_all(&[0]);
        assert!(!fleet.runs_daily_job(0, "payroll"));
    });
}

#[test]
fn force_accepts_the_loss() {
    for (machines, damaged, dead) in [(1, 1, &[][..]), (3, 3, &[]), (3, 2, &["n2"])] {
        on_fleet(durable(machines), |fleet| {
            set(fleet, 0, "new");
            assert!(fleet.runs_daily_job(0, "payroll"));
            (0..machines).for_each(|at| fleet.cut_power(at));
            (0..damaged).for_each(|at| fleet.damage(at, VALUES, Damage::Empty));

            (0..damaged).for_each(|at| fleet.start(at));
            assert_eq!(get(fleet, 0), None);
            let (at, request) = fleet.advised_force(0).unwrap();
            assert_eq!(request.dead, dead);
            fleet.force(at, request).unwrap();

            assert_eq!(get(fleet, 0).as_deref(), Some(""));
            assert!(!fleet.runs_daily_job(0, "payroll"));
        });
    }
}

#[test]
fn force_works_beside_a_running_witness() {
    on_fleet(durable(3), |fleet| {
        set(fleet, 0, "new");
        fleet.stop(&[2]);
        (0..2).for_each(|at| fleet.cut_power(at));
        (0..2).for_each(|at| fleet.damage(at, VALUES, Damage::Empty));

        (0..3).for_each(|at| fleet.start(at));
        assert_eq!(get(fleet, 0), None);
        let (at, request) = fleet.advised_force(0).unwrap();
        fleet.force(at, request).unwrap();

        // The witness passes on the value that it has kept.
        fleet.wait(secs(10));
        assert_eq!(get(fleet, 0).as_deref(), Some("new"));
    });
}

/// The witness becomes a member, and the other one fails before the witness has saved anything.
#[test]
fn newcomer_does_not_vouch_before_it_has_saved_its_copy() {
    on_fleet(durable(3), |fleet| {
        confirm_without_n2(fleet);
        let obstacle = fleet.data_dir(2).join("jobs.journal.new");
        fs::create_dir(&obstacle).unwrap();
        fleet.start_all(&[1, 2]);
        fleet.wait(secs(5));

        (1..3).for_each(|at| fleet.cut_power(at));
        fs::remove_dir(obstacle).unwrap();
        expect_wait_for_n1(fleet);
    });
}

#[test]
fn agents_in_memory_that_restart_in_turn_forget_no_job() {
    assert_eq!(repeats_after_restarts(None, Fleet::terminate), Some(0));
    assert_eq!(repeats_after_restarts(None, Fleet::kill), Some(0));
    assert!(repeats_after_restarts(Some(Plant::BlindTrust), Fleet::kill) > Some(0));
}

/// Restarts two of three agents without data directories, and ends the third while it hands them its job records.
/// Returns how many finished jobs run again, or `None` if the group waits.
fn repeats_after_restarts(plant: Option<Plant>, end: fn(&mut Fleet, usize)) -> Option<usize> {
    let limits = Limits { job_chunk: NonZeroUsize::new(2), ..Limits::default() };
    let setup = Setup { storage: Storage::Memory, plant, limits, ..Setup::of(3) };

    let mut repeats = None;
    on_fleet(setup, |fleet| {
        assert_eq!(run_due_jobs(fleet), Some(JOB_COUNT));
        (0..2).for_each(|at| fleet.stop(&[at]));

        fleet.throttle(2, 3_000);
        fleet.start(0);
        assert!(fleet.run_until(secs(60), |fleet| fleet.judge.is_member("n0")));
        fleet.start(1);
        fleet.run_until(secs(10), |fleet| fleet.judge.is_member("n1"));

        end(fleet, 2);
        assert!(fleet.run_until(STOP_MAX, |fleet| !fleet.is_running(2)));
        fleet.heal();
        repeats = run_due_jobs(fleet);
    });
    repeats
}

/// Calls many daily jobs, and returns how many of them have run, or `None` if the group waits.
fn run_due_jobs(fleet: &mut Fleet) -> Option<usize> {
    fleet.call(0, async |client| {
        let mut runs = 0;
        for number in 0..JOB_COUNT {
            let name = format!("job{number}");
            let job = client.with_timeout(secs(30)).job(&name, Schedule::Every(DAY));
            if let Turn::Due(guard) = job.await.ok()? {
                guard.finish(0).await.unwrap();
                runs += 1;
            }
        }
        Some(runs)
    })
}

#[test]
fn doctor_does_not_call_newer_data_older() {
    on_fleet(durable(3), |fleet| {
        fleet.stop(&[2]);
        set(fleet, 0, "new");
        (0..2).for_each(|at| fleet.kill(at));
        fleet.start(2);
        fleet.wait(secs(5));

        let advice = fleet.doctor(2).unwrap().concat();
        assert!(advice.contains("former member") && !advice.contains("older"), "{advice}");
    });
}
