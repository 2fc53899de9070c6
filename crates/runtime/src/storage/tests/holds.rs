//! The saved holds.

use super::*;
use roundelay_core::holds::{Hold, HoldId, Save};

const VIEW: u64 = 5;

/// Creates the record of a view that began without holds.
fn record_of(view: u64) -> Record {
    let mut record = Record { accepted: None, ..records(1).remove(0) };
    record.installed.view.number = view;
    assert!(record.installed.view.len() > 1, "the holds are saved in one phase");
    record
}

fn hold(id: u64) -> Hold {
    let mut hold = Random::new(id).hold();
    hold.id = HoldId(id);
    hold
}

fn save(view: u64, added: &[u64], ended: &[u64]) -> Save {
    let holds: Vec<Hold> = added.iter().copied().map(hold).collect();
    let ended: Vec<HoldId> = ended.iter().copied().map(HoldId).collect();

    // Outside the core, only decoding creates a save.
    let fields = postcard::to_vec(&(1_u64, view, 0_u64, holds, ended)).unwrap();
    postcard::from_bytes(&fields).unwrap()
}

fn merged(all: impl IntoIterator<Item = Save>) -> Saves {
    let mut saves = Saves::default();
    for save in all {
        saves.push(save);
    }
    saves
}

impl Storage {
    fn hold_ids(&self) -> Vec<u64> {
        self.load_holds().unwrap().holds.keys().map(|id| id.0).collect()
    }

    fn change(&self, view: u64, added: &[u64], ended: &[u64]) {
        self.save_holds(&merged([save(view, added, ended)])).unwrap();
    }
}

fn in_view() -> Storage {
    let storage = stored_until(Power::Stable);
    storage.save(&record_of(VIEW)).unwrap();
    storage
}

#[test]
fn crash_leaves_old_or_new_holds() {
    let mut olds = 0;
    let mut news = 0;

    for seed in 0..120 {
        let random = &mut Random::new(seed);
        let disk = Storage::new_disk();
        let storage = Storage::on(&disk, Power::Stable).unwrap();
        storage.save(&record_of(VIEW)).unwrap();
        disk.limit(Power::Until(random.below(40)));

        let mut kept = Saved::default();
        let mut wanted = kept.clone();
        loop {
            // With so few ids, the table is often empty.
            let mut ids = || random.list(0..=2, |random| random.below(2) as u64);
            let saves = [(); 2].map(|()| save(VIEW, &ids(), &ids()));
            for save in &saves {
                wanted.apply(save);
            }

            if storage.save_holds(&merged(saves)).is_err() {
                break;
            }
            kept.clone_from(&wanted);
        }

        drop(storage);
        disk.crash(random);
        let storage = Storage::on(&disk, Power::Stable).unwrap();
        let read = storage.load_holds().unwrap();
        assert!(read == kept || read == wanted, "seed {seed}: neither old nor new");
        assert_eq!(storage.load().unwrap(), Some(record_of(VIEW)));

        olds += u32::from(read != wanted);
        news += u32::from(read != kept);
    }

    // The crashes happened at different points.
    assert!(olds > 10 && news > 2, "{olds} old, {news} new");
}

#[test]
fn holds_and_record_do_not_replace_each_other() {
    let storage = in_view();
    storage.change(VIEW, &[1, 2], &[]);

    storage.save(&Record { ceiling: 9, ..record_of(VIEW) }).unwrap();
    storage.change(VIEW, &[], &[1]);

    assert_eq!(storage.hold_ids(), [2]);
    assert_eq!(storage.load().unwrap().unwrap().ceiling, 9);
}

#[test]
fn raising_the_format_keeps_record_and_holds() {
    let storage = in_view();
    storage.change(VIEW, &[1], &[]);

    let mut lower = storage.envelope().unwrap();
    lower.format = FORMAT - 1;
    storage.write(Some(&lower), &RowChanges::default()).unwrap();
    storage.raise_format().unwrap();

    assert_eq!(storage.envelope().unwrap().format, FORMAT);
    assert_eq!(storage.load().unwrap(), Some(record_of(VIEW)));
    assert_eq!(storage.hold_ids(), [1]);
}

#[test]
fn holds_end_with_their_view() {
    let storage = in_view();
    storage.change(VIEW, &[1], &[]);

    storage.save(&record_of(VIEW + 1)).unwrap();
    assert_eq!(storage.load_holds().unwrap(), Saved::default());

    // The record has overtaken this save.
    storage.change(VIEW, &[2], &[]);
    assert_eq!(storage.load_holds().unwrap(), Saved::default());

    storage.save_holds(&merged([save(VIEW, &[3], &[]), save(VIEW + 1, &[4], &[])])).unwrap();
    assert_eq!(storage.hold_ids(), [4]);

    // Another group has a view with the same number.
    let mut other = record_of(VIEW + 1);
    other.installed.view.lease *= 2;
    storage.save(&other).unwrap();
    assert_eq!(storage.load_holds().unwrap(), Saved::default());
}

#[test]
fn damaged_holds_are_refused() {
    let key = |id: u64| id.to_be_bytes().to_vec();
    let writes = |id, value| RowChanges { written: vec![(key(id), value)], ..<_>::default() };
    let removes = |key| RowChanges { removed: vec![key], ..<_>::default() };
    let sealed = |hold: Vec<u8>| seal(&v1::KeptHold { hold: hold.into() });

    for damage in [
        writes(1, b"no checksum".into()),
        writes(1, sealed(b"no hold".into())),
        writes(1, sealed(hold(2).encode())),
        removes(key(1)),
        removes(Vec::new()),
    ] {
        let storage = in_view();
        storage.change(VIEW, &[1, 2], &[]);
        storage.write(None, &damage).unwrap();

        let error = storage.load_holds().unwrap_err();
        assert!(matches!(error, StorageError::Damaged { .. }), "{damage:?}: {error}");
    }
}

#[test]
fn copy_that_is_set_aside_has_holds_values_and_jobs() {
    let dir = tempdir().unwrap();
    let storage = Storage::open(dir.path(), &name("p1")).unwrap();
    storage.save(&record_of(VIEW)).unwrap();
    storage.change(VIEW, &[1, 2], &[]);

    for name in [values::FILE, jobs::JOURNAL] {
        fs::write(dir.path().join(name), name).unwrap();
    }

    let path = storage.set_aside().unwrap();
    for name in [values::FILE, jobs::JOURNAL] {
        assert_eq!(fs::read_to_string(path.join(name)).unwrap(), name);
    }

    let aside = Storage::open(&path, &name("p1")).unwrap();
    assert_eq!(aside.load_holds().unwrap(), storage.load_holds().unwrap());
    assert_eq!(aside.hold_ids(), [1, 2]);
}
