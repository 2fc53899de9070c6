//! How much is asked of a neighbour at a time.

use super::{
    super::{Content, Gossip, Message, Range, Rumor, Timer, Topic, WANT_BYTES, WANT_RUMORS},
    steps::{One, digest, have, heard, origin, peer, record, rumor, send, want},
};
use crate::protocol::{Effect, EffectOf, Input};
use alloc::{collections::VecDeque, vec, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

/// How one catches up with a neighbour that has a lot.
#[derive(Debug, PartialEq, Eq)]
struct Course {
    /// How often it was asked for more.
    times: u32,
    /// How many rumors were asked for and had not come, at most.
    ahead: u64,
}

/// A node that is catching up, and a neighbour that answers it.
struct Pair {
    one: One,
    wants_at: Option<Duration>,
    /// What the neighbour was asked for and has not answered yet: the sequences of each question.
    asked: VecDeque<Vec<u64>>,
    times: u32,
}

impl Pair {
    fn perform(&mut self, effects: Vec<EffectOf<Gossip>>) {
        let before = self.asked.len();
        for effect in effects {
            match effect {
                Effect::Send { message: Message::Want { ranges, .. }, .. } => {
                    let sequences = ranges.iter().flat_map(|range| range.first..=range.last);
                    self.asked.push_back(sequences.collect());
                }
                Effect::SetTimer { timer: Timer::Want, after } => {
                    self.wants_at = Some(self.one.now + after);
                }
                _ => {}
            }
        }
        self.times += u32::from(self.asked.len() > before);
    }

    /// Lets time pass, and the timer fire.
    fn pass(&mut self, time: Duration) {
        self.one.now += time;
        while self.wants_at.take_if(|at| *at <= self.one.now).is_some() {
            let effects = self.one.timer(Timer::Want, 0);
            self.perform(effects);
        }
    }
}

/// The neighbour has said this many rumors of so many bytes, and answers with one each `pause`; no question with more
/// than any version does.
fn catch_up(missed: u64, bytes: usize, pause: Duration) -> Course {
    let mut one = One::tree(&[1]);
    one.message(1, Message::Rumor(record(9, 1)));
    let announced = one.message(1, digest(vec![have(9, missed + 1)], false));
    let mut pair = Pair { one, wants_at: None, asked: VecDeque::new(), times: 0 };
    pair.perform(announced);
    pair.pass(Duration::from_millis(50));
    let payload = Bytes::from(vec![0; bytes]);
    let mut most = 0;
    while let Some(question) = pair.asked.pop_front() {
        let answered = WANT_RUMORS.min(WANT_BYTES.div_ceil(bytes));
        assert!(pair.times == 1 || question.len() <= answered, "the rest is asked for again");
        for (at, sequence) in question.iter().enumerate().take(answered) {
            let ahead = question.len() - at + pair.asked.iter().map(Vec::len).sum::<usize>();
            most = most.max(ahead as u64);
            pair.pass(pause);
            let content = Content::User { topic: Topic::default(), payload: payload.clone() };
            let answer = Rumor { content, ..rumor(9, *sequence, 1) };
            let effects = pair.one.message(1, Message::Rumor(answer));
            pair.perform(effects);
        }
        pair.pass(Duration::ZERO);
    }
    let status = pair.one.gossip.status();
    assert_eq!((status.missing, status.repaired, status.duplicates), (0, missed, 0));
    Course { times: pair.times, ahead: most }
}

#[test]
fn who_answers_fast_is_asked_for_eight_times_as_much_each_time() {
    let course = catch_up(10_000, 64, Duration::from_nanos(1));
    assert_eq!(course, Course { times: 6, ahead: 10_000 - 5 * 256 });
}

/// What is said meanwhile comes behind it.
#[test]
fn no_more_is_asked_for_than_comes_in_a_quarter_of_a_second() {
    let slow = Duration::from_millis(1);
    assert_eq!(catch_up(10_000, 64, slow).ahead, 256);
    let course = catch_up(10_000, 64, slow / 10);
    assert!((2000..=2600).contains(&course.ahead), "{course:?}");
}

/// Who understands it gets small rumors without a header for each.
#[test]
fn what_follows_each_other_goes_together() {
    let mut one = One::tree(&[1]);
    one.message(1, Message::Rumor(record(9, 1)));
    for sequence in [1, 2, 4, 5, 6] {
        one.message(1, Message::Rumor(rumor(9, sequence, 1)));
    }
    let ranges = vec![Range { origin: origin(9), first: 0, last: 9 }];
    let together = |first, count| {
        let said = vec![(2, Topic::default(), Bytes::from_static(b"hello")); count];
        send(2, Message::Rumors { origin: origin(9), first, said })
    };
    let named = send(2, Message::Rumor(record(9, 2)));
    one.input(Input::LinkUp(peer(2)));
    assert_eq!(one.message(2, want(ranges)), [named, together(1, 2), together(4, 3)]);
    // Whoever gets them hears each.
    let mut other = One::tree(&[1]);
    other.message(1, Message::Rumor(record(9, 1)));
    let said = vec![(2, Topic::default(), Bytes::from_static(b"hello")); 3];
    let heard_all = other.message(1, Message::Rumors { origin: origin(9), first: 1, said });
    let all_heard = [1, 2, 3].map(|sequence| heard(9, sequence, 2));
    assert!(all_heard.iter().all(|one| heard_all.contains(one)), "{heard_all:?}");
}

/// An answer has nine of these. Then it is known how large they are, and no more is asked for at a time.
#[test]
fn large_rumors_are_asked_for_in_questions_that_are_answered_whole() {
    let course = catch_up(1000, 60_000, Duration::from_nanos(1));
    assert!((300..=360).contains(&course.ahead), "{course:?}");
}
