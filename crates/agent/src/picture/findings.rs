//! Turns findings into short lines for the dashboard and `top`. Their whole texts, with the remedies, appear on request.

use super::labels::Labels;
use roundelay_client::api::v1::Finding;
use roundelay_program::output::grouped;
use serde::Serialize;

/// The subjects of a line have at most this many characters, unless the first one is longer.
const SUBJECTS_WIDTH: usize = 28;

/// The line for a finding, and for all others that have the same check, severity and headline.
#[derive(Debug, Serialize)]
pub struct FindingLine {
    pub subject: String,
    pub observation: String,
    /// The indexes of these findings; at least one.
    pub findings: Vec<usize>,
}

impl FindingLine {
    /// Returns the lines in the order of the findings.
    pub fn list(findings: &[Finding], labels: &Labels) -> Vec<Self> {
        let kind = |index: usize| (&findings[index].check, findings[index].severity);

        let mut lines: Vec<Self> = Vec::new();
        for (index, finding) in findings.iter().enumerate() {
            let observation = labels.in_text(&finding.headline);
            let is_equal = |line: &&mut Self| {
                line.observation == observation && kind(line.findings[0]) == kind(index)
            };
            match lines.iter_mut().find(is_equal) {
                Some(line) => line.findings.push(index),
                None => {
                    lines.push(Self { subject: String::new(), observation, findings: vec![index] });
                }
            }
        }

        for line in &mut lines {
            let names = line.findings.iter().map(|index| labels.of(&findings[*index].subject));
            line.subject = subjects(&names.collect::<Vec<_>>());
        }
        lines
    }
}

/// Lists as many names as fit, and counts the others.
fn subjects(names: &[&str]) -> String {
    let first = |count: usize| match names.len() - count {
        0 => names.join(", "),
        more => format!("{} and {} more", names[..count].join(", "), grouped(more as u64)),
    };
    let mut candidates = (2..=names.len().min(SUBJECTS_WIDTH)).rev().map(first);
    candidates.find(|text| text.chars().count() <= SUBJECTS_WIDTH).unwrap_or_else(|| first(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_client::description::{observed, observed_at};

    #[test]
    fn equal_findings_share_a_line_without_remedies() {
        let unreachable = |address| {
            observed_at(address, |at| format!("not reachable at {at}: refused"))
                .with_hint("check that it runs")
        };
        let descriptions = [
            unreachable("10.9.0.0:7464"),
            observed("gone; the group works without it (no route; really)")
                .with_remedy("If it is lost: roundelay forget"),
            unreachable("[::2]:7464"),
            unreachable("10.9.0.3:7464"),
            observed("cannot reach ip-10-9-0-1.ec2.internal"),
        ];
        let finding = |index: usize| Finding {
            check: "member".into(),
            subject: format!("ip-10-9-0-{index}.ec2.internal"),
            ..<_>::default()
        };
        let numbered = descriptions.into_iter().enumerate();
        let findings: Vec<_> = numbered.map(|(index, it)| it.applied_to(finding(index))).collect();
        let labels = Labels::new(findings.iter().map(|it| it.subject.as_str()));

        let lines = FindingLine::list(&findings, &labels);
        assert_eq!(lines[0].findings, [0, 2, 3]);
        assert_eq!(
            lines.iter().map(|it| [&it.subject, &it.observation]).collect::<Vec<_>>(),
            [
                ["ip-10-9-0-0 and 2 more", "not reachable at its address: refused"],
                ["ip-10-9-0-1", "gone; the group works without it (no route; really)"],
                ["ip-10-9-0-4", "cannot reach ip-10-9-0-1"],
            ]
        );
    }
}
