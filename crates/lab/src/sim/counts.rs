//! Counters of simulated runs.

use crate::page::{Bar, bars};
use roundelay_program::output::grouped;
use roundelay_sim::{
    Fault,
    excuse::{Excuse, Excuses, Kind},
    fault::Tally,
    goal::Counts,
};
use serde::{Serialize, Serializer};

/// Named counters. They are serialized as a JSON object.
pub(super) struct Counters(Vec<(String, u64)>);

/// The work that was done.
pub(super) fn work(counts: &Counts) -> Counters {
    let table = [
        ("grants", counts.grants),
        ("hand_offs", counts.hand_offs),
        ("busy", counts.busy),
        ("cancelled", counts.cancelled),
        ("hops", counts.hops),
        ("holds", counts.holds),
        ("renewals", counts.renewals),
        ("broken", counts.broken),
        ("returned", counts.returned),
        ("outlasted", counts.outlasted),
        ("deliveries", counts.deliveries),
        ("rumors", counts.rumors),
        ("values", counts.values),
        ("leaves", counts.leaves),
        ("refused_starts", counts.refused_starts),
        ("views", counts.views),
        ("joins", counts.joins),
        ("promoted", counts.promoted),
        ("retired", counts.retired),
        ("replaced", counts.replaced),
        ("evicted", counts.evicted),
        ("lost", counts.lost),
        ("regenerated", counts.regenerated),
        ("stuck", counts.stuck),
    ];
    Counters(table.map(|(name, count)| (name.to_owned(), count)).into())
}

/// The faults that were injected.
pub(super) fn faults(tally: &Tally) -> Counters {
    let count = |fault: &Fault| (snake_case(&format!("{fault:?}")), tally.of(*fault));
    Counters(Fault::ALL.iter().map(count).collect())
}

/// The runs that have needed each excuse of this kind.
pub(super) fn excuses(excuses: &Excuses, kind: Kind) -> Counters {
    let count = |excuse: &Excuse| (snake_case(&format!("{excuse:?}")), excuses.of(*excuse));
    Counters(Excuse::ALL.iter().filter(|excuse| excuse.kind() == kind).map(count).collect())
}

/// Bar charts of the work and the faults.
pub(super) fn charts(counts: &Counts, tally: &Tally) -> [String; 2] {
    [work(counts).chart("Work done"), faults(tally).chart("Injected faults")]
}

/// Turns `FailedSave` into `failed_save`.
fn snake_case(name: &str) -> String {
    let mut text = String::new();
    for c in name.chars() {
        if c.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(c.to_ascii_lowercase());
    }
    text
}

impl Serialize for Counters {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, count)| (name, count)))
    }
}

impl Counters {
    /// The counters that are not zero, with spaces in their names.
    fn nonzero(&self) -> impl Iterator<Item = (String, u64)> {
        let nonzero = self.0.iter().filter(|(_, count)| *count > 0);
        nonzero.map(|(name, count)| (name.replace('_', " "), *count))
    }

    pub(super) fn sum(&self) -> u64 {
        self.0.iter().map(|(_, count)| count).sum()
    }

    pub(super) fn text(&self) -> String {
        let texts: Vec<_> =
            self.nonzero().map(|(name, n)| format!("{} {name}", grouped(n))).collect();
        if texts.is_empty() { "none".into() } else { texts.join(", ") }
    }

    #[expect(clippy::cast_precision_loss, reason = "lengths in a drawing")]
    fn chart(&self, title: &str) -> String {
        let bar = |(name, count)| Bar { name, parts: vec![count as f64], text: grouped(count) };
        bars(title, &self.nonzero().map(bar).collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeros_are_omitted() {
        let counts = work(&Counts { grants: 3, hand_offs: 2, ..Counts::default() });
        assert_eq!(counts.text(), "3 grants, 2 hand offs");
        let json = serde_json::to_string(&counts).unwrap();
        assert!(json.starts_with("{\"grants\":3,\"hand_offs\":2,\"busy\":0,"), "{json}");
        let mut tally = Tally::default();
        assert_eq!(faults(&tally).text(), "none");
        tally.count(Fault::FailedSave);
        assert_eq!(faults(&tally).text(), "1 failed save");
    }
}
