//! The data directory after crashes, disk errors and damage.

pub(crate) mod disk;
mod holds;

use super::{
    backend::{explain, settings},
    checksum::seal,
    envelope::{Envelope, FORMAT, Unreadable},
    *,
};
use crate::{
    testing::name,
    wire::{
        WireError,
        tests::random::{Random, check},
        v1,
    },
};
use disk::{Disk, Power};
use prost::Message as _;
use roundelay_core::tokenring::{LockName, Placed};
use tempfile::tempdir;

/// The part of the file that affects how the rest is read, in bytes.
const HEADER: usize = 320;
/// The bit that tells redb which of two slots is current. No checksum covers it, so changing it returns the
/// previous record.
const PRIMARY: usize = 9 * 8;

/// Creates records of different sizes.
pub(super) fn records(count: usize) -> Vec<Record> {
    let mut records = Random::new(0).list(count..=count, Random::record);
    for (at, record) in records.iter_mut().enumerate() {
        record.cluster = at as u64;

        // Some records need several pages, and some let the file grow.
        let tokens = [0, 0, 0, 300, 8_000][at % 5];
        record.installed.lock.tokens.extend((0..tokens).map(|number| {
            // The list has to stay sorted. No random name has a tilde.
            let lock = LockName::new(&format!("~{number:063}")).unwrap();
            Placed { hops: 1, ..Placed::new(lock, 0) }
        }));
    }

    records
}

impl Storage {
    /// Opens the storage on a simulated disk.
    fn on(disk: &Disk, power: Power) -> Result<Self> {
        let path = PathBuf::from(FILE);
        let opened = settings().create_with_backend(disk.powered(power));
        let database = opened.map_err(|error| explain(error.into(), "open", &path))?;
        // No directory has this path, so the tally stays unwritten.
        let tally = Tally::beside(&path.join(FILE), RECORD_SLOT).into();
        Ok(Self { tally, ..Self::new(database, &name("p1"), path) })
    }

    /// Creates a disk with an empty record.
    fn new_disk() -> Disk {
        let disk = Disk::default();
        let storage = Self::on(&disk, Power::Stable).unwrap();
        storage.write(Some(&Envelope::new(&storage.node, None)), &RowChanges::default()).unwrap();
        drop(storage);
        disk
    }
}

/// Opens a data directory of `p1`.
pub(super) fn storage(dir: &Path) -> Arc<Storage> {
    Arc::new(Storage::open(dir, &name("p1")).unwrap())
}

pub(super) fn any_record() -> Record {
    Random::new(0).record()
}

/// Opens the storage of `p1` on a disk with this power supply.
pub(crate) fn stored_until(power: Power) -> Storage {
    let disk = Storage::new_disk();
    let storage = Storage::on(&disk, Power::Stable).unwrap();
    disk.limit(power);
    storage
}

/// Reads the record, after up to three crashes during the recovery.
fn recovered(disk: &Disk, random: &mut Random) -> Option<Record> {
    for _ in 0..3 {
        let power = Power::Until(random.below(40));
        let read = Storage::on(disk, power).and_then(|storage| storage.load());
        if disk.lost_power() {
            disk.crash(random);
        } else {
            read.unwrap();
        }
    }

    let storage = Storage::on(disk, Power::Stable).unwrap();
    let read = storage.load().unwrap();

    // The record must stay the same from now on, even if the power fails.
    std::mem::forget(storage);
    disk.crash(random);
    let again = Storage::on(disk, Power::Stable).unwrap().load().unwrap();
    assert_eq!(again, read);
    read
}

#[test]
fn crash_leaves_old_or_new_record() {
    let records = records(5);
    let mut olds = 0;
    let mut news = 0;

    for seed in 0..80 {
        let random = &mut Random::new(seed);
        let disk = Storage::new_disk();
        let mut kept = None;

        for _ in 0..3 {
            let power = Power::Until(random.below(60));
            let mut wanted = kept.clone();
            if let Ok(storage) = Storage::on(&disk, power) {
                assert_eq!(storage.load().ok(), (!disk.lost_power()).then(|| kept.clone()));
                for _ in 0..random.below(4) {
                    let next = &records[random.below(records.len())];
                    wanted = Some(next.clone());
                    match storage.save(next) {
                        Ok(()) => kept.clone_from(&wanted),
                        Err(error) => {
                            assert!(matches!(error, StorageError::Io { .. }), "{error}");
                            assert!(storage.save(next).is_err(), "after an error nothing is saved");
                            break;
                        }
                    }
                }
            }

            disk.crash(random);
            let read = recovered(&disk, random);
            assert!(read == kept || read == wanted, "seed {seed}: neither old nor new");
            if kept != wanted {
                if read == kept {
                    olds += 1;
                } else {
                    news += 1;
                }
            }
            kept = read;
        }
    }

    // The crashes happened at different points.
    assert!(olds > 10 && news > 2, "{olds} old, {news} new");
}

