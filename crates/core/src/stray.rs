//! Finds out whether a node is a *stray*: it has a group of its own, although it was told to join
//! another one (V13).
//!
//! A node that once ran without join addresses has created a group, and returns to it after every
//! restart. That group grants the same locks as the real one. So a node that remembers a group asks
//! at its join addresses, in rounds, until it knows that its group has contained one of these
//! machines. It grants nothing before the first round has ended, or after it has found another
//! group.
//!
//! Silence at a join address usually stops nobody: the last member of a group has to work without
//! the others. But a group that has only ever had one member may be a forgotten first try. If it
//! gets a new join address, it grants nothing until that address has answered, or the operator has
//! confirmed the group.

#[cfg(test)]
mod tests;

use crate::id::Name;
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use core::mem;

/// The number of addresses that a node remembers.
pub const ADDRESSES_MAX: usize = 256;

/// Whether a node may grant locks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Standing {
    /// The first round has not ended. The node grants nothing yet.
    Checking,
    /// The group has only ever had this member, and a new join address has not answered. The node
    /// grants nothing yet.
    Unconfirmed,
    /// Nothing suggests that the node is in the wrong group.
    Clear,
    /// A join address leads to another group. The node grants nothing.
    Stray(Contact),
}

/// A node of another group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Contact {
    /// Its address, `host:port`.
    pub address: String,
    /// Its name, if it has revealed it.
    pub name: Option<Name>,
}

impl Contact {
    /// Creates a contact.
    pub fn new(address: impl Into<String>, name: Option<Name>) -> Self {
        Self { address: address.into(), name }
    }
}

/// What a node tells its callers about its whole group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Stance {
    /// The group may grant locks.
    #[default]
    Grants,
    /// The node is its whole group, which its current instance has created. It may grant locks.
    New,
    /// The node is its whole group, and its first round has not ended.
    Checking,
    /// The node is its whole group, and has stopped because of the node with this name.
    YieldsTo(Name),
    /// The node is a member or an observer of the caller's group.
    Shares,
}

/// The answer of a machine at a join address.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Answer {
    /// The node is a member or an observer of the caller's group.
    OwnGroup,
    /// The node with this name is in no group, or does not say whether it is in the caller's group.
    Welcome(Name),
    /// The node is in another group.
    OtherGroup(Option<Name>, Stance),
    /// The join address leads only to the caller.
    Myself,
}

/// The part of the check that survives a restart. It belongs to one group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Memory {
    /// The addresses of machines that the group has contained, oldest first.
    pub own: Vec<String>,
    /// The other group at a join address. It stays known while it is unreachable.
    pub other: Option<Contact>,
    /// The join addresses that may stay silent, if the group has only ever had one member: those at
    /// its creation, those that have answered, and those that the operator has confirmed.
    ///
    /// `None` for any other group, and in the memory of an earlier release.
    pub accepted: Option<Vec<String>>,
}

/// The check of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JoinCheck {
    me: Name,
    /// The join addresses.
    joins: Vec<String>,
    /// The other members and former members of the group.
    names: BTreeSet<Name>,
    memory: Memory,
    /// Whether the group comes from an earlier instance. Otherwise this one has found it through
    /// its join addresses.
    is_returning: bool,
    has_finished_round: bool,
    /// The other group that the current round has found.
    found: Option<Contact>,
    /// The join addresses at which the current round has found no group that grants locks.
    harmless: BTreeSet<String>,
}

impl JoinCheck {
    /// Starts the check of the node `me`. `memory` is `None` if the node remembers no group.
    pub fn new(me: Name, joins: Vec<String>, memory: Option<Memory>) -> Self {
        let is_returning = memory.is_some();
        let mut memory = memory.unwrap_or_default();
        // An operator who removes the address has chosen the node's own group.
        if memory.other.as_ref().is_some_and(|other| !joins.contains(&other.address)) {
            memory.other = None;
        }

        // Without a list, the present addresses count as those at the creation of the group.
        memory.accepted.get_or_insert_with(|| joins.clone());

        Self {
            me,
            joins,
            names: BTreeSet::new(),
            memory,
            is_returning,
            has_finished_round: false,
            found: None,
            harmless: BTreeSet::new(),
        }
    }

    /// Returns whether this node may grant locks.
    pub fn standing(&self) -> Standing {
        if !self.has_doubts() {
            return Standing::Clear;
        }

        match &self.memory.other {
            Some(other) => Standing::Stray(other.clone()),
            None if !self.has_finished_round => Standing::Checking,
            None if self.unanswered().next().is_some() => Standing::Unconfirmed,
            None => Standing::Clear,
        }
    }

    /// Returns the new join addresses that have to answer before this node grants locks.
    pub fn unanswered(&self) -> impl Iterator<Item = &String> {
        let waits = self.has_doubts() && self.memory.other.is_none();
        let accepted = self.memory.accepted.as_ref().filter(|_| waits);

        self.joins.iter().filter(move |join| accepted.is_some_and(|it| !it.contains(join)))
    }

    /// Returns what this node tells its callers. It cannot speak for other members, which have
    /// join addresses of their own.
    pub fn stance(&self) -> Stance {
        match self.standing() {
            _ if !self.names.is_empty() => Stance::Grants,
            _ if !self.is_returning => Stance::New,
            Standing::Checking => Stance::Checking,
            Standing::Stray(Contact { name: Some(name), .. }) => Stance::YieldsTo(name),
            Standing::Stray(_) | Standing::Unconfirmed | Standing::Clear => Stance::Grants,
        }
    }

