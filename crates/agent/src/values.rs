//! Reads and changes values for clients.
//!
//! A change is [confirmed] by the members, or [local] to this agent. Either one then travels to observers and subscribers
//! as a rumor.

mod confirmed;
mod holder;
mod local;
mod reading;
mod request;
mod rounds;

use crate::{
    group::GroupState,
    locks::fencing::Fencing,
    messages::{Messages, publish_error},
};
use confirmed::Condition;
use holder::Holder;
use request::Request;
use roundelay::{Node, Topic, values::RetainError};
use roundelay_client::api::{UNKNOWN, invalid, refused, v1, with_outcome};
use std::sync::Arc;
use tonic::{Code, Status};

pub(crate) struct Values {
    pub(crate) node: Node,
    pub(crate) group: Arc<GroupState>,
    pub(crate) messages: Arc<Messages>,
    pub(crate) fencing: Arc<Fencing>,
}

impl Values {
    /// Sets or removes a value, and waits for its audience. It calls `on_stored` when it no longer has the content.
    pub(crate) async fn change(
        &self,
        request: v1::RetainRequest,
        on_stored: impl FnOnce(),
    ) -> Result<v1::PublishResponse, Status> {
        let holder = Holder::of(&request, &self.fencing);
        let v1::RetainRequest { message, remove, local, condition, began_ms, .. } = request;
        let condition = condition.map(Condition::parse).transpose()?;
        let request = Request::parse(message, remove)?;

        if !local {
            Box::pin(self.change_confirmed(request, condition, holder, began_ms, on_stored)).await
        } else if condition.is_none() {
            Box::pin(self.change_locally(request, holder, on_stored)).await
        } else {
            Err(invalid(
                "a local change cannot have a condition, because only the members can check it",
            ))
        }
    }
}

fn pattern_error(topic: &Topic) -> Status {
    invalid(format!("{topic} has no value; a removal takes one topic, not a pattern"))
}

fn retain_error(error: RetainError) -> Status {
    match error {
        RetainError::Publish(error) => publish_error(error),
        RetainError::TooLarge => invalid(error),
        RetainError::TooMany | RetainError::Full => refused(Code::ResourceExhausted, error),
        RetainError::NoValues => refused(Code::FailedPrecondition, error),
        RetainError::Expired => refused(Code::Aborted, error),
        _ => with_outcome(Code::DataLoss, error, UNKNOWN),
    }
}
