use super::*;
use crate::{archive::fetching::next_part, peer};
use roundelay_client::api::v1::delivery::Kind;
use tempfile::TempDir;

const ROOMY: Space = Space { total: 100 << 30, free: 50 << 30 };
const ORIGIN: u64 = 7;
/// The segments of a store with this limit have room for eight messages.
const LIMIT: u64 = 1 << 20;

fn open(dir: &TempDir, retention: Retention) -> Store {
    let mut store = Store::new(dir.path(), retention);
    store.load(ORIGIN).unwrap();
    store
}

fn limited() -> Retention {
    Retention { bytes: Some(LIMIT), age: None }
}

fn message(position: u64) -> v1::Delivery {
    let payload = format!("{position:1000}").into();
    let message = v1::Message { position, payload, sender: "web1".into(), ..<_>::default() };
    v1::Delivery { kind: Some(Kind::Message(message)), ..<_>::default() }
}

/// Writes each message as a record of its own.
fn write(store: &mut Store, positions: Range<u64>, now_ms: u64) {
    for position in positions {
        store.extend(vec![message(position)], position + 1, now_ms).unwrap();
    }
}

/// Reads all messages and checks them. Returns their positions.
fn readable(store: &mut Store) -> Vec<(u64, u64)> {
    let mut found = RangeSet::new();
    let mut position = 1;

    while position < 10_000 {
        let batch = store.read(position..10_000, 3000).unwrap();
        let end = blocks::end(&batch);
        if !blocks::is_gap(&batch) {
            assert!(batch.into_iter().eq((position..end).map(message)));
            found.insert(position..end);
        }
        position = end;
    }
    found.into_iter().map(|range| (range.start, range.end - 1)).collect()
}

fn paths(store: &Store) -> Vec<PathBuf> {
    store.segments.values().map(|segment| segment.path().to_owned()).collect()
}

#[test]
fn messages_and_holes_outlast_a_restart() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 30..50, 0);
    store.insert((3..12).map(message).collect(), 0).unwrap();

    let mut store = open(&dir, limited());
    write(&mut store, 50..52, 0);
    assert_eq!(readable(&mut store), [(3, 11), (30, 51)]);
    assert_eq!(store.holes(), [1..3, 12..30]);
    assert_eq!(store.read(5..7, 1 << 20).unwrap(), [message(5), message(6)]);
}

#[test]
fn start_reads_only_the_open_segment() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..21, 0);
    for path in &paths(&store)[..2] {
        fs::write(path, "").unwrap();
    }

    assert_eq!(open(&dir, limited()).holes(), []);
}

#[test]
fn read_continues_without_the_earlier_records() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..5, 0);
    assert_eq!(store.read(1..3, 1 << 20).unwrap(), [message(1), message(2)]);

    let path = paths(&store).remove(0);
    let mut bytes = fs::read(&path).unwrap();
    bytes[100] ^= 1;
    fs::write(path, bytes).unwrap();
    assert_eq!(store.read(3..5, 1 << 20).unwrap(), [message(3), message(4)]);
}

#[test]
fn any_torn_end_is_written_again() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..3, 0);
    let path = paths(&store).remove(0);
    let whole = fs::read(&path).unwrap();

    for length in (0..whole.len()).step_by(97) {
        fs::write(&path, &whole[..length]).unwrap();

        let mut store = open(&dir, limited());
        let next = store.trim(ROOMY, 0).unwrap().unwrap();
        assert_eq!(next, 1 + u64::from(length >= whole.len() / 2));
        write(&mut store, next..3, 0);
        assert_eq!(readable(&mut store), [(1, 2)]);
    }
}

#[test]
fn any_damaged_byte_becomes_a_hole() {
    for offset in (0..40).chain([500]) {
        let dir = TempDir::new().unwrap();
        let mut store = open(&dir, limited());
        write(&mut store, 1..21, 0);

        let path = paths(&store).remove(1);
        let mut bytes = fs::read(&path).unwrap();
        let third = bytes.len() / 4;
        bytes[third + offset] ^= 0x80;
        fs::write(&path, bytes).unwrap();

        assert_eq!(readable(&mut store), [(1, 10), (17, 20)]);
        assert!(store.take_new_hole());

        store.insert((11..17).map(message).collect(), 0).unwrap();
        assert_eq!(readable(&mut open(&dir, limited())), [(1, 20)]);
    }
}

#[test]
fn oldest_messages_yield_to_the_size() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, Retention { bytes: Some(20_000), age: None });
    write(&mut store, 1..41, 0);

    assert_eq!(store.trim(ROOMY, 0).unwrap(), Some(41));
    assert_eq!(readable(&mut store), [(25, 40)]);
    assert_eq!(store.holes(), []);
    assert_eq!(store.files().unwrap().len(), 4);
}

#[test]
fn default_size_is_at_most_half_of_the_disk() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, Retention::default());

    for (total, limit) in [(100 << 30, 1 << 30), (1 << 30, 1 << 29)] {
        store.trim(Space { total, free: total }, 0).unwrap();
        assert_eq!(store.bytes_max, limit);
    }
}

