//! The wording of the commands, messages and events of roles.

use super::{list, lower};
use roundelay_core::roles::{Command, Event, Message, Plan};

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Configure { zone, expected } => {
            let zone = zone.as_ref().map_or("no zone".into(), |zone| format!("zone {zone}"));
            format!("run in {zone}, and expect {expected} nodes")
        }
        Command::Resize(size) => format!("resize the group to {size}"),
        other => lower(other),
    }
}

pub(super) fn message(message: &Message) -> String {
    match message {
        Message::Plan(sent) => plan(sent),
        Message::Zone(zone) => format!("zone {zone}"),
        other => lower(other),
    }
}

pub(super) fn event(event: &Event) -> String {
    match event {
        Event::Plan(learned) => format!("has the {}", plan(learned)),
        Event::Role { observes: true } => "observes".into(),
        Event::Role { observes: false } => "was promoted".into(),
        other => lower(other),
    }
}

fn plan(plan: &Plan) -> String {
    let voters = list(plan.voters.iter().map(|voter| voter.name.to_string()), " ");
    format!("plan of view {}, {voters} in {} places", plan.view, plan.places())
}
