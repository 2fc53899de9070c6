//! Reads pages of values: the current ones from the members, or those of this agent.

use super::Values;
use crate::{
    group::{
        observer::UpstreamMember,
        route::{Policy, RETRY_DELAY},
    },
    messages::to_rumor,
};
use roundelay::{Topic, core::values::Table, values::Value};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{
    Failure, invalid, topic, unavailable,
    v1::{self, listen_request::Topics},
};
use std::sync::Arc;
use tokio::time::sleep;
use tonic::Status;

/// A page ends with the value that brings it to this size, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// The most bytes that a value takes in a page, apart from topic and payload.
const VALUE_BYTES: usize = 128;

impl Values {
    /// Returns one page of the values on some topics.
    pub(crate) async fn read(
        &self,
        request: v1::ValuesRequest,
    ) -> Result<v1::ValuesResponse, Status> {
        topic(&request.topic).map_err(invalid)?;
        if request.local {
            return self.local_page(&request).await;
        }

        self.messages.unless_closed(self.within_limit(self.ask_members(&request))).await?
    }

    async fn ask_members(&self, request: &v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
        let policy = Policy::SlowRead;
        loop {
            let own = || self.current_page(request.clone());
            let relayed = |member: &UpstreamMember| {
                let mut calls = member.calls.clone();
                async move { calls.values(request.clone()).await }
            };

            match self.group.route.attempt(policy, policy.deadline(), own, relayed).await {
                Some(Err(error)) if policy.repeats(Failure::of(&error)) => sleep(RETRY_DELAY).await,
                Some(answer) => return answer,
                None => {}
            }
        }
    }

    async fn current_page(&self, request: v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
        self.messages.admit(Need::Publish).await?;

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

        let stored = self.messages.rumors.open().await;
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
