//! The rounds of a node that returns to a group, and what settles its check.

use super::*;
use alloc::{format, string::ToString as _};

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// The check of `web2`, which returns to a group.
fn returning(joins: &[&str], memory: Memory) -> JoinCheck {
    JoinCheck::new(
        name("web2"),
        joins.iter().map(|join| (*join).to_string()).collect(),
        Some(memory),
    )
}

fn other(node: &str) -> Answer {
    Answer::OtherGroup(Some(name(node)), Stance::Grants)
}

fn round(check: &mut JoinCheck, join: &str, answer: Answer) -> Standing {
    check.on_answer(join, answer);
    check.end_round();
    check.standing()
}

fn stray(address: &str, node: &str) -> Standing {
    Standing::Stray(Contact::new(address, Some(name(node))))
}

#[test]
fn node_grants_only_after_its_first_round() {
    let mut check = returning(&["a:1"], Memory::default());
    assert_eq!(check.standing(), Standing::Checking);

    check.end_round();
    assert_eq!(check.standing(), Standing::Clear);
    assert_eq!(round(&mut check, "a:1", other("web1")), stray("a:1", "web1"));
}

#[test]
fn node_without_join_address_or_earlier_group_is_clear() {
    assert_eq!(returning(&[], Memory::default()).standing(), Standing::Clear);

    let mut new = JoinCheck::new(name("web2"), ["a:1".into()].into(), None);
    assert_eq!(new.standing(), Standing::Clear);
    assert_eq!(round(&mut new, "a:1", other("web1")), Standing::Clear);
    assert_eq!(new.memory().other, None);
}

#[test]
fn stray_stays_one_until_the_address_is_removed() {
    let mut check = returning(&["a:1"], Memory::default());
    round(&mut check, "a:1", other("web1"));
    check.end_round();
    assert_eq!(check.standing(), stray("a:1", "web1"));

    let memory = check.memory();
    assert_eq!(returning(&["b:1", "a:1"], memory.clone()).standing(), stray("a:1", "web1"));
    assert_eq!(returning(&["b:1"], memory.clone()).standing(), Standing::Checking);
}

/// The check of a node that has created its group without join addresses, after a silent round.
fn with_new_joins(joins: &[&str]) -> JoinCheck {
    let first = JoinCheck::new(name("web2"), Vec::new(), None);
    let mut check = returning(joins, first.memory().clone());
    check.end_round();
    check
}

#[test]
fn each_new_join_address_has_to_answer_once() {
    let yields = Answer::OtherGroup(Some(name("web1")), Stance::YieldsTo(name("web2")));
    let checks = Answer::OtherGroup(Some(name("web1")), Stance::Checking);

    for answer in [Answer::Welcome(name("web1")), Answer::Myself, yields] {
        let mut check = with_new_joins(&["a:1", "b:1"]);
        assert_eq!(round(&mut check, "a:1", answer.clone()), Standing::Unconfirmed);
        assert_eq!(round(&mut check, "b:1", checks.clone()), Standing::Unconfirmed);

        let mut check = returning(&["a:1", "b:1"], check.memory().clone());
        assert!(check.unanswered().eq(["b:1"]));
        assert_eq!(round(&mut check, "b:1", answer), Standing::Clear);
    }
}

#[test]
fn address_of_another_group_stays_new() {
    let mut check = with_new_joins(&["a:1"]);
    check.on_answer("a:1", Answer::Welcome(name("web3")));
    assert_eq!(round(&mut check, "a:1", other("web1")), stray("a:1", "web1"));
    assert!(!check.confirm());

    let without = returning(&[], check.memory().clone());
    assert!(returning(&["a:1"], without.memory().clone()).unanswered().eq(["a:1"]));
}

#[test]
fn confirmed_group_can_still_be_a_stray() {
    let mut check = with_new_joins(&["a:1"]);
    assert!(check.confirm());
    assert_eq!(check.standing(), Standing::Clear);

    assert_eq!(round(&mut check, "a:1", other("web1")), stray("a:1", "web1"));
}

