//! Builds the text of a finding from its parts, so that no reader has to take it apart again.

use crate::api::v1::{Finding, JobFinding, LockInfo, Majority};
use std::fmt;

/// The words of a finding. `Finding` in `client.proto` explains each field.
#[derive(Clone, Debug, Default)]
pub struct Description {
    pub text: String,
    observation: String,
    remedy: String,
    headline: String,
    majority: Option<Box<Majority>>,
}

/// Begins a description with what a check has found.
pub fn observed(observation: impl Into<String>) -> Description {
    let text: String = observation.into();
    Description { observation: text.clone(), headline: text.clone(), text, ..<_>::default() }
}

/// Like [`observed`], for a sentence that names the address of a machine. The headline leaves the address out, so that
/// machines with the same problem share a line.
pub fn observed_at(address: &str, sentence: impl Fn(&str) -> String) -> Description {
    observed(sentence(address)).with_headline(sentence("its address"))
}

impl Description {
    #[must_use]
    pub fn with_headline(self, headline: String) -> Self {
        Self { headline, ..self }
    }

    /// Adds the facts about the majority that the words state.
    #[must_use]
    pub fn with_majority(self, majority: Majority) -> Self {
        Self { majority: Some(Box::new(majority)), ..self }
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
            majority: self.majority,
        }
    }

    /// Replaces the words of a finding.
    pub fn applied_to(self, finding: Finding) -> Finding {
        let Self { text, observation, remedy, headline, majority } = self;
        Finding { text, observation, remedy, headline, majority: majority.map(|it| *it), ..finding }
    }

    fn extended(self, separator: &str, words: &str) -> Self {
        let observation = format!("{}{separator}{words}", self.observation);
        Self { text: observation.clone(), observation, ..self }
    }

    fn followed_by(self, separator: &str, remedy: String) -> Self {
        Self { text: format!("{}{separator}{remedy}", self.observation), remedy, ..self }
    }
}

impl LockInfo {
    /// Adds a reason why the lock is blocked. The first one gives the headline.
    pub fn add_obstacle(&mut self, Description { text, headline, .. }: Description) {
        if self.obstacle.is_empty() {
            self.obstacle = text;
            self.obstacle_headline = headline;
        } else {
            self.obstacle = format!("{}; {text}", self.obstacle);
        }
    }
}

impl fmt::Display for Description {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl From<JobFinding> for Description {
    fn from(JobFinding { text, observation, remedy, headline, .. }: JobFinding) -> Self {
        Self { text, observation, remedy, headline, majority: None }
    }
}

impl From<Description> for JobFinding {
    fn from(Description { text, observation, remedy, headline, .. }: Description) -> Self {
        Self { text, observation, remedy, headline, ..<_>::default() }
    }
}
