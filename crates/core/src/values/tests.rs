//! Step tests of the rules. The simulator checks whole stacks (`sim/src/run/values`).

mod exchanges;
mod model;
mod sequence;

use super::*;
use crate::{
    gossip::{Stamp, Topic},
    protocol::{Effect, EffectOf, Input},
    testing::{Driver, Faults, Group, instance_id, name},
};
use alloc::{format, sync::Arc, vec, vec::Vec};
use bytes::Bytes;
use core::time::Duration;

fn topic(number: usize) -> Topic {
    Topic::new(&format!("t{number}")).unwrap()
}

fn value(number: usize, counter: u64, payload: Option<Bytes>) -> Arc<Value> {
    Arc::new(Value::new(topic(number), Version::new(counter, 0), name(0), 0, payload))
}

fn small_values(count: usize) -> Vec<Arc<Value>> {
    (0..count).map(|number| value(number, 1, Some("x".into()))).collect()
}

fn loaded(values: Vec<Arc<Value>>) -> Driver<Values> {
    let mut node = Driver::of(Values::new(instance_id(1)));
    node.command(Command::Load(values));
    node
}

/// Returns the counter that a change gets at this time, or its refusal.
fn set(
    node: &mut Driver<Values>,
    number: usize,
    time_ms: u64,
    payload: Option<Bytes>,
) -> Result<u64, Refusal> {
    let topic = topic(number).with_stamp(Stamp { time_ms, ..Stamp::default() });

    match &node.command(Command::Set { ticket: 1, topic, payload })[..] {
        [Effect::Emit(Event::Publish { topic, .. })] => {
            Ok(topic.stamp().unwrap().version.unwrap().counter())
        }
        [Effect::Emit(Event::Refused { reason, .. })] => Err(*reason),
        effects => panic!("{effects:?}"),
    }
}

/// Starts linked nodes that have loaded these values.
fn group(tables: Vec<Vec<Arc<Value>>>, faults: Faults) -> Group<Values> {
    let mut group = Group::new(tables.len(), 1, |node| Values::new(instance_id(node as u128)));
    group.faults = faults;
    for (node, values) in tables.into_iter().enumerate() {
        group.command(node, Command::Load(values));
    }

    group.start();
    group
}

fn all(node: &Values) -> Vec<Arc<Value>> {
    node.table().after(None).cloned().collect()
}

#[test]
fn change_beats_a_seen_value_whatever_the_clock_says() {
    let mut node = loaded(vec![value(0, 5000, Some("a".into())), value(1, 5000, None)]);

    assert_eq!(set(&mut node, 0, 7, Some("b".into())), Ok(5001));
    assert_eq!(set(&mut node, 1, 7, Some("b".into())), Ok(5001));
    assert_eq!(set(&mut node, 0, 9000, None), Ok(9000));
    assert_eq!(set(&mut node, 2, 7, Some("b".into())), Ok(7), "other topics are not affected");
}

#[test]
fn limits_refuse_only_growth() {
    let large = Bytes::from(vec![0; VALUE_BYTES_MAX]);
    let count = BYTES_MAX / VALUE_BYTES_MAX;
    let mut full = loaded((0..count).map(|at| value(at, 1, Some(large.clone()))).collect());

    let too_large = Some(vec![0; VALUE_BYTES_MAX + 1].into());
    assert_eq!(set(&mut full, 0, 2, too_large), Err(Refusal::TooLarge));
    assert_eq!(set(&mut full, count, 2, Some("x".into())), Err(Refusal::Full));
    assert_eq!(set(&mut full, 0, 2, Some(large)), Ok(2));

    let mut crowded = loaded(small_values(TOPICS_MAX));
    assert_eq!(set(&mut crowded, TOPICS_MAX, 2, Some("x".into())), Err(Refusal::TooMany));
    assert_eq!(set(&mut crowded, 0, 2, Some("longer".into())), Ok(2));
    assert_eq!(set(&mut crowded, 0, 2, None), Ok(2));
}

#[test]
fn oldest_removal_is_forgotten_in_any_order() {
    let removals = || (0..=REMOVALS_MAX).map(|number| value(number, number as u64, None));

    let tables = [removals().collect(), removals().rev().collect()].map(loaded);
    assert_eq!(tables[0].machine.table().hash(), tables[1].machine.table().hash());
    assert_eq!(tables[0].machine.table().get(&topic(0)), None);
    assert_eq!(all(&tables[0].machine).len(), REMOVALS_MAX);
}

