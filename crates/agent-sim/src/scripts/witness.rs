//! Any two of three machines continue, because the one that has left last keeps its vote.

use super::{on_fleet, under_load};
use crate::{
    fleet::{Fleet, List, Program, Setup, Storage, calls, connect},
    judge::Excuse,
    millis, secs, trace,
};
use futures_util::{StreamExt as _, stream};
use roundelay::host::simulated::Limits;
use roundelay_client::{
    Event,
    api::{majority::needed, v1},
};
use std::num::NonZeroUsize;
use tokio::{sync::oneshot, time::sleep};

/// The machine that the scripts remove first.
const WITNESS: usize = 2;

fn durable() -> Setup {
    Setup { storage: Storage::Durable, ..Setup::of(3) }
}

/// Waits for a view with exactly these members.
fn await_members(fleet: &mut Fleet, members: &[usize]) {
    let is_reached = |fleet: &Fleet| {
        (0..3).all(|at| fleet.judge.is_member(fleet.name(at)) == members.contains(&at))
    };
    assert!(fleet.run_until(secs(30), is_reached), "no view of {members:?}");
}

fn lose_witness(fleet: &mut Fleet, fault: fn(&mut Fleet, usize)) {
    fault(fleet, WITNESS);
    await_members(fleet, &[0, 1]);
    fleet.wait(secs(1));
}

/// Lets the witness join the first member, which sends it 50 kB per second.
fn admit_witness_slowly(fleet: &mut Fleet) {
    fleet.wait(secs(10));
    fleet.start(WITNESS);

    // The witness has connected by then, but has not voted yet.
    fleet.wait(millis(500));
    fleet.throttle(0, 50_000);
    await_members(fleet, &[0, WITNESS]);
}

#[test]
fn others_continue_when_the_network_of_the_first_fades() {
    for peers in [[1, 2], [2, 1]] {
        on_fleet(Setup::of(3), |fleet| {
            fleet.lock(0, "file");
            for peer in peers {
                fleet.fade_link(0, peer);
                fleet.wait(secs(8));
            }

            let waiter = fleet.wait_for_lock(0, "file");
            for peer in peers {
                fleet.lock(peer, "file");
            }
            fleet.wait(secs(15));
            assert!(waiter.is_running());

            fleet.heal();
            fleet.join(waiter);
        });
    }
}

#[test]
fn others_continue_when_the_first_loses_packets() {
    let excuses = under_load(durable(), |trial| {
        trial.fleet.lose_packets(0, 60);
        trial.fleet.wait(secs(30));
        trial.require_majority();
    });
    assert!(!excuses.contains(&Excuse::OnlyCopyAbsent), "{excuses:?}");
}

#[test]
fn rebooted_machine_continues_with_the_one_that_has_survived() {
    for (dead, survivor) in [(0, 1), (1, 0)] {
        on_fleet(durable(), |fleet| {
            fleet.stop(&[WITNESS]);
            fleet.cut_power(WITNESS);

            let first = fleet.send(dead, "first");
            assert!(fleet.runs_daily_job(dead, "backup"));
            let hold = fleet.call(dead, async |client| {
                let guard = client.lock("motd").await.unwrap();
                client.set("motd", "new").await.unwrap();
                guard.release().await.unwrap();
                client.acquire("deploy", secs(300)).await.unwrap()
            });

            fleet.discard(dead);
            fleet.wait(secs(10));
            fleet.start_all(&[WITNESS, survivor]);

            assert_eq!(fleet.send(WITNESS, "first"), first);
            assert_eq!(fleet.send(WITNESS, "second"), first + 1);
            assert!(!fleet.runs_daily_job(WITNESS, "backup"));
            let value = fleet.call(WITNESS, async |client| {
                let _guard = client.lock("motd").await.unwrap();
                client.get("motd").await.unwrap().unwrap()
            });
            assert_eq!(value.payload, "new");

            let rival = fleet.wait_for_lock(survivor, "deploy");
            fleet.wait(secs(10));
            let released = trace::now();
            fleet.call(WITNESS, async move |it| it.release("deploy", &hold.id).await.unwrap());
            assert!(fleet.join(rival) >= released);
        });
    }
}