#[test]
fn changed_bytes_are_noticed() {
    let records = records(2);
    let disk = Storage::new_disk();
    let storage = Storage::on(&disk, Power::Stable).unwrap();
    storage.save(&records[0]).unwrap();
    storage.save(&records[1]).unwrap();

    let running = disk.bytes();
    drop(storage);
    let closed = disk.bytes();

    let read = |bytes: Vec<u8>| {
        let storage = Storage::on(&Disk::with(bytes), Power::Stable)?;
        let envelope = storage.envelope()?;
        assert_eq!(envelope.node, storage.node);
        storage.load()
    };

    for bytes in [running, closed] {
        assert_eq!(read(bytes.clone()).unwrap().as_ref(), Some(&records[1]));

        let mut noticed = 0;
        let used: Vec<usize> = (HEADER..bytes.len()).filter(|at| bytes[*at] != 0).collect();
        let others = Random::new(7).list(400..=400, |random| random.pick(&used) * 8 + 3);
        for bit in (0..HEADER * 8).chain(others).filter(|bit| *bit != PRIMARY) {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            match read(bytes) {
                Ok(read) => assert!(read.as_ref() == Some(&records[1]), "bit {bit}"),
                Err(_) => noticed += 1,
            }
        }

        assert!(noticed > 100, "{noticed}");
    }
}

#[test]
fn records_survive_encoding() {
    check(1_000, |random| {
        let record = random.maybe(Random::record);
        let bytes = Envelope::new(&name("p1"), record.as_ref()).encode();
        let envelope = Envelope::decode(&bytes).unwrap();
        assert_eq!(&envelope.node, &name("p1"));
        assert_eq!(envelope.record(), Ok(record));
    });
}

#[test]
fn changed_record_is_refused() {
    check(2_000, |random| {
        let intact = Envelope::new(&name("p1"), Some(&random.record())).encode();
        let bytes = random.corrupt(&intact);
        if bytes != intact {
            assert_eq!(Envelope::decode(&bytes), Err(Unreadable::Checksum));
        }

        let cut = &intact[..random.below(intact.len())];
        assert_eq!(Envelope::decode(cut), Err(Unreadable::Checksum));
    });
}

/// Simulates a defect in the version that wrote the record: the checksum is correct.
#[test]
fn arbitrary_record_is_refused() {
    let sealed = |record: Vec<u8>| {
        // Anything that can be read is a valid record.
        if let Ok(Some(record)) = read(v1::Kept { record: Some(record.into()), ..kept() }) {
            let again = Envelope::new(&name("p1"), Some(&record)).encode();
            assert_eq!(Envelope::decode(&again).unwrap().record(), Ok(Some(record)));
        }
    };

    check(4_000, |random| {
        sealed(random.list(0..=300, Random::byte));

        let mut bytes = crate::wire::from_record(&random.record()).encode_to_vec();
        for _ in 0..=random.below(3) {
            let at = random.below(bytes.len());
            bytes[at] = random.byte();
        }
        sealed(bytes);
    });
}

fn kept() -> v1::Kept {
    v1::Kept { format: 1, program: "9.9.9".into(), node: "p1".into(), ..<_>::default() }
}

fn read(kept: v1::Kept) -> std::result::Result<Option<Record>, Unreadable> {
    Envelope::decode(&seal(&kept)).and_then(Envelope::record)
}

