//! Common end: a member stops in its view only when no message is under way.

use super::{Checked, Facts, Instance, Invariant, Seen};
use roundelay_core::{multicast, stack::Event};
use std::collections::BTreeMap;

/// When a member saves its report for the next instance, all members of its view have delivered every message in that
/// report. All reports that are saved in one view name the same messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct CommonEnd {
    /// The last position that each instance has delivered or skipped.
    positions: BTreeMap<Instance, u64>,
    /// For each view, the last sequence of each sender in the saved reports.
    reports: BTreeMap<u64, Vec<u64>>,
}

impl Invariant for CommonEnd {
    const NAME: &str = "common_end";
    const SOURCE: &str = "docs/internals/roles.md: members that stop together (R11)";
    const PAPER: &str = "Chandy and Lamport 1985: a consistent cut with empty channels";

    #[inline]
    fn check(&mut self, who: Instance, seen: Seen<'_>, _: &Facts) -> Checked {
        match seen {
            Seen::Emitted(Event::Order(
                multicast::Event::Delivered(multicast::Delivery { position, .. })
                | multicast::Event::Missed { to: position, .. }
                | multicast::Event::Restored { position, .. },
            )) => _ = self.positions.insert(who, *position),
            Seen::Saved(record)
                if record.installed.view.len() > 1
                    && let Some(report) = &record.stopped =>
            {
                let view = &record.installed.view;
                let first =
                    self.reports.entry(view.number).or_insert_with(|| report.received.clone());
                ensure!(
                    *first == report.received,
                    "stops with {report:?}, but another member with {first:?}"
                );

                let began = &record.installed.order;
                let end =
                    began.position + first.iter().sum::<u64>() - began.begins.iter().sum::<u64>();
                for member in view.members.iter() {
                    let position = self.positions.get(&Instance::of(member)).copied().unwrap_or(0);
                    ensure!(
                        position >= end,
                        "stops at {end}, but {} has delivered {position}",
                        member.name
                    );
                }
            }
            _ => {}
        }
        Ok(())
    }
}
