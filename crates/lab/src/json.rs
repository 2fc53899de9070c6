//! JSON objects that keep their fields in order, unlike `serde_json::Value`.

use serde::Serialize;
use std::{fmt, io::Write as _};

/// An object under construction. It stores the text of its fields, each preceded by a comma.
#[derive(Default)]
pub(crate) struct Object(Vec<u8>);

impl Object {
    /// Starts a line of the simulator's output.
    pub(crate) fn event(kind: &'static str) -> Self {
        Self::default().with("event", kind)
    }

    /// Appends a field. Its name must need no escaping.
    pub(crate) fn with(mut self, name: &'static str, value: impl Serialize) -> Self {
        let _ = write!(self.0, r#","{name}":"#);
        serde_json::to_writer(&mut self.0, &value).expect("plain data is JSON");
        self
    }

    /// Appends the fields of a struct, which must have at least one.
    pub(crate) fn with_fields(mut self, fields: impl Serialize) -> Self {
        let text = serde_json::to_string(&fields).expect("plain data is JSON");
        let _ = write!(self.0, ",{}", &text[1..text.len() - 1]);
        self
    }

    /// Appends the fields of another object.
    pub(crate) fn append(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", String::from_utf8_lossy(&self.0).trim_start_matches(','))
    }
}
