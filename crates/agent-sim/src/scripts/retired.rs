//! The agents stop dialing a machine that an operator has retired, and no other one.

use super::on_fleet;
use crate::{
    fleet::{Fleet, List, Setup},
    millis, secs, trace,
};
use roundelay::host::net::TcpListener;
use std::{cell::RefCell, collections::BTreeMap, net::IpAddr, rc::Rc, time::Duration};
use tokio::{io::AsyncReadExt as _, task::JoinSet, time::timeout};

/// The machine that goes.
const GONE: usize = 0;
const OBSERVER: usize = 4;
const SPAN: Duration = secs(20);
/// The longest pause of a dialer, and the time for a call.
const PACE: Duration = millis(2100);

/// Four members and an observer, which the list of machines names for good.
fn listed() -> Setup {
    Setup { observers: 1, ..Setup::of(4) }
}

/// Lets another program listen at the address of the machine. Returns the times of the calls from each machine.
fn calls(fleet: &mut Fleet) -> BTreeMap<IpAddr, Vec<Duration>> {
    let calls: Rc<RefCell<BTreeMap<_, Vec<_>>>> = Rc::default();
    let noted = Rc::clone(&calls);

    let listening = async move {
        let listener = TcpListener::bind("0.0.0.0:7464".parse().unwrap()).unwrap();
        while let Ok((_, caller)) = listener.accept().await {
            noted.borrow_mut().entry(caller.ip()).or_default().push(trace::now());
        }
    };
    fleet.run(GONE, async { timeout(SPAN, listening).await.unwrap_err() });
    calls.take()
}

/// Returns the number of machines that dial at the full pace. The others may check their list once.
#[track_caller]
fn dialers(fleet: &mut Fleet) -> usize {
    switch_on(fleet);
    let began = trace::now();
    let mut calls = calls(fleet);
    calls.retain(|_, times| times.len() > 1);

    for times in calls.values() {
        let times = [&[began], &times[..], &[began + SPAN]].concat();
        assert!(times.is_sorted_by(|one, next| *next <= *one + PACE), "{calls:?}");
    }
    calls.len()
}

/// Lets the machine refuse calls for a while. Until then, each attempt waits for its time limit.
fn switch_on(fleet: &mut Fleet) {
    fleet.run(GONE, async {});
    fleet.wait(secs(10));
}

fn leave(fleet: &mut Fleet) {
    let leaving = fleet.leave(GONE);
    fleet.join(leaving).unwrap();
}

/// Makes one of the members a spare, so that the group is full without the machine that goes.
fn keep_three(fleet: &mut Fleet) {
    fleet.resize(1, 3);
    fleet.wait(secs(5));
    assert!(fleet.judge.is_member(fleet.name(GONE)));
}

#[test]
fn two_members_look_for_a_machine_that_has_left() {
    on_fleet(listed(), |fleet| {
        leave(fleet);
        assert_eq!(dialers(fleet), 2);

        // Agents that start later have not seen it leave. They would dial it if their list still named it.
        fleet.discard(GONE);
        for at in [3, 4] {
            fleet.stop(&[at]);
            fleet.start_all(&[at]);
        }
        assert_eq!(dialers(fleet), 2);
    });
}

#[test]
fn nobody_dials_a_forgotten_machine_until_it_returns() {
    let stop = |fleet: &mut Fleet| fleet.stop(&[GONE]);
    let kill = |fleet: &mut Fleet| fleet.kill(GONE);

    for (end, is_replaced) in [(kill as fn(&mut Fleet), false), (stop, true), (leave, false)] {
        on_fleet(listed(), |fleet| {
            if is_replaced {
                keep_three(fleet);
            }
            end(fleet);
            fleet.wait(secs(10));

            fleet.forget_member(OBSERVER, GONE).unwrap();
            assert_eq!(dialers(fleet), 0);

            fleet.start_all(&[GONE]);
        });
    }
}

#[test]
fn reinstalled_machine_is_found_before_it_creates_a_group() {
    on_fleet(Setup { list: List::Addresses, ..listed() }, |fleet| {
        let fence = fleet.lock(GONE, "file");
        leave(fleet);
        fleet.erase(GONE);
        fleet.wait(secs(60));

        switch_on(fleet);
        fleet.start_without_list(GONE);

        assert!(fleet.lock(GONE, "file") > fence);
        assert!(fleet.judge.is_member(fleet.name(GONE)) && fleet.judge.is_member(fleet.name(1)));
    });
}

#[test]
fn all_agents_dial_a_machine_after_sigterm_or_a_crash() {
    let stop = |fleet: &mut Fleet, at| fleet.stop(&[at]);

    for end in [stop, Fleet::kill] {
        for is_replaced in [false, true] {
            on_fleet(listed(), |fleet| {
                if is_replaced {
                    keep_three(fleet);
                }
                end(fleet, GONE);
                assert_eq!(dialers(fleet), 4);
            });
        }
    }
}

#[test]
fn all_agents_dial_a_machine_after_force() {
    on_fleet(Setup { observers: 2, ..Setup::of(3) }, |fleet| {
        fleet.stop(&[GONE]);
        fleet.kill(1);
        fleet.wait(secs(15));

        let (at, request) = fleet.advised_force(2).unwrap();
        fleet.force(at, request).unwrap();
        assert_eq!(dialers(fleet), 3);
    });
}

#[test]
fn attempt_that_has_timed_out_is_closed() {
    on_fleet(Setup::of(3), |fleet| {
        fleet.cut_power(GONE);
        fleet.wait(secs(60));

        // An attempt that nobody waits for would still connect, and then say nothing.
        let lengths = fleet.run(GONE, async {
            let listener = TcpListener::bind("0.0.0.0:7464".parse().unwrap()).unwrap();
            let mut reads = JoinSet::new();
            let accepting = async {
                while let Ok((mut stream, _)) = listener.accept().await {
                    reads.spawn(async move { stream.read(&mut [0]).await.unwrap() });
                }
            };
            timeout(secs(60), accepting).await.unwrap_err();
            reads.join_all().await
        });
        assert!(lengths.contains(&1) && !lengths.contains(&0), "{lengths:?}");
    });
}