#[test]
fn tables_converge_despite_losses_and_then_stay_silent() {
    let large = |number| value(number, 2, Some(vec![7; 100_000].into()));
    let tables = vec![
        small_values(3 * LIST_MAX),
        (0..20).map(large).collect(),
        vec![value(5, 3, None), value(6, 1, None)],
        Vec::new(),
    ];
    let mut group = group(tables, Faults { loss: 20, duplication: 20 });
    group.run(Duration::from_mins(10));

    let table = group.machines[&0].table();
    assert_eq!((table.topics(), &table.get(&topic(5)).unwrap().payload), (3 * LIST_MAX - 1, &None));
    assert_eq!(table.get(&topic(6)), Some(&large(6)));
    assert!(group.machines.values().all(|node| all(node) == all(&group.machines[&0])));

    let sent = group.sent;
    group.run(Duration::from_hours(1));
    assert_eq!(group.sent, sent);
}

#[test]
fn new_node_fetches_each_value_once() {
    let values = small_values(10_000);
    let mut group = group(vec![values.clone(); 5], Faults::NONE);
    group.run(Duration::from_secs(5));

    let sent = group.sent;
    group.start_instance(5, Values::new(instance_id(5)), None);
    group.run(Duration::from_secs(1));
    assert_eq!(group.machines[&5].table().topics(), 10_000);

    // Five lists with their values take 20 messages. The rest are summaries and confirmations.
    group.run(Duration::from_mins(1));
    assert!(group.sent - sent < 150, "{} messages", group.sent - sent);
}

#[test]
fn silent_peer_blocks_no_other() {
    let mut group = group(vec![Vec::new(), Vec::new(), small_values(1)], Faults::NONE);
    group.cut.extend([(0, 1), (1, 0), (1, 2), (2, 1)]);

    let summary = Summary::new(instance_id(1), 9, 9, false);
    let message = Message::Summary { summary, answer: false };
    group.input(0, Input::Message { from: name(1).id(), message });

    group.run(Duration::from_secs(2));
    assert_eq!(group.machines[&0].table().topics(), 1);
}

/// Returns a node with three values. A neighbour has informed it, and is gone.
fn informed() -> Driver<Values> {
    let mut node = loaded(small_values(3));
    let summary = Summary::new(instance_id(9), 0, 0, true);

    node.link_up([9]);
    receive(&mut node, 9, Message::Summary { summary, answer: false });
    node.handle(Input::LinkDown(name(9).id()));
    node
}

#[test]
fn only_an_informed_neighbour_informs() {
    let mut group = group(vec![Vec::new(), Vec::new()], Faults::NONE);
    group.run(Duration::from_secs(5));
    assert!(!group.machines[&0].is_informed() && !group.machines[&1].is_informed());

    group.start_instance(2, informed().machine, None);
    for node in [0, 1] {
        group.run_until(|group| group.machines[&node].is_informed());
        assert_eq!(group.machines[&node].table().topics(), 3);
    }
}

#[test]
fn stale_neighbour_informs_but_is_no_source() {
    let mut informed = informed();
    let mut group = group(vec![Vec::new()], Faults::NONE);
    informed.command(Command::Stale(true));
    group.start_instance(1, informed.machine, None);
    group.run_until(|group| group.machines[&0].is_informed());
    assert_eq!(group.machines[&0].sources().count(), 0);

    for is_stale in [false, true] {
        group.command(1, Command::Stale(is_stale));
        group.run(Duration::from_secs(1));
        assert_eq!(group.machines[&0].sources().next().is_none(), is_stale);
    }

    group.command(1, Command::Stale(false));
    group.run(Duration::from_secs(1));
    group.command(1, Command::HandOver);
    group.run(Duration::from_secs(1));
    assert_eq!(group.machines[&0].sources().count(), 1, "a source that leaves stays one");
}

