//! Decides which former members a node leaves alone. Their addresses may belong to other machines by now.
//!
//! Gossip has the same record for a node that has left for good and for one that only restarts. So this module notes
//! the instances that an operator has retired. A wrong answer costs a few calls, or leaves them to the other side: a
//! machine that returns dials the group itself.

use crate::{Node, sync::lock};
use roundelay_core::{
    InstanceId, NodeId,
    gossip::{self, Gossip, MEMBERS_MAX, Member, MemberState},
    roles::{self, Plan},
    stack::{Message, Stack},
};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

/// This many members keep dialing one that has left. If it is reinstalled without join addresses, it creates a second
/// group unless they find it.
const SEARCHERS: usize = 2;

/// The instances that never return.
#[derive(Default)]
pub(crate) struct Retired(Mutex<BTreeSet<InstanceId>>);

impl Node {
    /// Returns the addresses of the retired members that this node no longer dials.
    #[doc(hidden)]
    pub async fn retired_addresses(&self) -> Vec<String> {
        let retired = Arc::clone(&self.shared().retired);

        self.inspect(move |stack| {
            let former = stack.gossip().into_iter().flat_map(Gossip::former_members);
            let former = former.filter(|it| retired.contains(it));
            let left_alone = former.filter(|it| !retired.may_dial(it.name.id(), stack));
            left_alone.map(|it| it.address.clone()).collect()
        })
        .await
    }
}

impl Retired {
    /// Notes the retirements in a message that the stack has yet to handle.
    pub(crate) fn on_message(&self, message: &Message, stack: &Stack) {
        match (message, stack.gossip()) {
            (Message::Roles(roles::Message::Retired(instances)), Some(gossip)) => {
                for instance in instances {
                    self.add(*instance, gossip);
                }
            }
            (Message::Gossip(gossip::Message::Members { members, .. }), Some(gossip)) => {
                for member in members.iter().filter(|it| shows_retirement(it, gossip)) {
                    self.add(member.life, gossip);
                }
            }
            _ => {}
        }
    }

    pub(crate) fn add(&self, instance: InstanceId, gossip: &Gossip) {
        let mut instances = lock(&self.0);
        if instances.len() >= 2 * MEMBERS_MAX {
            let former = gossip.former_members().map(|member| member.life);
            *instances = former.filter(|it| instances.contains(it)).collect();
        }
        instances.insert(instance);
    }

    /// Returns whether a peer without a link is still worth a call.
    pub(crate) fn may_dial(&self, peer: NodeId, stack: &Stack) -> bool {
        let Some((gossip, plan)) = stack.gossip().zip(stack.plan()) else { return true };
        let Some(member) = gossip.member(peer) else { return true };

        let is_expected = plan.voter(&member.name).or(plan.absent.find(peer)).is_some();
        if member.state != MemberState::Left || is_expected {
            return true;
        }

        // Nobody looks for an observer that has stopped, even if it was listed to create the group.
        member.in_group && (!self.contains(member) || is_searcher(stack.id(), plan, gossip))
    }

    fn contains(&self, member: &Member) -> bool {
        lock(&self.0).contains(&member.life)
    }
}

/// Whether a record says more than that a running node has stopped.
fn shows_retirement(record: &Member, gossip: &Gossip) -> bool {
    if record.state != MemberState::Left {
        return false;
    }

    match gossip.member(record.name.id()).filter(|known| known.life == record.life) {
        // Only `forget` changes the record of a node that is gone.
        Some(known) => known.state == MemberState::Dead || (known.in_group && !record.in_group),
        // This node has started later, and missed the reason. Otherwise, each restart would add a caller again.
        None => true,
    }
}

fn is_searcher(node: NodeId, plan: &Plan, gossip: &Gossip) -> bool {
    let is_running =
        |id: &NodeId| gossip.member(*id).is_some_and(|it| it.state == MemberState::Alive);
    let voters = plan.voters.iter().map(|voter| voter.name.id());
    voters.filter(is_running).take(SEARCHERS).any(|id| id == node)
}
