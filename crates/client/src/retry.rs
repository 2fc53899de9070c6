//! Decides whether a call is repeated, and for how long. [`Link`](crate::link::Link) has the loop.
//!
//! The caller states a [`Policy`], the error of an attempt has a [`Retry`], and the user has chosen the [`Patience`].

use crate::target::Patience;
use std::time::Duration;
use tokio::time::Instant;

/// An agent that keeps a call open for this time has accepted it.
const ACCEPTANCE_TIME: Duration = Duration::from_secs(2);

/// Describes how a working agent treats a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// It answers or refuses soon. If the time limit interrupts a repetition, the call ends with the last refusal.
    Prompt,
    /// Like [`Self::Prompt`], and the error then says that the interrupted attempt may take effect.
    Change,
    /// It waits for all members, but refuses after a limit of its own.
    Slow,
    /// It keeps the call open for as long as that has to wait, and refuses only if something has changed.
    Open,
    /// Like [`Self::Open`], for a call that is useless after this time.
    OpenUntil(Instant),
}

/// Says whether a failed attempt may be repeated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Retry {
    Never,
    /// Only a caller with a time limit repeats it.
    WithinLimit,
    /// Each caller that waits for a restart of the agent repeats it.
    #[default]
    Usual,
    /// The same, but the agent has already been silent for this time.
    AfterSilence(Duration),
    /// Every caller repeats it, because the restart belongs to the wait of the call.
    Always,
    /// Every caller repeats it without a pause, because the next request is a different one.
    AtOnce,
}

/// An attempt that has failed just now.
pub(crate) struct Attempt {
    pub(crate) began: Instant,
    pub(crate) retry: Retry,
    /// Whether the agent has refused it, rather than gone away.
    pub(crate) is_refused: bool,
    /// Whether it has received an item of a stream.
    pub(crate) has_progress: bool,
}

/// The next step of a call whose attempt has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    GiveUp,
    /// The call is repeated if the agent is back before this time. None means any time.
    RepeatBy(Option<Instant>),
}

/// The time during which the agent has not accepted a call.
#[derive(Debug, Default)]
pub(crate) struct Outage {
    began: Option<Instant>,
    /// Whether the user has been told of it.
    pub(crate) is_announced: bool,
}

impl Retry {
    fn is_allowed_by(self, patience: Patience) -> bool {
        match self {
            Self::Never => false,
            Self::WithinLimit => patience.deadline().is_some(),
            Self::Usual | Self::AfterSilence(_) => patience != Patience::Once,
            Self::Always | Self::AtOnce => true,
        }
    }

    fn silence(self) -> Duration {
        if let Self::AfterSilence(time) = self { time } else { Duration::ZERO }
    }
}

impl Attempt {
    /// Whether its connection was closed, rather than slow or answered.
    pub(crate) fn is_disconnected(&self) -> bool {
        self.retry == Retry::Usual && !self.is_refused
    }
}

impl Outage {
    /// Notes a failure. It begins a new outage only if the agent had accepted the attempt.
    pub(crate) fn on_failure(
        &mut self,
        attempt: &Attempt,
        policy: Policy,
        patience: Patience,
    ) -> Verdict {
        if !attempt.retry.is_allowed_by(patience) {
            return Verdict::GiveUp;
        }

        // The silence of a frozen agent belongs to the outage. So does the time that a refusal has taken.
        let now = Instant::now();
        let failed_at = now.checked_sub(attempt.retry.silence()).unwrap_or(now);
        let is_late_refusal =
            attempt.is_refused && !matches!(policy, Policy::Open | Policy::OpenUntil(_));
        let was_open = failed_at >= attempt.began + ACCEPTANCE_TIME && !is_late_refusal;
        if was_open || attempt.has_progress {
            *self = Self::default();
        }

        let began = *self.began.get_or_insert(failed_at);
        let useful_until = if let Policy::OpenUntil(end) = policy { Some(end) } else { None };
        match patience.after_loss(began).into_iter().chain(useful_until).min() {
            Some(deadline) if deadline <= now => Verdict::GiveUp,
            deadline => Verdict::RepeatBy(deadline),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::target::RESTART_MAX;
    use tokio::time::sleep;

    const LOSS: (Retry, bool) = (Retry::Usual, false);
    const REFUSAL: (Retry, bool) = (Retry::Usual, true);

    /// Fails after each of these seconds in turn. Returns the second at which the call gives up if the agent stays away.
    async fn end_of(policy: Policy, patience: Patience, failures: &[(u64, (Retry, bool))]) -> u64 {
        let start = Instant::now();
        let mut outage = Outage::default();
        let mut end = start;

        for &(seconds, (retry, is_refused)) in failures {
            let attempt = Attempt { began: Instant::now(), retry, is_refused, has_progress: false };
            sleep(Duration::from_secs(seconds)).await;

            match outage.on_failure(&attempt, policy, patience) {
                Verdict::GiveUp => return start.elapsed().as_secs(),
                Verdict::RepeatBy(deadline) => end = deadline.unwrap(),
            }
        }
        (end - start).as_secs()
    }

    fn within(seconds: u64) -> Patience {
        Patience::within(Some(Duration::from_secs(seconds)))
    }

    #[tokio::test(start_paused = true)]
    async fn each_outage_gets_the_whole_time() {
        for policy in [Policy::Prompt, Policy::Slow, Policy::Open] {
            assert_eq!(end_of(policy, Patience::Brief, &[(0, LOSS), (40, LOSS)]).await, 70);
        }

        // An agent that stops refuses the calls that it has kept open.
        assert_eq!(end_of(Policy::Open, Patience::Brief, &[(0, LOSS), (40, REFUSAL)]).await, 70);
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_and_quick_losses_end_no_outage() {
        let failures = [(0, LOSS), (1, REFUSAL), (1, LOSS)];
        assert_eq!(end_of(Policy::Open, Patience::Brief, &failures).await, 30);

        for policy in [Policy::Prompt, Policy::Slow] {
            assert_eq!(end_of(policy, Patience::Brief, &[(10, REFUSAL); 9]).await, 40);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_counts_towards_the_outage() {
        let silent = |time| (Retry::AfterSilence(time), false);
        let brief = silent(Duration::from_secs(5));

        assert_eq!(end_of(Policy::Prompt, Patience::Brief, &[(5, brief); 2]).await, 30);
        assert_eq!(end_of(Policy::Slow, Patience::Restart, &[(32, silent(RESTART_MAX))]).await, 32);
    }

    #[tokio::test(start_paused = true)]
    async fn time_limit_covers_any_number_of_outages() {
        assert_eq!(end_of(Policy::Prompt, within(300), &[(1, LOSS); 200]).await, 300);

        let policy = Policy::OpenUntil(Instant::now() + Duration::from_secs(7));
        assert_eq!(end_of(policy, Patience::Brief, &[(1, LOSS)]).await, 7);
    }

    #[tokio::test(start_paused = true)]
    async fn patience_decides_which_failures_are_repeated() {
        for (retry, ends) in [
            (Retry::Never, [0, 0, 0]),
            (Retry::WithinLimit, [0, 0, 60]),
            (Retry::Usual, [0, 30, 60]),
            (Retry::Always, [30, 30, 60]),
        ] {
            for (patience, end) in
                [Patience::Once, Patience::Brief, within(60)].into_iter().zip(ends)
            {
                let found = end_of(Policy::Prompt, patience, &[(0, (retry, false))]).await;
                assert_eq!(found, end, "{retry:?} with {patience:?}");
            }
        }
    }
}
