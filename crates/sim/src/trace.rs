//! Prints a run with one line for each step: the time, the node, the input and the effects.

mod heading;

use crate::{
    sim::{CrashPoint, Step},
    words::{NodeNames, Wording, ticket},
};
use core::{fmt, time::Duration};
pub use heading::{faults, heading};
use roundelay_core::{
    id::NodeId,
    protocol::{Effect, EffectOf, Input},
    stack::Stack,
    time::Time,
};

/// The column of the effects, unless the input is longer.
const INPUT_WIDTH: usize = 34;
/// The largest number of effects in one line.
const EFFECTS_MAX: usize = 6;

/// The description of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepText {
    /// The true time.
    pub time: Time,
    /// The name of the node, padded to align the columns.
    pub node: String,
    /// The input.
    pub input: String,
    /// The effects. Timers are left out, because they appear when they fire.
    pub effects: Vec<String>,
}

/// Describes a step.
pub fn describe(names: &dyn NodeNames, step: &Step<'_, Stack>) -> StepText {
    let width = names.width();
    let wording = Wording { names, view: step.machine.view() };
    let mut effects = effects(wording, step.effects);
    effects.extend(step.ended.map(|crash_point| match crash_point {
        CrashPoint::BetweenEffects => "crashes in the middle of this step".into(),
        CrashPoint::FailedSave => "cannot save, and stops".into(),
    }));
    let node = format!("{:<width$}", names.name(step.node));
    StepText { time: step.time, node, input: input(wording, step), effects }
}

impl fmt::Display for StepText {
    /// Formats the step as `time node  input → effects`, with only the first effects.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { time, node, input, effects } = self;
        let time = Timestamp(*time);
        if effects.is_empty() {
            return write!(f, "{time}  {node}  {input}");
        }
        let (shown, more) = effects.split_at(effects.len().min(EFFECTS_MAX));
        write!(f, "{time}  {node}  {input:<INPUT_WIDTH$} → {}", shown.join(" · "))?;
        if more.is_empty() { Ok(()) } else { write!(f, " · and {} more", more.len()) }
    }
}

fn input(wording: Wording<'_>, step: &Step<'_, Stack>) -> String {
    let name = |node: &NodeId| wording.names.name(*node);
    match &step.input {
        Input::Start(None) => "starts".into(),
        Input::Start(Some(_)) => "starts with its disk".into(),
        Input::Message { from, message } => {
            format!("← {} {}", name(from), wording.message(message))
        }
        Input::Timer(timer) => format!("timer: {}", Wording::timer(*timer)),
        Input::Command(command) => format!("asked to {}", wording.command(command)),
        Input::LinkUp(peer) => format!("link up: {}", name(peer)),
        Input::LinkDown(peer) => format!("link down: {}", name(peer)),
        Input::Appended(number) => format!("appended up to {number}"),
    }
}

/// Describes the effects. A message to several peers appears once.
fn effects(wording: Wording<'_>, effects: &[EffectOf<Stack>]) -> Vec<String> {
    // Each text with the receivers, if it is a message.
    let mut texts: Vec<(Option<Vec<String>>, String)> = Vec::new();
    for effect in effects {
        let text = match effect {
            Effect::Send { to, message } => {
                let text = wording.message(message);
                let peers = to.peers().iter().map(|peer| wording.names.name(*peer));
                match texts.last_mut() {
                    Some((Some(all), same)) if *same == text => all.extend(peers),
                    _ => texts.push((Some(peers.collect()), text)),
                }
                continue;
            }
            Effect::Emit(event) => match ticket(event) {
                Some(ticket) => format!("{} (#{ticket})", wording.event(event)),
                None => wording.event(event),
            },
            Effect::Save(_) => "saves".into(),
            Effect::Append(entry) => format!("appends {}", entry.number),
            Effect::Trim(number) => format!("trims its log up to {number}"),
            _ => continue,
        };
        texts.push((None, text));
    }
    let line = |(peers, text): (Option<Vec<String>>, String)| match peers {
        Some(peers) => format!("{}: {text}", peers.join(" ")),
        None => text,
    };
    texts.into_iter().map(line).collect()
}

/// A time in seconds, with a fixed width.
struct Timestamp(Time);

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let micros = self.0.as_nanos() / 1000;
        write!(f, "{:>4}.{:06}", micros / 1_000_000, micros % 1_000_000)
    }
}

/// A duration with at most three digits.
struct Span(Duration);

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.0.as_nanos();
        let (unit, name) = match nanos {
            0 => return f.write_str("0"),
            1..1_000 => (1, "ns"),
            1_000..1_000_000 => (1_000, "µs"),
            1_000_000..1_000_000_000 => (1_000_000, "ms"),
            _ => (1_000_000_000, "s"),
        };
        let (whole, tenths) = (nanos / unit, nanos % unit * 10 / unit);
        if tenths == 0 || whole >= 100 {
            write!(f, "{whole} {name}")
        } else {
            write!(f, "{whole}.{tenths} {name}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{attempt, scenario::Scenario};

    #[test]
    fn spans_are_short() {
        let text = |nanos| Span(Duration::from_nanos(nanos)).to_string();
        assert_eq!(text(0), "0");
        assert_eq!(text(1), "1 ns");
        assert_eq!(text(500_000), "500 µs");
        assert_eq!(text(40_512_345), "40.5 ms");
        assert_eq!(text(123_456_789), "123 ms");
        assert_eq!(text(2_000_000_000), "2 s");
        assert_eq!(text(61_250_000_000), "61.2 s");
    }

    #[test]
    fn each_step_is_one_readable_line() {
        for seed in 0..20 {
            let scenario = Scenario::new(seed);
            let ids: Vec<String> = scenario.ids().map(|id| id.to_string()).collect();
            attempt(&scenario, &mut |step| {
                let line = describe(&scenario, step).to_string();
                assert!(line.chars().count() < 1000, "{line}");
                assert!(!line.chars().any(char::is_control), "{line:?}");
                assert!(!ids.iter().any(|id| line.contains(id)), "{line}");
            })
            .unwrap();
        }
    }
}
