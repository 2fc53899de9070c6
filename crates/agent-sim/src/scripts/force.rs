//! Recoveries with `force`. The audit looks for every message that a remaining disk proves.

use super::{on_fleet, under_load};
use crate::{
    fleet::{Setup, Storage, connect},
    judge::Excuse,
    millis, secs,
    trial::Trial,
};
use roundelay_client::api::v1::ForceRequest;

fn needs_force(setup: Setup, faults: impl FnOnce(&mut Trial)) {
    let excuses = under_load(setup, faults);
    assert!(excuses.contains(&Excuse::NeedsForce), "{excuses:?}");
}

fn durable() -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(3) }
}

#[test]
fn force_follows_a_power_cut() {
    needs_force(durable(), |Trial { fleet, .. }| {
        fleet.wait(secs(5));
        fleet.cut_power(0);
        (1..3).for_each(|at| fleet.discard(at));
    });
}

#[test]
fn power_cut_follows_force() {
    needs_force(durable(), |trial| {
        (1..3).for_each(|at| trial.fleet.erase(at));
        assert!(trial.recover());
        (0..3).for_each(|at| trial.fleet.cut_power(at));
    });
}

#[test]
fn former_member_observes_during_force() {
    let setup = Setup { has_records: false, latency: millis(60), ..Setup::of(8) };
    let excuses = under_load(setup, |Trial { fleet, .. }| {
        for at in 0..6 {
            fleet.kill(at);
            fleet.wait(secs(1));
        }

        // The last two members need their witness, which is the machine that has left last.
        (5..7).for_each(|at| fleet.erase(at));
    });
    assert!(excuses.contains(&Excuse::ViewHadShrunk), "{excuses:?}");
}

#[test]
fn two_of_five_survive_a_power_cut() {
    needs_force(Setup { machines: 5, ..durable() }, |Trial { fleet, .. }| {
        fleet.wait(secs(5));
        (0..2).for_each(|at| fleet.cut_power(at));
        (2..5).for_each(|at| fleet.discard(at));
    });
}

#[test]
fn machine_returns_after_a_restart_and_force() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_power(2);
        fleet.wait(secs(10));
        (0..2).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[0, 1]);

        // The witness would make `force` needless, but it is still off.
        fleet.discard(0);
        fleet.wait(secs(10));
        let (at, request) = fleet.advised_force(1).unwrap();
        fleet.force(at, request).unwrap();

        fleet.start_all(&[2]);
    });
}

/// The witness n2 has gone on with n1, and then alone. n0 knows nothing of that.
#[test]
fn force_refuses_beside_a_silent_witness() {
    for (dead, anyway) in [(&["n1", "n2"][..], false), (&["n1"], true)] {
        on_fleet(Setup::of(3), |fleet| {
            fleet.kill(2);
            fleet.wait(secs(10));
            fleet.kill(0);
            fleet.start_all(&[2]);
            fleet.stop(&[1]);
            fleet.discard(1);

            fleet.cut_off(&[2]);
            fleet.start(0);
            fleet.wait(secs(10));
            let request = ForceRequest { dead: vec!["n1".into()], ..<_>::default() };
            let refusal = fleet.force(0, request).unwrap_err().to_string();
            assert!(refusal.contains("the witness n2 does not answer"), "{refusal}");

            fleet.discard(2);
            let dead = dead.iter().map(ToString::to_string).collect();
            fleet.force(0, ForceRequest { dead, anyway, ..<_>::default() }).unwrap();
            fleet.lock(0, "recovered");
        });
    }
}

#[test]
fn restarted_member_does_not_follow_old_copies() {
    on_fleet(durable(), |fleet| {
        fleet.send(0, "common");
        fleet.wait(secs(3));
        let backups = [1, 2].map(|at| fleet.back_up(at));

        let position = fleet.send(0, "forgotten");
        fleet.wait(secs(3));
        fleet.cut_power(0);
        for restore in backups {
            restore(fleet);
        }
        fleet.start_all(&[1, 2]);
        assert_eq!(fleet.send(1, "other"), position);

        fleet.start(0);
        assert!(fleet.run_until(secs(60), |fleet| fleet.has_printed(0, "the group has split")));
    });
}

#[test]
fn force_works_right_after_another_member_has_started() {
    on_fleet(Setup::of(5), |fleet| {
        fleet.wait(secs(5));
        (0..5).for_each(|at| fleet.kill(at));
        fleet.start(0);
        fleet.wait(secs(10));
        fleet.start(1);
        assert!(fleet.run_until(secs(10), |fleet| fleet.has_printed(0, "n1 is up")));
        fleet.wait(secs(1));

        let dead = ["n2", "n3", "n4"].map(String::from).into();
        fleet.force(0, ForceRequest { dead, ..<_>::default() }).unwrap();
        fleet.lock(1, "recovered");
    });
}

/// The last member knows the decided view, but the only copy of its last message was on the lost disk.
#[test]
fn force_follows_a_view_whose_cut_is_lost() {
    let mut recoveries = 0;
    for delay in [700, 800, 900].map(millis) {
        on_fleet(Setup { latency: millis(20), ..Setup::of(3) }, |fleet| {
            let _leave = fleet.leave(0);
            fleet.wait(delay);
            fleet.cut_link(1, 2);
            let _send = fleet.spawn(2, async { drop(connect().await.send("lost").await) });
            fleet.wait(secs(15));

            fleet.erase(2);
            fleet.heal();
            fleet.start(0);
            fleet.start(2);
            fleet.wait(secs(25));
            if let Some((at, request)) = (0..3).find_map(|at| fleet.advised_force(at)) {
                recoveries += 1;
                fleet.force(at, request).unwrap();
            }
            fleet.send(1, "afterwards");
        });
    }
    assert!(recoveries > 0);
}
