//! `doctor` knows the state of the other members, and `force` agrees with it.

use super::{before_start, on_fleet, under_load};
use crate::{
    fleet::{Fleet, List, Setup, calls, http_get},
    judge::Excuse,
    manual::REPLACEMENT,
    millis, secs,
    trial::Trial,
};
use roundelay::{Credentials, file};
use roundelay_client::api::v1::{DiagnoseRequest, Finding, ForceRequest, Severity};
use std::time::Duration;

const DOCTOR: DiagnoseRequest = DiagnoseRequest { brief: true, recent: false };
/// The request of `top` and the dashboard.
const SCREEN: DiagnoseRequest = DiagnoseRequest { brief: true, recent: true };

fn without(names: [&str; 2]) -> ForceRequest {
    ForceRequest { dead: names.map(String::from).into(), ..<_>::default() }
}

/// Returns the problems and warnings that the local agent finds.
async fn trouble(request: DiagnoseRequest) -> Vec<Finding> {
    let diagnosis = calls().await.unwrap().diagnose(request).await.unwrap();

    let mut findings = diagnosis.into_inner().findings;
    findings.retain(|finding| finding.severity() > Severity::Good);
    findings
}

async fn metrics() -> String {
    http_get("/metrics").await
}

impl Fleet {
    /// Asks n0 twice, because the first call only begins a round of checks in the background.
    fn after_a_round<T: 'static, F: Future<Output = T> + 'static>(&mut self, ask: fn() -> F) -> T {
        self.run(0, ask());
        self.wait(secs(6));
        self.run(0, ask())
    }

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

/// n1 would give n0 a majority of its last view, but only n2 has the newest data.
#[test]
fn advice_names_all_machines_after_they_have_stopped_in_turn() {
    on_fleet(Setup::of(3), |fleet| {
        (0..3).for_each(|at| fleet.stop(&[at]));
        fleet.start(0);
        fleet.wait(secs(10));

        let advice = fleet.doctor(0).unwrap().remove(0);
        assert!(advice.contains("Start n1 and n2 (one may be enough). "), "{advice}");
        assert!(advice.contains("Only if you have started every machine that you can"), "{advice}");

        (1..3).for_each(|at| fleet.start(at));
        fleet.lock(0, "continued");
    });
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

/// The advice to start every machine must not bring back one that `force` has named.
#[test]
fn forced_group_without_a_majority_warns_of_the_old_data() {
    on_fleet(Setup::of(3), |fleet| {
        (1..3).for_each(|at| fleet.kill(at));
        fleet.wait(secs(20));
        fleet.follow_doctor(0);
        fleet.erase(1);
        fleet.start_all(&[1]);

        fleet.kill(0);
        fleet.wait(secs(20));
        let advice = fleet.doctor(1).unwrap().remove(0);
        assert!(advice.contains("every machine") && advice.contains("old data"), "{advice}");
    });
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
        // The agent has noticed it by now, and is still a member.
        fleet.wait(secs(1) / 2);

        for at in [0, 3] {
            assert!(fleet.doctor(at).unwrap().concat().contains("disk: on n2: the disk of "));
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
fn screens_say_why_a_machine_is_unfit() {
    let slow_down: fn(&mut Fleet, usize) = |fleet, at| fleet.slow_down_disk(at, secs(6));

    for (impair, cause) in
        [(slow_down, "a small write takes more"), (Fleet::starve, "the agent stalls")]
    {
        on_fleet(Setup::of(3), |fleet| {
            impair(fleet, 2);
            fleet.time_job(0);
            fleet.wait(REPLACEMENT);

            let shown = fleet.after_a_round(|| trouble(SCREEN));
            let of_unfit: Vec<_> = shown.iter().filter(|it| it.of == "n2").collect();
            assert_eq!(of_unfit.len(), 1, "{shown:?}");
            assert!(of_unfit[0].headline.starts_with(&format!("on n2: {cause}")), "{shown:?}");

            // The unfit machine counts its own cause, so that one fault raises that alert only once.
            let metrics = fleet.after_a_round(metrics);
            for check in ["disk", "fitness"] {
                let count = format!(r#"findings{{check="{check}",severity="problem"}} 0"#);
                assert!(metrics.contains(&count), "{metrics}");
            }
        });
    }
}

#[test]
fn only_doctor_warns_of_a_member_that_answers_slowly() {
    on_fleet(Setup::of(3), |fleet| {
        let mut ask_during_stall = |request, stall| {
            fleet.wait(secs(15));
            fleet.freeze(2);
            let asked = fleet.spawn(0, trouble(request));
            fleet.stall(2, stall);
            fleet.join(asked)
        };

        assert_eq!(ask_during_stall(DOCTOR, millis(600)), []);

        let found = ask_during_stall(DOCTOR, secs(1));
        let [warning] = &found[..] else { panic!("{found:?}") };
        assert_eq!((&*warning.check, &*warning.of), ("fitness", "n2"));
        assert_eq!(warning.severity(), Severity::Warning);
        assert!(warning.text.contains("ordered messages wait for it"), "{warning:?}");

        ask_during_stall(SCREEN, secs(1));
        assert_eq!(fleet.run(0, trouble(SCREEN)), []);
    });
}

#[test]
fn no_member_is_blamed_if_all_answer_slowly() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(5));
        (1..3).for_each(|at| fleet.freeze(at));
        let asked = fleet.spawn(0, trouble(DOCTOR));
        fleet.wait(secs(1));
        fleet.heal();

        assert_eq!(fleet.join(asked), []);
    });
}

#[test]
fn no_member_is_blamed_for_a_stall_of_the_asking_agent() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.wait(secs(5));
        fleet.freeze(2);
        let asked = fleet.spawn(0, trouble(DOCTOR));
        fleet.wait(millis(200));

