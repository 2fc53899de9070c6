//! Adds fields to a recorded type, although a recording has neither names nor lengths of fields.

use serde::{Deserialize, Serialize};

/// Has the bytes of an `Option`, unless it carries later fields.
#[derive(Default, Serialize, Deserialize)]
pub(crate) enum Extended<T, L> {
    #[default]
    None,
    Some(T),
    Later(Option<T>, L),
}

impl<T, L> Extended<T, L> {
    pub(crate) fn new(value: Option<T>, later: Option<L>) -> Self {
        match later {
            Some(later) => Self::Later(value, later),
            None => value.map_or(Self::None, Self::Some),
        }
    }
}

impl<T, L: Default> Extended<T, L> {
    pub(crate) fn split(self) -> (Option<T>, L) {
        match self {
            Self::None => (None, L::default()),
            Self::Some(value) => (Some(value), L::default()),
            Self::Later(value, later) => (value, later),
        }
    }
}
