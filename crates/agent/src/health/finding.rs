//! The result of a check.

use roundelay_client::api::v1::{Finding, Severity};
use roundelay_program::output::{first_names, without_codes};

/// The most lines about healthy nodes, and the most about problems of one kind, without `--all`.
pub(super) const LINES_MAX: usize = 7;

/// A description of the healthy state, or of the problem and its remedy.
pub(super) type Verdict = Result<String, String>;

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
    /// Reported only if commands get no holds.
    Holds,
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
}

impl Check {
    pub(super) const ALL: [Self; 17] = [
        Self::Group,
        Self::Member,
        Self::Versions,
        Self::Clocks,
        Self::Certificate,
        Self::Disk,
        Self::Holds,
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
    ];

    /// The finding about the machine, job, lock or subscriber `of`, or about the whole group if that is empty.
    pub(super) fn finds(self, of: &str, severity: Severity, text: String) -> Finding {
        let subject = match self {
            Self::Group | Self::Member => of.into(),
            Self::Job | Self::Lock | Self::Subscriber if of.is_empty() => {
                format!("{}s", self.name())
            }
            Self::Job | Self::Lock | Self::Subscriber => format!("{} {of}", self.name()),
            _ => self.name().into(),
        };
        Finding {
            check: self.name().into(),
            of: of.into(),
            subject,
            severity: severity.into(),
            text,
            cause: String::new(),
        }
    }

    /// Returns a warning for each name and its text. One line stands for those beyond the limit.
    pub(super) fn warns(
        self,
        texts: &[(String, String)],
        lines_max: Option<usize>,
    ) -> Vec<Finding> {
        let (shown, hidden) = texts.split_at(lines_max.unwrap_or(usize::MAX).min(texts.len()));
        let warn = |name: &str, text| self.finds(name, Severity::Warning, text);
        let mut findings: Vec<Finding> =
            shown.iter().map(|(name, text)| warn(name, text.clone())).collect();

        if !hidden.is_empty() {
            let names: Vec<&String> = hidden.iter().map(|(name, _)| name).collect();
            findings.push(warn(
                "",
                format!("`roundelay doctor --all` also explains {}", first_names(&names)),
            ));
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
            Self::Holds => "holds",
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
        }
    }
}

pub(super) fn finding(check: Check, of: &str, verdict: Verdict) -> Finding {
    match verdict {
        Ok(text) => check.finds(of, Severity::Good, text),
        Err(text) => check.finds(of, Severity::Problem, without_codes(text)),
    }
}

pub(super) fn is_problem(finding: &Finding) -> bool {
    finding.severity() == Severity::Problem
}

/// The first sentence of a finding is its observation.
pub(super) fn without_remedy(text: &str) -> &str {
    text.split_once(". ").map_or(text, |(observation, _)| observation)
}
