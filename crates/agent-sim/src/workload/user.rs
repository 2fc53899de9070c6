//! One program on a machine, and the answers that it can get.

use super::limited::Limited;
use crate::{
    dice::Dice,
    fleet::{Setup, connect},
    judge::Judge,
    millis, secs, trace,
};
use roundelay_client::{Client, Error, ErrorKind, api::v1};
use std::{fmt::Debug, ops::Range, rc::Rc, time::Duration};
use tokio::time::sleep;

/// The longest pause of a program, for each machine of the fleet. So fleets of all sizes get the same load.
const PAUSE: Duration = millis(1200);

pub(super) struct User {
    pub(super) machine: String,
    pub(super) client: Client,
    pub(super) dice: Dice,
    longest_pause: Duration,
    /// The time limits of its calls, in seconds.
    limits: &'static [u64],
}

/// What a writer knows about its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// The call has not ended, or its outcome is unknown.
    Unknown,
    Refused,
    /// The call has succeeded at this time.
    Confirmed(Duration),
}

impl User {
    pub(super) async fn connect(machine: String, setup: Setup, dice: Dice) -> Self {
        let longest_pause = PAUSE * (setup.machines + setup.observers) as u32;
        Self { machine, client: connect().await, dice, longest_pause, limits: &[2, 8, 20] }
    }

    /// Lets each call wait for two minutes.
    ///
    /// A call that gives up loses its turn. The programs of stalling machines hold a lock for many seconds each, so no
    /// fair queue could serve short calls behind them.
    pub(super) fn patient(self) -> Self {
        Self { limits: &[120], ..self }
    }

    /// Returns the client with a time limit that a fault may or may not outlast.
    pub(super) fn limited(&mut self, judge: &Rc<Judge>) -> Limited {
        Limited::new(&self.client, secs(self.dice.pick(self.limits)), judge)
    }

    /// Returns the size of a batch. Most are short, and some exceed one block.
    pub(super) fn batch_size(&mut self) -> usize {
        2 + (self.dice.below(300) >> self.dice.below(9))
    }

    /// Returns the calls that write a batch: one without ids, or two that overlap, like those of a pipe that reconnects.
    pub(super) fn calls_for(
        &mut self,
        batch: Range<usize>,
    ) -> Vec<(Range<usize>, Option<v1::MessageId>)> {
        if self.dice.one_in(2) {
            return vec![(batch, None)];
        }

        let written = 1 + self.dice.below(batch.len());
        let answered = self.dice.below(written);
        let with_id = |part: Range<usize>| {
            let series = format!("batch-{}", batch.start);
            let id = v1::MessageId { series, number: 1 + part.start as u64, ..<_>::default() };
            (batch.start + part.start..batch.start + part.end, Some(id))
        };
        vec![with_id(0..written), with_id(answered..batch.len())]
    }

    pub(super) async fn pause(&mut self) {
        sleep(self.dice.up_to(self.longest_pause)).await;
    }
}

impl Answer {
    /// Classifies the result of a write, and adds it to the trace.
    pub(super) fn of<T: Debug>(call: &str, result: &Result<T, Error>) -> Self {
        trace::note(format!("{call}: {result:?}"));
        match result {
            Ok(_) => Self::Confirmed(trace::now()),
            Err(error) if error.kind() == ErrorKind::UnknownOutcome => Self::Unknown,
            Err(_) => Self::Refused,
        }
    }

    pub(super) fn is_confirmed_by(self, time: Duration) -> bool {
        matches!(self, Self::Confirmed(confirmed) if confirmed <= time)
    }
}

/// Each payload is the index of its write.
pub(super) fn index_of(payload: &[u8]) -> usize {
    str::from_utf8(payload).unwrap().parse().unwrap()
}
