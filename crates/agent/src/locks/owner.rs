//! The client of a lock, as others see it.

use roundelay::{Name, holds::Note};

#[derive(Clone)]
pub(crate) struct Owner {
    pub(crate) machine: Name,
    pub(crate) note: Option<Note>,
}

/// A note as the API represents it.
pub(crate) fn note_text(note: Option<&Note>) -> String {
    note.map(ToString::to_string).unwrap_or_default()
}
