//! Says why a lock does not become free by itself, or only late.

use super::{grants::Grants, local_holds::LocalHolds};
use crate::{health::lease_wait, os};
use roundelay::{Name, host::thread::spawn_blocking};
use roundelay_client::{
    api::v1::{LockHolder, LockInfo},
    description::{Description, observed},
};
use roundelay_program::output::first_names;
use std::collections::{BTreeMap, BTreeSet};

/// Says why a lock is blocked, as far as any member can know. `absent` are the machines that do not answer.
pub(crate) fn in_group(
    lock: &LockInfo,
    absent: &BTreeSet<String>,
    has_majority: bool,
) -> Option<Description> {
    // A detached hold does not depend on its machine.
    let is_lost = |holder: &LockHolder| !holder.detached && absent.contains(&holder.member);

    let reason = if !has_majority && lock.waiting > 0 {
        "nobody gets it until the group has a majority again".into()
    } else if lock.lease_ms.is_some() {
        lease_wait(0)
    } else if let Some(names) = machines(lock, is_lost) {
        format!("no answer from {names}, so the lock ends unless it is renewed")
    } else if !has_majority && lock.holders.iter().any(|holder| holder.unrenewed) {
        "nobody can renew it until the group has a majority again".into()
    } else {
        let names = machines(lock, |holder| holder.unrenewed)?;
        format!("nothing on {names} renews the lock, so it is free when it expires")
    };
    Some(observed(reason))
}

/// Names the processes of this machine that keep a lock, by lock.
pub(super) async fn on_this_machine(
    name: &Name,
    grants: &Grants,
    holds: &LocalHolds,
) -> BTreeMap<String, Description> {
    let mut reasons = BTreeMap::new();

    for (lock, process) in grants.leftovers() {
        let reason = observed(format!(
            "its command has ended, but {process} on {name} still holds the lock"
        ))
        .with_remedy("End that process, and add --close if it does not need the lock");
        reasons.insert(lock.to_string(), reason);
    }

    for (lock, fence) in holds.unsupervised() {
        let variables = [format!("ROUNDELAY_LOCK={lock}"), format!("ROUNDELAY_FENCE={fence}")];
        let process = spawn_blocking(move || os::process_with(&variables)).await.ok().flatten();
        let process = process.unwrap_or_else(|| format!("a process with ROUNDELAY_FENCE={fence}"));

        let cause =
            format!("its `roundelay lock` is gone, but {process} on {name} still holds the lock");
        let remedy = "End that process, because the agent may be unable to";
        reasons.insert(lock, observed(cause).with_remedy(remedy));
    }
    reasons
}

/// Names the machines of some holders, if there are any.
fn machines(lock: &LockInfo, is_wanted: impl Fn(&LockHolder) -> bool) -> Option<String> {
    let names: BTreeSet<&String> =
        lock.holders.iter().filter(|it| is_wanted(it)).map(|it| &it.member).collect();
    (!names.is_empty()).then(|| first_names(&Vec::from_iter(names)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holder_is_not_blamed_for_a_missing_majority() {
        let holder = LockHolder { member: "web1".into(), unrenewed: true, ..<_>::default() };
        let lock = LockInfo { holders: vec![holder], ..<_>::default() };
        let reason = |has_majority| in_group(&lock, &BTreeSet::new(), has_majority).unwrap().text;

        assert!(reason(true).starts_with("nothing on web1 renews"));
        assert!(reason(false).contains("majority"));
    }
}
