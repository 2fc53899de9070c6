//! The rules for confirmed changes (K14 to K17). `model` checks how they work together.

use super::*;
use crate::{
    protocol::Context,
    testing::{self, id, messages},
};

/// Installs a view of the first nodes on node 0.
fn install(node: &mut Driver<Values>, number: u64, size: usize) -> Vec<EffectOf<Values>> {
    let mut effects = Vec::new();
    let mut cx = Context::new(node.now, &mut node.rng, &mut effects);
    node.machine.on_view(Some((1, &testing::view(number, size))), id(0), &mut cx);
    effects
}

/// Requests a change of a topic. The clock says 1.
fn change(ticket: u64, id: u64, number: usize, base: Base) -> Command {
    let value = Value::new(topic(number), Version::new(1, id), name(0), 1, Some("x".into()));
    Command::Change { ticket, change: Change { value: Arc::new(value), base } }
}

fn outcomes(effects: Vec<EffectOf<Values>>) -> Vec<Outcome> {
    let outcome = |effect| match effect {
        Effect::Emit(Event::Decided { outcome, .. }) => Some(outcome),
        _ => None,
    };
    effects.into_iter().filter_map(outcome).collect()
}

/// Lets a single member decide these requests in one batch.
fn decide(node: &mut Driver<Values>, commands: Vec<Command>) -> Vec<Outcome> {
    for command in commands {
        node.command(command);
    }
    outcomes(install(node, 1, 1))
}

fn done(counter: u64, id: u64, had_value: bool) -> Outcome {
    Outcome::Done { version: Version::new(counter, id), had_value }
}

#[test]
fn change_sees_the_earlier_ones_of_its_batch() {
    let first = Version::new(1, 11);
    let changes = vec![
        change(1, 11, 0, Base::Blank),
        change(2, 12, 0, Base::Blank),
        change(3, 13, 0, Base::Version(first)),
        change(4, 11, 0, Base::Blank),
    ];

    let conflict = Outcome::Moved { version: Some(first), has_value: true };
    let expected = [done(1, 11, false), conflict, done(2, 13, true), Outcome::Repeated(first)];
    assert_eq!(decide(&mut loaded(Vec::new()), changes), expected);
}

#[test]
fn limits_count_the_earlier_changes_of_a_batch() {
    let mut node = loaded(small_values(TOPICS_MAX - 1));
    let changes = vec![
        change(1, 11, TOPICS_MAX, Base::Any),
        change(2, 12, TOPICS_MAX + 1, Base::Any),
        change(3, 13, TOPICS_MAX, Base::Any),
    ];

    let expected = [done(1, 11, false), Outcome::Refused(Refusal::TooMany), done(2, 13, true)];
    assert_eq!(decide(&mut node, changes), expected);
}

#[test]
fn repetition_gets_the_first_version_also_after_a_replacement_or_a_restart() {
    let mut node = loaded(Vec::new());
    decide(&mut node, vec![change(1, 11, 0, Base::Any), change(2, 12, 0, Base::Any)]);

    let replaced = outcomes(node.command(change(3, 11, 0, Base::Any)));
    assert_eq!(replaced, [Outcome::Repeated(Version::new(1, 11))]);

    let restarted = decide(&mut loaded(all(&node.machine)), vec![change(1, 12, 0, Base::Blank)]);
    assert_eq!(restarted, [Outcome::Repeated(Version::new(2, 12))]);
}

#[test]
fn late_attempt_needs_a_sequencer_that_remembers_all_changes_since_its_base() {
    let since = Base::Since(Version::new(1, 11));
    let mut node = loaded(Vec::new());
    let changes =
        vec![change(1, 11, 0, Base::Any), change(2, 12, 1, Base::Any), change(3, 13, 0, Base::Any)];
    decide(&mut node, changes);
    assert_eq!(outcomes(node.command(change(4, 14, 0, since))), [done(3, 14, true)]);
    node.command(change(5, 15, 0, Base::Any));

    let moved = [Outcome::Moved { version: Some(Version::new(4, 15)), has_value: true }];
    assert_eq!(decide(&mut loaded(all(&node.machine)), vec![change(1, 14, 0, since)]), moved);

    let mut effects = Vec::new();
    node.machine.on_view(None, id(0), &mut Context::new(node.now, &mut node.rng, &mut effects));
    install(&mut node, 3, 1);
    assert_eq!(outcomes(node.command(change(6, 16, 0, since))), moved);
}

