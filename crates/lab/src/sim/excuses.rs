//! Reports what simulated runs have excused.

use super::counts::{self, Counters};
use roundelay_program::output::grouped;
use roundelay_sim::excuse::{Excuses, Kind};
use std::collections::BTreeMap;

const KINDS: [(&str, Kind); 3] =
    [("standstill", Kind::Standstill), ("waived", Kind::Waived), ("skipped", Kind::Skipped)];

/// Sums up runs without a violation.
pub(super) fn verdict(excuses: &Excuses) -> String {
    let count = |kind| counts::excuses(excuses, kind).sum();

    match count(Kind::Standstill) {
        0 if count(Kind::Waived) == 0 => "all guarantees held".into(),
        0 => "some checks were waived; the other guarantees held".into(),
        1 => "no violation, but one group waits for ever".into(),
        groups => format!("no violation, but {} groups wait for ever", grouped(groups)),
    }
}

/// Returns a label and a text for each kind of excuse that was needed.
pub(super) fn rows(excuses: &Excuses) -> Vec<[String; 2]> {
    let all = KINDS.map(|(label, kind)| (label, counts::excuses(excuses, kind)));
    let needed = all.into_iter().filter(|(_, counters)| counters.sum() > 0);
    needed.map(|(label, counters)| [label.into(), counters.text()]).collect()
}

/// Returns all counts by their kind, for JSON.
pub(super) fn by_kind(excuses: &Excuses) -> BTreeMap<&'static str, Counters> {
    KINDS.map(|(label, kind)| (label, counts::excuses(excuses, kind))).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_sim::excuse::Excuse;

    #[test]
    fn verdict_admits_each_excuse() {
        let mut excuses = Excuses::default();
        assert_eq!(verdict(&excuses), "all guarantees held");

        excuses.note(Excuse::DroppedRumors);
        assert_eq!(verdict(&excuses), "some checks were waived; the other guarantees held");

        excuses.note(Excuse::MajorityLost);
        assert_eq!(verdict(&excuses), "no violation, but one group waits for ever");
        assert_eq!(
            rows(&excuses),
            [["standstill", "1 majority lost"], ["waived", "1 dropped rumors"]]
        );
    }
}
