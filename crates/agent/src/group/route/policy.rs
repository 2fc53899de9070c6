//! Decides whether a call that has failed at one member goes to another one.

use roundelay_client::api::Failure;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;

/// The time limit of a read. It is enough to replace a silent member, and shorter than the limit of commands.
const READ_TIMEOUT: Duration = Duration::from_millis(4500);
/// The time limit of a change, which may wait for all members. Their own limit is shorter.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(18);

/// The kinds of calls to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Policy {
    /// The call changes nothing, or its effect ends with its connection.
    Read,
    /// Like [`Policy::Read`], for a call that waits for all members.
    SlowRead,
    /// The call must take effect at most once.
    Write,
    /// Like [`Policy::Write`], for a caller that can repeat the call itself, and so does not wait for a silent member.
    CheckedWrite,
    /// The call is about one hold or run, and may take effect many times.
    Idempotent,
}

impl Policy {
    /// Returns the end of a call that begins now.
    pub(crate) fn deadline(self) -> Instant {
        Instant::now() + if self == Self::Read { READ_TIMEOUT } else { CHANGE_TIMEOUT }
    }

    /// Whether another member should get the call after this failure.
    pub(crate) fn repeats(self, failure: Failure) -> bool {
        match self {
            Self::Read | Self::SlowRead => failure.is_temporary(),
            Self::Write | Self::CheckedWrite => failure == Failure::RefusedForNow,
            // Only these failures are about the hold, so that every member would give them.
            Self::Idempotent => !matches!(
                failure,
                Failure::Refused(Code::NotFound | Code::Aborted | Code::InvalidArgument)
                    | Failure::Unknown(Code::DataLoss)
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_policy_meets_each_failure() {
        let policies = [Policy::Read, Policy::Write, Policy::Idempotent];

        for (failure, repeats) in [
            (Failure::RefusedForNow, [true, true, true]),
            (Failure::Disconnected, [true, false, true]),
            (Failure::Unknown(Code::Unavailable), [true, false, true]),
            (Failure::Unknown(Code::Unknown), [false, false, true]),
            (Failure::Unknown(Code::DataLoss), [false, false, false]),
            (Failure::Unsupported, [false, false, true]),
            (Failure::Refused(Code::FailedPrecondition), [false, false, true]),
            (Failure::Refused(Code::NotFound), [false, false, false]),
        ] {
            assert_eq!(policies.map(|policy| policy.repeats(failure)), repeats, "{failure:?}");
        }
    }
}
