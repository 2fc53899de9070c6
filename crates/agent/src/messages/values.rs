//! Serves the calls that read and change retained values.

use super::{
    Messages,
    confirmed::Condition,
    holder::Holder,
    rumor_log::{Retention, with_version},
};
use crate::{group::route::Policy, locks::fencing::Fencing};
use roundelay::{Topic, core::values::Table, values::Value};
use roundelay_agent_core::readiness::Need;
use roundelay_client::{
    api::{
        invalid, topic, unavailable,
        v1::{self, listen_request::Topics},
    },
    connection::Client,
};
use std::sync::Arc;
use tonic::Status;

/// A page ends with the value that brings it to this size, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// The most bytes that a value takes in a page, apart from topic and payload.
const VALUE_BYTES: usize = 128;

impl Messages {
    /// Sets or removes a value. It calls `on_stored` when it no longer needs the payload of the request.
    pub(crate) async fn retain(
        self: &Arc<Self>,
        request: v1::RetainRequest,
        fencing: &Arc<Fencing>,
        on_stored: impl Fn(),
    ) -> Result<v1::PublishResponse, Status> {
        let holder = Holder::of(&request, fencing);
        let condition = request.condition.map(Condition::parse).transpose()?;
        let message = request.message.ok_or_else(|| invalid("the request has no message"))?;
        if request.remove && !message.payload.is_empty() {
            return Err(invalid("a removal cannot have a payload"));
        }
        if request.local && condition.is_some() {
            return Err(invalid(
                "a local change cannot have a condition, because only the members can check it",
            ));
        }

        let retention = if request.remove { Retention::Remove } else { Retention::Retain };
        if !request.local {
            let began_ms = request.began_ms;
            return Box::pin(
                self.retain_confirmed(message, retention, condition, holder, began_ms, on_stored),
            )
            .await;
        }

        let deadline = match holder {
            Some(holder) => {
                // The lock may end during this wait.
                self.admit(Need::Retain).await?;
                holder.check().await?
            }
            None => None,
        };
        self.publish_one(message, retention, deadline, on_stored).await
    }

    /// Returns one page of the values on some topics.
    pub(crate) async fn values(
        &self,
        request: v1::ValuesRequest,
    ) -> Result<v1::ValuesResponse, Status> {
        topic(&request.topic).map_err(invalid)?;
        if request.local {
            return self.local_page(&request).await;
        }

        let own = |request| self.current_page(request);
        let relayed = |mut member: Client, request| async move { member.values(request).await };
        let read = self.at_members(Policy::SlowRead, request, own, relayed);
        self.unless_closed(self.within_limit(read)).await?
    }

    async fn current_page(&self, request: v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
        self.admit(Need::Publish).await?;

        let read = self.node.read_current(move |table| page(table, &request));
        self.while_member(read)
            .await
            .flatten()
            .ok_or_else(|| unavailable("the agent is no longer a member"))
    }

    /// Reads the values of this agent, and says why they may be old.
    async fn local_page(&self, request: &v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
        self.group.route.upstream().refreshed().await;
        self.group.refresh().await;
        let doubt = self.group.doubt(Need::Values);

        let stored = self.rumors.open().await;
        let stored = stored.borrow();
        let catch_up = stored.catch_up.into();
        Ok(v1::ValuesResponse { doubt, catch_up, ..page(&stored.values, request) })
    }
}

fn page(table: &Table, request: &v1::ValuesRequest) -> v1::ValuesResponse {
    if !request.is_pattern {
        let found = Topic::new(&request.topic).and_then(|topic| table.get(&topic));
        return fill_page(found.into_iter(), request.sizes_only);
    }

    let prefix = request.topic.split('*').next().unwrap_or_default();
    let pattern = Topics::Pattern(request.topic.clone());
    let candidates = table.with_prefix(prefix, Topic::new(&request.after).as_ref());
    fill_page(candidates.filter(|value| pattern.matches(value.topic.as_str())), request.sizes_only)
}

fn fill_page<'a>(
    found: impl Iterator<Item = &'a Arc<Value>>,
    sizes_only: bool,
) -> v1::ValuesResponse {
    let mut page = v1::ValuesResponse { catch_up: v1::CatchUp::Complete.into(), ..<_>::default() };
    let mut bytes = 0;

    for value in found.filter(|value| value.payload.is_some()) {
        if bytes >= PAGE_BYTES {
            page.more = true;
            break;
        }

        let mut message = to_rumor(value);
        if sizes_only {
            message.payload.clear();
        }
        bytes += VALUE_BYTES + message.topic.len() + message.payload.len();
        page.values.push(v1::Value { message: Some(message), bytes: value.bytes() as u64 });
    }
    page
}

/// A value as subscribers get it.
pub(super) fn to_rumor(value: &Value) -> v1::Rumor {
    let rumor = v1::Rumor {
        origin: value.origin.to_string(),
        payload: value.payload.clone().unwrap_or_default(),
        topic: value.topic.to_string(),
        time_ms: value.time_ms,
        ..<_>::default()
    };
    with_version(rumor, value.version, value.payload.is_none())
}
