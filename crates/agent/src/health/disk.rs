//! Judges the test of a data directory.

use super::finding::Verdict;
use roundelay_client::{api::v1, description::observed};
use roundelay_program::output::grouped;
use std::time::Duration;

/// A disk that needs longer to save a few bytes delays every view change.
const SYNC_MAX: Duration = Duration::from_secs(1);
/// With less free space, the data directory may soon be full.
const FREE_BYTES_MIN: u64 = 64 << 20;

pub(super) const FREE_SPACE: &str = "Free at least 64 MiB, but delete nothing in that directory";

pub(super) fn disk(disk: Option<&v1::Disk>) -> Verdict {
    let Some(v1::Disk { directory, problem, sync_us, free_bytes, .. }) = disk else {
        return Ok(observed(
            "--in-memory, so the agent does not remember its group after a restart",
        ));
    };
    let took = Duration::from_micros(*sync_us);
    let ms = took.as_secs_f64() * 1000.0;
    let free = format!("{} MB", grouped(free_bytes / 1_000_000));

    if !problem.is_empty() {
        Err(observed(format!("cannot write to {directory}: {problem}")))
    } else if took > SYNC_MAX {
        let slow = observed(format!("a small write to {directory} takes {ms:.0} ms"));
        Err(slow.with_hint("use a faster or less busy disk"))
    } else if *free_bytes < FREE_BYTES_MIN {
        Err(observed(format!("only {free} free in {directory}")).with_remedy(FREE_SPACE))
    } else {
        let fast = observed(format!("a small write to {directory} takes {ms:.1} ms"));
        Ok(fast.with_detail(&format!("{free} free")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_or_full_disk_is_named() {
        let is_ok = |problem: &str, sync_us, free_bytes| {
            let directory = "data".into();
            let problem = problem.into();
            disk(Some(&v1::Disk { directory, problem, sync_us, free_bytes, ..<_>::default() }))
                .is_ok()
        };
        assert!(is_ok("", 2000, 1 << 30) && disk(None).is_ok());
        assert!(!is_ok("", 2_000_000, 1 << 30) && !is_ok("", 2000, 1 << 20) && !is_ok("no", 0, 0));
    }
}
