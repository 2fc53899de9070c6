//! Exchanges among members (K10, K11).

use super::*;
use crate::{
    protocol::{Context, To},
    testing::{self, id, messages},
    view::View,
};

/// A view of the first three nodes.
fn view(number: u64) -> View {
    testing::view(number, 3)
}

fn install(node: &mut Driver<Values>, view: &View) -> Vec<EffectOf<Values>> {
    let mut effects = Vec::new();
    let mut cx = Context::new(node.now, &mut node.rng, &mut effects);
    node.machine.on_view(Some((1, view)), id(0), &mut cx);
    effects
}

/// Node 0 in view 1, with links to the other members and to the observer 9.
fn member(values: Vec<Arc<Value>>) -> Driver<Values> {
    let mut node = loaded(values);
    node.link_up([1, 2, 9]);
    install(&mut node, &view(1));
    node
}

fn request_in(effects: Vec<EffectOf<Values>>) -> u64 {
    let request = messages(effects).find_map(|(_, message)| match message {
        Message::Exchange { request, .. } | Message::Ask { request, .. } => Some(request),
        _ => None,
    });
    request.unwrap()
}

fn finishes(effects: &[EffectOf<Values>]) -> bool {
    effects.iter().any(|it| matches!(it, Effect::Emit(Event::Exchanged(_))))
}

/// Passes the answer of a member that has the same table. Returns whether that finishes the exchange.
fn answer(node: &mut Driver<Values>, from: usize, request: u64, is_saved: bool) -> bool {
    let summary = Some(same_table(node, from as u128));
    let answer = Message::Exchanged { request, summary, is_saved, is_complete: false };
    finishes(&receive(node, from, answer))
}

#[test]
fn exchange_waits_for_all_members_and_a_majority_of_disks() {
    let mut node = member(small_values(3));
    node.command(Command::Saved(2));
    let request = request_in(node.command(Command::Exchange(1)));

    assert!(!answer(&mut node, 1, request, true));
    assert!(!answer(&mut node, 2, request + 1, true), "the answer may be old");
    assert!(!answer(&mut node, 2, request, false));
    assert!(finishes(&node.command(Command::Saved(3))));
}

#[test]
fn member_without_values_is_no_disk() {
    let mut node = member(small_values(3));
    let request = request_in(node.command(Command::Exchange(1)));
    let library = Message::Exchanged { request, summary: None, is_saved: true, is_complete: false };
    receive(&mut node, 1, library);

    assert!(!answer(&mut node, 2, request, false));
    assert!(answer(&mut node, 2, request, true));
}

#[test]
fn later_ticket_and_later_view_need_new_answers() {
    let mut node = member(small_values(3));
    let first = request_in(node.command(Command::Exchange(1)));
    node.command(Command::Exchange(2));
    answer(&mut node, 1, first, true);

    let second = request_in(install(&mut node, &view(2)));
    assert!(!answer(&mut node, 2, first, true));
    assert!(!answer(&mut node, 2, second, true));

    node.command(Command::Exchange(3));
    let summary = None;
    let last = Message::Exchanged { request: second, summary, is_saved: true, is_complete: false };
    let effects = receive(&mut node, 1, last);
    assert!(effects.contains(&Effect::Emit(Event::Exchanged(2))));
    assert_ne!(request_in(effects), second);
}

#[test]
fn member_answers_only_in_the_view_of_the_request_and_again_after_its_save() {
    let saves = |effects| -> Vec<bool> {
        let is_saved = |(_, message)| match message {
            Message::Exchanged { is_saved, .. } => Some(is_saved),
            _ => None,
        };
        messages(effects).filter_map(is_saved).collect()
    };
    let mut node = member(small_values(3));
    node.command(Command::Saved(0));
    let summary = same_table(&node, 1);
    let request = |view| Message::Exchange { request: 7, view, summary };

    assert!(saves(receive(&mut node, 1, request(2))).is_empty());
    assert_eq!(saves(receive(&mut node, 1, request(1))), [false]);
    assert_eq!(saves(node.command(Command::Saved(3))), [true]);
}

#[test]
fn member_is_read_before_an_observer() {
    let mut node = member(Vec::new());
    let ahead = |instance| Summary::new(instance_id(instance), 5, 5, true);
    receive(&mut node, 9, Message::Summary { summary: ahead(9), answer: false });

    let effects =
        receive(&mut node, 1, Message::Exchange { request: 7, view: 1, summary: ahead(1) });
    let sent: Vec<_> = messages(effects).collect();
    assert!(matches!(sent[..], [(To::One(to), Message::Ask { .. })] if to == id(1)), "{sent:?}");
}

#[test]
fn missing_value_stops_an_exchange_only_among_newcomers() {
    let mut node = member(Vec::new());
    let summary = Summary::new(instance_id(9), 1, 1, true);
    let request = request_in(receive(&mut node, 9, Message::Summary { summary, answer: false }));
    let versions = vec![(topic(0), Version::new(1, 0))];
    receive(&mut node, 9, Message::Changes { request, last: 1, versions });
    node.handle(Input::LinkDown(id(9)));

    let request = request_in(node.command(Command::Exchange(1)));
    assert!(!answer(&mut node, 1, request, true) && !answer(&mut node, 2, request, true));

    let summary = Some(same_table(&node, 2));
    let witness = Message::Exchanged { request, summary, is_saved: true, is_complete: true };
    assert!(finishes(&receive(&mut node, 2, witness)));
}