#[test]
fn member_remembers_a_batch_whose_commit_it_has_missed() {
    let mut node = loaded(Vec::new());
    let mut propose = |view, round, counter, writer| {
        if round == 1 {
            let members = testing::view_with(view, &[(1, 1), (0, 1)]);
            let mut effects = Vec::new();
            let mut cx = Context::new(node.now, &mut node.rng, &mut effects);
            node.machine.on_view(Some((1, &members)), id(0), &mut cx);
        }

        let value =
            Value::new(topic(0), Version::new(counter, writer), name(1), 1, Some("x".into()));
        let step = Step::Propose { round, values: Some(vec![Arc::new(value)]), outcomes: None };
        receive(&mut node, 1, Message::Sequence { view, step });
    };
    propose(1, 1, 1, 11);
    propose(1, 2, 2, 12);
    propose(2, 1, 3, 13);
    install(&mut node, 3, 1);

    let late = node.command(change(1, 12, 0, Base::Since(Version::new(1, 11))));
    assert_eq!(outcomes(late), [Outcome::Repeated(Version::new(2, 12))]);
}

#[test]
fn withdrawn_change_is_neither_submitted_again_nor_answered() {
    let mut node = loaded(Vec::new());
    install(&mut node, 1, 2);
    node.command(change(1, 11, 0, Base::Any));
    node.command(change(2, 12, 1, Base::Any));
    node.command(change(3, 13, 2, Base::Any));
    node.command(Command::Withdraw(1));
    node.command(Command::Withdraw(2));

    assert_eq!(outcomes(install(&mut node, 2, 1)), [done(1, 13, false)]);
    assert_eq!(all(&node.machine).len(), 1);
}

#[test]
fn member_without_values_is_passed_over_and_is_no_disk() {
    let mut node = loaded(Vec::new());
    node.command(Command::Saved(0));
    let view = testing::view_with(1, &[(1, 1), (0, 1)]);
    let mut effects = Vec::new();
    let mut cx = Context::new(node.now, &mut node.rng, &mut effects);
    node.machine.on_view(Some((1, &view)), id(0), &mut cx);
    node.command(change(1, 11, 0, Base::Any));

    // The stack of that member declines the submission, and answers the exchanges without a table.
    let mut answers = vec![Message::Sequence { view: 1, step: Step::Decline }];
    while let Some(answer) = answers.pop() {
        let effects = receive(&mut node, 1, answer);
        assert!(outcomes(effects.clone()).is_empty());

        for (_, message) in messages(effects) {
            let Message::Exchange { request, .. } = message else { panic!("{message:?}") };
            let summary = None;
            answers.push(Message::Exchanged {
                request,
                summary,
                is_saved: false,
                is_complete: false,
            });
        }
    }

    let saved = node.command(Command::BatchSaved(Round { view: 1, number: 2 }));
    assert_eq!(outcomes(saved), [done(1, 11, false)]);
}

#[test]
fn levelling_does_not_wait_for_a_missing_value_of_the_latest_batch() {
    let mut node = loaded(Vec::new());
    let round = Round { view: 1, number: 2 };
    node.command(Command::Restore(Batch { group: 1, round, values: small_values(1) }));

    node.link_up([9]);
    let summary = Summary::new(instance_id(9), 1, 1, true);
    let asked = messages(receive(&mut node, 9, Message::Summary { summary, answer: false })).last();
    let Some((_, Message::Ask { request, .. })) = asked else { panic!("{asked:?}") };
    let versions = vec![(topic(0), Version::new(1, 0))];
    receive(&mut node, 9, Message::Changes { request, last: 1, versions });
    node.handle(Input::LinkDown(id(9)));
    assert!(node.machine.misses_values());

    install(&mut node, 2, 1);
    assert_eq!(all(&node.machine), small_values(1));
}

#[test]
fn values_are_not_current_until_the_last_batch_is_complete() {
    let mut node = loaded(Vec::new());
    let round = Round { view: 1, number: 2 };
    node.command(Command::Restore(Batch { group: 1, round, values: small_values(1) }));

    install(&mut node, 2, 3);
    assert!(node.machine.misses_values());

    install(&mut node, 3, 1);
    assert_eq!(all(&node.machine), small_values(1));
    assert!(!node.machine.misses_values());
}

#[test]
fn prefix_finds_its_topics_from_any_page() {
    let names = ["default", "a", "d", "de", "default ", "default/x", "df", "e"];
    let value = |text| {
        let topic = Topic::new(text).unwrap();
        Arc::new(Value::new(topic, Version::new(1, 0), name(0), 0, None))
    };
    let node = loaded(names.map(value).into());
    let table = node.machine.table();

    let pages = names.map(Topic::new);
    for prefix in names.into_iter().chain(["", "def", "b", "z", "\n"]) {
        for after in pages.iter().map(Option::as_ref).chain([None]) {
            let expected = table.after(after).filter(|it| it.topic.as_str().starts_with(prefix));
            assert!(table.with_prefix(prefix, after).eq(expected), "{prefix:?} after {after:?}");
        }
    }
}
