//! Ordered messages stay on disk by size, and outlast the machines that first had them.

#![allow(clippy::single_range_in_vec_init, reason = "a list of gaps often has one range")]

use super::on_fleet;
use crate::{
    fleet::{Fleet, Program, Setup, Storage, calls, connect},
    millis, secs,
};
use futures_util::stream;
use roundelay::host::simulated::Limits;
use roundelay_client::{
    Error, ErrorKind, Event,
    api::v1::{self, delivery::Kind},
};
use std::{fs, ops::RangeInclusive, path::PathBuf};

/// The number of messages that an agent keeps in memory.
const MEMORY: u64 = 40;
/// A long history has this many messages.
const LONG: u64 = 300;
const MESSAGE_BYTES: usize = 1000;
/// A slow link needs 40 s for a large message.
const LARGE_BYTES: usize = 1_000_000;
const SLOW_BYTES_PER_SECOND: u32 = 25_000;

fn durable(machines: usize) -> Setup {
    let limits = Limits { ordered_messages: Some(MEMORY as usize), ..Limits::default() };
    Setup { storage: Storage::Durable, limits, ..Setup::of(machines) }
}

fn text(sender: &str, position: u64) -> String {
    format!("{sender} {position:MESSAGE_BYTES$}")
}

impl Fleet {
    /// Like [`Self::send_burst`], and waits until the agents have written the messages.
    fn send_numbered(&mut self, at: usize, positions: RangeInclusive<u64>) {
        self.send_burst(at, positions);
        self.wait(secs(2));
    }

    /// Sends a long history through the first machine, which begins with a large message.
    fn send_large_history(&mut self) {
        let large = text("n0", 1) + &" ".repeat(LARGE_BYTES);
        self.call(0, async move |client| client.send(large).await.unwrap());
        self.send_numbered(0, 2..=LONG);
    }

    /// Sends messages that name their sender and the expected position.
    fn send_burst(&mut self, at: usize, positions: RangeInclusive<u64>) {
        let payloads = positions.clone().map(|it| text(self.name(at), it).into()).collect();
        let batch = v1::SendBatch { payloads, ..<_>::default() };

        let got = self.run(at, async {
            let answers = calls().await.unwrap().send_stream(stream::iter([batch])).await;
            let mut answers = answers.unwrap().into_inner();

            let mut got = Vec::new();
            while let Some(answer) = answers.message().await.unwrap() {
                got.extend(answer.positions);
            }
            got
        });
        assert!(got.into_iter().eq(positions));
    }

    /// Starts to read up to a position, and checks each message. Returns the gaps.
    fn replay(&mut self, at: usize, last: u64) -> Program<Vec<RangeInclusive<u64>>> {
        self.spawn(at, async move {
            let mut stream = connect().await.deliveries().start(1).await.unwrap();
            let mut gaps = Vec::new();
            let mut next = 1;

            while next <= last {
                let positions = match stream.next().await.unwrap().unwrap() {
                    Event::Message(it) => {
                        let expected = text(&it.sender, it.position);
                        assert_eq!(it.payload.trim_ascii_end(), expected.as_bytes());
                        it.position..=it.position
                    }
                    Event::Gap(positions) => {
                        gaps.push(positions.clone());
                        positions
                    }
                    _ => continue,
                };
                assert_eq!(*positions.start(), next);
                next = positions.end() + 1;
            }
            gaps
        })
    }

    fn gaps_up_to(&mut self, at: usize, last: u64) -> Vec<RangeInclusive<u64>> {
        let reader = self.replay(at, last);
        self.join(reader)
    }

    /// Reads as `deliveries --once` does, which has to fail before any message or gap.
    fn first_error_of_single_pass(&mut self, at: usize) -> Error {
        self.call(at, async |client| {
            let mut stream = client.deliveries().once().await.unwrap();
            loop {
                match stream.next().await {
                    Ok(event) => {
                        assert!(!matches!(event, None | Some(Event::Message(_) | Event::Gap(_))));
                    }
                    Err(error) => return error,
                }
            }
        })
    }

    fn history(&mut self, at: usize) -> v1::History {
        self.run(at, async {
            let status = calls().await.unwrap().status(v1::StatusRequest::default()).await;
            status.unwrap().into_inner().history.unwrap()
        })
    }

    fn add_member(&mut self, flags: &[&str]) -> usize {
        let new = self.add_machine(false);
        self.start_with(new, flags);
        self.lock(new, "ready");
        new
    }

