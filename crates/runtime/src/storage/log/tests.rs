mod hostile;

use super::{format::*, *};
use bytes::Bytes;
use roundelay_core::{tokenring::Mode, view::View};
use tempfile::TempDir;

/// A directory with a log.
struct Dir(TempDir);

impl Dir {
    fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    fn open(&self) -> Result<(Log, Vec<u64>)> {
        let (log, entries) = Log::open(self.0.path(), true)?;
        Ok((log, entries.iter().map(|entry| entry.number).collect()))
    }

    fn numbers(&self) -> Vec<u64> {
        self.open().unwrap().1
    }

    fn error(&self) -> String {
        self.open().unwrap_err().to_string()
    }

    fn bytes(&self) -> Vec<u8> {
        fs::read(self.only_file()).unwrap()
    }

    fn set_bytes(&self, bytes: &[u8]) {
        fs::write(self.only_file(), bytes).unwrap();
    }

    /// Opens the log, and appends one batch.
    fn append(&self, entries: &[LogEntry]) {
        write(&mut self.open().unwrap().0, entries).unwrap();
    }

    fn only_file(&self) -> PathBuf {
        path(self.0.path(), files(self.0.path()).unwrap()[0])
    }
}

impl Log {
    /// Simulates a full disk.
    #[cfg(target_os = "linux")]
    pub(crate) fn fill(&mut self) {
        self.last.as_mut().unwrap().0 = File::options().write(true).open("/dev/full").unwrap();
    }
}

fn entry_with(number: u64, payload: &[u8]) -> LogEntry {
    let payload = Bytes::copy_from_slice(payload);
    LogEntry { number, line: Line::Message { sender: 1, sequence: number, time: 7, payload } }
}

fn entry(number: u64, bytes: usize) -> LogEntry {
    entry_with(number, &vec![number as u8; bytes])
}

fn write(log: &mut Log, entries: &[LogEntry]) -> Result<()> {
    let mut batch = Batch::default();
    for entry in entries {
        batch.push(entry);
    }

    assert_eq!(log.write(&mut batch)?, entries.last().unwrap().number);
    Ok(())
}

/// Creates a log with the batches [1], [2, 3] and [4]. Entry 1 marks earlier entries as lost.
fn written() -> Dir {
    let dir = Dir::new();
    let (mut log, entries) = dir.open().unwrap();
    assert_eq!(entries, [1]);

    write(&mut log, &[entry(2, 10), entry(3, 10)]).unwrap();
    write(&mut log, &[entry(4, 10)]).unwrap();
    dir
}

/// Creates a log with entries of one MiB up to this number. Returns the first number of each file.
fn several_files(last: u64) -> (Dir, Log, Vec<u64>) {
    let dir = Dir::new();
    let (mut log, _) = dir.open().unwrap();
    for number in 2..=last {
        write(&mut log, &[entry(number, 1 << 20)]).unwrap();
    }

    let firsts = files(dir.0.path()).unwrap();
    (dir, log, firsts)
}

/// Zeroes a sector from `at` on, as if it had never been written.
fn lose(bytes: &mut [u8], sector: usize, at: usize) {
    let end = ((sector + 1) * SECTOR).min(bytes.len());
    bytes[(sector * SECTOR).max(at)..end].fill(0);
}

/// Checks that the last batch, which begins at `begin`, is dropped if any of its sectors is lost.
fn assert_torn_batch_is_dropped(dir: &Dir, begin: usize, remaining: &[u64]) {
    let whole = dir.bytes();
    for sector in begin / SECTOR..whole.len().div_ceil(SECTOR) {
        let mut bytes = whole.clone();
        lose(&mut bytes, sector, begin);
        dir.set_bytes(&bytes);
        assert_eq!(dir.numbers(), remaining, "sector {sector}");
    }
}

#[test]
fn log_returns_what_was_written() {
    let dir = written();

    let (_, entries) = Log::open(dir.0.path(), true).unwrap();
    assert_eq!(entries[0].line, Line::Unlogged);
    assert_eq!(entries[1..], [entry(2, 10), entry(3, 10), entry(4, 10)]);
    assert!(Log::is_in(dir.0.path()).unwrap());

    dir.append(&[entry(5, 0)]);
    assert_eq!(dir.numbers(), [1, 2, 3, 4, 5]);
}

