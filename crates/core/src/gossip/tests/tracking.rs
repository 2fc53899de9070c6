//! Delivery tracking: questions about a rumor, and their answers.

use super::*;

fn question(n: usize, round: u32, hops: u32) -> Message {
    let inquiry = Inquiry { origin: origin(n), sequence: 1, round, hops };
    Message::WhoHeard { inquiry, level: LEVELS }
}

fn answer(n: usize, round: u32, hops: u32, nodes: &[usize]) -> Message {
    let inquiry = Inquiry { origin: origin(n), sequence: 1, round, hops };
    Message::Hearers { inquiry, nodes: nodes.iter().copied().map(peer).collect() }
}

fn coverage(heard: usize, missing: &[usize]) -> EffectOf<Gossip> {
    let mut missing: Vec<NodeId> = missing.iter().copied().map(peer).collect();
    missing.sort();
    Effect::Emit(Event::HeardBy { sequence: 1, heard, lacking: missing.len(), missing })
}

#[test]
fn publisher_asks_until_all_have_the_rumor() {
    let mut node = TestNode::new(tree(), &[1, 2]);
    let follow = |sequence| Command::Follow { sequence };
    let ask = |round| send_many([1, 2], question(0, round, 1));
    let timer = |millis| set(Timer::Audience, millis);
    let is_timer = |effect: &_| matches!(effect, Effect::SetTimer { timer: Timer::Audience, .. });

    assert!(!node.publish(HELLO).iter().any(is_timer), "the rumor is not followed yet");
    assert_eq!(node.command(follow(1)), [ask(1), timer(1000), coverage(1, &[1, 2])]);
    assert_eq!(node.receive(1, answer(0, 1, 1, &[1, 3])), [coverage(3, &[2])]);
    assert_eq!(node.receive(1, answer(0, 1, 1, &[1, 3])), []);

    // The question is repeated at growing intervals, because messages may be lost.
    assert_eq!(node.timer(Timer::Audience, 1000), [ask(2), timer(2000), coverage(3, &[2])]);
    assert_eq!(node.receive(2, answer(0, 2, 1, &[2])), [coverage(4, &[])]);

    // A receiver still counts after it has disconnected.
    node.link_down(1);
    assert_eq!(node.command(follow(1)), [coverage(4, &[])]);

    assert_eq!(node.command(Command::Unfollow { sequence: 1 }), []);
    assert_eq!(node.timer(Timer::Audience, 1000), []);
    assert_eq!(node.command(follow(2)), [], "no rumor has this number");
}

#[test]
fn answers_are_combined() {
    let mut node = TestNode::with_record(tree(), &[1, 2, 3]);
    node.receive(1, rumor(9, 1, 1));
    let forwarded = [send_many([2, 3], question(9, 1, 2)), set(Timer::Audience, 20)];
    assert_eq!(node.receive(1, question(9, 1, 1)), forwarded);

    // A question that has arrived on another path before gets an empty answer.
    assert_eq!(node.receive(2, question(9, 1, 2)), [send(2, answer(9, 1, 2, &[]))]);
    assert_eq!(node.receive(2, answer(9, 1, 2, &[])), []);
    assert_eq!(node.receive(3, answer(9, 1, 2, &[3, 5])), [send(1, answer(9, 1, 1, &[0, 3, 5]))]);

    // All have answered, so later answers are forwarded immediately.
    assert_eq!(node.receive(3, answer(9, 1, 2, &[6])), [send(1, answer(9, 1, 1, &[6]))]);

    // Only answers from one hop further away are accepted.
    assert_eq!(node.receive(3, answer(9, 1, 1, &[7])), []);
    assert_eq!(node.receive(3, answer(9, 1, 3, &[7])), []);
}

#[test]
fn late_receiver_reports_itself() {
    let mut node = TestNode::new(tree(), &[1, 2]);
    assert_eq!(node.receive(1, question(9, 1, 1)), [send(2, question(9, 1, 2))]);
    assert_eq!(node.receive(2, answer(9, 1, 2, &[2])), [send(1, answer(9, 1, 1, &[2]))]);

    node.receive(1, question(9, 2, 1));
    node.receive(1, record(9, 1));
    assert!(node.receive(1, rumor(9, 1, 1)).contains(&set(Timer::Audience, 20)));
    assert_eq!(node.timer(Timer::Audience, 20), [send(1, answer(9, 2, 1, &[0]))]);
}

#[test]
fn given_up_rumor_is_not_reported() {
    let mut node = TestNode::with_record(tree(), &[1]);
    node.gossip.shared.store.give_up(Range { origin: origin(9), first: 1, last: 1 });
    assert_eq!(node.receive(1, question(9, 1, 1)), []);
}

