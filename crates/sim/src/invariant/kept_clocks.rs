//! Kept clocks: a clock is a promise about the sender's later messages.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{multicast::Body, stack, view::View};
use std::collections::BTreeMap;

/// If a member has announced that all messages after sequence *s* will be later than *T*, it sends
/// none in that view that is not. Sequences have no gaps, and a repeated message is unchanged. A
/// member that passes on the announcements of others adds nothing to them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct KeptClocks {
    /// The announcements of each instance in each view.
    promises: BTreeMap<(Instance, u64), Promise>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Promise {
    /// All later messages must have a larger time.
    clock: u64,
    /// The last sequence before the view, once it is known.
    begin: Option<u64>,
    /// The times of all messages since then, ordered by sequence.
    times: Vec<u64>,
}

impl Invariant for KeptClocks {
    const NAME: &str = "kept_clocks";
    const SOURCE: &str = "docs/internals/multicast.md, T1: clocks are promises with a sequence";
    const PAPER: &str = "Lamport 1978, rules IR1 and IR2";
    const ALLOWS_GAPS: bool = true;

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, facts: &Facts) -> Checked {
        let Seen::Sent(_, stack::Message::Order(message)) = seen else {
            return Ok(());
        };
        match message.body {
            Body::Data { sequence, time, .. } => self.of(who, message.view).send(sequence, time),
            Body::Clock { time, after, .. } | Body::Lead { time, after } => {
                self.of(who, message.view).announce(time, after)
            }
            // An incomplete history may lack the last announcements of other members.
            Body::Clocks { time, .. } if !facts.has_gaps => {
                facts.views.get(message.view).map_or(Ok(()), |view| self.on_relay(who, view, time))
            }
            _ => Ok(()),
        }
    }
}

impl KeptClocks {
    fn of(&mut self, who: Instance, view: u64) -> &mut Promise {
        let begin = (view == 1).then_some(0);
        let blank = || Promise { begin, ..Promise::default() };
        self.promises.entry((who, view)).or_insert_with(blank)
    }

    fn on_relay(&self, who: Instance, view: &View, time: u64) -> Checked {
        for member in view.members.iter().filter(|member| member.id != who.node) {
            // A recording may lack the announcements of other members.
            let Some(promise) = self.promises.get(&(Instance::of(member), view.number)) else {
                continue;
            };
            let (name, clock) = (&member.name, promise.clock);
            ensure!(time <= clock, "reports clock {time} of {name}, which has sent only {clock}");
        }
        Ok(())
    }
}

impl Promise {
    fn send(&mut self, sequence: u64, time: u64) -> Checked {
        let begin = *self.begin.get_or_insert(sequence.saturating_sub(1));
        let last = begin + self.times.len() as u64;
        ensure!((begin + 1..=last + 1).contains(&sequence), "sends number {sequence} after {last}");
        if let Some(before) = self.times.get((sequence - begin) as usize - 1) {
            // This is another chunk of the message, or a repetition.
            let same = *before == time;
            ensure!(same, "sends number {sequence} with time {time}, and before with {before}");
            return Ok(());
        }
        let clock = self.clock;
        ensure!(
            time > clock,
            "sends number {sequence} with time {time}, but has promised a time after {clock}"
        );
        self.clock = time;
        self.times.push(time);
        Ok(())
    }

    fn announce(&mut self, time: u64, after: u64) -> Checked {
        let begin = *self.begin.get_or_insert(after);
        let last = begin + self.times.len() as u64;
        let is_sent = (begin..=last).contains(&after);
        ensure!(is_sent, "refers to number {after}, but has sent only {last}");
        let next = self.times.get((after - begin) as usize);
        if let Some(next) = next.filter(|next| **next <= time) {
            return Err(format!(
                "promises a time after {time} for everything after {after}, but sent {next}"
            ));
        }
        self.clock = self.clock.max(time);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{super::testing::*, *};

    /// Node 1 has sent the first chunk of message 1, with time 5.
    fn start() -> History<KeptClocks> {
        History::of(KeptClocks::default()).allows(&[(1, sends_chunk(1, 5, 0))])
    }

    #[test]
    fn chunks_and_repetitions_are_allowed() {
        start().allows(&[
            (1, sends_chunk(1, 5, 1)),
            (1, sends_clock(8, 1, &[1])),
            (1, sends_data(2, 9, "y")),
            (1, sends_chunk(1, 5, 0)),
            (1, sends_clock(8, 1, &[1])),
            (1, sends_clock(9, 2, &[2])),
            (2, sends_data(1, 1, "z")),
        ]);
    }

    #[test]
    fn clock_is_a_promise() {
        let early = [(2, sends_clock(5, 0, &[0])), (2, sends_data(1, 5, "x"))];
        start().rejects(&early, "promised a time after 5");
        start().rejects(&[(1, sends_data(2, 5, "y"))], "promised a time after 5");
        start().rejects(&[(1, sends_clock(5, 0, &[0]))], "but sent 5");
        start().rejects(&[(2, sends_clock(5, 1, &[1]))], "has sent only 0");
    }

    #[test]
    fn relayed_clock_was_announced() {
        let clocks = [(2, sends_clock(6, 0, &[1, 0, 0])), (3, sends_clock(5, 0, &[1, 0, 0]))];
        let announced = start().in_group(3).allows(&clocks);
        let relays = |time| [(1, sends_clocks(time, &[1, 0, 0], &[1, 1, 1]))];
        announced.allows(&relays(5));
        announced.rejects(&relays(6), "which has sent only 5");
    }

    #[test]
    fn message_keeps_its_number_and_time() {
        start().rejects(&[(1, sends_chunk(1, 6, 1))], "before with 5");
        start().rejects(&[(1, sends_data(3, 6, "z"))], "number 3 after 1");
    }

    #[test]
    fn next_view_resets_only_clocks() {
        let next = |line| (1, in_view(2, line));
        let sent = start().allows(&[next(sends_clock(2, 1, &[1])), next(sends_data(2, 3, "y"))]);
        let announced = sent.allows(&[next(sends_clock(4, 2, &[2]))]);
        announced.rejects(&[next(sends_data(3, 4, "z"))], "promised a time after 4");
        announced.rejects(&[next(sends_chunk(1, 5, 0))], "number 1 after 2");
    }
}