    fn retire(&mut self, at: usize) {
        let leaving = self.leave(at);
        self.join(leaving).unwrap();
        self.run_until(secs(10), |fleet| !fleet.is_running(at));
        self.discard(at);
    }

    fn segments(&self, at: usize) -> Vec<PathBuf> {
        let files = fs::read_dir(self.data_dir(at).join("ordered-history")).unwrap();
        let mut paths: Vec<_> = files.map(|file| file.unwrap().path()).collect();
        paths.retain(|path| path.extension().is_some());
        paths.sort();
        paths
    }

    fn damage_oldest_segment(&self, at: usize) {
        let path = self.segments(at).remove(0);
        let mut bytes = fs::read(&path).unwrap();
        bytes[100] ^= 1;
        fs::write(path, bytes).unwrap();
    }

    /// Restarts the only agent with a setting.
    fn restart_with(&mut self, flag: &str) {
        self.stop(&[0]);
        self.start_with(0, &[flag]);
        self.lock(0, "ready");
    }
}

#[test]
fn history_survives_a_power_failure_of_all_machines() {
    on_fleet(durable(3), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        assert_eq!(fleet.gaps_up_to(1, LONG), []);

        (0..3).for_each(|at| fleet.cut_power(at));
        fleet.start_all(&[0, 1, 2]);
        fleet.send_numbered(1, LONG + 1..=LONG + 5);
        assert_eq!(fleet.gaps_up_to(2, LONG + 5), []);

        let history = fleet.history(2);
        assert_eq!((history.oldest, history.bytes / 100_000), (1, 3));
    });
}

#[test]
fn burst_survives_a_power_failure_before_it_is_archived() {
    for machines in [1, 3] {
        on_fleet(Setup { disk_delay: millis(200), ..durable(machines) }, |fleet| {
            fleet.send_numbered(0, 1..=10);
            fleet.send_burst(0, 11..=LONG);

            (0..machines).for_each(|at| fleet.cut_power(at));
            let archived: u64 =
                fleet.segments(0).iter().map(|path| fs::metadata(path).unwrap().len()).sum();
            assert!(archived < (LONG - MEMORY) * MESSAGE_BYTES as u64, "{archived}");

            fleet.start_all(&fleet.present());
            fleet.send_numbered(0, LONG + 1..=LONG + 1);
            assert_eq!(fleet.gaps_up_to(0, LONG + 1), []);
        });
    }
}

#[test]
fn plain_grpc_reader_gets_single_messages_from_the_disk() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);

        fleet.run(0, async {
            let request = v1::DeliveriesRequest { from: 7, blocks: false };
            let mut order = calls().await.unwrap().deliveries(request).await.unwrap().into_inner();

            for position in 7..=LONG {
                let kind = order.message().await.unwrap().unwrap().kind;
                assert!(
                    matches!(kind, Some(Kind::Message(it)) if it.payload == text("n0", position))
                );
            }
        });
    });
}

#[test]
fn agents_that_store_less_keep_only_their_memory() {
    for storage in [Storage::Memory, Storage::DataDir] {
        on_fleet(Setup { storage, ..durable(2) }, |fleet| {
            fleet.send_numbered(0, 1..=LONG);
            assert_eq!(fleet.gaps_up_to(1, LONG), [1..=LONG - MEMORY]);
            assert!(!fleet.data_dir(1).join("ordered-history").exists());
        });
    }
}

#[test]
fn size_limits_the_history() {
    on_fleet(durable(1), |fleet| {
        fleet.restart_with("--history-size=200kB");
        fleet.send_numbered(0, 1..=LONG);

        let history = fleet.history(0);
        assert!((100_000..=200_000).contains(&history.bytes), "{history:?}");
        assert_eq!(fleet.gaps_up_to(0, LONG), [1..=history.oldest - 1]);

        fleet.restart_with("--history-size=0");
        fleet.wait(secs(2));
        assert_eq!(fleet.gaps_up_to(0, LONG), [1..=LONG - MEMORY]);
    });
}

#[test]
fn age_limits_the_history() {
    on_fleet(durable(1), |fleet| {
        fleet.restart_with("--history-age=1m");
        fleet.send_numbered(0, 1..=100);
        fleet.wait(secs(30));
        fleet.send_numbered(0, 101..=LONG);
        assert_eq!(fleet.gaps_up_to(0, LONG), []);

        fleet.wait(secs(35));
        assert_eq!(fleet.gaps_up_to(0, LONG), [1..=100]);
    });
}