#[test]
fn node_without_view_gets_empty_log() {
    let dir = written();
    fs::write(path(dir.0.path(), 5), []).unwrap();

    assert_eq!(Log::open(dir.0.path(), false).unwrap().1, []);
    assert_eq!(files(dir.0.path()).unwrap(), [1]);
    assert_eq!(dir.bytes(), []);
}

/// Simulates a power failure after the record of the first view was saved.
#[test]
fn missing_log_differs_from_empty_log() {
    let dir = Dir::new();
    Log::open(dir.0.path(), false).unwrap();
    assert_eq!(dir.numbers(), []);

    // The first batch is incomplete.
    fs::write(dir.only_file(), &header(&[7; 99])[..]).unwrap();
    let (mut log, entries) = dir.open().unwrap();
    assert_eq!(entries, []);

    write(&mut log, &[entry(1, 10)]).unwrap();
    assert_eq!(Log::open(dir.0.path(), true).unwrap().1, [entry(1, 10)]);

    fs::remove_file(dir.only_file()).unwrap();
    for _ in 0..2 {
        let unlogged = LogEntry { number: 1, line: Line::Unlogged };
        assert_eq!(Log::open(dir.0.path(), true).unwrap().1, [unlogged]);
    }

    // Simulates a power failure during that write.
    fs::rename(dir.only_file(), dir.only_file().with_extension(UNFINISHED)).unwrap();
    assert_eq!(dir.numbers(), [1]);
}

#[test]
fn only_newest_file_may_be_empty() {
    for firsts in [&[5][..], &[1, 5], &[5, 9], &[1]] {
        let dir = Dir::new();
        for first in firsts {
            fs::write(path(dir.0.path(), *first), []).unwrap();
        }

        if firsts == [1] {
            assert_eq!(dir.numbers(), []);
        } else {
            assert!(dir.error().contains("earlier entries"), "{firsts:?}");
        }
    }
}

#[test]
fn incomplete_last_batch_is_dropped() {
    let dir = written();
    let whole = dir.bytes();
    let last = (0..whole.len()).rfind(|at| read_batch(&whole, *at).is_some()).unwrap();

    for end in last..whole.len() {
        dir.set_bytes(&whole[..end]);
        assert_eq!(dir.numbers(), [1, 2, 3], "torn at {end}");

        // New entries follow the last complete batch.
        dir.append(&[entry(4, 1)]);
        assert_eq!(dir.numbers(), [1, 2, 3, 4]);
    }
}

#[test]
fn flipped_bit_is_damage() {
    let dir = written();
    let check = |bits: &mut dyn Iterator<Item = usize>| {
        let whole = dir.bytes();
        for bit in bits.take_while(|bit| *bit < whole.len() * 8) {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            dir.set_bytes(&bytes);

            let error = dir.error();
            assert!(error.contains(".log is damaged (a wrong checksum)"), "bit {bit}: {error}");
            assert_eq!(dir.bytes(), bytes, "a damaged file is not changed");
        }

        dir.set_bytes(&whole);
    };

    check(&mut (0..));

    // This also works for a payload of zeros.
    dir.append(&[entry_with(5, &[0; 3 * SECTOR])]);
    check(&mut (0..).step_by(41));
}

#[test]
fn no_sector_of_a_batch_is_zero() {
    let mut batch = Batch::default();
    for length in 1..1200 {
        batch.bytes = vec![0; length];
        batch.guard();
        let written = batch.guarded.clone();
        assert_eq!(unguarded(&written[HEADER..]).unwrap(), batch.bytes);

        for begin in 0..SECTOR {
            let cut = SECTOR - begin;
            let (first, rest) = written.split_at(cut.min(written.len()));
            let mut sectors = rest.chunks(SECTOR).chain([first]);
            assert!(sectors.all(|sector| sector.iter().any(|byte| *byte != 0)));
        }
    }

    for begin in 0..HEADER {
        assert!(header(&[])[begin..].iter().any(|byte| *byte != 0));
    }
}

#[test]
fn batch_with_missing_sector_is_dropped() {
    let dir = written();
    let begin = dir.bytes().len();
    dir.append(&[entry(5, 2000)]);
    assert_torn_batch_is_dropped(&dir, begin, &[1, 2, 3, 4]);
}

#[test]
fn missing_log_file_is_noticed() {
    for missing in 0..3 {
        let (dir, _, firsts) = several_files(24);
        assert_eq!(firsts.len(), 3);
        fs::remove_file(path(dir.0.path(), firsts[missing])).unwrap();

        match missing {
            0 => assert_eq!(dir.numbers()[0], firsts[1]),
            1 => assert!(dir.error().contains("earlier entries")),
            _ => assert!(dir.error().contains("part is missing")),
        }
    }
}

