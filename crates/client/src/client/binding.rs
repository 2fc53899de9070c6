//! The further calls that the Python package needs. Its documented behavior differs from that in Rust in some details.

pub use super::{
    log::{LOG, Line, Log},
    status::Status,
    stream::feed::Feed,
};

use super::{guards::Guards, jobs, write::Effect};
use crate::{
    AcquireBuilder, Client, Error, LockBuilder, PublishBuilder, SubscribeBuilder, api::v1,
    connector::Connector, fault::CallError, link::Target, values::Found, waits::Awaited,
};
use bytes::Bytes;

#[doc(hidden)]
impl Client {
    /// Makes a client without a call. Unless a call has a time limit, the agent has to run when it begins.
    pub fn at(target: Target) -> Self {
        Self {
            timeout: None,
            is_local: false,
            has_answered: false,
            calls: Connector::shared(target.clone()),
            locks: Connector::shared(target.clone()),
            streams: Connector::for_streams(target),
            guards: Guards::default(),
        }
    }

    /// Returns a clone that takes an absent agent for one that restarts.
    #[must_use]
    pub fn answered(self) -> Self {
        Self { has_answered: true, ..self }
    }

    /// Like [`Client::lock`], with all options in a request. A job without a time zone gets that of the agent.
    pub fn request(&self, message: v1::LockRequest) -> LockBuilder {
        // The binding knows which of its callers a lock belongs to, so this client must not list the guard.
        LockBuilder { client: Self { guards: Guards::default(), ..self.clone() }, message }
    }

    /// Like [`Client::acquire`], with all options in a request.
    pub fn request_detached(&self, message: v1::LockRequest) -> AcquireBuilder {
        AcquireBuilder::new(self.request(message))
    }

    /// Like [`Client::set`], but the value may be empty.
    pub fn retain(&self, topic: &str, payload: Bytes) -> PublishBuilder {
        PublishBuilder::new(self.clone(), topic, payload, Effect::Set).may_be_empty()
    }

    /// Like [`Client::subscribe`], for all topics.
    pub fn subscribe_to_all(&self) -> SubscribeBuilder {
        SubscribeBuilder::new(self.clone())
    }

    /// Like [`Client::values`], with all that the agent says about them.
    pub async fn find_values(&self, topic: &str, is_pattern: bool) -> Result<Found, Error> {
        self.find(topic, is_pattern).await
    }

    /// Like [`Client::jobs`], but a stray answers, too. Returns whether the agent is one.
    ///
    /// With a name, the answer has the history of that job.
    pub async fn find_jobs(&self, name: String) -> Result<(Vec<v1::JobInfo>, bool), Error> {
        let accepts_stray = true;
        self.call(Awaited::Answer, |link| Box::pin(jobs::read(link, name, accepts_stray))).await
    }
}

#[doc(hidden)]
impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        error.call
    }
}
