//! Passes the inputs about jobs to the protocol that the rules of this instance call for.

use crate::{
    id::{InstanceId, NodeId},
    jobs::{self, Jobs},
    protocol::Input,
    rules,
    scheduler::{self, Scheduler},
    stack::{Child, Cx},
    view::View,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::stack) enum JobProtocol {
    /// In a [`Node`](crate::node::Node), and in the replay of an earlier version.
    Jobs(Child<Jobs>),
    Scheduler(Child<Scheduler>),
}

impl JobProtocol {
    pub(super) fn new(me: NodeId, instance: InstanceId) -> Self {
        if rules::known_to(instance) >= rules::SCHEDULES {
            Self::Scheduler(Child::new(Scheduler::new(me)))
        } else {
            Self::Jobs(Child::new(Jobs::new(me)))
        }
    }

    pub(super) fn install(&mut self, view: View, cx: &mut Cx<'_>) {
        match self {
            Self::Jobs(child) => child.command(jobs::Command::Install(view), cx),
            Self::Scheduler(child) => child.command(scheduler::Command::Install(view), cx),
        }
    }

    pub(super) fn leave_view(&mut self, cx: &mut Cx<'_>) {
        match self {
            Self::Jobs(child) => child.command(jobs::Command::Out, cx),
            Self::Scheduler(child) => child.command(scheduler::Command::Out, cx),
        }
    }

    pub(in crate::stack) fn on_timer(&mut self, timer: jobs::Timer, cx: &mut Cx<'_>) {
        match self {
            Self::Jobs(child) => child.handle(Input::Timer(timer), cx),
            Self::Scheduler(child) => child.handle(Input::Timer(timer), cx),
        }
    }

    pub(super) fn on_records(&mut self, from: NodeId, message: jobs::Message, cx: &mut Cx<'_>) {
        match self {
            Self::Jobs(child) => child.handle(Input::Message { from, message }, cx),
            Self::Scheduler(_) => self.on_jobs(from, message.into(), cx),
        }
    }

    /// Both kinds of messages have one encoding, of which an earlier version reads only the records.
    pub(super) fn on_jobs(&mut self, from: NodeId, message: scheduler::Message, cx: &mut Cx<'_>) {
        match self {
            Self::Jobs(_) => self.on_records(from, (&message).into(), cx),
            Self::Scheduler(child) => child.handle(Input::Message { from, message }, cx),
        }
    }
}
