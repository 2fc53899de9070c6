//! Reports as text for people. Texts from other nodes are escaped.

use super::{
    Printable,
    report::{Message, PeerState, QuorumState, Report, Rumor},
};
use crate::{
    log,
    text::{escape, push_escaped, push_fmt},
};

/// Says that the group has no quorum.
pub const NO_MAJORITY: &str = "no majority is reachable, so locks and ordered messages wait";
/// The condition for giving up the absent members. Any machine that still starts may restore the majority, or have
/// newer data.
pub const ONLY_IF_LOST: &str =
    "Only if you have started every machine that you can, and the rest are switched off for good";

impl Printable for Report {
    fn describe(&self) -> String {
        match self {
            Self::Ready { node, listen } => format!("{} listens on {listen}", escape(node)),
            Self::View { shown, .. } => escape(shown),
            Self::Quorum { state, unheard, needs, force } => {
                quorum(*state, unheard, needs.as_deref(), force)
            }
            Self::Loss { after } => {
                format!(
                    "messages after position {after} may be lost: too few members still have them"
                )
            }
            Self::Missed { from, to } => {
                // Positions jump after a loss, so their range is no number of messages.
                format!(
                    "missed any messages at positions {from} to {to}: no member stores them any longer"
                )
            }
            Self::Rumor(rumor) => rumor.describe(),
            Self::Delivered(message) | Self::DeliveredBytes { message, .. } => message.describe(),
            Self::Peer { name, state } => format!("{} {}", escape(name), state.describe()),
            Self::Error { message } => log::error(message),
            Self::Waiting { names, addresses } => describe_waiting(names, addresses),
            Self::Draining(drain) => drain.to_string(),
        }
    }

    fn describe_to(&self, line: &mut String) {
        match self {
            Self::Rumor(rumor) => rumor.describe_to(line),
            Self::Delivered(message) => message.describe_to(line),
            _ => line.push_str(&self.describe()),
        }
    }

    fn is_error(&self) -> bool {
        matches!(self, Self::Error { .. })
    }
}

impl PeerState {
    /// The words that follow the name of the peer.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Up => "is up",
            Self::Down => "is down",
            Self::Suspect => "does not respond",
            Self::Left => "has left",
        }
    }
}

impl Rumor {
    /// The rumor as one line for people.
    pub fn describe(&self) -> String {
        let mut line = String::new();
        self.describe_to(&mut line);
        line
    }

    /// Like [`Self::describe`], with an origin that is escaped already, and may have colors.
    pub fn describe_from(&self, origin: &str) -> String {
        let mut line = origin.to_owned();
        self.push_after_origin(&mut line);
        line
    }

    fn describe_to(&self, line: &mut String) {
        push_escaped(line, &self.origin);
        self.push_after_origin(line);
    }

    fn push_after_origin(&self, line: &mut String) {
        match self.hops {
            _ if self.removed && self.origin.is_empty() => line.push_str("the group has no value"),
            _ if self.removed => line.push_str(" removed the value"),
            _ if self.retained => line.push_str(" (retained)"),
            0 => line.push_str(" (here)"),
            1 => line.push_str(" (1 hop)"),
            hops => push_fmt(line, format_args!(" ({hops} hops)")),
        }

        if let Some(topic) = &self.topic {
            line.push_str(" on ");
            push_escaped(line, topic);
        }
        if !self.removed {
            line.push_str(": ");
            push_escaped(line, &self.text);
        }
    }
}

impl Message {
    /// The message as one line for people.
    pub fn describe(&self) -> String {
        let mut line = String::new();
        self.describe_to(&mut line);
        line
    }

    fn describe_to(&self, line: &mut String) {
        let Self { position, time, sender, text, .. } = self;

        push_fmt(line, format_args!("{position:>5}  "));
        push_escaped(line, sender);
        line.push_str(": ");
        push_escaped(line, text);
        push_fmt(line, format_args!("   (time {time})"));
    }
}