#[test]
fn one_member_and_the_witness_continue_after_a_power_cut() {
    for storage in [Storage::DataDir, Storage::Durable] {
        for member in [0, 1] {
            on_fleet(Setup { storage, ..Setup::of(3) }, |fleet| {
                lose_witness(fleet, Fleet::cut_power);
                let first = fleet.send(0, "first");
                let fence = fleet.lock(0, "file");

                (0..2).for_each(|at| fleet.cut_power(at));
                fleet.start_all(&[member, WITNESS]);
                assert!(fleet.lock(WITNESS, "file") > fence);

                let second = fleet.send(WITNESS, "second");
                assert!(second > first);
                assert!(storage != Storage::Durable || second == first + 1);
            });
        }
    }
}

#[test]
fn first_member_waits_for_the_witness_after_a_further_crash() {
    on_fleet(Setup::of(3), |fleet| {
        lose_witness(fleet, Fleet::kill);
        fleet.kill(1);
        fleet.wait(secs(6));

        let waiter = fleet.wait_for_lock(0, "file");
        fleet.wait(secs(20));
        assert!(waiter.is_running());

        fleet.start(WITNESS);
        fleet.join(waiter);
    });
}

/// Lets `n1` and the witness decide a view without `n0`. The witness loses power before it learns the result.
fn interrupt_witness(fleet: &mut Fleet) {
    fleet.cut_power(0);
    fleet.wait(secs(6));

    fleet.start(WITNESS);
    await_members(fleet, &[1, WITNESS]);
    fleet.cut_power(WITNESS);
}

#[test]
fn witness_restarts_after_its_vote() {
    for setup in [Setup::of(3), durable()] {
        on_fleet(setup, |fleet| {
            lose_witness(fleet, Fleet::cut_power);
            let first = fleet.send(0, "first");
            interrupt_witness(fleet);

            fleet.start_all(&[WITNESS, 1]);
            assert_eq!(fleet.send(WITNESS, "second"), first + 1);
        });
    }
}

#[test]
fn restarted_witness_does_not_decide_another_view_with_the_other_member() {
    on_fleet(durable(), |fleet| {
        lose_witness(fleet, Fleet::cut_power);
        let first = fleet.send(0, "first");
        interrupt_witness(fleet);
        let rival = format!("view {}: n0", fleet.judge.newest_view());

        fleet.cut_off(&[1]);
        fleet.start(0);
        fleet.start(WITNESS);
        fleet.wait(secs(30));
        assert!(!fleet.has_printed(0, &rival));

        fleet.heal();
        fleet.start_all(&[0, 1, WITNESS]);
        assert_eq!(fleet.send(0, "second"), first + 1);
    });
}

#[test]
fn witness_with_an_empty_disk_neither_votes_nor_prevents_force() {
    for (dead, survivor) in [(0, 1), (1, 0)] {
        on_fleet(Setup::of(3), |fleet| {
            lose_witness(fleet, Fleet::erase);
            fleet.discard(dead);
            fleet.wait(secs(6));

            fleet.start(WITNESS);
            let waiter = fleet.wait_for_lock(survivor, "file");
            fleet.wait(secs(20));
            assert!(waiter.is_running());

            let (at, request) = fleet.advised_force(survivor).unwrap();
            assert!(!request.anyway);
            fleet.force(at, request).unwrap();
            fleet.join(waiter);
            fleet.lock(WITNESS, "file");
        });
    }
}

