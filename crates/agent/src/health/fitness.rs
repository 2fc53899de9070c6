//! Judges whether a machine is fit to vote, and names one cause if it is not.

use super::{
    disk::{FREE_SPACE, disk},
    finding::{Check, finding},
};
use crate::status::fitness::{FULL_DISK, STALLS};
use roundelay_client::{
    api::v1::{self, Finding, Severity},
    description::{Description, observed},
};

/// Returns the findings about the disk and the process of a machine. The name of this machine is empty.
pub(super) fn check(name: &str, examined: &v1::ExamineResponse) -> Vec<Finding> {
    let locate = |description: Description| match name {
        "" => description,
        _ => description.prefixed(&format!("on {name}: ")),
    };
    let verdict = disk(examined.disk.as_ref());
    let is_disk_ok = verdict.is_ok();
    let of_disk = finding(Check::Disk, name, verdict.map_err(locate));

    let Some(unfit) = &examined.unfit else { return vec![of_disk] };
    let description = locate(observed(unfit.text.clone()));

    if unfit.past {
        vec![of_disk, Check::Fitness.finds(name, Severity::Warning, description)]
    } else if unfit.cause == STALLS {
        let hint = "check whether it swaps, or has reached a limit on processor time";
        let stalls = finding(Check::Fitness, name, Err(description.with_hint(hint)));

        // A stall also delays the test of the disk.
        let is_delayed = !is_disk_ok && examined.disk.as_ref().is_some_and(has_only_been_slow);
        if is_delayed { vec![stalls] } else { vec![of_disk, stalls] }
    } else if unfit.cause == FULL_DISK {
        vec![finding(Check::Disk, name, Err(locate(full_disk(examined))))]
    } else if is_disk_ok {
        vec![finding(Check::Disk, name, Err(description.with_hint("check the disk and the log")))]
    } else {
        vec![of_disk]
    }
}

fn full_disk(examined: &v1::ExamineResponse) -> Description {
    let directory = examined.disk.as_ref().map_or("the data directory", |disk| &disk.directory);

    observed(format!("the disk of {directory} is full"))
        .with_detail("if the group needs the vote of this machine, it refuses ordered messages")
        .with_remedy(format!("{FREE_SPACE}. The agent then recovers by itself"))
}

fn has_only_been_slow(tested: &v1::Disk) -> bool {
    disk(Some(&v1::Disk { sync_us: 0, ..tested.clone() })).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the checks that report a problem.
    fn problems(cause: &str, sync_us: u64, free_bytes: u64) -> Vec<String> {
        let examined = v1::ExamineResponse {
            disk: Some(v1::Disk { sync_us, free_bytes, ..<_>::default() }),
            unfit: Some(v1::Unfitness { cause: cause.into(), ..<_>::default() }),
            ..<_>::default()
        };
        let findings = check("web3", &examined).into_iter();
        findings.filter(|it| it.severity() == Severity::Problem).map(|it| it.check).collect()
    }

    #[test]
    fn stall_is_not_blamed_on_the_disk() {
        assert_eq!(problems(STALLS, 2_000_000, 1 << 30), ["fitness"]);
        assert_eq!(problems(STALLS, 2_000_000, 0), ["disk", "fitness"]);
    }

    #[test]
    fn bad_disk_is_reported_once() {
        assert_eq!(problems("slow_disk", 2_000_000, 1 << 30), ["disk"]);
        assert_eq!(problems("cannot_save", 100, 1 << 30), ["disk"]);
    }
}
