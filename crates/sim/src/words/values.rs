//! The wording of values.

use super::{lower, quoted};
use bytes::Bytes;
use roundelay_core::values::{Command, Event};

pub(super) fn command(command: &Command) -> String {
    match command {
        Command::Load(saved) => format!("load {} values", saved.len()),
        Command::Set { ticket, topic, payload } => {
            format!("set #{ticket} {topic} to {}", content(payload.as_ref()))
        }
        other => format!("{} (values)", lower(other)),
    }
}

pub(super) fn event(event: &Event) -> String {
    match event {
        Event::Changed(value) => {
            let content = content(value.payload.as_ref());
            format!("{} is {content}, version {}", value.topic, value.version.counter())
        }
        other => format!("{} (values)", lower(other)),
    }
}

fn content(payload: Option<&Bytes>) -> String {
    payload.map_or_else(|| "nothing".into(), quoted)
}