#[test]
fn orderly_stops_leave_one_member() {
    for [one, other, last] in [[2, 1, 0], [0, 1, 2]] {
        on_fleet(Setup::of(3), |fleet| {
            fleet.stop(&[one]);
            fleet.stop(&[other]);
            await_members(fleet, &[last]);
            let first = fleet.send(last, "first");

            fleet.stop(&[last]);
            fleet.start_all(&[last]);
            assert_eq!(fleet.send(last, "second"), first + 1);
        });
    }
}

#[test]
fn first_of_two_decides_alone_after_leave_or_forget() {
    let leave: fn(&mut Fleet, usize) = |fleet, at| {
        let leave = fleet.leave(at);
        fleet.join(leave).unwrap();
    };
    let forget: fn(&mut Fleet, usize) = |fleet, at| {
        fleet.cut_power(at);
        fleet.wait(secs(30));
        fleet.forget_member(1, at).unwrap();
    };

    for retire in [leave, forget] {
        on_fleet(Setup::of(3), |fleet| {
            lose_witness(fleet, retire);
            fleet.kill(1);

            await_members(fleet, &[0]);
            fleet.lock(0, "afterwards");
        });
    }
}

#[test]
fn first_of_two_keeps_the_other_after_it_was_frozen() {
    on_fleet(Setup::of(2), |fleet| {
        let view = fleet.judge.newest_view();

        // The pauses vary the phase of the heartbeats.
        for _ in 0..3 {
            fleet.freeze(0);
            fleet.wait(secs(5));
            fleet.heal();
            fleet.wait(millis(10_330));
        }
        fleet.lock(1, "afterwards");
        assert_eq!(fleet.judge.newest_view(), view);
    });
}

#[test]
fn refused_forget_leaves_the_witness_its_vote() {
    on_fleet(Setup::of(3), |fleet| {
        lose_witness(fleet, Fleet::kill);
        fleet.kill(1);
        fleet.wait(secs(6));
        assert!(fleet.forget_member(0, WITNESS).is_err());

        fleet.start_all(&[1, 0]);
        fleet.wait(secs(10));
        fleet.discard(0);
        fleet.start_all(&[WITNESS, 1]);
        fleet.lock(WITNESS, "file");
    });
}

#[test]
fn repeated_send_waits_until_the_witness_has_the_message() {
    let send = || async { connect().await.send(vec![7; 500_000]).id("large").await.unwrap() };

    on_fleet(durable(), |fleet| {
        lose_witness(fleet, Fleet::cut_power);
        fleet.cut_power(1);
        let first = fleet.spawn(0, send());
        admit_witness_slowly(fleet);

        let second = fleet.spawn(0, send());
        fleet.wait(secs(3));
        assert!(first.is_running() && second.is_running());

        fleet.heal();
        assert_eq!(fleet.join(first).position, fleet.join(second).position);
    });
}

/// Starts a pipe that has sent a short line. The returned sender makes it send a long one.
fn start_pipe(fleet: &mut Fleet) -> (oneshot::Sender<()>, Program<()>) {
    let batch = |bytes| {
        let id = Some(v1::MessageId { series: "pipe".into(), number: 1, ..<_>::default() });
        v1::SendBatch { payloads: vec![vec![7; bytes].into()], id, ..<_>::default() }
    };
    let (go_on, told) = oneshot::channel();
    let batches = stream::iter([batch(1)]).chain(stream::once(told).map(move |_| batch(500_000)));

    let pipe = fleet.spawn(0, async {
        let mut answers = calls().await.unwrap().send_stream(batches).await.unwrap().into_inner();
        while answers.message().await.unwrap().is_some() {}
    });
    fleet.wait(secs(3));
    (go_on, pipe)
}

