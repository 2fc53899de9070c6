//! Reports the jobs that fail, are overdue or are paused.

use super::finding::{Check, is_problem};
use roundelay_client::{
    api::v1::{Finding, JobInfo, Severity},
    description::observed,
};
use roundelay_program::output::first_names;

/// Returns the findings about jobs, the problems first. One line stands for those beyond the limit.
pub(super) fn check(jobs: &Result<Vec<JobInfo>, String>, lines_max: Option<usize>) -> Vec<Finding> {
    let jobs = match jobs {
        Ok(jobs) => jobs,
        Err(why) => {
            let warning = observed("not checked").quoting(why);
            return vec![Check::Job.finds("", Severity::Warning, warning)];
        }
    };

    let mut findings: Vec<Finding> = jobs.iter().flat_map(findings_of).collect();
    findings.sort_by_key(|finding| !is_problem(finding));

    if let Some(lines_max) = lines_max.filter(|max| findings.len() > *max) {
        let hidden = findings.split_off(lines_max);
        let names: Vec<&str> = hidden.iter().map(|finding| finding.of.as_str()).collect();
        let text = format!("`roundelay jobs` has further findings about {}", first_names(&names));
        findings.push(Check::Job.finds("", hidden[0].severity(), observed(text)));
    }
    findings
}

pub(crate) fn findings_of(job: &JobInfo) -> impl Iterator<Item = Finding> {
    job.findings.iter().map(|found| {
        let severity = if found.warning { Severity::Warning } else { Severity::Problem };
        Check::Job.finds(&job.name, severity, found.clone().into())
    })
}
