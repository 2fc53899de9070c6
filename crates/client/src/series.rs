//! Gives the messages of a client their ids, and decides whether it may repeat them (`docs/message-rules.md`).

use crate::api::{Failure, random_series, v1};
use roundelay::host::clock::wall_ms;
use tonic::{Code, Status};

/// The messages that a client sends one after the other.
#[derive(Debug)]
pub struct Series {
    name: String,
    /// Whether the user has chosen the name, so that an earlier process may have sent the same messages.
    is_named: bool,
    is_ordered: bool,
    /// Whether an earlier process may have sent so many messages that the ids of the first have expired.
    pub may_have_expired: bool,
    /// The number of the first message without an answer.
    next: u64,
    /// Describes the attempt that is under way or in doubt. None if no agent could recognize its messages.
    attempt: Option<v1::Repetition>,
    /// When that attempt began, in milliseconds since 1970.
    pub(crate) began_ms: u64,
}

impl Series {
    /// Begins a series of ordered or published messages. Without a name, it gets a random one.
    pub fn new(name: Option<String>, is_ordered: bool) -> Self {
        let is_named = name.is_some();
        let name = name.unwrap_or_else(random_series);
        Self {
            name,
            is_named,
            is_ordered,
            may_have_expired: false,
            next: 1,
            attempt: None,
            began_ms: 0,
        }
    }

    /// Notes the status of the agent before an attempt.
    pub fn prepare(&mut self, status: &v1::StatusResponse) {
        if self.in_doubt() == 0 {
            let keeps_ids = !self.is_ordered || status.features.is_some_and(|it| it.send_ids);
            let attempt = v1::Repetition { count: 0, group: status.group, after: status.position };
            // An agent that stops or starts has no group. The message would still follow an earlier end of the order.
            self.attempt = keeps_ids.then_some(attempt).or(self.attempt);
            self.began_ms = wall_ms();
        }
    }

    /// Whether the attempt needs a status from after its start. Only that shows that a named message was sent before.
    pub(crate) fn needs_own_status(&self) -> bool {
        self.is_ordered && (self.is_named || self.in_doubt() > 0)
    }

    /// Whether a later status may let the client repeat messages, such as one from after the agent has joined.
    pub fn needs_status(&self) -> bool {
        self.attempt.is_none()
    }

    /// The id of the first message without an answer.
    pub fn id(&self) -> v1::MessageId {
        let repetition = self.attempt.filter(|attempt| attempt.count > 0);
        let is_new = !self.is_named && repetition.is_none();

        v1::MessageId {
            series: self.name.clone(),
            number: self.next,
            is_new,
            repetition,
            is_sequential: self.may_have_expired,
        }
    }

    /// The number of messages that may have taken effect in an earlier attempt.
    pub fn in_doubt(&self) -> u64 {
        self.attempt.map_or(0, |attempt| attempt.count)
    }

    /// Whether any message has got its answer.
    pub(crate) fn has_answers(&self) -> bool {
        self.next > 1
    }

    /// Whether an earlier process has sent the message at this index among those without an answer. The agent sets
    /// `is_marked` for any repetition, also after an interrupted attempt.
    pub fn was_sent_before(&self, index: u32, number: u64, is_marked: bool) -> bool {
        let is_old = self.is_ordered && self.attempt.is_some_and(|it| number <= it.after);
        self.is_named && (is_old || (is_marked && u64::from(index) >= self.in_doubt()))
    }

    /// Notes the positions or sequence numbers of the next messages.
    pub fn on_answers(&mut self, answers: &[u64]) {
        self.next += answers.len() as u64;

        if let Some(attempt) = &mut self.attempt {
            attempt.count = attempt.count.saturating_sub(answers.len() as u64);
            attempt.after = answers.iter().copied().fold(attempt.after, u64::max);
        }
    }

    /// Notes that a call has failed with this many messages under way. Returns true if their outcome is unknown, and
    /// another attempt can settle it.
    pub fn on_failure(&mut self, status: &Status, under_way: u64) -> bool {
        let is_interrupted = matches!(
            Failure::of(status),
            Failure::Disconnected | Failure::Unknown(Code::Unknown | Code::Unavailable)
        );

        let Some(attempt) = self.attempt.as_mut().filter(|_| is_interrupted) else { return false };
        attempt.count = attempt.count.max(under_way);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{UNKNOWN, unavailable, unknown, with_outcome};

    fn status(send_ids: bool, position: u64) -> v1::StatusResponse {
        let features = Some(v1::Features { send_ids });
        v1::StatusResponse { features, group: 7, position, ..<_>::default() }
    }

    #[test]
    fn repetition_describes_the_first_attempt() {
        let mut series = Series::new(None, true);
        series.prepare(&status(true, 40));
        series.on_answers(&[41, 45]);
        assert!(series.id().is_new);

        assert!(series.on_failure(&Status::unavailable("connection reset"), 3));
        series.prepare(&status(true, 90));
        assert!(series.on_failure(&unknown("the member has closed the connection"), 1));

        let id = series.id();
        assert_eq!((id.number, id.is_new), (3, false));
        assert_eq!(id.repetition, Some(v1::Repetition { count: 3, group: 7, after: 45 }));

        series.on_answers(&[46, 91, 92]);
        assert_eq!(series.id().repetition, None);
    }

    #[test]
    fn status_from_before_a_restart_describes_a_later_attempt() {
        let mut series = Series::new(None, true);
        series.prepare(&status(true, 40));
        assert!(!series.on_failure(&unavailable("leaving"), 1));

        series.prepare(&status(false, 0));
        assert!(series.on_failure(&Status::unavailable("connection reset"), 1));
        assert_eq!(series.id().repetition, Some(v1::Repetition { count: 1, group: 7, after: 40 }));
    }

    #[test]
    fn only_a_recognizable_message_is_repeated() {
        let may_repeat = |send_ids, is_ordered, failure: Status| {
            let mut series = Series::new(None, is_ordered);
            series.prepare(&status(send_ids, 0));
            series.on_failure(&failure, 1)
        };

        assert!(may_repeat(false, false, unknown("stopped")));
        assert!(may_repeat(false, false, with_outcome(Code::Unavailable, "no majority", UNKNOWN)));
        assert!(!may_repeat(false, true, unknown("stopped")));
        assert!(!may_repeat(true, true, unavailable("leaving")));
        assert!(!may_repeat(true, true, with_outcome(Code::OutOfRange, "too late", UNKNOWN)));
    }
}
