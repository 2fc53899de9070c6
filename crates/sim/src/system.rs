//! The system under test: a node, or a modified node.

use roundelay_core::{
    holds,
    protocol::Protocol,
    recording::Header,
    stack::{self, Stack},
};

/// A protocol with the same interface as a [`Stack`]. Tests also implement it for modified nodes, to
/// prove that a check can fail.
pub trait SystemUnderTest:
    Protocol<
        Message = stack::Message,
        Timer = stack::Timer,
        Command = stack::Command,
        Event = stack::Event,
    >
{
    /// Creates a node that has not started.
    fn new(config: stack::Config) -> Self;

    /// Creates the node of a recording, in its state before the first input.
    fn for_replay(header: &Header) -> Self;

    /// Returns the inner node.
    fn node(&self) -> &Stack;

    /// Leaves out a rule of holds.
    fn omit(&mut self, mutation: holds::Mutation);
}

impl SystemUnderTest for Stack {
    fn new(config: stack::Config) -> Self {
        Self::new(config)
    }

    fn for_replay(header: &Header) -> Self {
        Self::for_replay(header)
    }

    fn node(&self) -> &Stack {
        self
    }

    #[expect(clippy::disallowed_methods, reason = "simulated nodes can leave out a rule")]
    fn omit(&mut self, mutation: holds::Mutation) {
        Self::omit(self, mutation);
    }
}
