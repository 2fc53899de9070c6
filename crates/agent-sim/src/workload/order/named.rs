//! A named reader continues with its first unfinished ordered message, or reports a gap there.

use super::{AUDIT_MAX, Order};
use crate::{
    trace,
    workload::{
        named::{NamedReader, wait_until},
        user::index_of,
    },
};
use roundelay_client::{Client, Delivery, Error, Event, Stream};
use std::{ops::RangeInclusive, path::Path};

#[derive(Clone, Copy)]
pub(super) struct Progress {
    /// The first position that the reader has neither handled nor reported as a gap.
    next: u64,
    /// The reader has saved at least this position. The later ones may come again in its next run.
    saved: u64,
    /// The first position that may come in this run.
    earliest: u64,
    /// Whether the message at `next` has reached the handler.
    is_unfinished: bool,
}

impl Progress {
    pub(super) const NEW: Self = Self { next: 1, saved: 1, earliest: 1, is_unfinished: false };
}

impl Order {
    /// Checks that the named reader advances, unless it has had all messages. [`Self::check_skipped`] judges its holes.
    pub(in crate::workload) async fn audit_named(&self) {
        let next = self.named.get().next;
        let is_behind = self.positions.borrow().range(next..).next().is_some();

        if is_behind && !wait_until(AUDIT_MAX, || self.named.get().next != next).await {
            self.judge.fail(format!("the named reader is stuck at position {next}"));
        }
    }

    fn on_named_start(&self) {
        let progress = self.named.get();
        self.named.set(Progress { earliest: progress.saved, ..progress });
    }

    fn on_named_message(&self, machine: &str, position: u64) {
        let progress = self.named.get();
        self.check_named(machine, position);
        if progress.is_unfinished && position == progress.next {
            self.judge.count("checked: unfinished ordered message");
        }

        let next = position;
        self.named.set(Progress { next, saved: next, earliest: next, is_unfinished: true });
    }

    fn on_named_gap(&self, machine: &str, positions: RangeInclusive<u64>) {
        self.check_named(machine, *positions.start());
        self.advance_named(positions.end() + 1);
    }

    fn check_named(&self, machine: &str, position: u64) {
        let Progress { next, earliest, .. } = self.named.get();
        self.check_sequence(machine, position.clamp(earliest, next), position);
    }

    fn advance_named(&self, next: u64) {
        let saved = self.named.get().saved.min(next);
        self.named.set(Progress { next, saved, earliest: next, is_unfinished: false });
    }
}

impl NamedReader for Order {
    type Message = Delivery;
    const NAME: &'static str = "named-deliveries";

    async fn open(&self, client: &Client, dir: &Path) -> Result<Stream<Delivery>, Error> {
        self.on_named_start();
        client.deliveries().name(Self::NAME).state_dir(dir).start(1).await
    }

    fn on_event(&self, machine: &str, event: Event<Delivery>) {
        match event {
            Event::Message(message) => {
                self.check_position(index_of(&message.payload), message.position);
                self.on_named_message(machine, message.position);
            }
            Event::Gap(positions) => {
                trace::note(format!("{}: gap {positions:?}", Self::NAME));
                self.on_named_gap(machine, positions);
            }
            Event::Reset => {
                self.on_reset();
                self.start_over();
            }
            _ => {}
        }
    }

    fn on_handled(&self) {
        self.advance_named(self.named.get().next + 1);
    }

    fn on_closed(&self) {
        let progress = self.named.get();
        self.named.set(Progress { saved: progress.next, ..progress });
    }

    fn start_over(&self) {
        self.named.set(Progress::NEW);
    }
}

mod tests {
    use super::*;
    use crate::{
        dice::Dice,
        fleet::{Fleet, Setup},
        judge::Judge,
    };
    use std::rc::Rc;

    /// Returns the checks of three messages, whose reader has handled the first and got the second.
    fn at_second_message(judge: Rc<Judge>) -> Order {
        let order = Order::new(judge, Setup::of(3));
        for position in 1..=3 {
            order.check_position(order.begin(false), position);
        }

        order.on_named_message("n0", 1);
        order.on_handled();
        order.on_named_message("n0", 2);
        order
    }

    #[test]
    fn unfinished_message_has_to_come_again_or_be_in_a_gap() {
        let continue_with_third = |between: fn(&Order)| {
            let order = at_second_message(Judge::of_three());
            order.on_named_start();
            between(&order);

            order.on_named_message("n0", 3);
            order.check_skipped();
            order.judge
        };

        continue_with_third(|_| {}).expect_violation("silently skipped position 2");
        continue_with_third(|order| order.on_named_gap("n0", 2..=2)).expect_excuses(&[]);
    }

    #[test]
    fn handled_message_may_come_again_only_until_it_is_saved() {
        let order = at_second_message(Judge::of_three());
        let repeat = |position| {
            order.on_handled();
            order.on_named_start();
            order.on_named_message("n0", position);
        };

        repeat(2);
        order.judge.expect_excuses(&[]);
        repeat(1);
        order.judge.expect_violation("a reader gets position 1 after 1");
    }

    #[test]
    fn message_that_comes_again_after_a_close_fails() {
        let order = at_second_message(Judge::of_three());
        order.on_handled();
        order.on_closed();

        order.on_named_start();
        order.on_named_message("n0", 2);
        order.judge.expect_violation("a reader gets position 2 after 2");
    }

    #[test]
    fn audit_fails_if_the_reader_is_stuck() {
        let mut fleet = Fleet::new(Setup::of(1), Dice::new(0));
        let order = at_second_message(Rc::clone(&fleet.judge));

        fleet.run(0, async move { order.audit_named().await });
        fleet.judge.expect_violation("the named reader is stuck at position 2");
    }
}
