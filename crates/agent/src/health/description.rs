//! Builds the text of a finding from its parts, so that no reader has to take it apart again.

use roundelay_client::api::v1::{Finding, JobFinding};

/// The words of a finding. `Finding` in `client.proto` explains each field.
#[derive(Clone, Debug, Default)]
pub struct Description {
    pub(crate) text: String,
    observation: String,
    remedy: String,
    headline: String,
}

/// Begins a description with what a check has found.
pub(crate) fn observed(observation: impl Into<String>) -> Description {
    let text: String = observation.into();
    Description { observation: text.clone(), headline: text.clone(), remedy: String::new(), text }
}

/// Like [`observed`], for a sentence that names the address of a machine. The headline leaves the address out, so that
/// machines with the same problem share a line.
pub(super) fn observed_at(address: &str, sentence: impl Fn(&str) -> String) -> Description {
    observed(sentence(address)).with_headline(sentence("its address"))
}

/// Describes a finding that contains a message from elsewhere. That may have a remedy in it, so the parts are unknown.
pub(super) fn quoted(text: impl Into<String>) -> Description {
    Description { text: text.into(), ..<_>::default() }
}

impl Description {
    pub(crate) fn with_headline(self, headline: String) -> Self {
        Self { headline, ..self }
    }

    /// Extends the observation, but not the headline. Call this before adding a remedy.
    pub(crate) fn with_detail(self, detail: &str) -> Self {
        let observation = format!("{}; {detail}", self.observation);
        Self { text: observation.clone(), observation, ..self }
    }

    /// Sets a remedy of whole sentences.
    pub(crate) fn with_remedy(self, remedy: impl Into<String>) -> Self {
        self.followed_by(". ", remedy.into())
    }

    /// Sets a remedy that continues the sentence of the observation.
    pub(crate) fn with_hint(self, remedy: impl Into<String>) -> Self {
        self.followed_by("; ", remedy.into())
    }

    /// Says that the observation is about another machine.
    pub(super) fn on_machine(mut self, name: &str) -> Self {
        for part in [&mut self.text, &mut self.observation, &mut self.headline] {
            if !part.is_empty() {
                *part = format!("on {name}: {part}");
            }
        }
        self
    }

    /// Changes all parts in the same way.
    pub(super) fn map(self, change: fn(String) -> String) -> Self {
        Self {
            text: change(self.text),
            observation: change(self.observation),
            remedy: change(self.remedy),
            headline: change(self.headline),
        }
    }

    /// Replaces the words of a finding.
    pub(super) fn applied_to(self, finding: Finding) -> Finding {
        let Self { text, observation, remedy, headline } = self;
        Finding { text, observation, remedy, headline, ..finding }
    }

    fn followed_by(self, separator: &str, remedy: String) -> Self {
        Self { text: format!("{}{separator}{remedy}", self.observation), remedy, ..self }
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
