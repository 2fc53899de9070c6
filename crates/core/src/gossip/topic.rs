//! Topics of rumors.

#[cfg(feature = "serde")]
mod recorded;

use super::Stamp;
use alloc::{string::String, sync::Arc};
use core::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
};

/// The longest topic, in bytes.
pub const TOPIC_BYTES_MAX: usize = 255;

/// The topic of rumors without one.
const DEFAULT_TOPIC: &str = "default";

/// The topic of a rumor: 1 to [`TOPIC_BYTES_MAX`] bytes without control characters. It travels with
/// the rumor. All nodes forward all topics and keep no list of them, so there can be any number.
///
/// A topic also carries the [`Stamp`] of its rumor, because the released types of rumors cannot get a field. Topics
/// compare by their text alone.
#[derive(Clone, Default)]
pub struct Topic {
    text: Option<Arc<str>>,
    stamp: Option<Arc<Stamp>>,
}

impl Topic {
    /// The topic with this text, if the text is valid.
    pub fn new(text: &str) -> Option<Self> {
        let fits = (1..=TOPIC_BYTES_MAX).contains(&text.len());
        if !fits || text.chars().any(char::is_control) {
            return None;
        }

        Some(Self { text: (text != DEFAULT_TOPIC).then(|| text.into()), stamp: None })
    }

    /// Whether this is the topic of rumors without one.
    pub fn is_default(&self) -> bool {
        self.text.is_none()
    }

    /// The name of the topic. The topic of rumors without one is called `default`.
    pub fn as_str(&self) -> &str {
        self.text.as_deref().unwrap_or(DEFAULT_TOPIC)
    }

    /// The stamp of the rumor that this topic comes from.
    pub fn stamp(&self) -> Option<&Stamp> {
        self.stamp.as_deref()
    }

    /// The same topic, for a rumor with this stamp.
    #[must_use]
    pub fn with_stamp(&self, stamp: Stamp) -> Self {
        Self { text: self.text.clone(), stamp: Some(Arc::new(stamp)) }
    }

    pub(crate) fn without_stamp(&self) -> Self {
        Self { text: self.text.clone(), stamp: None }
    }
}

impl PartialEq for Topic {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Topic {}

impl PartialOrd for Topic {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Topic {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl Hash for Topic {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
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
