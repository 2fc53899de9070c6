//! The HTML report of a sweep.

use super::Swept;
use crate::{
    output::grouped,
    page::{Page, command_line},
    sim::{Case, counts},
};
use roundelay_sim::{Selection, invariant::Invariants};

/// Creates the report.
pub(super) fn page(swept: &Swept, selection: Selection) -> Page {
    let Swept { seeds, totals, failure } = swept;
    let held = grouped(seeds.end - seeds.start);
    let about = format!(
        "{held} groups, each with its own work and faults, generated from the seeds {}..{}. All guarantees were \
         checked after each of {} steps, in {} s of virtual time. The same command gives the same result on every machine.",
        seeds.start,
        seeds.end,
        grouped(totals.steps),
        grouped(totals.time.as_secs())
    );
    let mut page = Page::new("Simulator sweep", &about, &command_line());
    if let Some((seed, broken)) = failure {
        page.alarm(&format!("Seed {seed} violates {}: {broken}", broken.promise()));
        let see = Case::new(*seed, selection).reproduction();
        page.table(false, &[], &[vec!["reproduce".into(), see]]);
    } else {
        let hash = format!("hash {}", totals.hash());
        page.table(false, &[], &[vec!["all guarantees held".into(), hash]]);
    }
    page.charts(&[
        counts::chart("Work done", &counts::table(&totals.counts)),
        counts::chart("Injected faults", &counts::injected(&totals.faults)),
    ]);
    page.heading("Checked guarantees");
    let promises =
        Invariants::properties().into_iter().map(|texts| texts.map(str::to_owned).into());
    page.table(false, &["guarantee", "defined in", "paper"], &promises.collect::<Vec<_>>());
    page
}
