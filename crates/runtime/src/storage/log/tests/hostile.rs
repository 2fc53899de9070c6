//! Messages that look like parts of a log.

use super::*;
use crate::wire::tests::random::{Random, check};
use std::time::Instant;

#[test]
fn payload_cannot_fake_a_batch() {
    let dir = written();
    let copy = dir.bytes();
    for text in [&header(&[])[..], &copy] {
        dir.append(&[entry_with(5, &[&[7; 700], text, &[7; 700]].concat())]);
        assert_torn_batch_is_dropped(&dir, copy.len(), &[1, 2, 3, 4]);
    }
}

/// The first release did not pad its batches.
#[test]
fn torn_unpadded_batch_is_dropped() {
    let dir = Dir::new();
    let mut bytes = Vec::new();
    let mut begin = 0;
    for number in 1..=4 {
        let mut batch = Batch::default();
        batch.push(&entry_with(number, &[&[7; 300], &bytes[..], &[7; 300]].concat()));
        batch.guard();

        begin = bytes.len();
        bytes.extend_from_slice(&batch.guarded);
    }

    fs::write(path(dir.0.path(), 1), &bytes).unwrap();
    assert_eq!(dir.numbers(), [1, 2, 3, 4]);
    assert_torn_batch_is_dropped(&dir, begin, &[1, 2, 3]);
}

/// Each header claims that its batch extends almost to the end of the file.
#[test]
fn false_headers_take_linear_time() {
    let dir = written();
    let begin = dir.bytes().len();

    let count = (8 << 20) / HEADER;
    let headers = (1..count).rev().flat_map(|left| {
        let mut header = header(&[]);
        header[MARK.len() + 1..PREFIX].copy_from_slice(&((left * HEADER) as u32).to_be_bytes());
        let sum = checksum(&[&header[..PREFIX]]).to_be_bytes();
        header[PREFIX..PREFIX + 4].copy_from_slice(&sum);
        header
    });

    let text: Vec<u8> = headers.collect();
    dir.append(&[entry_with(5, &text)]);

    let mut bytes = dir.bytes();
    lose(&mut bytes, begin / SECTOR, begin);
    dir.set_bytes(&bytes);

    let start = Instant::now();
    assert_eq!(dir.numbers(), [1, 2, 3, 4]);
    let took = start.elapsed();
    // Quadratic time would be many minutes, even on an idle machine.
    assert!(took.as_secs() < 60, "{took:?}");
}

/// Creates a payload from fragments of a log.
fn hostile(random: &mut Random, log: &[u8]) -> Vec<u8> {
    let mut text = Vec::new();
    for _ in 0..random.below(6) {
        let length = random.below(600);
        match random.below(6) {
            0 => text.extend_from_slice(&header(&[])),
            1 => text.extend_from_slice(log),
            2 => text.extend_from_slice(&header(&vec![GUARD; length])),
            3 => text.extend(std::iter::repeat_n(GUARD, length)),
            4 => text.extend(std::iter::repeat_n(0, length)),
            _ => text.extend((0..length).map(|_| random.byte())),
        }
    }

    text
}

/// Creates a log with hostile entries. Returns its bytes, the offset of the last batch, and the last entry before it.
fn hostile_log(dir: &Dir, random: &mut Random) -> (Vec<u8>, usize, u64) {
    let (mut log, _) = Log::open(dir.0.path(), false).unwrap();

    let mut bytes = Vec::new();
    let mut begin = 0;
    let mut number = 0;
    let mut before = 0;
    for _ in 0..2 + random.below(3) {
        begin = bytes.len();
        before = number;

        let first = number + 1;
        number += random.pick(&[1, 2, 3]);
        let entries: Vec<_> =
            (first..=number).map(|number| entry_with(number, &hostile(random, &bytes))).collect();
        write(&mut log, &entries).unwrap();
        bytes = dir.bytes();
    }

    (bytes, begin, before)
}

/// A crash only loses the last batch, and all damage is noticed. `make fuzz` runs more cases, with new seeds.
#[test]
fn fuzz_crashes_differ_from_damage() {
    check(25, |random| {
        let dir = Dir::new();
        let (whole, begin, before) = hostile_log(&dir, random);

        // Crashes during the last write.
        for _ in 0..10 {
            let mut bytes = whole.clone();
            if random.flag() {
                bytes.truncate(begin + random.below(whole.len() - begin));
            }
            for sector in begin / SECTOR..bytes.len().div_ceil(SECTOR) {
                if random.below(3) == 0 {
                    lose(&mut bytes, sector, begin);
                }
            }

            dir.set_bytes(&bytes);
            let read = dir.numbers();
            assert!(bytes == whole || read == (1..=before).collect::<Vec<_>>());
        }

        // Damage to earlier batches.
        for _ in 0..10 {
            let mut bytes = whole.clone();
            let at = random.below(begin);
            if at / SECTOR < begin / SECTOR && random.flag() {
                lose(&mut bytes, at / SECTOR, 0);
            } else {
                bytes[at] ^= 1 << random.below(8);
            }

            dir.set_bytes(&bytes);
            assert!(dir.open().is_err(), "damage at {at} is not noticed");
        }
    });
}
