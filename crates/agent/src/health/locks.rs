//! Reports a `--lease` that has no effect.

use roundelay_program::output::exactly;

/// Says so if the `--lease` of an agent differs from the lease of its group. That is zero while it is unknown.
pub(crate) fn ignored_lease(own_ms: Option<u64>, group_ms: u64) -> Option<String> {
    let own = exactly(own_ms.filter(|ms| *ms != group_ms && group_ms > 0)?);
    let group = exactly(group_ms);

    Some(format!(
        "--lease {own} has no effect, because the group keeps the lease of {group} with which it was created. Set \
         it to {group}; `roundelay lock --ttl` and --grace give a command more time"
    ))
}
