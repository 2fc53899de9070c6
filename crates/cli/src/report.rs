//! The reports that only the commands print. Scripts rely on the JSON events and fields.

mod classic;
mod group;
mod holds;
mod jobs;
mod locks;
mod members;
mod size;
mod values;

pub(crate) use classic::{
    ClassicReport, Clock, HeadWait, MemberClock, Queue, Queued, RingStatus, RumorStatus, circle,
};
pub(crate) use group::AgentStatus;
pub(crate) use holds::{HoldLine, HoldsLine, UnlockReport, unlock_command};
pub(crate) use jobs::{JobLine, row as job_row};
pub(crate) use locks::{LockLine, LockReport, fencing_token, got_lock, lost_lock, released_lock};
pub(crate) use members::{Detail, MemberLine, MemberList, Promotion, Role};
pub(crate) use size::SizeLine;
pub(crate) use values::{ValueEffect, ValueLine};

use crate::config::Setting;
use roundelay_client::api::v1;
use roundelay_program::output::{Printable, align, counted, escape, first_names, shell_word};
use serde::{Serialize, Serializer};

/// The most items of a list that are shown.
const LIST_MAX: usize = 100;

/// The result of a command that uses an agent, or shows its settings.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Answer {
    /// Answers `locks`.
    Locks {
        locks: Vec<LockLine>,
        /// Members that did not answer.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        silent: Vec<String>,
        /// Members that leave when their clients have released their locks.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        draining: Vec<String>,
    },
    /// Answers `holds`.
    Holds(HoldsLine),
    /// Answers `jobs`.
    Jobs { jobs: Vec<JobLine> },
    /// Answers `members`.
    Members(MemberList),
    /// Answers `resize`.
    Size(SizeLine),
    /// Answers `status` of an agent.
    #[serde(rename = "status")]
    AgentStatus(Box<AgentStatus>),
    /// The result of one check of `doctor`.
    Checked(Finding),
    /// Answers `config show`.
    Settings { file: Option<String>, settings: Vec<Setting> },
    /// Answers `publish`, with the coverage if the caller asked for it.
    Published {
        sequence: u64,
        /// Whether an earlier command with the same id has sent the message.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        repeated: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        value: Option<ValueEffect>,
        /// The version of a confirmed value.
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<String>,
        #[serde(flatten)]
        reach: Option<Reach>,
    },
    /// The condition of a change does not hold. The version is the current one, if the topic has a value.
    #[serde(rename = "error")]
    Conflict { message: String, version: Option<String> },
    /// Answers `get` for one topic.
    Value {
        #[serde(flatten)]
        value: ValueLine,
        may_be_old: bool,
    },
    /// Answers `get` for a pattern.
    Values { values: Vec<ValueLine>, may_be_old: bool },
    /// Answers `send`: the message has this position.
    Sent {
        position: u64,
        /// Whether an earlier command with the same id has sent the message.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        repeated: bool,
    },
    /// A message was written to a file.
    Saved {
        path: String,
        bytes: usize,
        origin: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        topic: Option<String>,
    },
    /// A handler has exited.
    Handled(Handled),
}

/// An answer, and whether the agent doubts it. People get a warning on stderr instead.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Listing {
    #[serde(flatten)]
    pub(crate) answer: Answer,
    /// Set for locks and jobs. Answers about the agent itself are never old.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) may_be_old: Option<bool>,
}

impl Listing {
    /// Lists locks or jobs. A silent member may have granted locks that the others do not know.
    pub(crate) fn of_group(answer: Answer, has_doubt: bool) -> Self {
        let lacks_member = matches!(&answer, Answer::Locks { silent, .. } if !silent.is_empty());
        Self { answer, may_be_old: Some(has_doubt || lacks_member) }
    }
}

/// The result of a check of `doctor`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    pub(crate) check: String,
    /// The member or the job that was checked, if the check is about one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) of: String,
    pub(crate) ok: bool,
    /// Whether the group works, but could be safer or faster.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) warning: bool,
    /// The observation, with a remedy if there is a problem.
    pub(crate) text: String,
    /// The subject of the finding that explains this one, if there is one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) cause: String,
    /// Names the check for people.
    #[serde(skip)]
    pub(crate) subject: String,
}

/// How many nodes have confirmed a rumor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Reach {
    pub(crate) heard: u64,
    pub(crate) lacking: u64,
    /// Nodes that have not confirmed it; only the first ones if there are many.
    pub(crate) missing: Vec<String>,
}

/// One run of a handler.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Handled {
    /// The sender of the message, or the node whose state has changed.
    pub(crate) origin: String,
    pub(crate) id: Option<String>,
    pub(crate) attempt: u64,
    pub(crate) ok: bool,
    pub(crate) code: Option<i32>,
    pub(crate) signal: Option<i32>,
    pub(crate) timed_out: bool,
    pub(crate) took_ms: u64,
    /// The pause before the next attempt, if there is one.
    pub(crate) retry_ms: Option<u64>,
    /// The file to create in order to skip a message that comes again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) skip_file: Option<String>,
    /// Whether the message stays unfinished after a failure.
    #[serde(skip)]
    pub(crate) comes_again: bool,
    /// Names the message for people.
    #[serde(skip)]
    pub(crate) subject: String,
}

