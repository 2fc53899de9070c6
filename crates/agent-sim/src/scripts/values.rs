//! A value outlasts the machine that has set it, and an old one that is read locally says so.

use super::{OBSERVER, observed, on_fleet};
use crate::{
    fleet::{Fleet, Setup, connect},
    millis, secs,
};
use roundelay_client::{ErrorKind, Value};
use tokio::time::sleep;

fn set(fleet: &mut Fleet, at: usize, text: &'static str) {
    fleet.call(at, async move |client| client.set("motd", text).await.unwrap());
}

fn get(fleet: &mut Fleet, at: usize) -> Value {
    fleet.call(at, async |client| client.get("motd").await.unwrap().unwrap())
}

fn set_locally(fleet: &mut Fleet, at: usize, text: &'static str) {
    fleet.call(at, async move |client| client.local().set("motd", text).await.unwrap());
}

fn get_locally(fleet: &mut Fleet, at: usize) -> Value {
    fleet.call(at, async |client| client.local().get("motd").await.unwrap().unwrap())
}

async fn first_without_warning() -> Value {
    let client = connect().await;
    loop {
        let value = client.local().get("motd").await.unwrap().unwrap();
        if !value.may_be_old {
            return value;
        }
        sleep(millis(50)).await;
    }
}

#[test]
fn agent_stops_only_when_another_one_has_saved_its_value() {
    on_fleet(observed(), |fleet| {
        (0..3).for_each(|at| fleet.slow_down_disk(at, secs(15)));
        set_locally(fleet, 3, "new");
        fleet.stop(&[3]);

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.heal();
        fleet.start_all(&[0, 1, 2]);
        assert_eq!(get_locally(fleet, 0).payload, "new");
    });
}

#[test]
fn value_is_on_a_majority_of_the_disks() {
    on_fleet(Setup::of(3), |fleet| {
        (1..3).for_each(|at| fleet.slow_down_disk(at, secs(2)));
        set(fleet, 0, "new");

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.heal();
        fleet.start_all(&[1, 2]);
        assert_eq!(get(fleet, 1).payload, "new");
    });
}

/// The witness continues with either member. If one disk were enough, the other member could return without the value.
#[test]
fn value_is_on_both_disks_beside_a_witness() {
    on_fleet(Setup::of(3), |fleet| {
        set(fleet, 0, "old");
        fleet.wait(secs(1));
        fleet.cut_power(2);
        fleet.wait(secs(15));

        fleet.slow_down_disk(1, millis(700));
        set(fleet, 0, "new");

        (0..2).for_each(|at| fleet.cut_power(at));
        fleet.heal();
        fleet.start_all(&[1, 2]);
        assert_eq!(get(fleet, 1).payload, "new");
    });
}

#[test]
fn value_fails_if_most_disks_cannot_save_it() {
    on_fleet(Setup::of(3), |fleet| {
        (1..3).for_each(|at| fleet.fill_disk(at));
        let set = fleet.call(0, async |it| it.with_timeout(secs(3)).set("motd", "new").await);
        assert!(set.is_err());
    });
}

#[test]
fn minority_neither_reads_nor_changes_a_value() {
    on_fleet(observed(), |fleet| {
        set(fleet, 0, "old");
        fleet.cut_off(&[2, OBSERVER]);
        fleet.wait(secs(10));

        for at in [2, OBSERVER] {
            fleet.call(at, async |client| {
                let client = client.with_timeout(secs(5));
                assert!(client.get("motd").await.is_err());

                let refusal = client.set("motd", "new").await.unwrap_err();
                assert_ne!(refusal.kind(), ErrorKind::UnknownOutcome, "{refusal}");
            });
        }

        fleet.heal();
        fleet.wait(secs(20));
        assert_eq!(get(fleet, 2).payload, "old");
    });
}

/// The agent is killed in each phase of the call, and the client repeats it.
#[test]
fn repeated_swap_does_not_conflict_with_itself() {
    for at in [0, 1, OBSERVER] {
        on_fleet(Setup { latency: millis(60), ..observed() }, |fleet| {
            for delay in (40..400).step_by(60) {
                let topic = format!("swap/{delay}");
                let name = topic.clone();
                let writer = fleet
                    .spawn(at, async move { connect().await.set(&name, "new").if_absent().await });
                fleet.wait(millis(delay));
                fleet.kill(at);
                fleet.start_all(&[at]);

                let outcome = fleet.join(writer).map_err(|error| error.kind());
                let value = fleet.call(2, async move |client| client.get(&topic).await.unwrap());
                match outcome {
                    Ok(answer) => assert_eq!(answer.version, Some(value.unwrap().version)),
                    Err(kind) => assert_eq!(kind, ErrorKind::UnknownOutcome),
                }
            }
        });
    }
}

