//! Recognizes the answers of earlier versions. No other code may depend on the text of an error.

use super::{Failure, readiness::Subject, v1};
use tonic::{Code, Status};

/// The phrases for commands in the errors of version 0.1.4, and their replacements for programs.
const PHRASES: [(&str, &str); 7] = [
    (" (--data-dir)", ""),
    (" (`roundelay unlock --break`)", ""),
    ("add --group-key FILE, or use", "use"),
    ("was stopped with `unlock --break`", "was stopped by breaking its lock"),
    (" --now runs it", " `Schedule::Now` runs it"),
    ("a run with --now", "a run with `Schedule::Now`"),
    ("(--max-delay)", "(`max_delay`)"),
];

/// Rewords an error for a Rust program. Up to version 0.1.4, an agent sends only the text for commands.
pub(crate) fn for_program(text: &str) -> String {
    // This command contains the name of the job.
    if let Some((pause, command)) = text.split_once("; `roundelay jobs ")
        && command.ends_with("` ends that")
    {
        return format!("{pause}; `Client::resume` ends that");
    }

    PHRASES
        .iter()
        .fold(text.into(), |text, (phrase, replacement)| text.replace(phrase, replacement))
}

/// Whether an agent would ignore `grace_ms`.
pub fn lacks_grace(agent: &v1::StatusResponse) -> bool {
    ["0.1.0", "0.1.1"].contains(&agent.version.as_str())
}

/// Whether an agent closes a connection on which twenty calls are cancelled at once, with all its other calls.
pub fn limits_cancellations(agent: &v1::StatusResponse) -> bool {
    ["0.1.0", "0.1.1", "0.1.2", "0.1.3"].contains(&agent.version.as_str())
}

/// Whether an agent would ignore `keeps_vote`, and leave for good.
pub fn lacks_kept_vote(agent: &v1::StatusResponse) -> bool {
    ["0.1.0", "0.1.1", "0.1.2", "0.1.3", "0.1.4", "0.1.5"].contains(&agent.version.as_str())
}

/// Whether an agent would ignore all fields about holds.
pub fn lacks_holds(agent: &v1::StatusResponse) -> bool {
    agent.holds.is_none()
}

/// Returns whether the group of a member can store holds. A version without holds does not say, and cannot.
pub fn holds_status(member: &v1::StatusResponse) -> v1::HoldsStatus {
    let old = || v1::HoldsStatus { old_member: member.node.clone(), ..Default::default() };
    member.holds.clone().unwrap_or_else(old)
}

/// Whether a member, or that of an observer, would ignore the id of a take and the question for unrenewed holds.
pub fn is_before_0_1_3(agent: &v1::StatusResponse) -> bool {
    agent.lease_ms == 0
}

/// Returns the reason why an agent cannot vouch for an answer. Up to version 0.1.2, other fields have to tell.
pub fn doubt(agent: &v1::StatusResponse, subject: Subject) -> Option<v1::Reason> {
    if let Some(readiness) = agent.readiness {
        let doubt = if subject == Subject::Values { readiness.values } else { readiness.group };
        return doubt.map(|doubt| doubt.reason());
    }

    if agent.joins_other.is_some() {
        Some(v1::Reason::Stray)
    } else if agent.view == 0 || (agent.observer && agent.through.is_empty()) {
        Some(v1::Reason::Outside)
    } else if agent.provisional {
        Some(v1::Reason::Searching)
    } else {
        (!agent.quorum).then_some(v1::Reason::NoMajority)
    }
}

/// Returns the last position that the group of an agent is known to have.
pub fn current_position(agent: &v1::StatusResponse) -> u64 {
    agent.readiness.map_or(agent.position, |readiness| readiness.position)
}

/// Whether a valid job was refused by an earlier version, which knows none of the fields that say when it is due.
pub fn lacks_schedules(error: &Status) -> bool {
    Failure::of(error) == Failure::Refused(Code::InvalidArgument)
        && error.message() == "a period must be between 1 second and 366 days"
}

/// Whether somebody has broken a lock. Version 0.1.2 says so only in its text.
pub fn is_break(lost: &v1::Lost) -> bool {
    lost.broken.unwrap_or_else(|| lost.reason.contains("was broken by "))
}

/// Returns the headline of a finding. Up to version 0.1.4, and for the obstacle of a lock, it has to be cut from the text.
pub fn headline(finding: &v1::Finding) -> String {
    if !finding.headline.is_empty() {
        return finding.headline.clone();
    }

    let clause = first_clause(&finding.text);
    let shorter = match finding.check.as_str() {
        "member" => without_address(clause),
        "job" => without_time(clause),
        _ => None,
    };
    shorter.unwrap_or_else(|| clause.into())
}

/// A single word, such as "gone", keeps the clause that explains it.
fn first_clause(text: &str) -> &str {
    let first_word = text.find(' ').unwrap_or(0);
    let is_end = |at: &usize| {
        let (before, rest) = text.split_at(*at);
        *at > first_word
            && rest[1..].starts_with(' ')
            && before.matches('(').count() == before.matches(')').count()
    };

    let end = text.match_indices(['.', ';']).map(|(at, _)| at).find(is_end);
    &text[..end.unwrap_or(text.len())]
}

fn without_address(clause: &str) -> Option<String> {
    let (before, rest) = clause.split_once(" at ")?;
    let address = rest.split(' ').next()?.trim_end_matches([':', ',']);
    address.rsplit_once(':')?.1.parse::<u16>().ok()?;
    Some(format!("{before} at its address{}", &rest[address.len()..]))
}

fn without_time(clause: &str) -> Option<String> {
    let (_, rest) = clause.strip_prefix("the run for ")?.split_once(" on ")?;
    Some(format!("the run on {rest}"))
}
