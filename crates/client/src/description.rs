//! Builds the text of a finding from its parts, so that no reader has to take it apart again.

use crate::api::v1::{Finding, JobFinding};
use std::fmt;

/// The words of a finding. `Finding` in `client.proto` explains each field.
#[derive(Clone, Debug, Default)]
pub struct Description {
    pub text: String,
    observation: String,
    remedy: String,
    headline: String,
}

/// Begins a description with what a check has found.
pub fn observed(observation: impl Into<String>) -> Description {
    let text: String = observation.into();
    Description { observation: text.clone(), headline: text.clone(), remedy: String::new(), text }
}

/// Like [`observed`], for a sentence that names the address of a machine. The headline leaves the address out, so that
/// machines with the same problem share a line.
pub fn observed_at(address: &str, sentence: impl Fn(&str) -> String) -> Description {
    observed(sentence(address)).with_headline(sentence("its address"))
}

/// Describes the obstacle of a lock. The agent sends that as one text, which may contain a remedy, so it has no parts.
pub fn obstacle(text: impl Into<String>) -> Description {
    Description { text: text.into(), ..<_>::default() }
}

impl Description {
    #[must_use]
    pub fn with_headline(self, headline: String) -> Self {
        Self { headline, ..self }
    }

    /// Extends the observation by a message from elsewhere. That may be long and have a remedy, so the headline lacks it.
    #[must_use]
    pub fn quoting(self, message: &str) -> Self {
        self.extended(": ", message)
    }

    /// Extends the observation, but not the headline. Call this before adding a remedy.
    #[must_use]
    pub fn with_detail(self, detail: &str) -> Self {
        self.extended("; ", detail)
    }

    /// Sets a remedy of whole sentences.
    #[must_use]
    pub fn with_remedy(self, remedy: impl Into<String>) -> Self {
        self.followed_by(". ", remedy.into())
    }

    /// Sets a remedy that continues the sentence of the observation.
    #[must_use]
    pub fn with_hint(self, remedy: impl Into<String>) -> Self {
        self.followed_by("; ", remedy.into())
    }

    /// Puts words before the observation.
    #[must_use]
    pub fn prefixed(mut self, words: &str) -> Self {
        for part in [&mut self.text, &mut self.observation, &mut self.headline] {
            part.insert_str(0, words);
        }
        self
    }

    /// Changes all parts in the same way.
    #[must_use]
    pub fn map(self, change: fn(String) -> String) -> Self {
        Self {
            text: change(self.text),
            observation: change(self.observation),
            remedy: change(self.remedy),
            headline: change(self.headline),
        }
    }

    /// Replaces the words of a finding.
    pub fn applied_to(self, finding: Finding) -> Finding {
        let Self { text, observation, remedy, headline } = self;
        Finding { text, observation, remedy, headline, ..finding }
    }

    fn extended(self, separator: &str, words: &str) -> Self {
        let observation = format!("{}{separator}{words}", self.observation);
        Self { text: observation.clone(), observation, ..self }
    }

    fn followed_by(self, separator: &str, remedy: String) -> Self {
        Self { text: format!("{}{separator}{remedy}", self.observation), remedy, ..self }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<JobFinding> for Description {
    fn from(JobFinding { text, observation, remedy, headline, .. }: JobFinding) -> Self {
        Self { text, observation, remedy, headline }
    }
}

impl From<Description> for JobFinding {
    fn from(Description { text, observation, remedy, headline }: Description) -> Self {
        Self { text, observation, remedy, headline, ..<_>::default() }
    }
}
