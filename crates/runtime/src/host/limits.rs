//! Limits that a simulation lowers, so that a short run reaches them. A real process always has the usual ones.

use std::num::NonZeroUsize;

/// Returns a limit on the memory for published messages. All of these shrink by the same factor.
pub fn published_bytes(usual: usize) -> usize {
    return_if_simulated!(process => usual / process.limits().published_divisor.unwrap_or(1));
    usual
}

/// Returns the number of ordered messages that a member stores.
pub fn ordered_messages() -> usize {
    const USUAL: usize = 10_000;

    return_if_simulated!(process => process.limits().ordered_messages.unwrap_or(USUAL));
    USUAL
}

/// Returns how many bytes an agent may send to a client that does not read.
pub fn unread_bytes(usual: u32) -> u32 {
    return_if_simulated!(process => process.limits().unread_bytes.unwrap_or(usual));
    usual
}

/// Returns the most job records in one message, if that is less than usual.
pub(crate) fn job_chunk() -> Option<NonZeroUsize> {
    return_if_simulated!(process => process.limits().job_chunk);
    None
}