#[test]
fn full_disk_drops_the_history_until_it_has_room() {
    on_fleet(durable(2), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.fill_disk(1);
        fleet.wait(secs(3));

        assert!(fleet.segments(1).is_empty() && fleet.history(1).lacks_room);
        assert!(fleet.doctor(1).unwrap().iter().any(|line| line.contains("drops its oldest")));
        assert_eq!(fleet.gaps_up_to(1, LONG), []);

        fleet.heal();
        fleet.wait(secs(40));
        assert_eq!(fleet.history(1).oldest, 1);
    });
}

#[test]
fn damaged_segment_is_fetched_again() {
    on_fleet(durable(2), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.damage_oldest_segment(1);
        assert_eq!(fleet.gaps_up_to(1, LONG), []);

        fleet.wait(secs(2));
        fleet.retire(0);
        assert_eq!(fleet.gaps_up_to(1, LONG), []);
    });
}

/// The memory of the successor has all of a short history, but not for long.
#[test]
fn successor_verifies_its_history_before_a_member_leaves() {
    for last in [MEMORY / 2, LONG] {
        on_fleet(durable(2), |fleet| {
            fleet.send_numbered(0, 1..=last);
            fleet.damage_oldest_segment(1);

            fleet.retire(0);
            fleet.send_numbered(1, last + 1..=last + LONG);
            assert_eq!(fleet.gaps_up_to(1, last + LONG), []);
        });
    }
}

#[test]
fn each_leave_has_its_own_verification() {
    on_fleet(durable(3), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.retire(0);

        fleet.damage_oldest_segment(2);
        fleet.retire(1);
        assert_eq!(fleet.gaps_up_to(2, LONG), []);
    });
}

#[test]
fn leave_fails_while_the_successor_cannot_read_its_history() {
    on_fleet(durable(2), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let path = fleet.segments(1).remove(0);
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();

        let leaving = fleet.leave(0);
        let error = fleet.join(leaving).unwrap_err().to_string();
        assert!(error.contains("ordered messages at positions 1 to"), "{error}");
    });
}

#[test]
fn member_repairs_its_history_without_a_reader() {
    on_fleet(durable(2), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.damage_oldest_segment(1);
        fleet.wait(secs(70));

        // Only `leave` would ask for a verification.
        fleet.stop(&[0]);
        fleet.wait(secs(5));
        assert_eq!(fleet.gaps_up_to(1, LONG), []);
    });
}

#[test]
fn unreadable_segment_is_no_gap() {
    for machines in [1, 2] {
        on_fleet(durable(machines), |fleet| {
            fleet.send_numbered(0, 1..=LONG);

            // The error of a directory is no sign of damage.
            let path = fleet.segments(0).remove(0);
            fs::remove_file(&path).unwrap();
            fs::create_dir(&path).unwrap();

            if machines == 2 {
                assert_eq!(fleet.gaps_up_to(0, LONG), []);
                return;
            }

            let error = fleet.run(0, async {
                let request = v1::DeliveriesRequest { from: 1, blocks: true };
                let order = calls().await.unwrap().deliveries(request).await;
                order.unwrap().into_inner().message().await.unwrap_err()
            });
            assert_eq!(error.code(), tonic::Code::Unavailable, "{error}");
        });
    }
}

#[test]
fn damaged_only_copy_is_a_gap() {
    on_fleet(durable(1), |fleet| {
        // The segments are small then.
        fleet.restart_with("--history-size=1MB");
        fleet.send_numbered(0, 1..=LONG);
        fleet.stop(&[0]);
        fleet.damage_oldest_segment(0);

        fleet.start_all(&[0]);
        let gaps = fleet.gaps_up_to(0, LONG);
        assert!(matches!(&gaps[..], [gap] if *gap.start() == 1 && *gap.end() < 200), "{gaps:?}");
    });
}

#[test]
fn observer_reads_through_the_member_that_has_the_messages() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let small = fleet.add_member(&["--history-size=0"]);

        let observer = fleet.add_machine(true);
        fleet.set_storage(observer, Storage::Memory);
        fleet.start_all(&[observer]);

        for at in [small, observer] {
            assert_eq!(fleet.gaps_up_to(at, LONG), []);
        }
    });
}

