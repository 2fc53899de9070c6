//! Anti-entropy between two neighbours, above all its cost in a large network.

use super::*;

const MEMBERS: usize = 20_000;
/// The number of members that have published a rumor.
const PUBLISHERS: usize = 2_000;
/// The neighbour that sends records and rumors to the nodes under test.
const SOURCE: usize = 9;

/// Node 0 or 1, which knows all members and rumors, and has a link to the other one.
fn informed_node(n: usize) -> TestNode {
    let mut node = TestNode::new(Config { origins_max: 2 * PUBLISHERS, ..joined(name(n)) }, &[]);

    node.link_up(SOURCE);
    node.receive_table(SOURCE, (0..MEMBERS).map(member));
    (2..2 + PUBLISHERS).for_each(|publisher| _ = node.receive(SOURCE, rumor(publisher, 1, 1)));

    node.link_up(1 - n);
    node.receive(1 - n, Message::greeting(0, false));
    node
}

struct Pair {
    nodes: [TestNode; 2],
    /// The number of hashes, records and other entries that the two have exchanged.
    entries: usize,
    /// The number of records among these entries.
    records: usize,
}

impl Pair {
    fn new() -> Self {
        Self { nodes: [0, 1].map(informed_node), entries: 0, records: 0 }
    }

    /// Delivers the messages of one node to the other one, and all answers that follow.
    fn exchange(&mut self, from: usize, effects: Effects) {
        let mut queue = VecDeque::from([(from, effects)]);
        while let Some((from, effects)) = queue.pop_front() {
            for message in sent_to(1 - from, effects) {
                self.records += record_count(&message);
                self.entries += match &message {
                    Message::Parts { parts, .. } => parts.len(),
                    Message::Members { members, .. } => members.len(),
                    Message::Digest { have, .. } | Message::Difference(have) => have.len(),
                    _ => 1,
                };
                queue.push_back((1 - from, self.nodes[1 - from].receive(from, message)));
            }
        }
    }

    /// The hashes of a node's members and rumors.
    fn report(&mut self, n: usize) -> Message {
        let rumors = self.nodes[n].hash();
        self.nodes[n].gossip.membership.as_ref().unwrap().members().report(Some(rumors), false)
    }

    /// Runs a comparison that `from` begins, and the repair. Checks that both are equal afterwards.
    fn compare(&mut self, from: usize) {
        let report = self.report(from);
        let answer = self.nodes[1 - from].receive(from, report);
        self.exchange(1 - from, answer);

        for n in [0, 1] {
            let requests = self.nodes[n].timer(Timer::Want, 2_000);
            self.exchange(n, requests);
        }

        assert_eq!(self.report(0), self.report(1));
    }
}

#[test]
fn neighbors_are_compared_in_turn() {
    let mut node = TestNode::new(tree(), &[1, 2, 3]);
    let mut order = [1, 2, 3];
    order.sort_by_key(|n| peer(*n));

    for n in order.repeat(2) {
        let effects = node.timer(Timer::AntiEntropy, 10_000);
        assert!(effects.contains(&send(n, Message::Hash(node.hash()))));
    }
}

#[test]
fn small_difference_costs_few_entries() {
    let mut pair = Pair::new();
    pair.compare(0);
    assert!(pair.entries < 10, "{} entries between equal nodes", pair.entries);

    for round in 1..=4 {
        // Each node learns a record and a rumor that the other one does not.
        for (node, n) in pair.nodes.iter_mut().zip([77, 78]) {
            node.receive(SOURCE, records(&[Member { incarnation: round, ..member(n) }]));
            node.receive(SOURCE, rumor(n, 1 + round, 1));
        }

        pair.entries = 0;
        pair.compare(round as usize % 2);
        assert!(pair.entries < 1_000, "{} of {} entries", pair.entries, MEMBERS + PUBLISHERS);
    }
}

/// After many restarts, nearly all of the largest parts differ.
#[test]
fn cost_grows_with_the_difference() {
    for count in [20, 200] {
        let mut pair = Pair::new();
        let changed = (100..100 + count).map(|n| Member { incarnation: 1, ..member(n) });
        pair.nodes[0].receive_table(SOURCE, changed);

        pair.compare(0);
        assert!(pair.records < 6 * count, "{} records for {count}", pair.records);
    }
}

/// Both nodes begin a comparison at the same time.
#[test]
fn joiner_gets_the_table_once() {
    let nodes = [informed_node(0), TestNode::new(joined(name(1)), &[])];
    let mut pair = Pair { nodes, entries: 0, records: 0 };
    pair.nodes[0].link_down(1);

    let [first, second] = [0, 1].map(|n| pair.nodes[n].link_up(1 - n));
    pair.exchange(0, first);
    pair.exchange(1, second);

    assert_eq!(pair.nodes[1].gossip.members().count(), MEMBERS);
    assert!(pair.entries < MEMBERS + 10 * PUBLISHERS, "{}", pair.entries);
}

