//! Snapshots of the application's state.

use super::*;
use crate::multicast::snapshot::NO_SNAPSHOT;

/// Settings with a history of ten messages and snapshot parts of eight bytes.
fn with_snapshots(position: usize) -> Config {
    Config { snapshots: true, fragment_bytes: 2, history_bytes_max: 3000, ..config(position) }
}

fn load(source: usize, snapshot: u64, offset: u64) -> Out {
    one_in(0, source, Body::Load { snapshot, offset })
}

/// A part of a snapshot of twelve bytes.
fn part(snapshot: u64, position: u64, offset: u64, bytes: &'static str) -> Body {
    Body::Loaded { snapshot, position, size: 12, offset, bytes: bytes.into() }
}

fn restored(position: u64, state: &'static str) -> Out {
    Effect::Emit(Event::Restored { position, state: state.into() })
}

fn wanted(position: u64) -> Out {
    Effect::Emit(Event::SnapshotWanted { position })
}

const EXPIRY: Out = Effect::SetTimer { timer: Timer::Snapshot, after: Duration::from_secs(10) };

/// A newcomer that has requested a snapshot: its three sources keep none of thirty messages.
fn newcomer() -> Driver {
    let mut d = Driver::outside(with_snapshots(3));
    d.catch_up(&[0, 1, 2]);
    assert_eq!(d.receive_in(0, 0, empty_chunk(1, 30)), [request(1, 1)]);
    assert_eq!(d.receive_in(0, 1, empty_chunk(1, 30)), [request(2, 1)]);
    assert_eq!(d.receive_in(0, 2, empty_chunk(1, 30)), [load(0, 0, 0)]);
    d
}

#[test]
fn snapshot_is_loaded_in_parts() {
    let mut d = newcomer();
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(0, 0, 0)], "it may be lost");

    assert_eq!(d.receive_in(0, 0, part(7, 30, 0, "eight by")), [load(0, 7, 8)]);
    assert_eq!(d.receive_in(0, 0, part(7, 30, 0, "eight by")), [], "a duplicate");
    assert_eq!(d.receive_in(0, 1, part(7, 30, 8, "tes!")), [], "from another node");

    let done = d.receive_in(0, 0, part(7, 30, 8, "tes!"));
    assert_eq!(done, [restored(30, "eight bytes!"), request(0, 31)]);
    assert_eq!(d.status().position, 30);
    assert_eq!(d.status().unread_bytes, 12 + DELIVERY_OVERHEAD);
}

#[test]
fn snapshots_are_never_combined() {
    let mut d = newcomer();
    assert_eq!(d.receive_in(0, 0, part(7, 30, 0, "eight by")), [load(0, 7, 8)]);

    // The donor has dropped the first snapshot and provides another one.
    d.receive_in(0, 0, part(8, 30, 0, "EIGHT BY"));
    assert_eq!(d.receive_in(0, 0, part(7, 30, 8, "tes!")), [], "too late");
    assert_eq!(d.receive_in(0, 0, part(8, 30, 8, "TES!"))[0], restored(30, "EIGHT BYTES!"));
}

#[test]
fn silent_donor_is_replaced() {
    let mut d = newcomer();
    d.receive_in(0, 0, part(7, 30, 0, "eight by"));

    d.pass(Duration::from_secs(9));
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(0, 7, 8)]);

    d.pass(Duration::from_secs(1));
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(1, 7, 8)]);

    // The second donor has another snapshot and sends it from the beginning.
    assert_eq!(d.receive_in(0, 1, part(9, 31, 0, "EIGHT BY")), [load(1, 9, 8)]);
    let done = d.receive_in(0, 1, part(9, 31, 8, "TES!"));
    assert_eq!(done, [restored(31, "EIGHT BYTES!"), request(1, 32)]);
}

#[test]
fn available_donor_is_kept() {
    let mut d = newcomer();
    d.receive_in(0, 0, part(7, 30, 0, "eight by"));
    assert_eq!(d.catch_up(&[1, 0])[1], load(0, 7, 8), "continues");
    assert_eq!(d.catch_up(&[1])[1], request(1, 1), "starts again");
}