#[test]
fn second_member_or_recovery_ends_the_wait_for_an_answer() {
    let events: [fn(&mut JoinCheck); 2] =
        [|check| check.on_member(&name("web3")), JoinCheck::on_recovery];

    for event in events {
        let mut check = with_new_joins(&["a:1"]);
        event(&mut check);
        assert_eq!(check.standing(), Standing::Clear);

        // This holds even if the names of the former members are lost.
        assert_eq!(returning(&["b:1"], check.memory().clone()).unanswered().count(), 0);
    }
}

#[test]
fn any_machine_of_the_group_settles_the_check() {
    let proofs: [fn(&mut JoinCheck); 6] = [
        JoinCheck::on_unknown_history,
        |check| check.on_answer("b:1", Answer::OwnGroup),
        |check| check.on_address(&name("web3"), "b:1"),
        |check| check.on_resolved("b:1", "10.0.0.3:1"),
        |check| check.on_answer("b:1", Answer::Welcome(name("web3"))),
        |check| check.on_answer("b:1", other("web3")),
    ];
    for prove in proofs {
        let mut check = returning(&["a:1", "b:1"], Memory::default());
        check.on_member(&name("web3"));
        check.on_address(&name("web3"), "10.0.0.3:1");
        check.on_answer("a:1", other("web1"));
        assert_eq!(check.standing(), Standing::Checking);

        prove(&mut check);
        check.end_round();
        assert_eq!(check.standing(), Standing::Clear);
        assert!(returning(&["a:1", "b:1"], check.memory().clone()).is_settled());
    }
}

#[test]
fn strangers_and_namesakes_settle_nothing() {
    let mut check = returning(&["a:1"], Memory::default());
    check.on_member(&name("web2"));
    check.on_unknown_history();
    check.on_address(&name("web1"), "a:1");
    check.on_resolved("a:1", "10.0.0.1:1");
    check.on_answer("a:1", Answer::Welcome(name("web1")));

    assert_eq!(round(&mut check, "a:1", other("web2")), stray("a:1", "web2"));
}

#[test]
fn stray_recovers_when_the_other_machine_joins_it() {
    let mut check = returning(&["a:1"], Memory::default());
    round(&mut check, "a:1", other("web1"));
    assert_eq!(check.stance(), Stance::YieldsTo(name("web1")));

    check.on_member(&name("web1"));
    assert_eq!(check.stance(), Stance::Grants);
    check.on_address(&name("web1"), "a:1");
    assert_eq!((check.standing(), &check.memory().other), (Standing::Clear, &None));
}

#[test]
fn join_address_outlasts_other_addresses() {
    let mut check = returning(&["a:1"], Memory::default());
    check.on_member(&name("web1"));
    check.on_address(&name("web1"), "a:1");
    for port in 0..2 * ADDRESSES_MAX {
        check.on_address(&name("web1"), &format!("b:{port}"));
    }

    assert_eq!(check.memory().own.len(), ADDRESSES_MAX);
    assert!(check.is_settled());
}

#[test]
fn new_group_stops_no_established_one() {
    for (has_others, was_first) in [(true, true), (true, false), (false, true)] {
        let mut check = returning(&["a:1"], Memory::default());
        check.on_member(&name(if has_others { "web3" } else { "web2" }));
        if was_first {
            check.end_round();
        }

        let new = JoinCheck::new(name("web1"), Vec::new(), None).stance();
        let standing = round(&mut check, "a:1", Answer::OtherGroup(Some(name("web1")), new));
        assert_eq!(standing == Standing::Clear, has_others && was_first);
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "only a node that returns to a group can be a stray")]
fn new_node_with_other_group_is_detected() {
    let mut check = JoinCheck::new(name("web2"), ["a:1".into()].into(), None);
    check.memory.other = Some(Contact::new("a:1", None));

    check.end_round();
}
