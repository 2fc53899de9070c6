//! A pod of `deploy/kubernetes.yaml` waits for its commands when it is deleted, and keeps its vote.

use super::{expect_since, on_fleet};
use crate::{
    fleet::{Fleet, List, Setup, http_get},
    secs, trace,
};

const DELETED: usize = 2;

fn on_pods(count: usize, script: impl FnOnce(&mut Fleet)) {
    on_fleet(Setup { list: List::Dns, drops_stopped: true, ..Setup::of(count) }, |fleet| {
        // The members read their list every five seconds.
        fleet.wait(secs(6));
        script(fleet);
    });
}

fn delete(fleet: &mut Fleet) {
    let hook = fleet.drain_and_stop(DELETED, secs(3600));
    fleet.join(hook).unwrap();
    fleet.wait(secs(20));
}

/// Whether the metrics of the first member would raise `RoundelayMemberUnreachable`.
fn raises_alert(fleet: &mut Fleet) -> bool {
    let metrics = fleet.run(0, http_get("/metrics"));

    assert!(metrics.contains("roundelay_link_up"), "{metrics}");
    metrics.contains(r#"roundelay_link_up{peer="n2"} 0"#)
}

#[test]
fn deleted_pod_of_three_continues_with_either_other_one() {
    for (dead, survivor) in [(0, 1), (1, 0)] {
        on_pods(3, |fleet| {
            delete(fleet);
            fleet.cut_power(dead);
            fleet.start_all(&[DELETED, survivor]);
        });
    }
}

#[test]
fn deleted_pod_of_three_raises_the_alert_until_it_is_forgotten() {
    on_pods(3, |fleet| {
        delete(fleet);
        assert!(raises_alert(fleet));

        fleet.forget_member(0, DELETED).unwrap();
        fleet.wait(secs(2));
        assert!(!raises_alert(fleet));
    });
}

#[test]
fn larger_set_forgets_a_deleted_pod_that_dns_has_dropped() {
    on_pods(4, |fleet| {
        delete(fleet);
        assert!(!raises_alert(fleet));

        fleet.start_all(&[DELETED]);
        assert!(fleet.run_until(secs(10), |fleet| fleet.judge.is_member("n2")));
    });
}

#[test]
fn deleted_pod_waits_for_its_holds() {
    on_pods(3, |fleet| {
        let holder = fleet.hold(DELETED, "backup");
        fleet.wait(secs(5));
        let hook = fleet.drain_and_stop(DELETED, secs(3600));

        fleet.wait(secs(30));
        assert!(holder.is_running() && hook.is_running());

        fleet.call(0, async |client| client.break_lock("backup").await.unwrap());
        fleet.join(hook).unwrap();
    });
}

#[test]
fn deleted_pod_stops_at_the_limit_of_its_drain() {
    on_pods(3, |fleet| {
        let _holder = fleet.hold(DELETED, "backup");
        fleet.wait(secs(5));

        let began = trace::now();
        let hook = fleet.drain_and_stop(DELETED, secs(10));
        fleet.join(hook).unwrap();
        expect_since(began, secs(10)..=secs(13));
        assert!(!fleet.has_printed(DELETED, "stopping the commands"));
    });
}

#[test]
fn drain_does_not_claim_to_have_kept_a_vote_that_leave_has_retired() {
    on_pods(3, |fleet| {
        let _holder = fleet.hold(DELETED, "backup");
        let hook = fleet.drain_and_stop(DELETED, secs(3600));
        fleet.wait(secs(1));

        let leaving = fleet.leave(DELETED);
        fleet.join(leaving).unwrap();
        let error = fleet.join(hook).unwrap_err().to_string();
        assert!(error.contains("has not kept its vote"), "{error}");
    });
}