#[test]
fn new_donor_is_asked() {
    let mut d = Driver::outside(with_snapshots(3));
    d.catch_up(&[0]);
    assert_eq!(d.receive_in(0, 0, empty_chunk(1, 30)), [load(0, 0, 0)]);
    assert_eq!(d.receive_in(0, 0, NO_SNAPSHOT), []);

    assert_eq!(d.catch_up(&[0, 1])[1], load(0, 0, 0));
    assert_eq!(d.receive_in(0, 0, NO_SNAPSHOT), [load(1, 0, 0)]);
}

#[test]
fn messages_are_missed_without_snapshot() {
    let mut d = newcomer();
    assert_eq!(d.receive_in(0, 0, NO_SNAPSHOT), [load(1, 0, 0)]);
    // The snapshot of the second donor includes no new messages.
    assert_eq!(d.receive_in(0, 1, part(9, 0, 0, "EIGHT BY")), [load(2, 0, 0)]);
    assert_eq!(d.receive_in(0, 2, NO_SNAPSHOT), [], "other donors may appear");

    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(0, 0, 0)]);
    d.pass(Duration::from_secs(3));
    assert_eq!(d.receive_in(0, 0, NO_SNAPSHOT), [request(1, 1)]);

    d.receive_in(0, 1, empty_chunk(1, 30));
    d.receive_in(0, 2, empty_chunk(1, 30));
    assert_eq!(d.receive_in(0, 0, empty_chunk(1, 30)), [missed(1, 30), NEAR_END]);
}

#[test]
fn invalid_parts_are_ignored() {
    let mut d = newcomer();
    let loaded =
        |size, offset, bytes| Body::Loaded { snapshot: 7, position: 30, size, offset, bytes };

    for (size, offset) in [(SNAPSHOT_BYTES_MAX as u64 + 1, 0), (7, 0), (u64::MAX, u64::MAX)] {
        assert_eq!(d.receive_in(0, 0, loaded(size, offset, "eight by".into())), []);
    }
    assert_eq!(d.status().ignored, 3);

    // An empty state is valid.
    assert_eq!(d.receive_in(0, 0, loaded(0, 0, Bytes::new())), [restored(30, ""), request(0, 31)]);
}

/// A sole member that has delivered thirty messages and keeps ten.
fn donor(config: Config) -> Driver {
    let mut a = Driver::with(config, 1);
    a.send_all(1..=30);
    a
}

fn answer(position: u64, state: Option<&'static str>) -> Command {
    Command::Snapshot { position, state: state.map(Bytes::from) }
}

fn ask(snapshot: u64, offset: u64) -> Body {
    Body::Load { snapshot, offset }
}

#[test]
fn donor_provides_one_snapshot_to_all() {
    let mut a = donor(with_snapshots(0));
    assert_eq!(a.receive_in(0, 3, ask(0, 0)), [wanted(30), EXPIRY]);
    assert_eq!(a.receive_in(0, 3, ask(0, 0)), [EXPIRY], "the application is asked once");

    // Meanwhile it delivers more messages and keeps them.
    a.send_all(31..=50);
    assert_eq!(a.machine.history(1).next().map(|delivery| delivery.position), Some(31));

    let first = bodies(&a.command(answer(30, Some("eight bytes!"))));
    let [Body::Loaded { snapshot, .. }] = first[..] else { panic!("{first:?}") };
    assert_eq!(first, [part(snapshot, 30, 0, "eight by")]);
    assert_eq!(bodies(&a.receive_in(0, 3, ask(snapshot, 8))), [part(snapshot, 30, 8, "tes!")]);

    // Another node gets the same snapshot from the start, even if it has begun a different one.
    assert_eq!(bodies(&a.receive_in(0, 4, ask(0, 0))), first);
    assert_eq!(bodies(&a.receive_in(0, 4, ask(snapshot ^ 1, 8))), first);
    assert_eq!(a.receive_in(0, 4, ask(snapshot, 13))[1..], [], "beyond the end");
    assert_eq!(a.status().ignored, 1);

    // There were no requests for a while.
    assert_eq!(a.fire(Timer::Snapshot), []);
    assert_eq!(a.machine.history(1).count(), 10);
    assert_eq!(a.receive_in(0, 4, ask(snapshot, 8)), [wanted(50), EXPIRY]);
}