#[test]
fn reader_waits_for_the_member_that_has_the_messages() {
    for limit in ["--history-size=0", "--history-size=200kB"] {
        on_fleet(durable(1), |fleet| {
            fleet.send_numbered(0, 1..=LONG);
            let small = fleet.add_member(&[limit]);
            fleet.wait(secs(5));

            fleet.freeze(0);
            let reader = fleet.replay(small, LONG);
            fleet.wait(secs(25));
            fleet.heal();
            assert_eq!(fleet.join(reader), []);
        });
    }
}

#[test]
fn single_pass_fails_while_the_member_with_the_messages_is_away() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let small = fleet.add_member(&["--history-size=0"]);
        fleet.wait(secs(5));

        fleet.freeze(0);
        let error = fleet.first_error_of_single_pass(small);
        assert_eq!(error.kind(), ErrorKind::Unavailable, "{error}");
        assert!(error.to_string().contains("lacks the messages at positions 1 to 260"), "{error}");
    });
}

#[test]
fn former_member_drops_its_history_on_a_full_disk() {
    on_fleet(durable(4), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.resize(0, 3);
        fleet.wait(secs(10));
        let observer = (0..4).find(|at| !fleet.judge.is_member(fleet.name(*at))).unwrap();
        assert!(!fleet.segments(observer).is_empty());

        fleet.fill_disk(observer);
        fleet.wait(secs(15));
        assert!(fleet.segments(observer).is_empty());
    });
}

#[test]
fn member_without_its_group_serves_its_history() {
    on_fleet(durable(3), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        (0..3).for_each(|at| fleet.kill(at));

        fleet.start(0);
        assert_eq!(fleet.gaps_up_to(0, LONG), []);
    });
}

#[test]
fn history_survives_the_replacement_of_all_members() {
    on_fleet(durable(3), |fleet| {
        for old in 0..3 {
            fleet.send_numbered(old, old as u64 * LONG + 1..=(old as u64 + 1) * LONG);
        }

        // The new members need longer for the history than the old ones for their stops.
        (0..3).for_each(|old| fleet.throttle_new(old, 100_000));
        for old in 0..3 {
            fleet.add_member(&[]);
            fleet.retire(old);
        }
        assert_eq!(fleet.gaps_up_to(5, 3 * LONG), []);
    });
}

#[test]
fn members_that_leave_together_wait_for_their_successors() {
    on_fleet(durable(3), |fleet| {
        fleet.resize(0, 3);
        fleet.send_large_history();
        let successors = [(); 3].map(|()| fleet.add_member(&[]));

        // The transfer takes longer than the limit of a stop.
        (0..3).for_each(|old| fleet.throttle_new(old, SLOW_BYTES_PER_SECOND));
        for leaving in [0, 1, 2].map(|old| fleet.leave(old)) {
            fleet.join(leaving).unwrap();
        }
        assert_eq!(fleet.gaps_up_to(successors[0], LONG), []);
    });
}

#[test]
fn leave_waits_for_a_batch_on_a_slow_link() {
    on_fleet(durable(1), |fleet| {
        fleet.send_large_history();
        fleet.throttle_new(0, SLOW_BYTES_PER_SECOND);
        let new = fleet.add_member(&[]);

        let leaving = fleet.leave(0);
        fleet.wait(secs(10));
        assert_eq!(fleet.history(0).untaken, LONG - MEMORY);

        fleet.join(leaving).unwrap();
        assert_eq!(fleet.gaps_up_to(new, LONG), []);
    });
}

#[test]
fn leave_fails_while_no_successor_can_fetch() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let new = fleet.add_member(&[]);
        fleet.fill_disk(new);
        fleet.wait(secs(3));

        let leaving = fleet.leave(0);
        let error = fleet.join(leaving).unwrap_err().to_string();
        assert!(error.contains("ordered messages at positions 1 to 260"), "{error}");
        assert_eq!(fleet.history(0).untaken, 0);

        fleet.heal();
        fleet.retire(0);
        assert_eq!(fleet.gaps_up_to(new, LONG), []);
    });
}

#[test]
fn leave_names_a_member_that_accepts_no_calls() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.add_member(&[]);
        fleet.wait(secs(5));

        fleet.bar_calls(0);
        let leaving = fleet.leave(0);
        let error = fleet.join(leaving).unwrap_err().to_string();
        assert!(error.contains("1 to 260") && error.contains("accepts no calls"), "{error}");
    });
}

