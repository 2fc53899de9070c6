//! The reports of the demo. Scripts rely on the JSON events and fields.

use roundelay_program::output::{Printable, escape, fence_fields};
use serde::Serialize;

/// The line width of paragraphs.
const WIDTH: usize = 80;

/// A step of the demo, or of one of its nodes.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum DemoReport {
    /// The totals of the demo so far.
    Progress { seconds: u64, grants: u64, rumors: u64, messages: u64, violations: u64 },
    /// The demo has found a violated guarantee.
    Violation { what: String },
    /// A chapter of the tour begins.
    Chapter { number: usize, of: usize, title: String, text: String },
    /// A check of the tour has passed.
    Seen { what: String },
    /// The tour has checked a grant of the lock.
    Granted {
        node: String,
        #[serde(flatten, serialize_with = "fence_fields")]
        fence: u64,
    },
    /// The tour has checked the arrival of a rumor at a node.
    Heard { node: String, text: String, hops: u32 },
    /// The tour has checked the position of a message at a node.
    Ordered { node: String, position: u64, sender: String, text: String },
    /// The user has pressed Next on the page of a node.
    Next { chapter: usize },
    /// The end of the demo.
    Summary { nodes: usize, grants: u64, rumors: u64, messages: u64, violations: u64 },
    /// A node of the demo stopped working, with the totals of its work.
    Rested { grants: u64, rumors: u64, messages: u64 },
}

impl Printable for DemoReport {
    fn describe(&self) -> String {
        match self {
            Self::Progress { seconds, grants, rumors, messages, violations } => format!(
                "{seconds:>4} s: {grants} lock grants, {rumors} published and {messages} ordered \
                 messages, {violations} violations"
            ),
            Self::Violation { what } => format!("VIOLATION: {}", escape(what)),
            Self::Chapter { number, of, title, text } => chapter([*number, *of], title, text),
            Self::Seen { what } => seen(what),
            Self::Granted { node, fence } => format!("{node} got the lock (fencing token {fence})"),
            Self::Heard { node, text, .. } => format!("{node} heard {}", escape(text)),
            Self::Ordered { node, position, .. } => format!("{node} delivered message {position}"),
            Self::Next { chapter } => format!("chapter {chapter} was read"),
            Self::Summary { nodes, grants, rumors, messages, violations } => format!(
                "{nodes} agents: {grants} lock grants, {rumors} published and {messages} \
                 ordered messages, {violations} violations"
            ),
            Self::Rested { grants, rumors, messages } => {
                format!("done: {grants} grants, {rumors} published and {messages} ordered messages")
            }
        }
    }
}

fn chapter([number, of]: [usize; 2], title: &str, text: &str) -> String {
    let text = textwrap::fill(&escape(text), WIDTH);
    format!("\n{number} of {of}: {}\n{text}\n", escape(title))
}

fn seen(what: &str) -> String {
    let hanging = textwrap::Options::new(WIDTH).initial_indent("  ✓ ").subsequent_indent("    ");
    textwrap::fill(&escape(what), hanging)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roundelay_program::output::to_json;

    #[test]
    fn json_format_is_stable() {
        let summary =
            DemoReport::Summary { nodes: 5, grants: 1, rumors: 2, messages: 3, violations: 0 };
        let json =
            r#"{"event":"summary","nodes":5,"grants":1,"rumors":2,"messages":3,"violations":0}"#;
        assert_eq!(to_json(&summary), json);
    }
}