#[test]
fn snapshot_needs_following_messages() {
    let mut a = donor(Config { history_bytes_max: 1100, ..with_snapshots(0) });
    a.receive_in(0, 3, ask(0, 0));
    a.command(answer(30, Some("state")));

    a.send_all(31..=40);
    assert_eq!(bodies(&a.receive_in(0, 3, ask(0, 0))).len(), 1);

    a.send_all(41..=50);
    assert_eq!(a.machine.history(1).count(), 10, "there is no room for more");
    assert_eq!(a.receive_in(0, 3, ask(0, 0)), [wanted(50), EXPIRY]);
}

#[test]
fn refused_snapshot_is_not_requested_again() {
    let mut a = donor(with_snapshots(0));
    a.receive_in(0, 3, ask(0, 0));

    assert_eq!(a.command(answer(29, Some("state"))), [], "not the requested position");
    assert_eq!(a.command(answer(30, None)), [one_in(0, 3, NO_SNAPSHOT)]);
    assert_eq!(a.receive_in(0, 3, ask(0, 0)), [one_in(0, 3, NO_SNAPSHOT)]);

    a.fire(Timer::Snapshot);
    assert_eq!(a.receive_in(0, 3, ask(0, 0)), [wanted(30), EXPIRY]);

    // Snapshots are off, or nothing is delivered.
    let refused = [one_in(0, 3, NO_SNAPSHOT)];
    assert_eq!(donor(config(0)).receive_in(0, 3, ask(0, 0)), refused);
    assert_eq!(Driver::with(with_snapshots(0), 1).receive_in(0, 3, ask(0, 0)), refused);
}

#[test]
fn newcomer_is_mute_until_restored() {
    let mut d = Driver::outside(with_snapshots(3));
    d.install(view_with(2, &[(0, 1), (1, 1), (3, 2)]), &cut(&[30, 0, 0], 30));
    d.receive_in(2, 0, data(31, 31, "a31"));

    assert_eq!(d.receive_in(0, 0, empty_chunk(1, 30)), [request(1, 1)]);
    assert_eq!(d.receive_in(0, 1, empty_chunk(1, 30)), [load(0, 0, 0)]);

    // A later position means that the view has ended without this node.
    assert_eq!(d.receive_in(0, 0, part(7, 31, 0, "eight by")), []);
    assert_eq!(d.receive_in(0, 0, part(8, 30, 0, "EIGHT BY")), [load(0, 8, 8)]);
    assert_eq!(d.fire(Timer::Flush), [], "V4");

    // A donor has less time, because the view waits.
    d.pass(Duration::from_secs(2));
    assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(0, 8, 8)]);
    let mut waiting = d.clone();
    waiting.pass(Duration::from_secs(1));
    assert_eq!(waiting.fire(Timer::Learn), [CATCH_UP_TIMER, load(1, 8, 8)]);

    let rest = d.receive_in(0, 0, part(8, 30, 8, "TES!"));
    assert_eq!(rest, [restored(30, "EIGHT BYTES!"), CAUGHT_UP, FLUSH, CANCEL_CATCH_UP, BEAT_TIMER]);
    assert_eq!(d.fire(Timer::Flush), [all_in(2, &[0, 1], clock(31, 0, &[31, 0, 0]))]);
}

#[test]
fn donor_that_announces_a_part_is_kept() {
    let mut d = newcomer();
    d.receive_in(0, 0, part(7, 30, 0, "eight by"));

    for _ in 0..3 {
        d.pass(Duration::from_secs(9));
        assert_eq!(d.receive_in(0, 0, part(7, 30, 8, "")), []);
        assert_eq!(d.fire(Timer::Learn), [CATCH_UP_TIMER, load(0, 7, 8)]);
    }

    assert_eq!(d.receive_in(0, 0, part(7, 30, 8, "tes!"))[0], restored(30, "eight bytes!"));
}

#[test]
fn large_part_is_announced() {
    let mut a = donor(Config { fragment_bytes: 60 << 10, ..with_snapshots(0) });
    a.receive_in(0, 3, ask(0, 0));

    let state = Some(Bytes::from(alloc::vec![7; 100_000]));
    let sent = bodies(&a.command(Command::Snapshot { position: 30, state }));
    let [Body::Loaded { bytes: first, .. }, Body::Loaded { bytes: second, .. }] = &sent[..] else {
        panic!("{sent:?}")
    };
    assert_eq!((first.len(), second.len()), (0, 100_000));
}
