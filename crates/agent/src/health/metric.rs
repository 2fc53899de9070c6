//! Counts the findings for Prometheus. Strangers can read metrics, so these have no names or texts.

use super::finding::Check;
use prometheus_client::{
    metrics::{
        family::Family,
        gauge::{ConstGauge, Gauge},
    },
    registry::{Registry, Unit},
};
use roundelay_client::api::v1::{Finding, Severity};
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct Counts(Family<[(&'static str, &'static str); 2], Gauge>);

impl Counts {
    pub(super) fn of(findings: &[Finding]) -> Self {
        let counts = Self::default();

        for check in Check::ALL.map(Check::name) {
            for (severity, label) in
                [(Severity::Warning, "warning"), (Severity::Problem, "problem")]
            {
                let found =
                    findings.iter().filter(|it| it.check == check && it.severity() == severity);
                let count = found.count().try_into().unwrap_or(i64::MAX);
                counts.0.get_or_create(&[("check", check), ("severity", label)]).set(count);
            }
        }
        counts
    }

    /// The checks take seconds while members are silent, but this problem is certain without them.
    pub(crate) fn note_no_majority(&self) {
        self.0.get_or_create(&[("check", Check::Group.name()), ("severity", "problem")]).set(1);
    }

    pub(crate) fn register(self, registry: &mut Registry, age: Duration) {
        registry.register(
            "findings",
            "Warnings and problems that roundelay doctor reports",
            self.0,
        );

        let age = ConstGauge::new(age.as_secs_f64());
        registry.register_with_unit(
            "findings_age",
            "Time since those checks began",
            Unit::Seconds,
            age,
        );
    }
}
