//! A sample of message logs with a gap and a mark. The gap comes from `force`, and all members have lost power later.
//!
//! No view follows the last messages, so only a mark proves their positions. `web1` has delivered the messages
//! before the gap itself, and `web2` has got them by its catch-up.

use super::{
    make::save,
    samples::{assert_kept, open},
    trio::{Kind, NAMES, Trio},
};
use crate::harness::{Dir, Group, PROGRAM, wait_until};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::{collections::BTreeMap, fs, path::Path};

const FLAGS: &str = "--durable";
/// The size of the header of a batch, and the offset of the length in it.
const HEADER: usize = 20;
const LENGTH: usize = 8;
/// The last of this many bytes is a guard.
const GUARDED: usize = 256;
/// The first bytes of `Line::Mark` and `Line::Missed`.
const MARK: u8 = 1;
const MISSED: u8 = 4;

/// The description of the sample.
#[derive(Deserialize, Serialize)]
struct Sample {
    /// The first and the last position of the gap.
    gap: (u64, u64),
    /// The positions and texts of all messages.
    messages: Vec<(u64, String)>,
}

impl Sample {
    fn last(&self) -> u64 {
        self.messages.last().unwrap().0
    }

    /// Whether a log has the gap, and ends with a mark of the last message.
    fn is_in(&self, lines: &[Vec<u8>]) -> bool {
        let gap = [vec![MISSED], varint(self.gap.0), varint(self.gap.1)].concat();
        let has_gap = lines.iter().any(|line| line.starts_with(&gap));

        let position = varint(self.last());
        let mark = lines.last().filter(|line| line[0] == MARK);
        has_gap && mark.is_some_and(|mark| mark.windows(position.len()).any(|it| it == position))
    }
}

/// Lets a released program write the sample.
pub(super) fn write(program: &Path, name: &Path) {
    let mut trio = Trio::new(Dir::new(), Kind::Agent, program, FLAGS);
    let send = |trio: &mut Trio, member, text: &str| (trio.send(member, text), text.to_owned());

    // The creator of a group breaks ties, so `web1` cannot continue without `web2`.
    trio.join(1);
    trio.join(0);
    let mut messages = vec![send(&mut trio, 1, "first"), send(&mut trio, 0, "before the gap")];
    trio.group.kill(&[1]);
    trio.group.wait_ok(0, "force --dead web2 --anyway");
    trio.group.wait_view();
    fs::remove_dir_all(trio.group.dir.join("web2")).unwrap();

    messages.push(send(&mut trio, 0, "after the gap"));
    let gap = (messages[1].0 + 1, messages[2].0 - 1);
    assert!(gap.0 <= gap.1, "the recovery has skipped no position");

    (1..3).for_each(|member| trio.join(member));
    messages.extend([send(&mut trio, 1, "marked"), send(&mut trio, 2, "last")]);
    let sample = Sample { gap, messages };
    let group = &mut trio.group;
    for member in NAMES {
        wait_until("the gap and the mark", || sample.is_in(&lines(&group.dir, member)));
    }

    group.kill(&[0, 1, 2]);
    save(&group.dir, &NAMES, &sample, name);
}

/// The encoded lines of the complete batches in a member's log, which is one file of format 1 (`storage/log/format.rs`).
fn lines(dir: &Dir, member: &str) -> Vec<Vec<u8>> {
    let file = fs::read(dir.join(&format!("{member}/order-{:020}.log", 1))).unwrap();

    let mut entries = Vec::<u8>::new();
    let mut rest = &file[..];
    while let Some((header, after)) = rest.split_at_checked(HEADER)
        && let Some((batch, after)) = after.split_at_checked(length(&header[LENGTH..]))
    {
        entries.extend(batch.chunks(GUARDED).flat_map(|chunk| &chunk[..chunk.len() - 1]));
        rest = after;
    }

    let mut lines = Vec::new();
    let mut rest = &entries[..];
    while !rest.is_empty() {
        let (entry, after) = rest[4..].split_at(length(rest));
        let end_of_number = entry.iter().position(|byte| *byte < 0x80).unwrap();
        lines.push(entry[end_of_number + 1..].to_vec());
        rest = after;
    }
    lines
}

/// Encodes a number as the lines do: seven bits per byte, the lowest first.
fn varint(number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint(number, &mut bytes);
    bytes
}

/// Reads the length at the beginning of these bytes.
fn length(bytes: &[u8]) -> usize {
    u32::from_be_bytes(*bytes.first_chunk().unwrap()) as usize
}

/// Unpacks the sample of each release that has it, and starts nothing.
fn samples() -> impl Iterator<Item = (Sample, Trio)> {
    open::<Sample>("marks").into_iter().map(|(path, sample, dir)| {
        println!("{}", path.display());
        (sample, Trio::new(dir, Kind::Agent, Path::new(PROGRAM), FLAGS))
    })
}

/// Checks that a member has delivered the messages of the sample, and reports the gap between them.
fn assert_delivered(sample: &Sample, group: &Group, member: usize) {
    let mut reader = group.spawn(member, "deliveries --from 1 --output json");
    reader.wait("the last message", |event| event["position"] == sample.last());

    let delivered = reader.all("delivered").into_iter();
    let delivered = delivered.map(|it| (it["position"].as_u64().unwrap(), it["text"].as_str()));
    let expected = sample.messages.iter().map(|(position, text)| (*position, Some(text.as_str())));
    assert_eq!(delivered.collect::<BTreeMap<_, _>>(), expected.collect());

    // The log has the positions of the gap. A history has the announcement of the loss instead.
    let (from, to) = sample.gap;
    match (&reader.all("missed")[..], &reader.all("loss")[..]) {
        ([missed], []) => assert_kept(&json!({"from": from, "to": to}).to_string(), missed),
        ([], [loss]) => assert_eq!(loss["after"], from - 1),
        _ => panic!("{:?}", reader.seen),
    }
}

#[test]
fn logs_have_a_gap_and_a_mark() {
    for (sample, trio) in samples() {
        for member in NAMES {
            let lines = lines(&trio.group.dir, member);
            assert!(sample.is_in(&lines), "{member}: {lines:?}");
        }
    }
}

/// A single member has no majority, so it knows only what its own log proves.
#[test]
fn member_delivers_up_to_its_mark() {
    for member in 0..2 {
        for (sample, mut trio) in samples() {
            trio.start(&[member]);
            trio.group[member].wait_for("ready");

            assert_delivered(&sample, &trio.group, member);
        }
    }
}

#[test]
fn force_keeps_the_marked_messages() {
    for (sample, mut trio) in samples() {
        trio.start(&[0]);
        trio.group.wait_ok(0, "force --dead web2,web3 --anyway");
        trio.group.wait_view();

        assert!(trio.send(0, "new") > sample.last());
        assert_delivered(&sample, &trio.group, 0);

        trio.stop();
        trio.start(&[0]);
        trio.group.wait_view();
        assert_delivered(&sample, &trio.group, 0);
    }
}
