//! Retained values, and their list.

use super::jobs::ago;
use roundelay_client::{Version, api::v1};
use roundelay_program::output::{align, escape, grouped, text_and_base64};
use serde::Serialize;

/// The value of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ValueLine {
    topic: String,
    origin: String,
    /// The time of publication, in milliseconds since 1970.
    time_ms: u64,
    version: Option<String>,
    bytes: u64,
    /// Omitted in a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The exact content, if it is not UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
}

/// The effect of a published message on the value of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ValueEffect {
    Set,
    Removed,
    Unchanged,
}

impl ValueEffect {
    pub(super) fn describe(self) -> &'static str {
        match self {
            Self::Set => "; the value is set",
            Self::Removed => "; the value is removed",
            Self::Unchanged => "; the value of the topic is unchanged",
        }
    }
}

impl ValueLine {
    pub(crate) fn listed(value: &v1::Value) -> Self {
        let v1::Rumor { topic, origin, time_ms, version, .. } =
            value.message.clone().unwrap_or_default();
        let version = Version::from_bytes(&version).map(|version| version.to_string());
        Self { topic, origin, time_ms, version, bytes: value.bytes, text: None, base64: None }
    }

    pub(crate) fn with_content(self, payload: &[u8]) -> Self {
        let (text, base64) = text_and_base64(payload);
        Self { text: Some(text), base64, ..self }
    }

    /// The content for a terminal, which must not get control characters.
    pub(super) fn describe(&self) -> String {
        let lines = self.text.iter().flat_map(|text| text.lines());
        let lines: Vec<String> = lines.map(|line| escape(&line.replace('\t', "    "))).collect();
        lines.join("\n")
    }
}

pub(super) fn table(values: &[ValueLine]) -> String {
    let row = |value: &ValueLine| {
        [escape(&value.topic), grouped(value.bytes), escape(&value.origin), ago(value.time_ms)]
    };

    let heading = ["TOPIC", "BYTES", "MACHINE", "PUBLISHED"].map(String::from);
    align(&[heading].into_iter().chain(values.iter().map(row)).collect::<Vec<_>>())
}