#[test]
fn crash_between_two_files_loses_nothing() {
    let dir = written();
    let old = dir.bytes();

    // The new file exists, and the seal of the old one is incomplete.
    fs::write(path(dir.0.path(), 5), []).unwrap();
    fs::write(dir.only_file(), [&old[..], &header(&[])[..9]].concat()).unwrap();

    dir.append(&[entry(5, 10)]);
    assert_eq!(dir.numbers(), [1, 2, 3, 4, 5]);
}

#[test]
fn unknown_format_names_version() {
    let dir = written();
    let mut bytes = dir.bytes();

    bytes[MARK.len()] = b'2';
    let sum = checksum(&[&bytes[..PREFIX]]).to_be_bytes();
    bytes[PREFIX..PREFIX + 4].copy_from_slice(&sum);
    dir.set_bytes(&bytes);

    let error = dir.error();
    assert!(error.contains("another version"), "{error}");
}

#[test]
fn log_newer_than_record_is_refused() {
    let mut record = crate::storage::tests::records(1).remove(0);
    record.installed.view.number = 7;

    let began = |number, mode| {
        let view = View { number, mode, ..record.installed.view.clone() };
        let cut = Box::new(record.installed.order.clone());
        vec![LogEntry { number: 1, line: Line::Began { view: view.into(), cut, position: 0 } }]
    };
    let mode = record.installed.view.mode;
    let check = |entries: Vec<LogEntry>| check_record(&record, &entries, Path::new("view.redb"));

    assert!(check(Vec::new()).is_ok());
    assert!(check(began(6, mode)).is_ok());
    assert!(check(began(7, mode)).is_ok());

    let other = if mode == Mode::Rest { Mode::Circulate } else { Mode::Rest };
    for log in [began(8, mode), began(7, other)] {
        let error = check(log).unwrap_err().to_string();
        assert!(error.contains("old copy"), "{error}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn full_disk_keeps_earlier_entries() {
    let dir = written();
    let (mut log, _) = dir.open().unwrap();
    log.fill();

    let mut batch = Batch::default();
    batch.push(&entry(5, 10));
    assert!(log.write(&mut batch).unwrap() < 5);

    let error = log.full_error().to_string();
    assert!(error.contains("cannot write ") && error.contains("free some space"), "{error}");
    assert_eq!(dir.numbers(), [1, 2, 3, 4]);
}

#[test]
fn unneeded_log_files_are_deleted() {
    let (dir, mut log, before) = several_files(40);
    assert!(before.len() > 3, "{before:?}");

    let mut batch = Batch::default();
    batch.push(&entry(41, 1));
    batch.trim(before[2]);
    log.write(&mut batch).unwrap();

    assert_eq!(files(dir.0.path()).unwrap(), before[2..]);
    assert_eq!(dir.numbers(), (before[2]..=41).collect::<Vec<_>>());
}

#[cfg(target_os = "linux")]
#[test]
fn refused_batch_is_not_confirmed_until_it_is_repeated() {
    let dir = Dir::new();
    let (mut log, _) = dir.open().unwrap();
    write(&mut log, &[entry(2, 10)]).unwrap();

    let mut batch = Batch::default();
    batch.push(&entry(3, 5000));
    let mut real = log.last.as_ref().unwrap().0.try_clone().unwrap();
    log.fill();
    assert_eq!(log.write(&mut batch).unwrap(), 2);
    assert!(log.lacks_room());

    // The disk had taken a part of the batch.
    real.write_all(&batch.finish()[..2000]).unwrap();
    log.last.as_mut().unwrap().0 = real;
    assert_eq!(log.write(&mut batch).unwrap(), 3);

    write(&mut log, &[entry(4, 10)]).unwrap();
    assert!(!log.lacks_room());
    assert_eq!(dir.numbers(), [1, 2, 3, 4]);
}

#[test]
fn new_log_removes_only_the_segments_of_the_archive() {
    let dir = Dir::new();
    let archive = dir.0.path().join(crate::file::ARCHIVE);
    let [segment, foreign] = ["0000000000000007-1.open", "notes.txt"].map(|it| archive.join(it));

    fs::create_dir(&archive).unwrap();
    for file in [&segment, &foreign] {
        fs::write(file, "text").unwrap();
    }

    Log::open(dir.0.path(), false).unwrap();
    assert!(!segment.exists() && foreign.exists());
}
