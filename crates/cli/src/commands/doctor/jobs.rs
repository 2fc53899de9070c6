//! Reports the jobs that fail, are overdue or are paused.

use crate::{
    commands::jobs::list,
    failure::error_text,
    report::{Check, Finding, first_names},
};
use roundelay_client::connection::{Agent, Unsupported};

/// Returns the findings about jobs, the problems first. One line stands for those beyond the limit.
pub(super) async fn check(agent: &Agent, lines_max: Option<usize>) -> Vec<Finding> {
    let jobs = match list(agent, "").await {
        Ok(jobs) => jobs,
        Err(error) if error.is::<Unsupported>() => return Vec::new(),
        Err(error) => {
            return vec![finding("", true, format!("not checked: {}", error_text(&error)))];
        }
    };

    let findings = jobs.iter().flat_map(|job| {
        job.findings.iter().map(|found| finding(&job.name, found.warning, found.text.clone()))
    });
    let mut findings: Vec<Finding> = findings.collect();
    findings.sort_by_key(|finding| finding.ok);

    if let Some(lines_max) = lines_max.filter(|max| findings.len() > *max) {
        let hidden = findings.split_off(lines_max);
        let names: Vec<&str> = hidden.iter().map(|finding| finding.of.as_str()).collect();
        let text = format!("`roundelay jobs` has further findings about {}", first_names(&names));
        findings.push(finding("", hidden[0].ok, text));
    }
    findings
}

fn finding(job: &str, warning: bool, text: String) -> Finding {
    Finding { check: Check::Job, of: job.into(), ok: warning, warning, text }
}
