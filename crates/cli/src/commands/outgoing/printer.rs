//! Prints the answers to messages.

use crate::report::{Answer, Reach, ValueEffect};
use roundelay_client::{
    waits::Wait,
    writer::{Channel, Listener, Mode, Receipt, Retention},
};
use roundelay_program::output::{Lines, Output};
use std::{cell::Cell, convert::Infallible};

pub(super) struct Printer {
    pub(super) output: Output,
    pub(super) channel: Channel,
    pub(super) wait: Wait,
    /// Whether any message has got its answer.
    pub(super) has_answers: Cell<bool>,
    has_repetitions: Cell<bool>,
}

impl Printer {
    pub(super) fn new(channel: Channel, wait: Wait, output: Output) -> Self {
        Self { output, channel, wait, has_answers: false.into(), has_repetitions: false.into() }
    }

    fn answer(&self, receipt: &Receipt) -> Answer {
        let repeated = receipt.is_repetition;
        let Channel::Topic { retention, .. } = self.channel else {
            return Answer::Sent { position: receipt.number, repeated };
        };

        let value = match retention {
            Retention::None => receipt.keeps_value.then_some(ValueEffect::Unchanged),
            _ if repeated => Some(ValueEffect::Unchanged),
            Retention::Retain => Some(ValueEffect::Set),
            // A removal also reaches a value that this agent has not received yet.
            Retention::Remove => Some(ValueEffect::Removed),
        };
        let reach = receipt.reach.clone().map(Reach::from);
        let version = receipt.version.map(|version| version.to_string());
        Answer::Published { sequence: receipt.number, repeated, value, version, reach }
    }
}

impl Listener for Printer {
    async fn on_receipts(&self, receipts: &[Receipt]) {
        self.has_answers.set(true);
        if receipts.iter().any(|it| it.is_repetition) && !self.has_repetitions.replace(true) {
            let note = "this --id was sent before, so readers do not get the same message again";
            self.output.stderr_line(note).await;
        }

        if let Channel::Topic { topic, mode, .. } = &self.channel
            && receipts.iter().any(|it| it.had_no_value)
        {
            let place = if *mode == Mode::Local { " on this agent" } else { "" };
            let text = format!(
                "warning: {topic} had no value{place}; `roundelay get` lists the topics with one"
            );
            self.output.stderr_line(text).await;
        }

        let add = |lines: &mut Lines| {
            for receipt in receipts {
                lines.add(&self.answer(receipt));
            }
        };
        self.output.report_all(add).await;
    }

    async fn while_waiting(&self) -> Infallible {
        let tell = |cause| self.output.stderr_line(format!("the message is waiting: {cause}"));
        self.wait.explain(tell).await
    }
}
