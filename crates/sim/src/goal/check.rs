//! Lists the goals that a run has not reached yet.

use super::{
    ANSWERED_START, BOOTSTRAPPED, DELIVERED, FOLLOWED, GRANTED, Goal, Goals, IN_ORDER, LEFT,
    ONE_VIEW, PUBLISHED, RELEASED, Received, SENT, SPREAD, Unmet,
};
use crate::{invariant::Instance, scenario::Scenario};
use core::fmt::Display;
use roundelay_core::{gossip::Origin, view::View};
use std::collections::BTreeMap;

impl Goals {
    /// Lists the goals of the group that the running instances have not reached.
    pub(crate) fn unmet(&self, scenario: &Scenario, running: &[Instance]) -> Vec<Unmet> {
        let mut unmet = UnmetList { scenario, all: Vec::new() };

        for who in self.starting.keys() {
            unmet.add(ANSWERED_START, who, "does not know what became of its start");
        }
        if scenario.group_can_start() {
            self.check_group(running, &mut unmet);
        }

        unmet.all
    }

    /// Lists the goals of gossip that are not reached. They need no quorum.
    pub(crate) fn unmet_rumors(&self, scenario: &Scenario, running: &[Instance]) -> Vec<Unmet> {
        let mut unmet = UnmetList { scenario, all: Vec::new() };
        if scenario.protocols.gossip {
            self.check_rumors(running, &mut unmet);
        }

        unmet.all
    }

    fn check_group(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        for who in &self.leaving {
            unmet.add(LEFT, who, "has not left");
        }
        self.check_view(running, unmet);

        // These goals include nodes that have left: they had to answer before.
        for ((who, ticket), lock) in &self.waiting {
            unmet.add(GRANTED, who, format!("waits for lock {lock} (ticket {ticket})"));
        }
        for ((who, ticket), lock) in &self.held {
            unmet.add(RELEASED, who, format!("has not released lock {lock} (ticket {ticket})"));
        }
        for (who, ticket) in &self.unsent {
            unmet.add(SENT, who, format!("does not know what became of message {ticket}"));
        }
    }

    /// All running nodes but observers must be in one view, and have delivered the same messages.
    fn check_view(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        let scenario = unmet.scenario;
        let staying = running.iter().filter(|who| !self.left.contains(who));
        // The group ends with its last member.
        let Some(first) = staying.clone().next() else { return };
        let staying = staying.filter(|who| {
            !self.observers.contains(who) && scenario.node(who.node).config.group.is_some()
        });
        let Some(View { number, members, .. }) = &self.newest else {
            return unmet.add(BOOTSTRAPPED, first, "is in no group");
        };

        let most = staying.clone().map(|who| self.delivered(*who)).max().unwrap_or(0);
        for who in staying {
            match self.views.get(who) {
                Some(own) if own == number => {}
                Some(own) => unmet.add(ONE_VIEW, who, format!("is in view {own}, not {number}")),
                None => unmet.add(ONE_VIEW, who, format!("is in no view, not in {number}")),
            }

            let count = self.delivered(*who);
            if unmet.scenario.protocols.order && count < most {
                unmet.add(DELIVERED, who, format!("has delivered {count} of {most} messages"));
            }
        }

        for who in members.iter().map(Instance::of) {
            if !running.contains(&who) || self.left.contains(&who) {
                unmet.add(ONE_VIEW, &who, format!("is gone, but is in view {number}"));
            }
        }
    }

    fn check_rumors(&self, running: &[Instance], unmet: &mut UnmetList<'_>) {
        let scenario = unmet.scenario;

        for (who, ticket) in &self.unpublished {
            unmet.add(PUBLISHED, who, format!("does not know what became of rumor {ticket}"));
        }

        for (who, streams) in &self.in_order {
            for (origin, progress) in streams {
                let Some(next) = progress.waiting.first() else { continue };
                let publisher = scenario.name(origin.node);
                unmet.add(
                    IN_ORDER,
                    who,
                    format!("waits for the turn of rumor {next} of {publisher}"),
                );
            }
        }

        if !scenario.gossip_retains() {
            return;
        }

        // A node that is left alone may miss the others' goodbye, and goes on waiting for them.
        let has_peers = |who: &Instance| {
            running.iter().any(|other| other.node != who.node && !self.left.contains(other))
        };
        for (who, sequence) in self.followed.iter().filter(|(who, _)| has_peers(who)) {
            let what = format!("has not been told that all have heard its rumor {sequence}");
            unmet.add(FOLLOWED, who, what);
        }

        for part in scenario.connected(running) {
            self.check_spread(&part, unmet);
        }
    }

    /// A rumor that one of these connected instances has received must reach all of them.
    fn check_spread(&self, connected: &[Instance], unmet: &mut UnmetList<'_>) {
        let mut all: BTreeMap<Origin, Received> = BTreeMap::new();
        for (origin, heard) in connected.iter().filter_map(|who| self.received.get(who)).flatten() {
            let most = all.entry(*origin).or_default();
            if heard.count >= most.count {
                *most = *heard;
            }
        }

        for who in connected {
            let received = self.received.get(who);
            for (origin, most) in &all {
                let heard = received.and_then(|own| own.get(origin)).copied().unwrap_or_default();
                if heard != *most {
                    let publisher = unmet.scenario.name(origin.node);
                    let what = format!(
                        "has heard {} of {} rumors of {publisher}",
                        heard.count, most.count
                    );
                    unmet.add(SPREAD, who, what);
                }
            }
        }
    }
}

/// A list of goals that are not reached.
struct UnmetList<'a> {
    scenario: &'a Scenario,
    all: Vec<Unmet>,
}

impl UnmetList<'_> {
    /// Adds a goal, with a sentence that begins with the name of the node.
    fn add(&mut self, goal: Goal, who: &Instance, what: impl Display) {
        self.all.push(goal.unmet(format!("{} {what}", self.scenario.name(who.node))));
    }
}