        // n1 has answered by now. The answer of n2 waits in the socket of n0.
        fleet.freeze(0);
        fleet.stall(2, Duration::ZERO);
        fleet.stall(0, secs(1));
        assert_eq!(fleet.join(asked), []);
    });
}

/// n0 and n1 have a majority, but only n2 may have the last messages (V5).
#[test]
fn waiting_group_is_not_said_to_work() {
    for go in [Fleet::kill, Fleet::terminate] {
        on_fleet(Setup::of(4), |fleet| {
            go(fleet, 3);
            fleet.wait(secs(20));
            fleet.send(0, "hello");
            (1..3).for_each(|at| fleet.kill(at));
            fleet.start(1);
            fleet.wait(secs(20));

            let request = DiagnoseRequest { brief: false, recent: false };
            let diagnosis =
                fleet.run(0, async move { calls().await.unwrap().diagnose(request).await });
            let report = format!("{:?}", diagnosis.unwrap().into_inner().findings);
            assert!(report.contains("Start n2") && !report.contains("works without"), "{report}");
        });
    }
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

        for (keys, differ) in [(old.clone() + &new, false), (new + &old, true)] {
            file::replace(&paths[0], keys.as_bytes()).unwrap();
            fleet.wait(secs(11));

            for at in 0..2 {
                let text = format!("to n{} fail, because the keys differ", 1 - at);
                assert_eq!(fleet.doctor(at).unwrap().concat().contains(&text), differ);
            }
        }
    });
}

#[test]
fn stopped_member_that_returns_with_another_key_is_not_merely_absent() {
    on_fleet(Setup::of(3), |fleet| {
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("other.key");
        file::replace(&key, Credentials::new_group_key().unwrap().as_bytes()).unwrap();
        let expect_warning = |fleet: &mut Fleet, why: &str, remedy: &str| {
            fleet.wait(secs(60));
            let found = fleet.run(0, trouble(DOCTOR));
            let absent = found.iter().find(|it| it.of == "n2").expect("n2 has a finding");

            assert_eq!(absent.headline, format!("absent, so the group has only 2 members{why}"));
            assert_eq!(absent.severity(), Severity::Warning);
            assert!(absent.remedy.starts_with(remedy), "{absent:?}");
        };

        fleet.stop(&[2]);
        fleet.start_with(2, &[&format!("--group-key={}", key.display())]);
        expect_warning(
            fleet,
            " (it has a different key or authority than this node)",
            "Give all machines the same key file.",
        );

        fleet.kill(2);
        expect_warning(fleet, "", "Start it.");
    });
}
