//! The conclusions from a plan, and its stored form. `stack/tests/roles.rs` has whole fleets.

use super::*;
use crate::{
    branch::Branch,
    id::InstanceId,
    testing::{instance_id, name, view_of},
    view::{MEMBERS_MAX, Member, Value},
};
use Storage::{DataDir, Durable, Memory};
use alloc::string::ToString as _;

fn voter(node: usize, zone: char, storage: Storage) -> Voter {
    let instance = automatic(InstanceId(node as u128), storage);
    Voter::new(name(node), instance, Name::new(&zone.to_string()).ok())
}

fn fixed(node: usize) -> Voter {
    Voter::new(name(node), crate::rules::current(instance_id(node as u128)), None)
}

/// Returns a plan with one member in each of these zones.
fn plan(size: usize, zones: &str) -> Plan {
    let voters = zones.chars().enumerate().map(|(node, zone)| voter(node, zone, DataDir));
    Plan::new(1, 1, 1, Some(size), voters.collect())
}

fn zones(voters: &[Voter]) -> alloc::string::String {
    voters.iter().flat_map(|voter| &voter.zone).map(Name::as_str).collect()
}

#[test]
fn free_places_go_to_the_emptiest_zones() {
    let joiners = "aabbcc".chars().zip(10..).map(|(zone, node)| voter(node, zone, DataDir));
    assert_eq!(zones(&plan(5, "aa").admit(joiners.collect())), "bcb");
}

#[test]
fn full_view_admits_one_replacement_that_improves_it() {
    let admitted = |members, joiners: &str| {
        let joiners = joiners.chars().zip(10..).map(|(zone, node)| voter(node, zone, DataDir));
        zones(&plan(3, members).admit(joiners.collect()))
    };

    assert_eq!(admitted("aab", "bcc"), "c");
    assert_eq!(admitted("aab", "ab"), "");
    assert_eq!(admitted("aaac", "b"), "", "a member has yet to retire");
}

#[test]
fn fixed_members_exceed_the_size_but_never_a_view() {
    let admitted = plan(3, "aaa").admit((10..100).map(fixed).collect());
    assert_eq!(admitted.len(), MEMBERS_MAX - 3);
}

#[test]
fn surplus_retires_from_the_fullest_zone() {
    assert_eq!(zones(&plan(3, "aabacb").without_surplus().voters), "abc");

    let mut mixed = plan(3, "ab");
    mixed.voters.extend((10..14).map(fixed));
    assert_eq!(zones(&mixed.without_surplus().voters), "a", "observers need one automatic member");
}

#[test]
fn promotion_needs_the_storage_of_the_group() {
    let mut plan = plan(3, "abc");
    let accepts = |plan: &Plan, storage| plan.accepts(voter(9, 'a', storage).instance);
    assert_eq!([Memory, DataDir, Durable].map(|it| accepts(&plan, it)), [false, true, true]);
    assert!(!plan.accepts(fixed(9).instance));

    plan.voters[0] = voter(0, 'a', Memory);
    assert!(!accepts(&plan, Memory), "one member does not lower the storage");
    assert!(plan.gains_from(&voter(9, 'b', DataDir)), "storage matters more than zones");
}

#[test]
fn member_with_the_least_storage_retires_first() {
    let voters = [voter(0, 'a', Durable), voter(1, 'a', Memory), voter(2, 'a', DataDir)];
    let plan = Plan::new(1, 1, 1, Some(3), voters.into());
    assert!(plan.gains_from(&voter(3, 'a', Durable)));
}

#[test]
fn failures_do_not_raise_the_storage() {
    let mut plan = plan(7, "aaaa");
    plan.voters.extend((4..7).map(|node| voter(node, 'a', Durable)));

    for _ in 0..3 {
        plan.absent.members.push(plan.voters.remove(0));
        assert_eq!(plan.storage(), Some(DataDir));
    }
}

#[test]
fn absent_members_do_not_overrule_all_present_ones() {
    for (present, absent) in [(Durable, DataDir), (DataDir, Durable)] {
        let mut plan = Plan::new(1, 1, 1, Some(7), [voter(0, 'a', present)].into());
        plan.absent.members.extend([1, 2].map(|node| voter(node, 'a', absent)));
        assert_eq!(plan.storage(), Some(present));
    }
}

#[test]
fn weak_member_retires_only_if_a_majority_remains() {
    let weak = voter(0, 'a', DataDir);
    let mut plan = Plan::new(1, 1, 1, Some(7), [weak.clone(), voter(1, 'a', Durable)].into());
    plan.absent.members.push(voter(2, 'a', Durable));
    assert!(!plan.accepts(weak.instance) && !plan.is_weakened_by(&weak));

    plan.voters.append(&mut plan.absent.members);
    assert!(plan.is_weakened_by(&weak) && !plan.is_weakened_by(&plan.voters[1]));
}

/// Returns the value of a view of these voters, all of which joined in this view.
fn value(voters: &[Voter], incarnation: u64) -> Value {
    let member = |it: &Voter| Member {
        id: it.name.id(),
        name: it.name.clone(),
        life: it.instance,
        incarnation,
    };

    Value::first(view_of(1, voters.iter().map(member)), 0)
}

#[test]
fn only_a_group_of_automatic_founders_has_a_size_at_first() {
    let size = |voters: &[Voter], incarnation| Plan::of(1, &value(voters, incarnation)).size;
    let automatic = plan(3, "aa").voters;

    assert_eq!(size(&automatic, 1), Some(SIZE_DEFAULT));
    assert_eq!(size(&automatic, 5), None, "the group is older than its members");
    assert_eq!(size(&[voter(0, 'a', Memory), fixed(1)], 1), None);
}

#[test]
fn value_stores_size_and_zones() {
    let plan = plan(5, "abc");
    let mut value = value(&plan.voters, 2);
    let history = Branch::of(1, &value).encode();
    let stored = Places::default().encode(&plan, &value.view);

    value.later = [&history, &stored[..], b"of a later version"].concat().into();
    assert_eq!(Plan::of(1, &value), plan);

    for end in 0..stored.len() {
        value.later = [&history, &stored[..end]].concat().into();
        assert_eq!(Plan::of(1, &value).size, None);
    }
}
