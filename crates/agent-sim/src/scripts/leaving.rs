//! The answers of `leave`, its drain and its cancellation are true, in any order with signals.

use super::on_fleet;
use crate::{
    fleet::{Fleet, Program, Setup, calls, connect},
    millis, secs,
};
use roundelay::host::simulated::Limits;
use roundelay_client::api::v1;
use std::{future::pending, num::NonZeroUsize};

/// Starts `roundelay leave --drain 1h` on the first machine.
fn drain(fleet: &mut Fleet) -> Program<anyhow::Result<()>> {
    let program = fleet.spawn(0, async {
        let request = v1::DrainRequest { limit_ms: 3_600_000, keeps_vote: false };
        let mut changes = calls().await?.drain(request).await?.into_inner();
        while changes.message().await?.is_some() {}
        Ok(())
    });
    fleet.wait(millis(100));
    program
}

fn cancel(fleet: &mut Fleet) -> Program<anyhow::Result<()>> {
    fleet.spawn(0, async {
        calls().await?.cancel_drain(v1::CancelDrainRequest {}).await?;
        Ok(())
    })
}

fn expect_error(fleet: &mut Fleet, program: Program<anyhow::Result<()>>, text: &str) {
    let error = fleet.join(program).unwrap_err().to_string();
    assert!(error.contains(text), "{error}");
}

/// Gives the first machine the only copy of a value.
fn isolate(fleet: &mut Fleet) {
    fleet.cut_off(&[0]);
    fleet.call(0, async |client| client.local().set("motd", "new").await.unwrap());
}

#[test]
fn leave_after_a_signal_does_not_claim_to_have_retired_the_agent() {
    on_fleet(Setup::of(3), |fleet| {
        let holder = fleet.hold(0, "service");
        fleet.terminate(0);
        fleet.wait(millis(100));

        for program in [fleet.leave(0), drain(fleet)] {
            expect_error(fleet, program, "before it could leave for good");
        }
        assert!(holder.is_running());
    });
}

#[test]
fn drain_cannot_be_cancelled_after_sigterm() {
    on_fleet(Setup::of(3), |fleet| {
        let _holder = fleet.hold(0, "service");
        let draining = drain(fleet);
        fleet.terminate(0);
        fleet.wait(millis(100));

        let cancelling = cancel(fleet);
        expect_error(fleet, cancelling, "SIGTERM");

        fleet.call(1, async |client| client.break_lock("service").await.unwrap());
        fleet.join(draining).unwrap();
    });
}

#[test]
fn drain_cannot_be_cancelled_beside_a_leave() {
    on_fleet(Setup::of(3), |fleet| {
        (1..3).for_each(|at| fleet.slow_down_disk(at, secs(2)));
        fleet.call(0, async |client| client.local().set("motd", "new").await.unwrap());
        let programs = [fleet.leave(0), drain(fleet)];

        let cancelling = cancel(fleet);
        expect_error(fleet, cancelling, "leaving its group already");
        for program in programs {
            fleet.join(program).unwrap();
        }
    });
}

#[test]
fn refused_drain_does_not_promise_to_stay_after_sigterm() {
    on_fleet(Setup::of(3), |fleet| {
        isolate(fleet);
        let draining = drain(fleet);
        fleet.terminate(0);

        expect_error(fleet, draining, "it still stops");
        fleet.stop(&[0]);
    });
}

#[test]
fn refused_drain_is_no_loss_of_a_later_stop() {
    on_fleet(Setup::of(3), |fleet| {
        isolate(fleet);
        let draining = drain(fleet);
        expect_error(fleet, draining, "this agent stays");
        fleet.heal();
        fleet.lock(0, "healed");

        let leave = fleet.leave(0);
        fleet.join(leave).unwrap();
        assert!(!fleet.has_printed(0, "was cancelled"));
    });
}

#[test]
fn last_member_hands_its_records_to_a_machine_that_joins_during_its_leave() {
    const JOBS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let limits = Limits { job_chunk: NonZeroUsize::new(1), ..Limits::default() };

    on_fleet(Setup { latency: millis(60), limits, ..Setup::of(1) }, |fleet| {
        assert!(JOBS.iter().all(|job| fleet.runs_daily_job(0, job)));
        fleet.call(0, async |client| client.set("motd", "new").await.unwrap());
        let holder = fleet.spawn(0, async {
            let _guard = connect().await.lock("service").grace(secs(10)).await.unwrap();
            pending::<()>().await;
        });
        fleet.wait(secs(1));

        // The hand-over finds no receiver, and the holder delays the next step.
        let leaving = fleet.leave(0);
        fleet.wait(secs(5));
        let newcomer = fleet.add_machine(false);
        fleet.start(newcomer);
        assert!(fleet.run_until(secs(5), |fleet| fleet.judge.is_member(fleet.name(newcomer))));

        fleet.end(&holder);
        fleet.join(leaving).unwrap();
        assert!(!JOBS.iter().any(|job| fleet.runs_daily_job(newcomer, job)));
        assert!(fleet.call(newcomer, async |client| client.get("motd").await.unwrap().is_some()));
    });
}
