//! Connects the time of a film with the lines of its script, so that the reader can act at any moment of it.

use serde::Serialize;

/// A place for an action, right before a visible event.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Opening {
    /// The time of the event.
    pub at: f64,
    /// The word that names the place after `at` in a script.
    pub place: String,
}

/// The time that an action of the reader takes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Span {
    /// The last picture without the action.
    pub before: f64,
    /// The first picture with its direct effect and its sentence.
    pub after: f64,
}
