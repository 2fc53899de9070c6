//! Changes a value at this agent alone. Gossip brings it to the others.

use super::{Values, holder::Holder, pattern_error, request::Request, retain_error};
use roundelay::values::Value;
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::v1;
use std::{sync::atomic::Ordering, time::Duration};
use tonic::Status;

impl Values {
    pub(super) async fn change_locally(
        &self,
        request: Request,
        holder: Option<Holder>,
        on_stored: impl FnOnce(),
    ) -> Result<v1::PublishResponse, Status> {
        let deadline = self.deadline_of(holder).await?;
        self.messages.admit(Need::Publish).await?;

        let earlier = self.earlier(&request).await?.map(|(sequence, _)| sequence);
        let present = self.node.value(&request.topic).await;
        let present = present.as_deref();
        let earlier = earlier.or(self.has_set(&request, present).then_some(0));

        // Only an own rumor can be tracked, so an audience needs a second copy, which readers skip. But a value that was
        // replaced must not come back.
        let is_current = present.and_then(|it| it.payload.as_ref()) == request.content.as_ref();
        let audience = request.audience.filter(|_| earlier.is_none() || is_current);
        let is_tracked = audience.is_some_and(|it| it.nodes != 1);
        let had_no_value = earlier.is_none() && self.removes_nothing(&request).await;

        let sequence = match earlier.filter(|_| !is_tracked) {
            Some(sequence) => {
                self.node.save_values().await.map(|()| sequence).map_err(retain_error)
            }
            None => self.store(request, deadline).await,
        }?;
        on_stored();

        let reach = match audience {
            Some(it) if is_tracked => Some(self.messages.wait_delivered(sequence, it).await?),
            Some(it) => Some(self.messages.confirm_for_audience(sequence, it).await?),
            None => None,
        };
        let is_repetition = earlier.is_some();
        Ok(v1::PublishResponse { sequence, reach, is_repetition, had_no_value, ..<_>::default() })
    }

    /// Returns the time from which the node refuses the change of a holder (K12).
    async fn deadline_of(&self, holder: Option<Holder>) -> Result<Option<Duration>, Status> {
        let Some(holder) = holder else { return Ok(None) };

        // The lock may end during this wait.
        self.messages.admit(Need::Retain).await?;
        holder.check().await
    }

    /// Whether an interrupted attempt has set the present value. Its rumor may have been lost with the agent.
    fn has_set(&self, request: &Request, present: Option<&Value>) -> bool {
        let is_same = |it: &Value| it.origin == *self.node.name() && it.payload == request.content;
        request.is_in_doubt() && request.content.is_some() && present.is_some_and(is_same)
    }

    /// Whether this is a removal that finds no value, although no interrupted attempt can have removed one.
    async fn removes_nothing(&self, request: &Request) -> bool {
        request.content.is_none()
            && !request.is_in_doubt()
            && self.messages.admit(Need::Retain).await.is_ok()
            && self.node.value(&request.topic).await.is_none()
    }

    /// Saves and publishes the change. Returns the number of its rumor.
    async fn store(&self, request: Request, deadline: Option<Duration>) -> Result<u64, Status> {
        self.messages.admit(Need::Retain).await?;
        if request.may_be_pattern() && self.node.value(&request.topic).await.is_none() {
            return Err(pattern_error(&request.topic));
        }

        let Request { topic, content, id, .. } = request;
        let changed = self.messages.publisher(topic, id).change(content, deadline).await;

        let sequence = changed.map_err(retain_error)?;
        self.messages.published.fetch_add(1, Ordering::Relaxed);
        Ok(sequence)
    }
}