#[test]
fn repeated_line_of_an_open_pipe_waits_until_the_witness_has_it() {
    on_fleet(durable(), |fleet| {
        let [(send, first), (repeat, second)] = [start_pipe(fleet), start_pipe(fleet)];
        lose_witness(fleet, Fleet::cut_power);
        fleet.cut_power(1);
        send.send(()).unwrap();
        admit_witness_slowly(fleet);

        fleet.wait(secs(1));
        repeat.send(()).unwrap();
        fleet.wait(secs(2));
        assert!(first.is_running() && second.is_running());

        fleet.heal();
        fleet.join(first);
        fleet.join(second);
    });
}

/// Lets `n0` fail while the former witness is still catching up, and starts `n1`, which is the new witness. Returns the
/// position of a message that the former witness lacks.
fn lose_first_during_a_change(fleet: &mut Fleet, fault: fn(&mut Fleet, usize)) -> u64 {
    lose_witness(fleet, Fleet::cut_power);
    fleet.call(0, async |client| client.send(vec![7; 500_000]).await.unwrap());
    let position = fleet.send(0, "confirmed");
    fleet.wait(secs(2));
    fleet.cut_power(1);
    admit_witness_slowly(fleet);

    fleet.wait(secs(1));
    fault(fleet, 0);
    fleet.start(1);
    fleet.wait(secs(20));
    position
}

/// Checks that both running machines explain their wait for `n0`, and returns the advice of `asked`.
fn explain_wait_for_first(fleet: &mut Fleet, asked: usize) -> String {
    for at in [1, WITNESS] {
        let finding = fleet.doctor(at).unwrap().remove(0);
        assert!(finding.contains("n0 may have the only copy of some data"), "{finding}");
        assert!(finding.contains("If this lasts, start n0. Only if"), "{finding}");
    }
    fleet.doctor(asked).unwrap().remove(0)
}

fn expect_confirmed(fleet: &mut Fleet, position: u64) {
    let kept =
        fleet.call(1, async move |client| client.deliveries().start(position).await?.next().await);
    assert!(matches!(kept, Ok(Some(Event::Message(it))) if it.payload == "confirmed"));
}

#[test]
fn two_continue_when_the_third_returns_after_a_failure_during_a_change() {
    on_fleet(durable(), |fleet| {
        let position = lose_first_during_a_change(fleet, Fleet::cut_power);
        explain_wait_for_first(fleet, 1);

        fleet.heal();
        fleet.start_all(&[0, 1, WITNESS]);
        expect_confirmed(fleet, position);
    });
}

#[test]
fn advice_works_at_once_if_the_third_is_lost_before_a_member_has_caught_up() {
    for (setup, asked) in
        [(durable(), 1), (durable(), WITNESS), (Setup::of(3), 1), (Setup::of(3), WITNESS)]
    {
        let is_durable = setup.is_durable();
        on_fleet(setup, |fleet| {
            let position = lose_first_during_a_change(fleet, Fleet::discard);
            let advice = explain_wait_for_first(fleet, asked);
            let (at, request) = fleet.advised_force(asked).unwrap();

            assert_eq!(advice.contains("stop n2"), is_durable, "{advice}");
            if is_durable {
                fleet.stop(&[WITNESS]);
            }
            fleet.force(at, request).unwrap();

            fleet.start_all(&[1, WITNESS]);
            if is_durable {
                expect_confirmed(fleet, position);
            }
        });
    }
}

#[test]
fn advice_works_at_once_if_the_third_is_lost_with_the_only_copy_of_a_message() {
    for asked in [1, WITNESS] {
        on_fleet(durable(), |fleet| {
            lose_witness(fleet, Fleet::cut_power);
            let position = fleet.send(0, "confirmed");
            fleet.wait(secs(2));
            fleet.cut_power(1);
            let _sender = fleet.spawn(0, async { connect().await.send("only copy").await });
            fleet.wait(secs(6));

            // The witness accepts a view that ends with this message, and does not learn the result.
            fleet.start(WITNESS);
            await_members(fleet, &[0, WITNESS]);
            fleet.cut_power(WITNESS);
            fleet.discard(0);
            (1..3).for_each(|at| fleet.start(at));
            fleet.wait(secs(20));

            explain_wait_for_first(fleet, asked);
            let (at, request) = fleet.advised_force(asked).unwrap();
            fleet.force(at, request).unwrap();
            fleet.start_all(&[1, WITNESS]);
            expect_confirmed(fleet, position);
        });
    }
}