/// A few bytes are enough to request the whole table.
#[test]
fn repeated_table_requests_are_paced() {
    let what = Compared::Members;
    let table = Message::Table { hash: 1, rumors: None, whole: false, watch_me: Some(false) };
    let has_nothing = Message::Parts { what, parts: vec![(128, 0)], answer: true };
    let parts = (128..256).map(|part| (part, 1)).collect();

    for request in [vec![has_nothing], vec![table, Message::Parts { what, parts, answer: false }]] {
        let mut node = informed_node(0);
        let mut records_after = |millis| -> usize {
            node.wait(millis);
            let answer = |message: &Message| sent_to(1, node.receive(1, message.clone()));
            let answers = request.iter().flat_map(answer);
            answers.map(|answer| record_count(&answer)).sum()
        };

        assert!(records_after(0) >= MEMBERS, "{request:?}");
        assert!((0..20).all(|_| records_after(0) == 0), "{request:?}");
        assert!(records_after(10_000) >= MEMBERS, "{request:?}");
    }
}

/// If two networks with too many members in total have met, their tables never become equal.
#[test]
fn full_network_compares_rarely() {
    let mut node = TestNode::new(joined(name(0)), &[]);
    node.link_up(1);
    node.receive_table(1, (1..=MEMBERS_MAX).map(member));

    let sends_table_after = |seconds: u64| {
        node.wait(1_000 * seconds);
        let request =
            Message::Parts { what: Compared::Members, parts: vec![(128, 1)], answer: true };
        node.receive(1, request).len() > 100
    };

    assert_eq!([0, 20, 20, 30].map(sends_table_after), [true, false, false, true]);
}

#[test]
fn watcher_without_news_lets_a_neighbor_catch_up() {
    let current = Member { life: crate::rules::current(instance_id(1)), ..member(1) };
    let mut watcher = TestNode::new(joined(name(0)), &[]);
    watcher.link_up(1);
    watcher.receive(1, Message::greeting(7, false));
    watcher.receive(1, records(&[current]));

    let hash = watcher.hash();
    let report = Message::Table { hash: 0, rumors: Some(hash), whole: false, watch_me: Some(true) };
    let mut is_answered =
        || sent_to(1, watcher.receive(1, report.clone())).any(|it| it == Message::Hash(hash));
    assert_eq!([is_answered(), is_answered()], [true, false]);
}

/// Starts a node. Node 1 then sends it only a greeting.
fn greeted_node(hash: u64) -> (TestNode, Effects) {
    let mut node = TestNode::new(Config { origins_max: 2 * PUBLISHERS, ..joined(name(0)) }, &[]);
    node.link_up(1);
    let effects = node.receive(1, Message::greeting(hash, true));
    (node, effects)
}

#[test]
fn announcement_is_no_comparison() {
    let (mut node, _) = greeted_node(7);
    for message in [digest(9, 2), record(9, 1), rumor(9, 1, 1)] {
        node.receive(1, message);
    }
    assert_eq!(node.status().missing, 0);
    assert!(!node.gossip.has_caught_up());

    let have = vec![Have { origin: origin(9), up_to: 2, beyond: vec![] }];
    node.receive(1, Message::Digest { have, answer: true });
    assert!(node.gossip.has_caught_up());
}

/// The greeting of the new node has arrived before the link was up, and gets no digest.
#[test]
fn node_without_rumors_asks_for_those_of_its_neighbor() {
    let mut neighbor = TestNode::new(joined(name(1)), &[]);
    neighbor.publish(HELLO);
    neighbor.link_up(0);

    let (node, effects) = greeted_node(neighbor.hash());
    let mut pair = Pair { nodes: [node, neighbor], entries: 0, records: 0 };
    pair.exchange(0, effects);
    assert!(pair.nodes[0].gossip.misses_rumors());

    let requests = pair.nodes[0].timer(Timer::Want, 0);
    pair.exchange(0, requests);
    assert!(pair.nodes.iter().all(|node| node.gossip.has_caught_up()));
}

#[test]
fn only_the_end_of_a_long_answer_completes_a_comparison() {
    let mut neighbor = informed_node(1);
    let (mut node, _) = greeted_node(neighbor.hash());

    let question = Message::Digest { have: vec![], answer: true };
    let has_compared = |message| {
        node.receive(1, message);
        node.gossip.shared.neighbors.get(peer(1)).unwrap().has_compared()
    };
    let steps: Vec<bool> = sent_to(0, neighbor.receive(0, question)).map(has_compared).collect();
    assert_eq!(steps, [false, true]);
}

/// One node has nothing that the other one lacks. The larger pair compares by parts.
#[test]
fn both_ends_learn_that_a_comparison_is_complete() {
    fn small_node(n: usize) -> TestNode {
        let mut node = TestNode::new(joined(name(n)), &[]);
        node.link_up(SOURCE);
        node.receive(SOURCE, rumor(2, 1, 1));
        node.link_up(1 - n);
        node
    }

    for new_node in [small_node, informed_node] {
        for from in [0, 1] {
            let mut pair = Pair { nodes: [0, 1].map(new_node), entries: 0, records: 0 };
            pair.nodes[0].receive(SOURCE, rumor(MEMBERS - 1, 1, 1));

            let hash = pair.nodes[from].hash();
            let effects = pair.nodes[1 - from].receive(from, Message::Hash(hash));
            pair.exchange(1 - from, effects);

            for (n, node) in pair.nodes.iter().enumerate() {
                let neighbor = node.gossip.shared.neighbors.get(peer(1 - n)).unwrap();
                assert!(neighbor.has_compared(), "node {n}, after the hash of node {from}");
            }
        }
    }
}
