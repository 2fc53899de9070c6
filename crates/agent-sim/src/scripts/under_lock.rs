//! A lock and its values begin and end together.

use super::{OBSERVER, local_agent, observed, on_fleet};
use crate::{
    fleet::{Fleet, Program, Setup, connect},
    millis, secs,
};
use roundelay_client::{Client, ErrorKind, Guard};
use std::time::Duration;
use tokio::time::sleep;

/// The name of the lock and of its topic.
const NAME: &str = "service";

async fn read(client: &Client) -> u32 {
    let value = client.get(NAME).await.unwrap();
    value.map_or(0, |value| str::from_utf8(&value.payload).unwrap().parse().unwrap())
}

async fn write(client: &Client, count: u32) -> Result<(), ErrorKind> {
    client.set(NAME, count.to_string()).await.map(drop).map_err(|error| error.kind())
}

/// Adds one to the counter under its lock, and returns the sum.
fn increment(fleet: &mut Fleet, at: usize) -> u32 {
    fleet.call(at, async |client| {
        let guard = client.lock(NAME).await.unwrap();
        let count = read(&client).await + 1;

        write(&client, count).await.unwrap();
        guard.release().await.unwrap();
        count
    })
}

/// Starts a holder that has read the counter. Its `work` begins one second after this returns.
fn start_holder<T: 'static>(
    fleet: &mut Fleet,
    at: usize,
    work: impl AsyncFnOnce(Client) -> T + 'static,
) -> Program<T> {
    let (has_read, reading) = tokio::sync::oneshot::channel();
    let holder = fleet.spawn(at, async move {
        let client = connect().await;
        let _guard = client.lock(NAME).await.unwrap();
        read(&client).await;

        // The lock becomes a hold meanwhile.
        sleep(secs(2)).await;
        has_read.send(()).unwrap();
        sleep(secs(1)).await;
        work(client).await
    });

    assert!(fleet.run_until(secs(30), |_| !reading.is_empty()));
    holder
}

#[test]
fn holder_saves_its_state_when_it_has_to_stop() {
    let leave: fn(&mut Fleet, usize) = |fleet, at| {
        let leave = fleet.leave(at);
        fleet.join(leave).unwrap();
    };
    let break_lock: fn(&mut Fleet, usize) = |fleet, _| {
        fleet.call(1, async |client| client.break_lock(NAME).await.unwrap());
    };

    // In the fleet of eight, an observer takes the place of the member first.
    for (setup, at, stop) in [
        (observed(), 0, leave),
        (observed(), OBSERVER, leave),
        (Setup::of(8), 0, leave),
        (observed(), 0, break_lock),
    ] {
        on_fleet(setup, |fleet| {
            let service = fleet.spawn(at, async {
                let client = connect().await;
                let guard = client.lock(NAME).await.unwrap();
                guard.lost().await;

                let client = client.with_timeout(secs(1));
                write(&client, read(&client).await + 1).await
            });
            fleet.wait(secs(2));

            stop(fleet, at);
            assert_eq!(fleet.join(service), Ok(()));
            assert_eq!(increment(fleet, 1), 2);
        });
    }
}

#[test]
fn holder_saves_its_state_when_its_machine_shuts_down() {
    for machines in [&[0][..], &[OBSERVER], &[0, 1, 2]] {
        let setup = if machines.len() == 1 { observed() } else { Setup::of(3) };

        on_fleet(setup, |fleet| {
            let service = fleet.spawn(machines[0], save_after_signal(secs(2)));
            fleet.wait(secs(2));
            fleet.stop(machines);
            fleet.join(service);

            fleet.start_all(machines);
            assert_eq!(increment(fleet, 1), 2);
        });
    }
}

/// Acts like a service that gets SIGTERM after a while, and is slow to stop.
async fn save_after_signal(signal_after: Duration) {
    let client = connect().await;
    let guard = client.lock("service").grace(secs(4)).await.unwrap();
    sleep(signal_after).await;
    guard.begin_stop();
    sleep(secs(3)).await;

    client.set(NAME, "1").await.unwrap();
    guard.release().await.unwrap();
}

#[test]
fn waiting_change_ends_with_its_lock() {
    let cut_off: fn(&mut Fleet, usize) = |fleet, at| fleet.cut_off(&[at]);

    // An agent that has just been cut off still submits the change.
    for (at, fault, error) in [
        (0, cut_off, ErrorKind::UnknownOutcome),
        (0, Fleet::freeze, ErrorKind::Lost),
        (OBSERVER, Fleet::freeze, ErrorKind::Lost),
    ] {
        on_fleet(observed(), |fleet| {
            let writer = start_holder(fleet, at, async |client| write(&client, 1).await);
            fault(fleet, at);
            assert_eq!([1, 2].map(|other| increment(fleet, other)), [1, 2]);

            fleet.heal();
            let written = fleet.join(writer);
            assert_eq!((written, increment(fleet, 1)), (Err(error), 3));
        });
    }
}

