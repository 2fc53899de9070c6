//! Decides what follows a failed run of a handler.

use crate::args::receive::{Handle, OnFailure};
use std::time::Duration;

/// The pause before the first retry. It doubles up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retries {
    /// The default of a reader that keeps running.
    Endless,
    /// The default of a reader that ends by itself. Its caller decides when to try again.
    Never,
    /// The user has set `--retries` or `--on-failure`.
    Chosen { count: u32, then: OnFailure },
}

/// The step after a failed run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Retry(Duration),
    /// The item counts as finished.
    Skip,
    /// The item stays unfinished. The reader goes on with others, and fails at its end.
    Abandon,
    /// The item stays unfinished, and the reader fails now.
    Stop,
}

impl Retries {
    pub(super) fn new(args: &Handle, has_end: bool) -> Self {
        match (args.retries, args.on_failure) {
            (None, None) if has_end => Self::Never,
            (None, None) => Self::Endless,
            (count, then) => {
                Self::Chosen { count: count.unwrap_or(0), then: then.unwrap_or(OnFailure::Skip) }
            }
        }
    }

    /// The step after this many failures for an item. A replaceable item holds up no others.
    pub(super) fn after(self, failures: u64, is_replaceable: bool) -> Next {
        match self {
            Self::Endless => Next::Retry(pause(failures)),
            Self::Never if is_replaceable => Next::Abandon,
            Self::Chosen { count, .. } if failures <= count.into() => Next::Retry(pause(failures)),
            Self::Chosen { then: OnFailure::Skip, .. } => Next::Skip,
            Self::Never | Self::Chosen { then: OnFailure::Stop, .. } => Next::Stop,
        }
    }
}

fn pause(failures: u64) -> Duration {
    let doublings = failures.saturating_sub(1).min(16);
    PAUSE_MAX.min(PAUSE_MIN * (1 << doublings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn retries(retries: Option<u32>, on_failure: Option<OnFailure>, has_end: bool) -> Retries {
        Retries::new(&Handle { retries, on_failure, ..Handle::default() }, has_end)
    }

    #[test]
    fn default_pauses_grow_to_a_minute_and_never_end() {
        let steps = [1, 2, 3, 6, 7, u64::MAX].map(|it| retries(None, None, false).after(it, false));
        assert_eq!(steps, [1, 2, 4, 32, 60, 60].map(|it| Next::Retry(Duration::from_secs(it))));
    }

    #[test]
    fn reader_with_an_end_leaves_its_item_unfinished() {
        assert_eq!(retries(None, None, true).after(1, false), Next::Stop);
        assert_eq!(retries(None, None, true).after(1, true), Next::Abandon);
    }

    #[test]
    fn chosen_flags_mean_the_same_for_all_readers() {
        for has_end in [false, true] {
            let after = |count, then, failures| retries(count, then, has_end).after(failures, true);

            assert_eq!(after(Some(1), None, 1), Next::Retry(PAUSE_MIN));
            assert_eq!(after(Some(1), None, 2), Next::Skip);
            assert_eq!(after(Some(1), Some(OnFailure::Stop), 2), Next::Stop);
            assert_eq!(after(None, Some(OnFailure::Skip), 1), Next::Skip);
            assert_eq!(after(None, Some(OnFailure::Stop), 1), Next::Stop);
        }
    }
}
