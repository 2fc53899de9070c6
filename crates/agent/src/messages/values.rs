//! Serves the calls that read and change retained values.

use super::{
    Messages,
    publishing::Author,
    rumor_log::{Retention, RumorLog, with_version},
};
use roundelay::{Topic, core::values::Table, values::Value};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{
    invalid, topic,
    v1::{self, listen_request::Topics},
};
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// A page ends with the value that brings it to this size, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// The most bytes that a value takes in a page, apart from topic and payload.
const VALUE_BYTES: usize = 128;

impl Messages {
    /// Sets or removes a value.
    pub(crate) async fn retain(
        self: &Arc<Self>,
        request: v1::RetainRequest,
    ) -> Result<v1::PublishResponse, Status> {
        let v1::RetainRequest { message, remove, under_lock, deadline_ns } = request;
        let message = message.ok_or_else(|| invalid("the request has no message"))?;
        if remove && !message.payload.is_empty() {
            return Err(invalid("a removal cannot have a payload"));
        }

        let retention = if remove { Retention::Remove } else { Retention::Retain };
        if under_lock {
            let deadline = (deadline_ns > 0).then(|| Duration::from_nanos(deadline_ns));
            Box::pin(self.retain_under_lock(message, retention, deadline)).await
        } else {
            self.publish_one(message, retention, Author::Anybody).await
        }
    }

    /// Returns one page of the values on some topics, with the reason why they may be old.
    pub(crate) async fn values(
        &self,
        request: v1::ValuesRequest,
    ) -> Result<v1::ValuesResponse, Status> {
        // K13: the values of this run only get newer, so it still has all that its earlier exchange has brought.
        if request.under_lock && request.exchanged_by == self.instance {
            let page = self.own_values(&request).await?;
            if page.doubt.is_none() {
                return Ok(self.mark_exchanged(page));
            }
            // Clients refuse a doubtful answer without a value, and an exchange may settle it.
            if !page.values.is_empty() {
                return Ok(page);
            }
        }

        if request.under_lock {
            self.catch_up(request.topic.clone(), request.is_pattern).await?;
            return Ok(self.mark_exchanged(page(&self.rumors, &request).await?));
        }
        self.own_values(&request).await
    }

    fn mark_exchanged(&self, page: v1::ValuesResponse) -> v1::ValuesResponse {
        let catch_up = v1::CatchUp::Complete.into();
        v1::ValuesResponse { catch_up, is_exchanged: true, exchanged_by: self.instance, ..page }
    }

    async fn own_values(&self, request: &v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
        self.group.route.upstream().refreshed().await;
        self.group.refresh().await;

        let doubt = self.group.doubt(Need::Values);
        Ok(v1::ValuesResponse { doubt, ..page(&self.rumors, request).await? })
    }
}

/// Returns the value or removal of a topic, or those that match a pattern and come after a topic.
pub(super) fn matching<'a>(
    table: &'a Table,
    name: &str,
    is_pattern: bool,
    after: Option<&'a Topic>,
) -> Result<Box<dyn Iterator<Item = &'a Arc<Value>> + 'a>, Status> {
    let wanted = topic(name).map_err(invalid)?;
    if !is_pattern {
        return Ok(Box::new(table.get(&wanted).into_iter()));
    }

    let pattern = Topics::Pattern(name.into());
    Ok(Box::new(table.after(after).filter(move |value| pattern.matches(value.topic.as_str()))))
}

async fn page(log: &RumorLog, request: &v1::ValuesRequest) -> Result<v1::ValuesResponse, Status> {
    let stored = log.open().await;
    let stored = stored.borrow();
    let after = Topic::new(&request.after);
    let found = matching(&stored.values, &request.topic, request.is_pattern, after.as_ref())?;

    let mut page = v1::ValuesResponse { catch_up: stored.catch_up.into(), ..<_>::default() };
    let mut bytes = 0;
    for value in found.filter(|value| value.payload.is_some()) {
        if bytes >= PAGE_BYTES {
            page.more = true;
            break;
        }

        let mut message = to_rumor(value);
        if request.sizes_only {
            message.payload.clear();
        }
        bytes += VALUE_BYTES + message.topic.len() + message.payload.len();
        page.values.push(v1::Value { message: Some(message), bytes: value.bytes() as u64 });
    }
    Ok(page)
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