fn quorum(state: QuorumState, unheard: &[String], needs: Option<&str>, force: &str) -> String {
    let missing = escape(&unheard.join(", "));
    let what = match (state, unheard) {
        (QuorumState::Regained, []) => return "a majority is reachable again".into(),
        // The others may connect in a moment. Without them, a majority of restarted members cannot
        // decide the next view (V5).
        (QuorumState::Regained, _) => {
            return format!(
                "a majority is reachable again, but not {missing}. If locks and ordered messages keep waiting, \
                 start {missing}"
            );
        }
        (QuorumState::Lost, []) => return NO_MAJORITY.into(),
        (QuorumState::Lost, _) => {
            format!("no majority without {missing}, so locks and ordered messages wait")
        }
    };

    if force.is_empty() {
        return format!(
            "{what}. They are running, but refuse the connection: see \"no link to …\" above"
        );
    }

    let start = needs.map_or(missing, escape);
    format!(
        "{what}. Start {start}, or check the network. {ONLY_IF_LOST}, or have restarted without their data: `{force} {}`",
        escape(&unheard.join(","))
    )
}

fn describe_waiting(names: &[String], addresses: &[String]) -> String {
    let shown = names.iter().zip(addresses).map(|(name, at)| match at.as_str() {
        "" => escape(name),
        at => format!("{} ({at})", escape(name)),
    });
    format!("waiting for {}…", shown.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_sentences() {
        let waiting =
            Report::Waiting { names: vec!["p3".into()], addresses: vec!["127.0.0.1:7003".into()] };
        assert_eq!(waiting.describe(), "waiting for p3 (127.0.0.1:7003)…");

        let unheard = vec!["p2".into(), "p3".into()];
        let needs = Some("p2 and p3".into());
        let quorum = Report::Quorum { state: QuorumState::Lost, unheard, needs, force: "/force" };
        assert!(quorum.describe().starts_with("no majority without p2, p3, so "));
        assert!(quorum.describe().ends_with(
            "Start p2 and p3, or check the network. Only if you have started every machine that you can, and the \
             rest are switched off for good, or have restarted without their data: `/force p2,p3`"
        ));
    }

    #[test]
    fn rumors_name_their_way() {
        let plain = Rumor { origin: "p1".into(), text: "x".into(), ..Rumor::default() };
        let on_topic = Rumor { topic: Some("t".into()), ..plain.clone() };
        let removal = Rumor { retained: true, removed: true, ..on_topic.clone() };

        for (rumor, line) in [
            (plain.clone(), "p1 (here): x"),
            (Rumor { hops: 1, ..on_topic.clone() }, "p1 (1 hop) on t: x"),
            (Rumor { hops: 2, ..plain }, "p1 (2 hops): x"),
            (Rumor { retained: true, ..on_topic }, "p1 (retained) on t: x"),
            (removal.clone(), "p1 removed the value on t"),
            (Rumor { origin: String::new(), ..removal }, "the group has no value on t"),
        ] {
            assert_eq!(rumor.describe(), line);
        }
    }

    #[test]
    fn regained_quorum_names_missing_members() {
        let regained = |unheard: &[String]| quorum(QuorumState::Regained, unheard, None, "force");
        assert_eq!(regained(&[]), "a majority is reachable again");
        assert!(regained(&["p3".into()]).ends_with("keep waiting, start p3"));
    }

    #[test]
    fn remote_texts_are_escaped() {
        let text = "\x1b]0;gotcha\x07".to_owned();
        let origin = "p\u{9b}".into();
        let topic = Some("a\u{202e}b".into());
        let rumor =
            Rumor { origin, sequence: 1, hops: 2, topic, text: text.clone(), ..Rumor::default() };
        let message = Message { position: 1, time: 1, sender: "a\x1b".into(), sequence: 1, text };

        for report in [
            Report::Rumor(rumor),
            Report::Delivered(message),
            Report::Peer { name: "\x1b".into(), state: PeerState::Up },
            Report::Error { message: "\x1b".into() },
        ] {
            let shown = report.describe();
            assert!(!shown.chars().any(char::is_control), "{shown:?}");
        }
    }
}