#[test]
fn every_force_line_names_the_silent_witness() {
    on_fleet(durable(), |fleet| {
        lose_witness(fleet, Fleet::cut_power);
        assert!(fleet.has_printed(1, "stops it unless its witness n2 can vote"));
        fleet.discard(0);
        fleet.wait(secs(10));
        assert!(fleet.has_printed(1, "Start n0 and n2 (one may be enough), or check"));
        assert!(fleet.has_printed(1, "`roundelay force --dead n0,n2`"));

        // A restarted member has no view, and explains its wait in another way.
        for restarts in [false, true] {
            if restarts {
                fleet.kill(1);
                fleet.start(1);
                fleet.wait(secs(10));
            }
            let advice = fleet.doctor(1).unwrap().remove(0);
            assert!(advice.contains("Start n0 and n2 (one may be enough). Only if"), "{advice}");
            assert!(advice.ends_with("roundelay force --dead n0,n2"), "{advice}");

            let status = fleet.run(1, async {
                calls()
                    .await?
                    .status(v1::StatusRequest::default())
                    .await
                    .map_err(anyhow::Error::from)
            });
            assert_eq!(needed(status.unwrap().get_ref()), Some("n0 and n2 (one may be enough)"));
        }

        let (at, request) = fleet.advised_force(1).unwrap();
        fleet.force(at, request).unwrap();
        fleet.lock(1, "recovered");
    });
}

#[test]
fn no_force_is_advised_beside_a_witness_that_may_be_alive() {
    on_fleet(Setup::of(3), |fleet| {
        lose_witness(fleet, Fleet::freeze);
        fleet.discard(0);
        fleet.wait(secs(10));

        let report = fleet.doctor(1).unwrap().concat();
        assert!(report.contains("ports are open: n2.") && !report.contains("force"), "{report}");
    });
}

#[test]
fn force_keeps_the_messages_that_only_the_witness_has() {
    let request = |dead: &[&str]| {
        let dead = dead.iter().map(ToString::to_string).collect();
        v1::ForceRequest { dead, ..<_>::default() }
    };

    on_fleet(durable(), |fleet| {
        let position = lose_first_during_a_change(fleet, Fleet::discard);
        for at in [1, WITNESS] {
            let refusal = fleet.force(at, request(&["n0"])).unwrap_err().to_string();
            assert!(
                refusal.contains("stop n2, and run `roundelay force --dead n0,n2` on n1"),
                "{refusal}"
            );
        }

        fleet.stop(&[WITNESS]);
        fleet.force(1, request(&["n0", "n2"])).unwrap();
        fleet.start_all(&[WITNESS]);
        expect_confirmed(fleet, position);
    });
}

#[test]
fn witness_returns_although_values_keep_changing() {
    on_fleet(Setup { disk_delay: millis(100), ..Setup::of(3) }, |fleet| {
        fleet.stop(&[WITNESS]);
        fleet.stop(&[1]);
        let _writer = fleet.spawn(0, async {
            let client = connect().await;
            for count in 0..1000 {
                let client = if count % 2 == 0 { client.local() } else { client.clone() };
                tokio::spawn(client.set("busy", count.to_string()).into_future());
                sleep(millis(30)).await;
            }
        });

        fleet.start_all(&[1]);
        fleet.wait(secs(6));
        fleet.discard(0);
        fleet.start_all(&[WITNESS, 1]);
    });
}