#[test]
fn minority_admits_that_its_value_may_be_old() {
    on_fleet(observed(), |fleet| {
        set(fleet, 0, "old");
        fleet.wait(secs(1));
        fleet.cut_off(&[2, 3]);
        set(fleet, 0, "new");

        fleet.wait(secs(10));
        assert_eq!([1, 2, 3].map(|at| get_locally(fleet, at).may_be_old), [false, true, true]);

        fleet.heal();
        fleet.wait(secs(20));
        for value in [2, 3].map(|at| get_locally(fleet, at)) {
            assert!(value.payload == "new" && !value.may_be_old);
        }
    });
}

/// The calls of an observer can reach a member before gossip does. The length of the partition decides that race.
#[test]
fn observers_do_not_vouch_for_each_other_after_a_partition() {
    for length in (13_300..17_000).step_by(700) {
        on_fleet(Setup { observers: 2, ..Setup::of(3) }, |fleet| {
            set_locally(fleet, 1, "old");
            fleet.wait(secs(2));
            fleet.cut_off(&[3, 4]);
            set_locally(fleet, 1, "new");
            fleet.wait(millis(length));

            fleet.heal();
            for reader in [3, 4].map(|at| fleet.spawn(at, first_without_warning())) {
                assert_eq!(fleet.join(reader).payload, "new");
            }
        });
    }
}

/// TCP repeats the rumor of the change only after a pause, and a call on a new connection overtakes it.
#[test]
fn observer_reads_a_value_whose_rumor_is_late() {
    on_fleet(observed(), |fleet| {
        set(fleet, 0, "old");
        fleet.wait(secs(2));
        fleet.cut_off(&[3]);
        set(fleet, 0, "new");
        fleet.wait(millis(1600));

        fleet.heal();
        assert_eq!(get(fleet, OBSERVER).payload, "new");
    });
}

/// The same pause holds back the rumor of an observer's own change, while its calls reach a member.
#[test]
fn value_outlasts_the_observer_that_has_set_it() {
    on_fleet(observed(), |fleet| {
        set(fleet, 0, "old");
        fleet.wait(secs(2));
        fleet.cut_off(&[OBSERVER]);
        fleet.publish_unconfirmed(OBSERVER, "news", "stalled".into());
        fleet.wait(millis(1600));

        fleet.heal();
        set(fleet, OBSERVER, "new");

        fleet.discard(OBSERVER);
        assert_eq!(get(fleet, 0).payload, "new");
    });
}

/// The other member was removed later, and lacks the value, too. Both were a majority of the view that the first one knows.
#[test]
fn removed_members_do_not_vouch_for_each_other() {
    on_fleet(Setup { latency: millis(60), ..Setup::of(4) }, |fleet| {
        set(fleet, 2, "old");
        fleet.wait(millis(500));
        fleet.isolate(0);
        fleet.wait(secs(5));
        fleet.isolate(1);
        set(fleet, 2, "new");
        fleet.wait(secs(9));

        fleet.heal();
        fleet.cut_off(&[0, 1]);
        let reader = fleet.spawn(0, first_without_warning());
        fleet.wait(secs(3));

        fleet.heal();
        assert_eq!(fleet.join(reader).payload, "new");
    });
}

/// The third member has left last, with the vote for a view that it has never installed.
#[test]
fn restarted_voter_does_not_make_an_old_view_current() {
    on_fleet(Setup { latency: millis(20), ..Setup::of(3) }, |fleet| {
        set(fleet, 0, "old");
        fleet.terminate(1);
        fleet.wait(millis(700));
        fleet.cut_link(0, 2);
        fleet.wait(secs(10));
        set(fleet, 0, "new");
        fleet.wait(secs(10));

        fleet.cut_link(0, 1);
        fleet.start(1);
        let reader = fleet.spawn(2, first_without_warning());
        fleet.wait(secs(3));

        fleet.heal();
        assert_eq!(fleet.join(reader).payload, "new");
    });
}
