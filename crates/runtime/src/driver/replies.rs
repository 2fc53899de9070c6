//! The callers that wait for answers of the core.
//!
//! An answer that cannot be sent is dropped, because its caller has given up.

use crate::{
    error::{PublishError, SendError},
    lease::Grant,
    request::Reply,
    rumor::Reach,
};
use roundelay_core::{NodeId, View, bootstrap, change::ForceError, holders, jobs, tokenring};
use std::collections::HashMap;
use tokio::sync::{mpsc, oneshot, watch};

#[derive(Default)]
pub(super) struct Replies {
    pub(super) locks: ByTicket<Result<Grant, tokenring::Refusal>>,
    pub(super) releases: ByTicket<()>,
    pub(super) sends: ByTicket<Result<u64, SendError>>,
    pub(super) publications: ByTicket<Result<u64, PublishError>>,
    pub(super) jobs: ByTicket<jobs::Answer>,
    pub(super) holders: HashMap<u64, mpsc::Sender<(NodeId, holders::Clients)>>,
    /// The callers that track a rumor, by its sequence number.
    pub(super) followers: HashMap<u64, Vec<watch::Sender<Option<Reach>>>>,
    pub(super) starts: ViewWaiters<bootstrap::StartError>,
    pub(super) forces: ViewWaiters<ForceError>,
    /// Whether a request of this batch has succeeded. Its caller may send another one at once.
    pub(super) has_answered: bool,
}

impl Replies {
    /// Keeps the followers of a rumor that match. Returns true if this removes the last one.
    pub(super) fn retain_followers(
        &mut self,
        sequence: u64,
        keep: impl FnMut(&watch::Sender<Option<Reach>>) -> bool,
    ) -> bool {
        let Some(followers) = self.followers.get_mut(&sequence) else { return false };
        followers.retain(keep);
        followers.is_empty() && self.followers.remove(&sequence).is_some()
    }
}

/// Callers that wait for one answer each.
pub(super) type ByTicket<T> = HashMap<u64, oneshot::Sender<T>>;

/// Answers the caller with this ticket. Returns whether it was still waiting.
pub(super) fn answer<T>(callers: &mut ByTicket<T>, ticket: u64, answer: T) -> bool {
    callers.remove(&ticket).is_some_and(|reply| reply.send(answer).is_ok())
}

/// Callers that wait for the next view, or for the error `E`.
pub(super) struct ViewWaiters<E> {
    /// The caller whose command the core is handling. An immediate refusal is for it alone.
    pub(super) current: Option<Reply<View, E>>,
    earlier: Vec<Reply<View, E>>,
}

impl<E: Clone> ViewWaiters<E> {
    /// Lets the current caller wait, unless its command was answered at once.
    pub(super) fn end_command(&mut self) {
        self.earlier.retain(|reply| !reply.is_closed());
        self.earlier.extend(self.current.take());
    }

    pub(super) fn on_view(&mut self, view: &View) {
        for reply in self.current.take().into_iter().chain(self.earlier.drain(..)) {
            let _ = reply.send(Ok(view.clone()));
        }
    }

    /// Returns whether any caller has received the error.
    pub(super) fn refuse(&mut self, error: &E) -> bool {
        let refuse = |reply: Reply<View, E>| reply.send(Err(error.clone())).is_ok();
        match self.current.take() {
            Some(reply) => refuse(reply),
            None => self.earlier.drain(..).map(refuse).filter(|sent| *sent).count() > 0,
        }
    }
}

impl<E> Default for ViewWaiters<E> {
    fn default() -> Self {
        Self { current: None, earlier: Vec::new() }
    }
}
