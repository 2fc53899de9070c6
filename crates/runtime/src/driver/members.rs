//! Decides which names and addresses of members a node saves and passes on.
//!
//! A delivery contains only a hash of its sender's name, and the sender may have left the group. So
//! this node saves the names, and sends them ahead of each catch-up chunk.

use crate::{
    shared::Shared,
    storage::members::{Contact, Roster},
};
use roundelay_core::{
    Name, NodeId, View,
    gossip::{self, Gossip, MemberState},
    multicast::{self, Body},
    roles::Plan,
    stack::{Message, Stack},
    stray::JoinCheck,
    view::Saved,
};
use std::collections::BTreeSet;

/// Beyond this number, only the senders of retained messages are saved.
const NAMES_MAX: usize = 256;
/// The number of other observers that an observer saves. They lead it to the group if all members are replaced while it
/// is switched off.
const SPARES: usize = 4;
/// The number of other nodes that the only member saves. One is enough to keep it from confirming rumors alone.
const OTHERS_MAX: usize = 64;

/// Learns the names that an earlier instance knew.
pub(super) fn learn_saved(saved: &Saved, roster: Option<&Roster>, shared: &Shared) {
    let logged_views = saved.log.iter().filter_map(|entry| entry.line.view());
    let views = logged_views.chain([&saved.record.installed.view]);
    for name in views.flat_map(names_in) {
        shared.learn(name);
    }

    for name in roster.into_iter().flat_map(|roster| &roster.names) {
        shared.learn(name);
    }
}

/// Returns the roster to save next: the names that are `known`, the current members, and these other senders.
pub(super) fn roster(stack: &Stack, known: &Roster, other_senders: Vec<Name>) -> Roster {
    let contacts = match stack.plan() {
        Some(plan) if stack.observes() => contacts_of_observer(stack, plan, known),
        _ => {
            let members = group_members(stack);
            members.filter(|member| is_worth_dialing(member, stack.view())).map(contact).collect()
        }
    };

    let mut names = known.names.clone();
    if names.len() > NAMES_MAX {
        let history = stack.order().into_iter().flat_map(|order| order.history(1));
        let senders: BTreeSet<NodeId> = history.map(|delivery| delivery.sender).collect();
        names.retain(|name| senders.contains(&name.id()));
    }
    names.extend(stack.view().into_iter().flat_map(names_in).cloned());
    names.extend(other_senders);

    let others = match stack.view() {
        Some(view) if view.len() == 1 => others_of_only_member(stack),
        None if !stack.observes() => known.others.clone(),
        _ => Vec::new(),
    };
    Roster { contacts, names, others }
}

/// Returns whether the news about this node can change the contacts that an observer or the only member saves.
pub(super) fn concerns_contacts(member: &gossip::Member, stack: &Stack, known: &Roster) -> bool {
    let (saved, limit) = match stack.plan() {
        Some(plan) if stack.observes() => (&known.contacts, plan.voters.len() + SPARES),
        _ if stack.view().is_some_and(|view| view.len() == 1) => (&known.others, OTHERS_MAX),
        _ => return false,
    };

    saved.len() < limit || saved.iter().any(|(name, _)| *name == member.name)
}

/// Tells the join check which machines the group contains, and whether it comes from a recovery.
pub(super) fn update_join_check(check: &mut JoinCheck, stack: &Stack) {
    if let Some((group, branch)) = stack.open_group().zip(stack.branch())
        && group.run != branch.origin
    {
        check.on_recovery();
    }

    for name in stack.view().into_iter().flat_map(names_in) {
        check.on_member(name);
    }

    for member in group_members(stack) {
        check.on_address(&member.name, &member.address);
    }
}

/// Returns the names of the senders in a catch-up chunk, or `None` for any other message.
pub(super) fn senders_in_catch_up(message: &Message, shared: &Shared) -> Option<Vec<Name>> {
    let Message::Order(multicast::Message { body: Body::Lesson { deliveries, .. }, .. }) = message
    else {
        return None;
    };

    let senders: BTreeSet<NodeId> = deliveries.iter().map(|delivery| delivery.sender).collect();
    Some(senders.into_iter().filter_map(|id| shared.find(id)).collect())
}

fn names_in(view: &View) -> impl Iterator<Item = &Name> {
    view.members.iter().map(|member| &member.name)
}

/// Returns the members of the group that gossip knows, with their addresses.
fn group_members(stack: &Stack) -> impl Iterator<Item = &gossip::Member> {
    stack.gossip().into_iter().flat_map(Gossip::group_members)
}

/// Returns the members in the plan, and a few observers. The saved observers stay, so that the file rarely changes.
fn contacts_of_observer(stack: &Stack, plan: &Plan, known: &Roster) -> Vec<Contact> {
    let Some(gossip) = stack.gossip() else { return Vec::new() };
    let me = stack.id();
    let voters = plan.voters.iter().filter_map(|voter| gossip.member(voter.name.id()));

    // Each observer takes those after it in the order of the ids, so that all save different ones.
    let saved = known.contacts.iter().filter_map(|(name, _)| gossip.member(name.id()));
    let following = gossip.members().skip_while(|member| member.name.id() <= me);
    let mut spares: Vec<&gossip::Member> = Vec::new();
    for member in saved.chain(following).chain(gossip.members()) {
        let is_observer = member.name.id() != me && plan.voter(&member.name).is_none();
        if is_observer && member.state == MemberState::Alive && !spares.contains(&member) {
            spares.push(member);
        }
        if spares.len() == SPARES {
            break;
        }
    }

    voters.filter(|voter| voter.name.id() != me).chain(spares).map(contact).collect()
}

/// Returns the observers and the absent members that have not left. Without them, the next instance would take itself
/// for the whole network, and confirm rumors that only it has.
fn others_of_only_member(stack: &Stack) -> Vec<Contact> {
    let Some(gossip) = stack.gossip() else { return Vec::new() };
    let is_expected = |member: &&gossip::Member| {
        let id = member.name.id();
        let is_absent = stack.plan().is_some_and(|plan| plan.absent.find(id).is_some());
        id != stack.id() && member.state != MemberState::Left && (is_absent || !member.in_group)
    };

    let all = gossip.remembered().chain(gossip.members()).chain(gossip.former_members());
    all.filter(is_expected).take(OTHERS_MAX).map(contact).collect()
}

fn contact(member: &gossip::Member) -> Contact {
    (member.name.clone(), member.address.clone())
}

/// Returns whether the next instance should look for the group at the address of this member.
fn is_worth_dialing(member: &gossip::Member, view: Option<&View>) -> bool {
    match member.state {
        MemberState::Alive => true,
        // A dead member may come back while the view lists it.
        MemberState::Dead => view.is_none_or(|view| view.position(member.name.id()).is_some()),
        MemberState::Left => false,
    }
}