/// Runs a script on a lone first member that needs seconds to send its job records. The last one is `z`.
fn with_many_jobs(script: impl FnOnce(&mut Fleet)) {
    let limits = Limits { job_chunk: NonZeroUsize::new(1), ..Limits::default() };

    on_fleet(Setup { limits, disk_delay: millis(300), ..Setup::of(3) }, |fleet| {
        fleet.stop(&[WITNESS]);
        fleet.stop(&[1]);
        for job in "a b c d e f g h i j k l m n o p q r s t u v w x y z".split(' ') {
            assert!(fleet.runs_daily_job(0, job));
        }
        script(fleet);
    });
}

#[test]
fn second_member_gets_all_job_records_although_the_third_joins_meanwhile() {
    with_many_jobs(|fleet| {
        fleet.start(1);
        await_members(fleet, &[0, 1]);
        fleet.start(WITNESS);
        fleet.wait(secs(15));

        assert_eq!(fleet.call(1, async |client| client.jobs().await.unwrap().len()), 26);
    });
}

#[test]
fn witness_returns_only_when_both_members_have_all_job_records() {
    with_many_jobs(|fleet| {
        // One view admits the second member, and the next one names the witness.
        let with_witness = format!("view {}:", fleet.judge.newest_view() + 2);
        fleet.start(1);
        assert!(fleet.run_until(secs(30), |fleet| fleet.has_printed(1, &with_witness)));

        fleet.discard(0);
        fleet.start_all(&[WITNESS, 1]);
        assert!(!fleet.runs_daily_job(1, "z"));
    });
}

#[test]
fn stopped_witness_keeps_its_vote_although_the_list_drops_it() {
    for list in [List::File, List::Dns] {
        on_fleet(Setup { list, drops_stopped: true, ..Setup::of(3) }, |fleet| {
            // The members read their list every five seconds.
            fleet.wait(secs(6));
            fleet.stop(&[WITNESS]);
            fleet.wait(secs(11));

            fleet.cut_power(0);
            fleet.start_all(&[WITNESS, 1]);
        });
    }
}

#[test]
fn removed_member_renews_its_holds_soon_after_the_witness_has_returned() {
    // The removed member asks the other two in turn, so the moment decides whom it tries first.
    for outage in [3830, 4160, 4490].map(millis) {
        on_fleet(Setup { latency: millis(20), ..Setup::of(3) }, |fleet| {
            fleet.cut_power(0);
            await_members(fleet, &[1, 2]);
            fleet.wait(secs(1));
            let holders = [fleet.hold(1, "first"), fleet.hold(2, "second")];
            fleet.wait(millis(1300));

            fleet.cut_link(1, 2);
            fleet.wait(outage);
            fleet.start(0);
            fleet.wait(secs(8));
            assert!(holders.iter().all(Program::is_running), "after {outage:?}");
        });
    }
}

#[test]
fn others_wait_for_a_member_that_admits_the_third_only_if_it_needs_no_witness() {
    let cases = [
        (durable(), &[2][..], None),
        (durable(), &[2, 1][..], Some(Excuse::OnlyCopyAbsent)),
        (Setup { has_key: false, ..durable() }, &[2][..], Some(Excuse::ViewOfTwo)),
    ];

    for (setup, stopped, excuse) in cases {
        on_fleet(setup, |fleet| {
            fleet.move_away(0, millis(100));
            for at in stopped {
                fleet.wait(secs(12));
                fleet.stop(&[*at]);
            }

            fleet.wait(secs(3));
            fleet.start(1);
            await_members(fleet, &[0, 1]);
            fleet.start(2);
            await_members(fleet, &[0, 1, 2]);

            // The decision has not crossed the link yet.
            fleet.isolate(0);
            fleet.wait(secs(20));
            assert_eq!(fleet.judge.excuse_standstill("n1", false), excuse);
            assert_eq!(fleet.time_job(1) < secs(20), excuse.is_none());

            fleet.heal();
            fleet.lock(1, "afterwards");
        });
    }
}
