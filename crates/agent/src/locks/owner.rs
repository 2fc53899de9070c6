//! The client of a lock, as others see it.

use roundelay::{Name, holds::Note};
use roundelay_client::api::v1;
use std::time::Duration;

#[derive(Clone)]
pub(crate) struct Owner {
    pub(crate) machine: Name,
    pub(crate) note: Option<Note>,
}

impl Owner {
    pub(super) fn describe(&self, fence: u64, held: Duration) -> v1::LockHolder {
        v1::LockHolder {
            member: self.machine.to_string(),
            fence,
            held_ms: Some(held.as_millis() as u64),
            note: note_text(self.note.as_ref()),
            ..v1::LockHolder::default()
        }
    }
}

/// A note as the API represents it.
pub(crate) fn note_text(note: Option<&Note>) -> String {
    note.map_or_default(ToString::to_string)
}
