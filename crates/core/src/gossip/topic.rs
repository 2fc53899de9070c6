//! Topics of rumors.

use alloc::{string::String, sync::Arc};
use core::fmt;

/// The longest topic, in bytes.
pub const TOPIC_BYTES_MAX: usize = 255;

/// The topic of rumors without one.
const DEFAULT_TOPIC: &str = "default";

/// The topic of a rumor: 1 to [`TOPIC_BYTES_MAX`] bytes without control characters. It travels with
/// the rumor. All nodes forward all topics and keep no list of them, so there can be any number.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(try_from = "String", into = "String"))]
pub struct Topic(Option<Arc<str>>);

impl Topic {
    /// The topic with this text, if the text is valid.
    pub fn new(text: &str) -> Option<Self> {
        let fits = (1..=TOPIC_BYTES_MAX).contains(&text.len());
        if !fits || text.chars().any(char::is_control) {
            return None;
        }

        Some(if text == DEFAULT_TOPIC { Self(None) } else { Self(Some(text.into())) })
    }

    /// Whether this is the topic of rumors without one.
    pub fn is_default(&self) -> bool {
        self.0.is_none()
    }

    /// The name of the topic. The topic of rumors without one is called `default`.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or(DEFAULT_TOPIC)
    }
}

impl fmt::Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Debug for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(feature = "serde")]
impl TryFrom<String> for Topic {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        Self::new(&text).ok_or("not a topic")
    }
}

impl From<Topic> for String {
    fn from(topic: Topic) -> Self {
        topic.as_str().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn invalid_topics_are_rejected() {
        for text in ["", "a\nb", "\u{9b}", &"x".repeat(TOPIC_BYTES_MAX + 1)] {
            assert_eq!(Topic::new(text), None, "{text:?}");
        }

        assert_eq!(Topic::new("deploys of web 1").unwrap().to_string(), "deploys of web 1");
        assert_eq!(Topic::new("default"), Some(Topic::default()));
    }
}