    /// Returns what the next instance has to know.
    pub fn memory(&self) -> &Memory {
        &self.memory
    }

    /// Returns the join addresses.
    pub fn joins(&self) -> &[String] {
        &self.joins
    }

    /// Returns whether no further round is needed, because the group has contained a machine of the
    /// join addresses, or there are none.
    pub fn is_settled(&self) -> bool {
        self.joins.is_empty() || self.joins.iter().any(|join| self.memory.own.contains(join))
    }

    /// Returns whether this node may be a stray that knows the other node only from its join
    /// addresses.
    pub fn doubts(&self, other: &Name) -> bool {
        self.has_doubts() && !self.names.contains(other)
    }

    /// Notes a member or former member of the group.
    pub fn on_member(&mut self, name: &Name) {
        if *name != self.me {
            self.names.insert(name.clone());
            self.memory.accepted = None;
        }

        self.check_invariants();
    }

    /// Notes that the group comes from a recovery without a quorum. The operator has chosen it then.
    pub fn on_recovery(&mut self) {
        self.memory.accepted = None;
    }

    /// Lets the group work although its join addresses are silent, if it waits for that. Returns
    /// whether it did. The rounds go on, so the node can still turn out to be a stray.
    pub fn confirm(&mut self) -> bool {
        let waits = self.standing() == Standing::Unconfirmed;
        if waits {
            self.accept(self.joins.clone());
        }
        waits
    }

    /// Notes that an earlier version has not kept the addresses of former members. If the group has
    /// had other members, any join address may have been one of them.
    pub fn on_unknown_history(&mut self) {
        if !self.names.is_empty() {
            for join in self.joins.clone() {
                self.remember(&join);
            }
        }
    }

    /// Notes the address of another node. It counts if the group has contained that node.
    pub fn on_address(&mut self, name: &Name, address: &str) {
        if self.names.contains(name) {
            self.remember(address);
        }
    }

    /// Notes that the join address `join` resolves to `address`.
    pub fn on_resolved(&mut self, join: &str, address: &str) {
        if self.memory.own.iter().any(|own| own == address) {
            self.remember(join);
        }
    }

    /// Notes the answer of another node at the join address `join`.
    pub fn on_answer(&mut self, join: &str, answer: Answer) {
        match answer {
            Answer::OwnGroup => self.remember(join),
            Answer::Welcome(name) if self.names.contains(&name) => self.remember(join),
            Answer::Welcome(_) | Answer::Myself => _ = self.harmless.insert(join.into()),
            // A former member has lost its data and created a group. It is the stray.
            Answer::OtherGroup(Some(name), _) if self.names.contains(&name) => self.remember(join),
            // Two nodes list each other. The one that was granting first continues.
            Answer::OtherGroup(_, Stance::YieldsTo(name))
                if name == self.me || self.names.contains(&name) =>
            {
                self.harmless.insert(join.into());
            }
            Answer::OtherGroup(_, Stance::Checking) if self.has_finished_round => {}
            // A new machine has started without join addresses, beside a group that was working.
            Answer::OtherGroup(_, Stance::New) if self.is_established() => self.remember(join),
            Answer::OtherGroup(name, _) => {
                self.found.get_or_insert(Contact::new(join, name));
            }
        }
    }

    /// Ends a round. Only now does another group count, because a later answer of the same round
    /// could have settled the check.
    pub fn end_round(&mut self) {
        let found = self.found.take();
        let harmless = mem::take(&mut self.harmless);
        self.has_finished_round = true;

        if self.has_doubts() && self.memory.other.is_none() {
            self.memory.other = found;
        }
        // One address can lead to several machines, so a round that has met another group clears none.
        if self.memory.other.is_none() {
            self.accept(harmless);
        }

        debug_assert_ne!(self.standing(), Standing::Checking, "the first round decides");
        self.check_invariants();
    }

    /// Whether this node is a stray, or may still turn out to be one.
    fn has_doubts(&self) -> bool {
        self.is_returning && !self.is_settled()
    }

    /// Whether this node grants locks in a group that has had other members.
    fn is_established(&self) -> bool {
        !self.names.is_empty() && self.standing() == Standing::Clear
    }

    /// Lets these join addresses stay silent from now on. A full list keeps only the present ones.
    fn accept(&mut self, joins: impl IntoIterator<Item = String>) {
        let Some(accepted) = &mut self.memory.accepted else { return };

        for join in joins {
            if !accepted.contains(&join) {
                accepted.push(join);
            }
        }
        if accepted.len() > ADDRESSES_MAX {
            accepted.retain(|address| self.joins.contains(address));
        }
    }

    /// Adds an address of the group. A full list drops its oldest address that is no join address.
    fn remember(&mut self, address: &str) {
        if self.memory.own.iter().any(|own| own == address) {
            return;
        }

        let was_settled = self.is_settled();
        let own = &mut self.memory.own;
        own.push(address.into());
        if own.len() > ADDRESSES_MAX {
            let oldest = own.iter().position(|own| !self.joins.contains(own));
            own.remove(oldest.unwrap_or(0));
        }
        debug_assert!(!was_settled || self.is_settled(), "a settled check stays settled");

        if self.is_settled() {
            self.memory.other = None;
        }

        self.check_invariants();
    }

    /// Panics in a debug build if an invariant is violated. The invariants do not rely on the content
    /// of the stored memory, which may have been edited.
    fn check_invariants(&self) {
        debug_assert!(!self.names.contains(&self.me), "the names are those of other nodes");
        debug_assert!(
            self.is_returning || self.memory.other.is_none(),
            "only a node that returns to a group can be a stray"
        );
    }
}
