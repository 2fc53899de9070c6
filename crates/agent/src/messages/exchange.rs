//! Reads and changes values for the holder of a lock (K10). The token does not carry them, so each of these calls lets a
//! member exchange its values with all others.

use super::{
    Messages,
    publishing::{Author, retain_error},
    rumor_log::Retention,
    to_topic,
};
use crate::group::route::{Policy, RETRY_DELAY};
use roundelay::{
    Topic,
    values::{RetainError, Value},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::{
    api::{Failure, cursor::version_bytes, unavailable, unknown, v1},
    boot,
    connection::Client,
};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;
use tonic::Status;

/// After this time, a call fails with the reason for its wait. Clients repeat it within their own limits.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often a waiting call checks for a majority. Without one, it fails early, so that the user learns the reason.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const NO_MAJORITY: &str = "values under a lock need the members, and the agent cannot reach a majority of them; \
                           `roundelay doctor` says what to do";
const TOO_SLOW: &str = "values under a lock need the members, and one of them is behind, slow or cannot save; \
                        `roundelay doctor` may show which";

impl Messages {
    /// Changes a value, with a version above all confirmed ones, and waits until the members have it.
    pub(super) async fn retain_under_lock(
        self: &Arc<Self>,
        message: v1::PublishRequest,
        retention: Retention,
        deadline: Option<Duration>,
    ) -> Result<v1::PublishResponse, Status> {
        // The node checks the deadline itself (K12). This only ends the attempts of a client that has no majority.
        if deadline.is_some_and(|deadline| deadline <= boot::now()) {
            return Err(retain_error(RetainError::Expired));
        }

        let topic = to_topic(&message.topic)?;
        self.catch_up(topic.to_string(), false).await?;
        let mut published =
            self.publish_one(message, retention, Author::Holder { deadline }).await?;

        let unconfirmed =
            |error: Status| unknown(format!("the value has changed here, but {}", error.message()));
        self.within_limit(self.share(&topic)).await.map_err(unconfirmed)?;
        published.exchanged_by = self.instance;
        Ok(published)
    }

    /// Waits until this agent has all confirmed changes of a topic or pattern.
    pub(crate) async fn catch_up(&self, topic: String, is_pattern: bool) -> Result<(), Status> {
        let request = v1::ExchangeValuesRequest { topic, is_pattern, changed: None };

        self.within_limit(async {
            let answer = self.exchange(request).await?;
            self.wait_for_versions(answer.versions).await
        })
        .await
    }

    /// Exchanges the values of this member with all others.
    pub(crate) async fn exchange_here(
        &self,
        request: v1::ExchangeValuesRequest,
    ) -> Result<v1::ExchangeValuesResponse, Status> {
        let exchanged = async {
            self.admit(Need::Publish).await?;
            self.wait_for_versions(request.changed.into_iter().collect()).await?;
            self.node.exchange_values().await;

            let versions = self.versions(&request.topic, request.is_pattern).await?;
            Ok(v1::ExchangeValuesResponse { versions })
        };

        tokio::select! {
            biased;
            () = self.node.wait_role(true) => Err(unavailable("this agent is an observer")),
            exchanged = Box::pin(exchanged) => exchanged,
        }
    }

    /// Waits until all members have the version of a topic that this agent has, or a newer one.
    async fn share(&self, topic: &Topic) -> Result<(), Status> {
        let topic = topic.to_string();
        let changed = self.versions(&topic, false).await?.pop();

        let request = v1::ExchangeValuesRequest { topic, is_pattern: false, changed };
        self.exchange(request).await.map(drop)
    }

    /// Lets this agent or its member make an exchange. That is safe to repeat.
    async fn exchange(
        &self,
        request: v1::ExchangeValuesRequest,
    ) -> Result<v1::ExchangeValuesResponse, Status> {
        let own = |request| self.exchange_here(request);
        let relayed =
            |mut member: Client, request| async move { member.exchange_values(request).await };

        loop {
            let call = self.group.route.call(Policy::SlowRead, request.clone(), own, relayed);
            let error = match Box::pin(call).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(error) => error,
            };

            match Failure::of(&error) {
                Failure::Refused(_) | Failure::Unsupported => return Err(error),
                _ => sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn within_limit<T>(
        &self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        tokio::select! {
            biased;
            ended = self.unless_closed(Box::pin(work)) => ended?,
            () = self.group.cut_off(CHECK_INTERVAL) => Err(unavailable(NO_MAJORITY)),
            () = sleep(TIMEOUT) => Err(unavailable(TOO_SLOW)),
        }
    }

    /// Lists the versions that this agent has, including those of removals.
    async fn versions(
        &self,
        topic: &str,
        is_pattern: bool,
    ) -> Result<Vec<v1::TopicVersion>, Status> {
        let stored = self.rumors.open().await;
        let stored = stored.borrow();
        if stored.has_ended {
            return Err(unavailable("the agent has stopped"));
        }

        let found = super::values::matching(&stored.values, topic, is_pattern, None)?;
        Ok(found.map(|value| to_version(value)).collect())
    }

    /// Waits until gossip has brought these versions, or newer ones.
    async fn wait_for_versions(&self, mut wanted: Vec<v1::TopicVersion>) -> Result<(), Status> {
        let mut stored = self.rumors.open().await;

        let ended = stored.wait_for(|stored| {
            let has = |wanted: &mut v1::TopicVersion| {
                let known = Topic::new(&wanted.topic).and_then(|topic| stored.values.get(&topic));
                known.is_some_and(|value| to_version(value).version >= wanted.version)
            };
            while wanted.pop_if(has).is_some() {}
            wanted.is_empty() || stored.has_ended
        });
        drop(ended.await);

        if wanted.is_empty() { Ok(()) } else { Err(unavailable("the agent has stopped")) }
    }
}

fn to_version(value: &Value) -> v1::TopicVersion {
    let version = version_bytes(value.version.to_number());
    v1::TopicVersion { topic: value.topic.to_string(), version }
}