#[test]
fn messages_expire_although_no_new_ones_arrive() {
    let dir = TempDir::new().unwrap();
    let retention = Retention { bytes: None, age: Some(Duration::from_secs(160)) };
    let mut store = open(&dir, retention);
    write(&mut store, 1..3, 0);
    write(&mut store, 3..5, 11_000);

    let mut store = open(&dir, retention);
    for (now_ms, left) in [(160_000, &[(1, 4)][..]), (161_000, &[(3, 4)]), (172_000, &[])] {
        assert_eq!(store.trim(ROOMY, now_ms).unwrap(), Some(5));
        assert_eq!(readable(&mut store), left);
    }
}

#[test]
fn idle_store_needs_a_check_only_for_age_and_space() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, Retention { bytes: None, age: Some(Duration::from_secs(160)) });
    assert!(!store.summary().needs_check(Duration::MAX, true, u64::MAX));

    write(&mut store, 1..3, 0);
    let summary = store.summary();
    assert!(!summary.needs_check(LOW_SPACE_INTERVAL, false, 160_000));
    assert!(summary.needs_check(Duration::ZERO, false, 160_001));
    assert!(summary.needs_check(Duration::ZERO, true, 0));
    assert!(summary.needs_check(SPACE_INTERVAL, false, 0));

    store.trim(Space { free: 0, ..ROOMY }, 0).unwrap();
    assert!(!store.summary().needs_check(Duration::ZERO, true, 0));
    assert!(store.summary().needs_check(LOW_SPACE_INTERVAL, false, 0));
}

#[test]
fn low_disk_takes_only_as_much_as_it_needs() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..21, 0);

    assert_eq!(store.trim(Space { free: SPARE_BYTES_MAX - 1, ..ROOMY }, 0).unwrap(), Some(21));
    assert_eq!(readable(&mut store), [(9, 20)]);
    assert!(store.lacks_room());

    assert_eq!(store.trim(Space { free: 0, ..ROOMY }, 0).unwrap(), None);
    assert_eq!(store.trim(ROOMY, 0).unwrap(), Some(1));
    assert!(!store.lacks_room());
}

#[test]
fn positions_beyond_a_restored_order_are_dropped_once() {
    let dir = TempDir::new().unwrap();
    write(&mut open(&dir, limited()), 1..21, 0);

    let mut store = open(&dir, limited());
    store.confirm(12).unwrap();
    assert_eq!(readable(&mut open(&dir, limited())), [(1, 11)]);

    write(&mut store, 12..14, 0);
    store.confirm(12).unwrap();
    assert_eq!(readable(&mut store), [(1, 13)]);
}

#[test]
fn files_of_another_group_are_never_read() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..21, 0);

    store.load(ORIGIN + 1).unwrap();
    assert_eq!(readable(&mut store), []);
    assert_eq!(store.files().unwrap().len(), 3);

    store.confirm(100).unwrap();
    assert_eq!(store.files().unwrap().len(), 0);
}

#[test]
fn fetch_begins_with_the_newest_and_ends_at_the_limit() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, Retention { bytes: Some(20_000), age: None });
    write(&mut store, 100..104, 0);
    let offers = vec![(0, peer::LogSegment { first: 1, end: 102, bytes: 101_000, time_ms: 0 })];

    while let Some((_, part)) = next_part(&mut store, &offers, 0) {
        store.insert((part.first..part.end).map(message).collect(), 0).unwrap();
        store.trim(ROOMY, 0).unwrap();
    }
    assert_eq!(readable(&mut store), [(88, 103)]);
    assert_eq!(store.list().floor, 88);
}

#[test]
fn damaged_and_foreign_files_stay() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 1..21, 0);

    let all = paths(&store);
    let damaged = [&all[0], &all[2]];
    for path in damaged {
        let mut bytes = fs::read(path).unwrap();
        bytes[100] ^= 1;
        fs::write(path, bytes).unwrap();
    }
    let foreign = store.dir().join("notes.txt");
    fs::write(&foreign, "mine").unwrap();

    let mut store = open(&dir, limited());
    assert_eq!(readable(&mut store), [(9, 16)]);
    store.confirm(21).unwrap();

    assert!(foreign.exists());
    assert!(damaged.iter().all(|path| path.with_extension(file::DAMAGED).exists()));
}

#[test]
fn last_position_is_known_before_the_group() {
    let dir = TempDir::new().unwrap();
    let last = || Store::new(dir.path(), limited()).last_on_disk().unwrap();
    assert_eq!(last(), 0);

    let mut store = open(&dir, limited());
    write(&mut store, 30..50, 0);
    write(&mut store, 3..5, 0);
    assert!(store.begin_search());
    store.end_search();
    assert_eq!(last(), 49);
}

#[test]
fn store_is_new_only_until_its_first_view() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    assert!(store.summary().is_new);

    store.confirm(1).unwrap();
    assert!(!store.summary().is_new && !open(&dir, limited()).summary().is_new);
}

#[test]
fn only_a_full_store_has_a_floor_after_a_restart() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir, limited());
    write(&mut store, 30..50, 0);
    assert_eq!(open(&dir, limited()).list().floor, 1);

    let full = open(&dir, Retention { bytes: Some(store.summary().bytes), age: None });
    assert_eq!((full.list().floor, full.summary().floor), (30, 30));
}
