//! Checks the guarantees while the demo runs. Each checker takes one observation at a time and
//! returns an error if it violates a guarantee. It continues afterwards.

mod grants;
mod order;
mod rumors;

pub(super) use grants::Grants;
pub(super) use order::Order;
pub(super) use rumors::Rumors;

/// Asserts that a check fails with a message that contains `what`.
#[cfg(test)]
fn rejects(check: anyhow::Result<()>, what: &str) {
    let reason = check.expect_err(what).to_string();
    assert!(reason.contains(what), "{reason}");
}