#[test]
fn agent_that_freezes_during_a_change_neither_applies_nor_confirms_it_late() {
    let mut failures = Vec::new();

    for delay in (930..1600).step_by(120) {
        on_fleet(Setup { latency: millis(100), ..Setup::of(3) }, |fleet| {
            let writer = start_holder(fleet, 0, async |client| write(&client, 1).await);
            fleet.wait(millis(delay));
            fleet.freeze(0);
            let [first, last] = [1, 2].map(|other| increment(fleet, other));

            fleet.heal();
            let written = fleet.join(writer);
            assert!(written.is_err() || first == 2);
            assert_eq!(increment(fleet, 1), last + 1);
            failures.extend(written.err());
        });
    }
    assert!(
        failures.contains(&ErrorKind::Lost) && failures.contains(&ErrorKind::UnknownOutcome),
        "{failures:?}"
    );
}

#[test]
fn waiting_change_ends_with_the_release_of_a_broken_lock() {
    on_fleet(Setup::of(3), |fleet| {
        let written = fleet.call(0, async |operator| {
            // The change of this client has to wait for its connection.
            let client = Client::at(local_agent());
            let guard = client.lock(NAME).await.unwrap();
            operator.break_lock(NAME).await.unwrap();
            guard.lost().await;

            tokio::join!(biased; write(&client, 1), async { drop(guard) }).0
        });
        assert_eq!(written, Err(ErrorKind::Lost));
    });
}

#[test]
fn local_read_without_a_majority_may_be_old() {
    on_fleet(Setup::of(3), |fleet| {
        let reader = fleet.spawn(0, async {
            let client = connect().await;
            let _guard = client.lock(NAME).ttl(secs(60)).await.unwrap();
            write(&client, 1).await.unwrap();

            sleep(secs(15)).await;
            client.local().get(NAME).await.unwrap().unwrap()
        });
        fleet.wait(secs(3));

        fleet.cut_off(&[0]);
        assert!(fleet.join(reader).may_be_old);
    });
}

#[test]
fn slow_change_succeeds_while_its_lock_is_renewed() {
    on_fleet(Setup::of(3), |fleet| {
        let writer = fleet.spawn(0, async {
            let client = connect().await;
            let _guard = client.lock(NAME).ttl(secs(2)).await.unwrap();
            sleep(secs(3)).await;
            write(&client, 1).await
        });
        fleet.wait(millis(2500));

        (1..3).for_each(|at| fleet.slow_down_disk(at, secs(3)));
        assert_eq!(fleet.join(writer), Ok(()));
    });
}

/// Runs `work` in a holder that has ignored the loss of its lock, after the next holder has counted to one.
fn after_each_loss(work: impl AsyncFn(Client, Guard) + Copy + 'static) {
    let cut_off: fn(&mut Fleet, usize) = Fleet::isolate;
    let break_lock: fn(&mut Fleet, usize) = |fleet, _| {
        fleet.call(1, async |client| client.break_lock(NAME).await.unwrap());
    };

    for at in [0, OBSERVER] {
        for fault in [cut_off, Fleet::freeze, Fleet::kill, break_lock] {
            on_fleet(observed(), |fleet| {
                let (repaired, repairing) = tokio::sync::oneshot::channel();
                let holder = fleet.spawn(at, async move {
                    let client = connect().await;
                    let guard = client.lock(NAME).await.unwrap();
                    repairing.await.unwrap();
                    work(client, guard).await;
                });
                fleet.wait(secs(3));

                fault(fleet, at);
                assert_eq!(increment(fleet, 1), 1);
                fleet.heal();
                fleet.start_all(&[at]);

                repaired.send(()).unwrap();
                fleet.join(holder);
            });
        }
    }
}

#[test]
fn holder_that_has_lost_its_lock_cannot_write_in_any_task() {
    after_each_loss(async |client, _guard| {
        let changes =
            || [client.set(NAME, "7"), client.local().set(NAME, "7"), client.remove(NAME)];

        for change in changes() {
            assert_eq!(change.await.unwrap_err().kind(), ErrorKind::Lost);
        }
        for task in changes().map(|change| tokio::spawn(change.into_future())) {
            assert_eq!(task.await.unwrap().unwrap_err().kind(), ErrorKind::Lost);
        }
        assert_eq!(read(&client).await, 1);
    });
}

#[test]
fn former_holder_writes_under_a_new_grant_and_without_its_guard() {
    after_each_loss(async |client, lost| {
        let new = client.lock(NAME).await.unwrap();
        assert_eq!(write(&client, 2).await, Ok(()));
        new.release().await.unwrap();

        drop(lost);
        assert_eq!(write(&client, 3).await, Ok(()));
    });
}

#[test]
fn holder_writes_after_a_restart_of_its_agent() {
    let stop: fn(&mut Fleet, usize) = |fleet, at| fleet.stop(&[at]);

    for at in [0, OBSERVER] {
        for end in [stop, Fleet::kill] {
            on_fleet(observed(), |fleet| {
                let writer = start_holder(fleet, at, async |client| write(&client, 1).await);
                end(fleet, at);
                fleet.wait(secs(1));
                fleet.start(at);

                assert_eq!(fleet.join(writer), Ok(()));
                assert_eq!(increment(fleet, 1), 2);
            });
        }
    }
}

#[test]
fn release_in_one_task_does_not_fail_the_change_of_another() {
    on_fleet(Setup { latency: millis(60), ..Setup::of(3) }, |fleet| {
        fleet.call(1, async |client| {
            for delay in (0..200).step_by(20) {
                let guard = client.lock(NAME).await.unwrap();
                let other = tokio::spawn(client.set("other", "1").into_future());
                sleep(millis(delay)).await;

                guard.release().await.unwrap();
                other.await.unwrap().unwrap();
            }
        });
    });
}
