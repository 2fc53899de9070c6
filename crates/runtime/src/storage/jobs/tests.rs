//! The journal of the jobs, after a crash and after damage.

use super::*;
use crate::{
    storage::{
        checksum::unseal,
        tally,
        tests::{any_record, storage},
    },
    wire::tests::random::check,
};
use roundelay_core::{change::Completeness, jobs::Record};
use std::iter;

fn opened(dir: &Path) -> JobFile {
    JobFile::open(&storage(dir), DirCheck::new(dir, false)).unwrap()
}

fn loaded(dir: &Path) -> (Vec<Arc<Job>>, Found) {
    load(&dir.join(JOURNAL), &dir.join(SNAPSHOT)).unwrap()
}

fn job(name: &str, forgotten: u64) -> Arc<Job> {
    Arc::new(Record { forgotten, ..Record::new(LockName::new(name).unwrap()) }.into())
}

/// Changes one of two jobs, and returns whether that is saved.
fn change(file: &mut JobFile, number: u64) -> bool {
    let jobs = [job("a", number), job("b", 1)];
    file.note_changed(vec![jobs[0].name.clone()]);
    file.flush(number, jobs.iter());
    iter::from_fn(|| file.results.blocking_recv()).find(|it| it.0 == number).unwrap().1
}

/// Makes three writes, loses their tally in a power cut, and changes the journal. The record is saved after `known` of them.
fn completeness_after(known: u64, damage: impl FnOnce(&mut Vec<u8>)) -> Completeness {
    let dir = tempfile::tempdir().unwrap();
    let directory = storage(dir.path());
    let mut file = JobFile::open(&directory, DirCheck::new(dir.path(), false)).unwrap();
    for number in 1..=3 {
        assert!(change(&mut file, number));
        if number == known {
            directory.save(&any_record()).unwrap();
        }
    }

    let mut journal = fs::read(dir.path().join(JOURNAL)).unwrap();
    drop((file, directory));
    damage(&mut journal);
    fs::write(dir.path().join(JOURNAL), journal).unwrap();
    fs::remove_file(dir.path().join(tally::FILE)).unwrap();

    drop(opened(dir.path()));
    storage(dir.path()).completeness()
}

#[test]
fn damage_differs_from_a_torn_write() {
    let entry = format::encode(&[job("a", 3)], 3).len();
    let flip = |from_end: usize| {
        move |journal: &mut Vec<u8>| *journal.iter_mut().nth_back(from_end).unwrap() ^= 1
    };
    let cut = |bytes: usize| move |journal: &mut Vec<u8>| journal.truncate(journal.len() - bytes);

    assert_eq!(completeness_after(3, |_| {}), Completeness::Complete);
    assert_eq!(completeness_after(0, cut(1)), Completeness::Doubtful);
    assert_eq!(completeness_after(0, flip(0)), Completeness::Doubtful);

    // These hit the content and the length of the second entry.
    assert_eq!(completeness_after(0, flip(entry)), Completeness::Lacking);
    assert_eq!(completeness_after(0, flip(2 * entry - 1)), Completeness::Lacking);
    assert_eq!(completeness_after(0, Vec::clear), Completeness::Lacking);

    // The record proves that the last write had ended.
    assert_eq!(completeness_after(3, flip(0)), Completeness::Lacking);
    assert_eq!(completeness_after(3, cut(entry)), Completeness::Lacking);
}

#[test]
fn fuzz_damaged_file_yields_no_other_records() {
    check(1_000, |random| {
        let records = random.jobs().jobs;
        let bytes = format::encode(&records, 1);
        assert_eq!(format::decode(&bytes).jobs, records);

        let found = format::decode(&random.corrupt(&bytes)).jobs;
        assert!(found.iter().all(|job| records.contains(job)), "{found:?}");
    });
}

#[test]
fn fuzz_accepted_records_can_be_saved_again() {
    check(1_000, |random| {
        let bytes = format::encode(&random.jobs().jobs, 1);
        let Some(entry) = bytes.get(4..) else { return };
        let body = random.corrupt(unseal(entry).unwrap());
        let resealed = [&crc32fast::hash(&body).to_be_bytes()[..], &body].concat();

        if let Some(records) = format::decode_snapshot(&resealed) {
            assert_eq!(format::decode(&format::encode(&records, 1)).jobs, records);
        }
    });
}

#[test]
fn confirmed_change_survives_a_crash_and_a_rewrite() {
    let dir = tempfile::tempdir().unwrap();
    let mut file = opened(dir.path());
    assert!(change(&mut file, 1) && change(&mut file, 2));

    let mut journal = File::options().append(true).open(dir.path().join(JOURNAL)).unwrap();
    journal.write_all(&[0, 0, 0, 9, 1]).unwrap();
    assert_eq!(loaded(dir.path()), (vec![job("a", 1), job("b", 1), job("a", 2)], Found::Torn(2)));

    drop(file);
    assert_eq!(loaded(dir.path()), (vec![job("a", 2), job("b", 1)], Found::Intact(3)));
}

#[test]
fn replaced_journal_is_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut file = opened(dir.path());
    assert!(change(&mut file, 1));

    file::replace(&dir.path().join(JOURNAL), b"").unwrap();
    assert!(change(&mut file, 2));
    assert_eq!(loaded(dir.path()).0, [job("a", 2), job("b", 1)]);
}

#[test]
fn records_beyond_the_limit_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let jobs: Vec<_> = (0..=JOBS_MAX).map(|number| job(&format!("{number:04}"), 1)).collect();

    let mut file = opened(dir.path());
    file.note_changed(vec![jobs[0].name.clone()]);
    file.flush(1, jobs.iter());
    drop(file);

    assert_eq!(loaded(dir.path()), (jobs, Found::Intact(1)));
}

#[test]
fn failed_save_is_reported_and_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let mut file = opened(dir.path());
    let obstacle = dir.path().join("jobs.journal.new");
    fs::create_dir(&obstacle).unwrap();
    assert!(!change(&mut file, 1));

    fs::remove_dir(obstacle).unwrap();
    while file.results.blocking_recv().unwrap() != (1, true) {}
    assert_eq!(loaded(dir.path()).0.len(), 2);
}

#[test]
fn damaged_snapshot_of_an_earlier_release_is_set_aside() {
    let dir = tempfile::tempdir().unwrap();
    drop(storage(dir.path()));
    fs::write(dir.path().join(SNAPSHOT), "no records").unwrap();

    assert_eq!(opened(dir.path()).take_saved(), []);
    assert!(dir.path().join("jobs.damaged").exists());
    assert_eq!(storage(dir.path()).completeness(), Completeness::Lacking);
}
