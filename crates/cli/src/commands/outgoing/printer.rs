//! Prints the answers to messages.

use crate::report::{Answer, Reach, ValueEffect};
use roundelay_client::{
    values::{Mode, Terms},
    waits::Wait,
    writing::{Listener, Receipt},
};
use roundelay_program::output::{Lines, Output};
use std::{cell::Cell, convert::Infallible};

/// The thing that a command writes.
pub(super) enum Subject {
    Ordered,
    Published,
    Value(Terms),
}

pub(super) struct Printer {
    pub(super) output: Output,
    subject: Subject,
    pub(super) wait: Wait,
    /// Whether any message has got its answer.
    pub(super) has_answers: Cell<bool>,
    has_repetitions: Cell<bool>,
}

impl Printer {
    pub(super) fn new(subject: Subject, wait: Wait, output: Output) -> Self {
        Self { output, subject, wait, has_answers: false.into(), has_repetitions: false.into() }
    }

    fn answer(&self, receipt: &Receipt) -> Answer {
        let repeated = receipt.is_repetition;

        let value = match self.subject {
            Subject::Ordered => return Answer::Sent { position: receipt.number, repeated },
            Subject::Published => receipt.keeps_value.then_some(ValueEffect::Unchanged),
            Subject::Value(_) if repeated => Some(ValueEffect::Unchanged),
            // A removal also reaches a value that this agent has not received yet.
            Subject::Value(Terms { is_removal: true, .. }) => Some(ValueEffect::Removed),
            Subject::Value(_) => Some(ValueEffect::Set),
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

        if let Subject::Value(Terms { topic, mode, .. }) = &self.subject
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
