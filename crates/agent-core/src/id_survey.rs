//! Decides when an agent asks the other members for the message ids that they have saved, and how long senders wait.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;
use roundelay_core::{id::InstanceId, time::Time};

/// Senders wait this long for a new member. A member of the library, or one behind a firewall, never answers.
const PATIENCE: Duration = Duration::from_secs(15);
/// The pause between two attempts grows from the first of these to the second.
pub const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_mins(1);

/// The other members, and the attempts to ask those that have not answered.
#[derive(Debug, Default)]
pub struct IdSurvey(BTreeMap<InstanceId, Option<Attempts>>);

#[derive(Debug)]
struct Attempts {
    first: Time,
    next: Time,
}

impl IdSurvey {
    /// Notes the other members of the current view.
    pub fn on_members(&mut self, members: &[InstanceId], now: Time) {
        self.0.retain(|member, _| members.contains(member));

        for member in members {
            self.0.entry(*member).or_insert(Some(Attempts { first: now, next: now }));
        }
    }

    /// Notes that a member needs no further attempt.
    pub fn on_answer(&mut self, member: InstanceId) {
        self.0.insert(member, None);
    }

    /// Returns the members to ask now.
    pub fn take_due(&mut self, now: Time) -> Vec<InstanceId> {
        let mut due = Vec::new();
        for (member, attempts) in &mut self.0 {
            let Some(attempts) = attempts.as_mut().filter(|it| it.next <= now) else { continue };
            attempts.next = now + (now.since(attempts.first) / 8).clamp(PAUSE_MIN, PAUSE_MAX);
            due.push(*member);
        }
        due
    }

    /// Returns how long senders still wait for a missing answer, if at all.
    pub fn wait(&self, now: Time) -> Option<Duration> {
        let waits = self.0.values().flatten().map(|it| (it.first + PATIENCE).since(now));
        waits.max().filter(|wait| !wait.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_is_asked_until_it_answers() {
        let member = InstanceId(1);
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut survey = IdSurvey::default();

        for second in [0, 1, 2, 3, 4, 5, 14, 20, 3600] {
            survey.on_members(&[member], at(second));
            assert_eq!(survey.take_due(at(second)), [member]);
            assert_eq!(survey.take_due(at(second)), []);
            assert_eq!(survey.wait(at(second)).is_some(), second < 15);
        }

        survey.on_answer(member);
        survey.on_members(&[member], at(7200));
        assert_eq!(survey.take_due(at(7200)), []);
        assert_eq!(survey.wait(at(7200)), None);
    }
}