#[test]
fn busy_neighbour_is_a_source_after_one_transfer() {
    let summary = |end| {
        let summary = Summary::new(instance_id(9), end, end, true);
        Message::Summary { summary, answer: false }
    };
    let mut node = loaded(Vec::new());
    node.link_up([9]);

    let ask = receive(&mut node, 9, summary(1)).into_iter().find_map(|effect| match effect {
        Effect::Send { message: Message::Ask { request, .. }, .. } => Some(request),
        _ => None,
    });
    receive(&mut node, 9, summary(2));
    assert_eq!(node.machine.sources().count(), 0);

    receive(&mut node, 9, Message::Changes { request: ask.unwrap(), last: 1, versions: vec![] });
    assert!(node.machine.is_fetching());
    assert_eq!(node.machine.sources().count(), 1);
}

#[test]
fn late_confirmation_does_not_hide_that_a_node_is_stale() {
    let mut node = loaded(small_values(3));
    node.link_up([9]);
    let before = same_table(&node, 1);

    node.command(Command::Stale(true));
    receive(&mut node, 9, Message::Confirm(before));
    let effects = node.handle(Input::Timer(Timer::Announce));
    assert!(matches!(effects[..], [Effect::Send { message: Message::Stale { .. }, .. }, ..]));
}

#[test]
fn values_are_kept_only_on_disk_and_by_a_node_that_stays() {
    let keeps = |node: &mut Driver<Values>| {
        let summary = Summary::new(instance_id(9), 3, node.machine.table().hash(), true);
        let effects =
            node.handle(Input::Message { from: name(9).id(), message: Message::Leaving(summary) });
        effects.iter().any(|it| matches!(it, Effect::Send { message: Message::Kept(_), .. }))
    };
    let mut node = loaded(small_values(3));
    node.link_up([9]);

    node.command(Command::Saved(2));
    assert!(!keeps(&mut node));
    node.command(Command::Saved(3));
    assert!(keeps(&mut node));
    node.command(Command::HandOver);
    assert!(!keeps(&mut node));
}

fn receive(node: &mut Driver<Values>, from: usize, message: Message) -> Vec<EffectOf<Values>> {
    node.handle(Input::Message { from: name(from).id(), message })
}

/// Returns the summary of an instance that has the same table as this node.
fn same_table(node: &Driver<Values>, instance: u128) -> Summary {
    let table = node.machine.table();
    Summary::new(instance_id(instance), table.end(), table.hash(), false)
}

#[test]
fn receiver_that_fails_before_its_save_has_kept_nothing() {
    let mut node = loaded(small_values(3));
    let own = same_table(&node, 1);
    node.link_up([9]);
    node.command(Command::HandOver);

    receive(&mut node, 9, Message::Confirm(own));
    node.handle(Input::LinkDown(name(9).id()));
    assert!(node.machine.owes(name(9).id()));
    assert_eq!(node.machine.unkept().count(), 3);

    node.link_up([9]);
    receive(&mut node, 9, Message::Kept(own));
    assert!(!node.machine.owes(name(9).id()));

    node.command(Command::Stay);
    let between_attempts = same_table(&node, 1);
    node.command(Command::HandOver);
    receive(&mut node, 9, Message::Kept(between_attempts));
    assert!(node.machine.owes(name(9).id()), "a promise counts for one attempt");
}

#[test]
fn extended_hand_over_is_announced_again() {
    let mut node = loaded(Vec::new());
    node.link_up([9]);
    node.command(Command::HandOver);

    receive(&mut node, 9, Message::Values { request: 0, covered: 1, values: small_values(1) });
    let [own, theirs] = [1, 9].map(|instance| same_table(&node, instance));
    receive(&mut node, 9, Message::Confirm(own));
    assert_eq!(node.handle(Input::Timer(Timer::Announce)), []);

    let effects = receive(&mut node, 9, Message::Leaving(theirs));
    assert!(effects.iter().any(|it| matches!(it, Effect::SetTimer { timer: Timer::Announce, .. })));
}

#[test]
fn listed_value_is_missed_until_it_arrives() {
    let mut group = group(vec![Vec::new(), small_values(3)], Faults::NONE);
    group.run_until(|group| group.machines[&0].lacks_since().is_some());
    group.kill(1);
    group.run(Duration::from_mins(1));
    assert!(group.machines[&0].misses_values());

    group.start_instance(1, loaded(small_values(3)).machine, None);
    group.run_until(|group| !group.machines[&0].misses_values());
    assert_eq!(group.machines[&0].table().topics(), 3);
}