impl Printable for Answer {
    fn describe(&self) -> String {
        match self {
            Self::Locks { locks, silent, draining } => {
                locks::describe_locks(locks, silent, draining)
            }
            Self::Holds(holds) => holds.describe(),
            Self::Jobs { jobs } => jobs::describe(jobs),
            Self::Members(list) => list.describe(),
            Self::Size(size) => size.describe(),
            Self::AgentStatus(status) => group::agent_status(status),
            Self::Checked(finding) => describe_finding(finding),
            Self::Settings { file, settings } => describe_settings(file.as_deref(), settings),
            Self::Published { reach, value, .. } => {
                let value = value.map_or_default(ValueEffect::describe);
                let reach = reach.as_ref().map_or_default(describe_reach);
                format!("published{value}{reach}")
            }
            Self::Conflict { message, .. } => escape(message),
            Self::Value { value, .. } => value.describe(),
            Self::Values { values, .. } => values::table(values),
            Self::Sent { position, .. } => position.to_string(),
            Self::Saved { path, .. } => escape(path),
            Self::Handled(handled) => describe_handled(handled),
        }
    }
}

impl Printable for Listing {
    fn describe(&self) -> String {
        self.answer.describe()
    }
}

impl From<v1::Finding> for Finding {
    fn from(finding: v1::Finding) -> Self {
        let ok = finding.severity() != v1::Severity::Problem;
        let warning = finding.severity() == v1::Severity::Warning;

        let v1::Finding { check, of, subject, text, cause, .. } = finding;
        Self { check, of, ok, warning, text, cause, subject }
    }
}

impl From<v1::Reach> for Reach {
    fn from(v1::Reach { heard, lacking, missing, .. }: v1::Reach) -> Self {
        Self { heard, lacking, missing }
    }
}

fn describe_finding(finding: &Finding) -> String {
    let Finding { subject, ok, warning, text, .. } = finding;
    let verdict = match (ok, warning) {
        (false, _) => "WRONG",
        (true, true) => "warn ",
        (true, false) => "ok   ",
    };

    format!("{verdict}  {}: {}", escape(subject), escape(text))
}

fn describe_settings(file: Option<&str>, settings: &[Setting]) -> String {
    let row = |Setting { name, value, origin }: &Setting| {
        let origin = origin.as_deref().unwrap_or(if value.is_some() { "default" } else { "" });
        [name.clone(), escape(value.as_deref().unwrap_or("-")), escape(origin)]
    };
    let rows: Vec<_> = settings.iter().map(row).collect();

    let whose = "settings of an agent started from this shell; a running agent may have others";
    format!("{}\n{whose}\n{}", escape(file.unwrap_or("no roundelay.toml found")), align(&rows))
}

fn describe_reach(Reach { heard, lacking, missing }: &Reach) -> String {
    if *lacking == 0 {
        return format!("; received by all {heard} live agents");
    }

    let more = lacking.saturating_sub(missing.len() as u64);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("; confirmed by {heard} of {} agents, not by {}{more}", heard + lacking, names(missing))
}

fn describe_handled(handled: &Handled) -> String {
    let end = match (handled.code, handled.signal) {
        _ if handled.timed_out => "exceeded --exec-timeout and was stopped".into(),
        (Some(code), _) => format!("exited with code {code}"),
        (None, signal) => format!("died of signal {}", signal.unwrap_or_default()),
    };

    let retry = handled.retry_ms.map(|ms| format!("; trying again in {} s", ms / 1000));
    let skip = handled.comes_again.then(|| match &handled.skip_file {
        Some(file) => format!("; to skip it, run: touch {}", escape(&shell_word(file))),
        None => "; to skip it, let the handler exit with code 0 for it".into(),
    });
    let next: String = retry.into_iter().chain(skip).collect();

    let subject = escape(&handled.subject);
    let ms = handled.took_ms;
    format!("{subject}: the handler {end} after {ms} ms{next}")
}

fn names(names: &[String]) -> String {
    escape(&names.join(", "))
}

fn waited(ms: f64) -> String {
    match ms {
        ..10.0 => format!("{ms:.1} ms"),
        ..10_000.0 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

/// Rounds to one decimal place.
#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn tenths<S: Serializer>(value: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64((value * 10.0).round() / 10.0)
}

#[expect(clippy::ref_option, reason = "serde passes a reference")]
fn tenths_if_any<S: Serializer>(number: &Option<f64>, to: S) -> Result<S::Ok, S::Error> {
    match number {
        Some(number) => tenths(number, to),
        None => to.serialize_none(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::output::to_json;

    #[test]
    fn missing_confirmation_does_not_deny_the_receipt() {
        let partial = Reach { heard: 1, lacking: 1, missing: vec!["web2".into()] };
        assert_eq!(describe_reach(&partial), "; confirmed by 1 of 2 agents, not by web2");

        let complete = Reach { heard: 2, lacking: 0, missing: Vec::new() };
        assert_eq!(describe_reach(&complete), "; received by all 2 live agents");
    }

    #[test]
    fn json_format_is_stable() {
        let published = |reach| {
            to_json(&Answer::Published {
                sequence: 3,
                repeated: false,
                value: None,
                version: None,
                reach,
            })
        };
        assert_eq!(published(None), r#"{"event":"published","sequence":3}"#);

        let json = r#"{"event":"published","sequence":3,"heard":2,"lacking":1,"missing":["p1"]}"#;
        assert_eq!(
            published(Some(Reach { heard: 2, lacking: 1, missing: vec!["p1".into()] })),
            json
        );
    }
}
