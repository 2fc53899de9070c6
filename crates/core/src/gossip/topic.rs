//! Topics of rumors.

#[cfg(feature = "serde")]
mod recorded;

use super::Stamp;
use alloc::{boxed::Box, string::String, sync::Arc};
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
/// A topic also carries the [`Stamp`] of its rumor. Topics compare by their text alone.
#[derive(Clone, Default)]
pub struct Topic {
    text: Option<Arc<str>>,
    attachment: Option<Arc<Attachment>>,
}

/// The facts about a rumor that travel with its topic.
struct Attachment {
    stamp: Option<Stamp>,
    /// The end of each message in the payload, if the rumor is a [block](super::Block) of several.
    ends: Box<[u16]>,
}

impl Topic {
    /// The topic with this text, if the text is valid.
    pub fn new(text: &str) -> Option<Self> {
        let fits = (1..=TOPIC_BYTES_MAX).contains(&text.len());
        if !fits || text.chars().any(char::is_control) {
            return None;
        }

        Some(Self { text: (text != DEFAULT_TOPIC).then(|| text.into()), attachment: None })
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
        self.attachment.as_ref()?.stamp.as_ref()
    }

    /// The same topic, for a rumor with this stamp.
    #[must_use]
    pub fn with_stamp(&self, stamp: Stamp) -> Self {
        self.with(Some(stamp), self.ends().into())
    }

    pub(crate) fn without_stamp(&self) -> Self {
        Self { text: self.text.clone(), attachment: None }
    }

    /// How many messages the rumor has that this topic comes from.
    #[doc(hidden)]
    pub fn messages(&self) -> u64 {
        self.ends().len().max(1) as u64
    }

    pub(super) fn ends(&self) -> &[u16] {
        self.attachment.as_ref().map_or(&[], |it| &it.ends)
    }

    /// The same topic, for another rumor.
    pub(super) fn with(&self, stamp: Option<Stamp>, ends: Box<[u16]>) -> Self {
        let ends = if ends.len() > 1 { ends } else { Box::default() };
        let is_needed = stamp.is_some() || !ends.is_empty();

        let attachment = is_needed.then(|| Arc::new(Attachment { stamp, ends }));
        Self { text: self.text.clone(), attachment }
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
