//! The result of a check.

use roundelay_client::{
    api::v1::{Finding, Severity},
    description::{Description, observed},
};
use roundelay_program::output::{first_names, without_codes};

/// The most lines about healthy nodes, and the most about problems of one kind, without `--all`.
pub(super) const LINES_MAX: usize = 7;

/// A description of the healthy state, or of the problem and its remedy.
pub(super) type Verdict = Result<Description, Description>;

#[derive(Clone, Copy)]
pub(super) enum Check {
    /// Whether the agent is in its group.
    Group,
    /// Whether a member and the agent can reach each other.
    Member,
    Versions,
    Clocks,
    Certificate,
    Disk,
    /// Whether the group has too few or too many members. This and the next ones are reported only if they apply.
    Size,
    /// Whether observers lack the storage of the members.
    Storage,
    Zones,
    /// Dead agents that the group does not miss.
    Fleet,
    /// A job that fails, is overdue or is paused.
    Job,
    /// A lock that does not become free by itself, or only late.
    Lock,
    /// A `--lease` that differs from that of the group.
    Lease,
    /// Values that are missing here, or have versions from the future.
    Values,
    /// Missing connections that explain other findings.
    Network,
    /// A subscriber of this machine that skips messages or is behind.
    Subscriber,
    /// A machine that stalls or answers slowly, or that has yet to return after it was unfit to vote.
    Fitness,
    /// The group keys that the agents have loaded.
    Keys,
}

impl Check {
    pub(super) const ALL: [Self; 18] = [
        Self::Group,
        Self::Member,
        Self::Versions,
        Self::Clocks,
        Self::Certificate,
        Self::Disk,
        Self::Size,
        Self::Storage,
        Self::Zones,
        Self::Fleet,
        Self::Job,
        Self::Lock,
        Self::Lease,
        Self::Values,
        Self::Network,
        Self::Subscriber,
        Self::Fitness,
        Self::Keys,
    ];

    /// The finding about the machine, job, lock or subscriber `of`, or about the whole group if that is empty.
    pub(super) fn finds(self, of: &str, severity: Severity, description: Description) -> Finding {
        let subject = match self {
            Self::Group | Self::Member => of.into(),
            Self::Job | Self::Lock | Self::Subscriber if of.is_empty() => {
                format!("{}s", self.name())
            }
            Self::Job | Self::Lock | Self::Subscriber => format!("{} {of}", self.name()),
            _ => self.name().into(),
        };

        description.applied_to(Finding {
            check: self.name().into(),
            of: of.into(),
            subject,
            severity: severity.into(),
            ..<_>::default()
        })
    }

    /// Returns a warning for each name and its description. One line stands for those beyond the limit.
    pub(super) fn warns(
        self,
        found: &[(String, Description)],
        lines_max: Option<usize>,
    ) -> Vec<Finding> {
        let (shown, hidden) = found.split_at(lines_max.unwrap_or(usize::MAX).min(found.len()));
        let warn = |name: &str, description| self.finds(name, Severity::Warning, description);
        let mut findings: Vec<Finding> =
            shown.iter().map(|(name, it)| warn(name, it.clone())).collect();

        if !hidden.is_empty() {
            let names: Vec<&String> = hidden.iter().map(|(name, _)| name).collect();
            let text = format!("`roundelay doctor --all` also explains {}", first_names(&names));
            findings.push(warn("", observed(text)));
        }
        findings
    }

    /// Scripts rely on these names.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Group => "group",
            Self::Member => "member",
            Self::Versions => "versions",
            Self::Clocks => "clocks",
            Self::Certificate => "certificate",
            Self::Disk => "disk",
            Self::Size => "size",
            Self::Storage => "storage",
            Self::Zones => "zones",
            Self::Fleet => "fleet",
            Self::Job => "job",
            Self::Lock => "lock",
            Self::Lease => "lease",
            Self::Values => "values",
            Self::Network => "network",
            Self::Subscriber => "subscriber",
            Self::Fitness => "fitness",
            Self::Keys => "keys",
        }
    }
}

pub(super) fn finding(check: Check, of: &str, verdict: Verdict) -> Finding {
    match verdict {
        Ok(state) => check.finds(of, Severity::Good, state),
        Err(problem) => check.finds(of, Severity::Problem, problem.map(without_codes)),
    }
}

pub(super) fn is_problem(finding: &Finding) -> bool {
    finding.severity() == Severity::Problem
}