#[test]
fn newer_record_names_its_version() {
    assert_eq!(read(kept()), Ok(None));

    let newer = Err(Unreadable::Newer { program: "9.9.9".into() });
    assert_eq!(read(v1::Kept { format: FORMAT + 1, node: String::new(), ..kept() }), newer);

    // An unknown mode.
    let mut record = crate::wire::from_record(&records(1)[0]);
    record.installed.as_mut().unwrap().view.as_mut().unwrap().mode = 9;
    let record = Some(record.encode_to_vec().into());
    assert_eq!(read(v1::Kept { record, ..kept() }), newer);

    let nameless = v1::Kept { node: "a b".into(), ..kept() };
    assert_eq!(read(nameless), Err(Unreadable::Impossible(WireError::Field("name"))));

    let empty = v1::Kept { record: Some(<_>::default()), ..kept() };
    assert_eq!(read(empty), Err(Unreadable::Impossible(WireError::Field("value"))));
}

#[test]
fn starting_child_does_not_keep_the_directory_locked() {
    let dir = tempdir().unwrap();
    let storage = Storage::open(dir.path(), &name("p1")).unwrap();
    let _inherited = storage.lock.as_ref().unwrap().0.try_clone().unwrap();

    drop(storage);
    assert!(Storage::open(dir.path(), &name("p1")).is_ok());
}

#[test]
fn directory_keeps_its_record() {
    let home = tempdir().unwrap();
    let dir = home.path().join("of/p1");
    let record = records(1).remove(0);

    let storage = Storage::open(&dir, &name("p1")).unwrap();
    assert_eq!(storage.load().unwrap(), None);
    storage.save(&record).unwrap();

    let in_use = Storage::open(&dir, &name("p1")).unwrap_err();
    assert!(matches!(&in_use, StorageError::InUse { dir: named } if *named == dir));

    drop(storage);
    let other = Storage::open(&dir, &name("p2")).unwrap_err().to_string();
    assert!(other.contains("belongs to p1, not to p2"), "{other}");

    // An incomplete file has no effect.
    fs::write(dir.join(UNFINISHED), "half").unwrap();
    let storage = Storage::open(&dir, &name("p1")).unwrap();
    assert_eq!(storage.load().unwrap(), Some(record));
    drop(storage);

    fs::remove_file(dir.join(FILE)).unwrap();
    assert_eq!(Storage::open(&dir, &name("p1")).unwrap().load().unwrap(), None);
}

#[test]
fn storage_errors_name_a_remedy() {
    let home = tempdir().unwrap();
    let dir = home.path().to_owned();
    let open = || Storage::open(&dir, &name("p1")).map(drop);
    open().unwrap();

    let file = dir.join(FILE);
    let intact = fs::read(&file).unwrap();

    let damaged = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        let error = open().unwrap_err();
        assert!(matches!(error, StorageError::Damaged { .. }), "{error:?}");
        let text = error.to_string();
        assert!(text.contains("view.redb is damaged ("), "{text}");
        assert!(text.contains("move the data directory away"), "{text}");
    };

    damaged(b"");
    damaged(b"no database");
    damaged(&vec![7; intact.len()]);
    damaged(&intact[..intact.len() / 2]);

    fs::write(&file, &intact).unwrap();
    let write = |bytes: &[u8]| {
        let database = settings().open(&file).unwrap();
        backend::write(&database, &file, Some(bytes), &RowChanges::default(), Phases::Two, 0)
            .unwrap();
    };
    write(b"????");
    assert!(open().unwrap_err().to_string().contains("the checksum of its record is wrong"));

    write(&seal(&v1::Kept { format: FORMAT + 1, ..kept() }));
    let newer = open().unwrap_err().to_string();
    assert!(newer.contains("was written by version 9.9.9, and this version"), "{newer}");

    // A file has the name of the directory.
    let error = Storage::open(&file, &name("p1")).unwrap_err().to_string();
    assert!(error.contains("cannot create the data directory"), "{error}");
}

#[test]
fn summary_of_a_stop_belongs_to_its_group_and_may_be_removed() {
    let dir = tempdir().unwrap();
    drop(Storage::open(dir.path(), &name("p1")).unwrap());
    let path = dir.path().join(file::LAST_STOP);

    fs::write(&path, "summary").unwrap();
    let files = dir_check::DirCheck::new(dir.path(), false);
    files.check().unwrap();
    fs::remove_file(&path).unwrap();
    files.check().unwrap();

    fs::write(&path, "summary").unwrap();
    let aside = set_group_aside(dir.path(), &name("p1")).unwrap();
    assert!(!path.exists() && aside.join(file::LAST_STOP).exists());
}