#[test]
fn former_member_does_not_leave_with_the_only_copy() {
    on_fleet(durable(4), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.resize(0, 3);
        fleet.wait(secs(10));
        let (members, observers): (Vec<usize>, Vec<usize>) =
            (0..4).partition(|at| fleet.judge.is_member(fleet.name(*at)));

        // The members find the damage when they read.
        for &member in &members {
            fleet.damage_oldest_segment(member);
        }
        assert!(!fleet.gaps_up_to(members[0], LONG).is_empty());

        let leaving = fleet.leave(observers[0]);
        let error = fleet.join(leaving).unwrap_err().to_string();
        assert!(error.contains("only a member can pass them on"), "{error}");
    });
}

#[test]
fn leave_respects_the_limit_of_the_successor() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let new = fleet.add_member(&["--history-size=200kB"]);
        fleet.retire(0);

        let oldest = fleet.history(new).oldest;
        assert!((100..=200).contains(&oldest), "{oldest}");
        assert_eq!(fleet.gaps_up_to(new, LONG), [1..=oldest - 1]);
    });
}

#[test]
fn member_that_has_observed_fetches_the_time_between() {
    on_fleet(durable(4), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        fleet.resize(0, 3);
        fleet.wait(secs(10));
        let observer = (0..4).find(|at| !fleet.judge.is_member(fleet.name(*at))).unwrap();

        fleet.send_numbered(observer, LONG + 1..=2 * LONG);
        assert_eq!(fleet.gaps_up_to(observer, 2 * LONG), []);

        fleet.resize(observer, 4);
        fleet.wait(secs(20));
        assert_eq!(fleet.history(observer).bytes / 100_000, 6);
    });
}

#[test]
fn restored_backup_passes_its_history_on() {
    on_fleet(durable(3), |fleet| {
        fleet.send_numbered(0, 1..=LONG);
        let restore = fleet.back_up(0);
        fleet.send_numbered(0, LONG + 1..=2 * LONG);

        (1..3).for_each(|at| fleet.discard(at));
        restore(fleet);
        fleet.start(0);
        fleet.wait(secs(10));
        let dead = vec!["n1".into(), "n2".into()];
        fleet.force(0, v1::ForceRequest { dead, ..<_>::default() }).unwrap();

        let new = fleet.add_member(&[]);
        fleet.retire(0);
        let gaps = fleet.gaps_up_to(new, LONG + 1);
        assert!(matches!(&gaps[..], [gap] if *gap.start() == LONG + 1), "{gaps:?}");
    });
}

#[test]
fn branch_that_gives_way_keeps_none_of_its_messages() {
    on_fleet(durable(1), |fleet| {
        fleet.send_numbered(0, 1..=100);
        let restore = fleet.back_up(0);
        let others = [(); 2].map(|()| fleet.add_member(&[]));
        fleet.send_numbered(others[0], 101..=LONG);

        // The old copy is a majority by itself once the operator has confirmed it, and uses the same positions.
        restore(fleet);
        fleet.cut_off(&[0]);
        fleet.start(0);
        fleet.wait(secs(10));
        fleet.init(0, 0).unwrap();
        fleet.send_numbered(0, 101..=LONG);
        fleet.wait(secs(10));

        fleet.heal();
        assert!(fleet.run_until(secs(60), |fleet| fleet.has_printed(0, "gave way")));
        fleet.wait(secs(10));

        let sender = fleet.call(0, async |client| {
            let mut stream = client.deliveries().start(150).await.unwrap();
            let Some(Event::Message(message)) = stream.next().await.unwrap() else { panic!() };
            message.sender
        });
        assert_eq!(sender, "n1");
        assert!(fleet.data_dir(0).join("set-aside-1/ordered-history").exists());
    });
}

#[test]
fn second_copy_stays_hidden_on_a_later_member() {
    on_fleet(Setup { latency: millis(20), ..durable(2) }, |fleet| {
        // Neither agent can know of the other attempt yet.
        let attempts = [0, 1].map(|at| {
            fleet.spawn(at, async { connect().await.send("pay").id("once").await.unwrap() })
        });
        for attempt in attempts {
            assert_eq!(fleet.join(attempt).position, 1);
        }

        // A new member catches up from the second copy on.
        fleet.send_numbered(0, 3..=MEMORY + 1);
        let new = fleet.add_member(&[]);

        let positions = fleet.call(new, async |client| {
            let mut stream = client.deliveries().start(1).await.unwrap();
            let mut positions = Vec::new();
            while positions.len() < 2 {
                if let Some(Event::Message(message)) = stream.next().await.unwrap() {
                    positions.push(message.position);
                }
            }
            positions
        });
        assert_eq!(positions, [1, 3]);
    });
}