/// Lets neighbour 1 ask for a rumor of node 9, a moment after the last input. Returns whether the node passes that on.
fn takes_question(node: &mut TestNode, sequence: u64) -> bool {
    let inquiry = Inquiry { origin: origin(9), sequence, round: 1, hops: 1 };
    node.wait(1);

    let effects = node.receive(1, Message::WhoHeard { inquiry, level: LEVELS });
    sent_to(2, effects).any(|message| matches!(message, Message::WhoHeard { .. }))
}

/// Lets neighbour 2 report that it has a rumor of node 9.
fn confirm(node: &mut TestNode, sequence: u64) {
    let inquiry = Inquiry { origin: origin(9), sequence, round: 1, hops: 2 };
    node.receive(2, Message::Hearers { inquiry, nodes: vec![peer(2)] });
}

/// A node whose table has the questions for the rumors 1 to 1024. It has neither these rumors nor an answer.
fn with_full_table() -> TestNode {
    let mut node = TestNode::with_record(tree(), &[1, 2]);
    assert!((1..=1024).rev().all(|sequence| takes_question(&mut node, sequence)));
    node
}

#[test]
fn oldest_finished_question_makes_room() {
    let mut node = with_full_table();
    for sequence in [1, 2] {
        node.receive(1, rumor(9, sequence, 1));
        confirm(&mut node, sequence);
    }

    assert!(takes_question(&mut node, 2000));
    assert!(!takes_question(&mut node, 1), "the younger question is still known");
    assert!(takes_question(&mut node, 2001));
    assert!(!takes_question(&mut node, 2002), "the table is limited");
}

#[test]
fn repeated_question_makes_room_last() {
    let mut node = with_full_table();
    node.receive(1, rumor(9, 1, 1));
    node.receive(1, question(9, 2, 1));
    node.receive(2, answer(9, 2, 2, &[2]));

    node.receive(1, rumor(9, 2, 1));
    confirm(&mut node, 2);
    assert!(takes_question(&mut node, 2000));

    // This question is younger than the repeated one, and still makes room first.
    node.receive(1, rumor(9, 2000, 1));
    confirm(&mut node, 2000);
    assert!(takes_question(&mut node, 2001));

    let late_report = node.receive(2, answer(9, 2, 2, &[3]));
    assert_eq!(late_report, [send(1, answer(9, 2, 1, &[3]))]);
}

#[test]
fn oldest_repeated_question_makes_room_whatever_its_round() {
    let mut node = with_full_table();
    let asks = |node: &mut TestNode, sequence, round| {
        let inquiry = Inquiry { origin: origin(9), sequence, round, hops: 1 };
        node.wait(1);
        let effects = node.receive(1, Message::WhoHeard { inquiry, level: LEVELS });

        let inquiry = Inquiry { hops: 2, ..inquiry };
        node.receive(2, Message::Hearers { inquiry, nodes: vec![peer(2)] });
        sent_to(2, effects).count() > 0
    };

    for (sequence, round) in [(1, 3), (2, 2)] {
        node.receive(1, rumor(9, sequence, 1));
        assert!(asks(&mut node, sequence, round));
    }

    assert!(takes_question(&mut node, 2000));
    assert!(!asks(&mut node, 2, 2), "the younger question is still known");
}

#[test]
fn open_question_keeps_its_place() {
    let mut node = with_full_table();

    // The first question lacks the answer of the neighbour, and the second one the rumor.
    node.receive(1, rumor(9, 1, 1));
    node.timer(Timer::Audience, 20);
    confirm(&mut node, 2);

    assert!(!takes_question(&mut node, 2000));
}

#[test]
fn stale_question_makes_room() {
    let mut node = with_full_table();
    node.wait(1000);
    assert!(takes_question(&mut node, 2000));
}

#[test]
fn node_with_a_full_table_still_reports_itself() {
    let mut node = with_full_table();
    node.receive(1, record(8, 1));
    node.receive(1, rumor(8, 1, 1));
    assert_eq!(node.receive(1, question(8, 1, 1)), [send(1, answer(8, 1, 1, &[0]))]);
}

#[test]
fn rumors_without_answers_take_turns_and_leave_room_for_a_new_one() {
    let questions = |effects| sent_to(1, effects).count();
    let follow = |node: &mut TestNode, sequence| {
        node.publish(HELLO);
        questions(node.command(Command::Follow { sequence }))
    };

    let mut node = TestNode::new(tree(), &[1]);
    assert_eq!((1..=1100).map(|sequence| follow(&mut node, sequence)).sum::<usize>(), 1024);
    assert_eq!(questions(node.command(Command::Unfollow { sequence: 1 })), 1);

    assert_eq!(questions(node.timer(Timer::Audience, 1000)), 512);
    assert_eq!(follow(&mut node, 1101), 1);
}
