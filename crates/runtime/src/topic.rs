//! Lets callers name a topic with a string.

use crate::error::PublishError;
use roundelay_core::gossip::{TOPIC_BYTES_MAX, Topic};

/// A [`Topic`], or its name as a string. A string may be invalid, so calls with one return a [`TopicError`].
pub trait IntoTopic {
    /// The error of [`Node::publish`](crate::Node::publish).
    type Error: From<PublishError>;
    /// The result of a call that can only fail because of its topic: `T` itself, or a `Result` for a string.
    type Checked<T>;

    /// Returns the topic, if its name is valid.
    fn into_topic(self) -> Result<Topic, Self::Error>;

    /// Calls `f` with the topic, if its name is valid.
    fn map_topic<T>(self, f: impl FnOnce(Topic) -> T) -> Self::Checked<T>;
}

/// The reason why a call that names its topic with a string has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The name of the topic is not valid.
    #[error("a topic must have 1 to {TOPIC_BYTES_MAX} bytes and no control characters")]
    BadName,
    /// The topic is valid, but the rumor was not published.
    #[error(transparent)]
    Publish(#[from] PublishError),
}

impl IntoTopic for Topic {
    type Error = PublishError;
    type Checked<T> = T;

    fn into_topic(self) -> Result<Topic, PublishError> {
        Ok(self)
    }

    fn map_topic<T>(self, f: impl FnOnce(Topic) -> T) -> T {
        f(self)
    }
}

impl<S: AsRef<str> + ?Sized> IntoTopic for &S {
    type Error = TopicError;
    type Checked<T> = Result<T, TopicError>;

    fn into_topic(self) -> Result<Topic, TopicError> {
        Topic::new(self.as_ref()).ok_or(TopicError::BadName)
    }

    fn map_topic<T>(self, f: impl FnOnce(Topic) -> T) -> Result<T, TopicError> {
        self.into_topic().map(f)
    }
}

impl IntoTopic for String {
    type Error = TopicError;
    type Checked<T> = Result<T, TopicError>;

    fn into_topic(self) -> Result<Topic, TopicError> {
        self.as_str().into_topic()
    }

    fn map_topic<T>(self, f: impl FnOnce(Topic) -> T) -> Result<T, TopicError> {
        self.into_topic().map(f)
    }
}
