//! Single steps of a node in a joined network: its contact, its member table and its links.

use super::*;

/// Node 0, which is in the group and has started later than all others.
fn latecomer() -> TestNode {
    let neighbors =
        Neighbors::Joined { address: name(0).to_string(), in_group: true, known: vec![] };
    TestNode::new(Config { life: instance_id(5), neighbors, ..tree() }, &[])
}

/// Lets node 1 refuse a connection. Returns whether the node then asks for another contact.
fn wants_contact_after_refusal(node: &mut TestNode) -> bool {
    node.command(Command::Absent(peer(1)));
    node.timer(Timer::AntiEntropy, 100).contains(&Effect::Emit(Event::ContactWanted))
}

/// A joining node with a link to its contact.
fn joiner(own: &Member, contact: &Member) -> TestNode {
    let mut node = TestNode::new(joined(own.name.clone()), &[]);
    node.command(join(contact.name.clone()));
    node.input(Input::LinkUp(contact.id()));
    node
}

/// The table arrives in the order of the ids. Until it is complete, the node with the largest id
/// would take itself for the finger of all others.
#[test]
fn links_wait_for_the_whole_table() {
    let mut members: Vec<Member> = (0..20_000).map(member).collect();
    members.sort_by_key(Member::id);
    let own = members.pop().unwrap();
    let contact = members[0].id();

    for received in [members.len() / 3, members.len()] {
        let mut node = joiner(&own, &members[0]);
        for part in members[..received].chunks(512) {
            node.run(Timer::Relink, Duration::from_millis(100));
            assert!(node.wanted.len() < 2, "{} links", node.wanted.len());
            node.input(Input::Message { from: contact, message: records(part) });
        }

        if received < members.len() {
            node.input(Input::LinkDown(contact));
        }
        node.run(Timer::Relink, Duration::from_secs(3));

        // The links are dialled a few at a time.
        for _ in 0..50 {
            for id in node.wanted.clone() {
                node.input(Input::LinkUp(id));
            }
            node.run(Timer::Relink, Duration::from_secs(3));
        }
        assert!((15..150).contains(&node.wanted.len()), "{} links", node.wanted.len());
    }
}

/// All nodes get this news, so each further message would be sent by thousands.
#[test]
fn large_network_only_forwards_a_join_or_a_leave() {
    let mut node = joiner(&member(0), &member(1));
    node.receive_table(1, (1..100).map(member));
    for _ in 0..20 {
        for id in node.wanted.clone() {
            node.input(Input::LinkUp(id));
        }
        node.run(Timer::Relink, Duration::from_secs(3));
    }

    let mut levels = BTreeSet::new();
    for effect in node.receive(1, Message::Members { level: 0, members: vec![member(100)] }) {
        if let Effect::Send { message: Message::Members { level, .. }, .. } = effect {
            levels.insert(level);
        }
    }
    assert!(levels.len() > 1, "{levels:?}");

    // The node gets such news at each of these levels itself.
    let comparison = node.timers[&Timer::AntiEntropy];
    for (n, level) in (101..).zip(levels) {
        for state in [MemberState::Alive, MemberState::Left] {
            let members = vec![Member { state, ..member(n) }];
            node.receive(1, Message::Members { level, members });
        }
    }
    assert_eq!(node.timers[&Timer::AntiEntropy], comparison);

    node.receive(1, records(&[member(200)]));
    assert_ne!(node.timers[&Timer::AntiEntropy], comparison, "a repair shows that news gets lost");
}

/// Without the contact, the node would know no other member.
#[test]
fn contact_stays_if_its_record_is_lost() {
    let mut node = joiner(&member(1), &member(0));
    for n in [1, 0] {
        node.receive(0, records(&[member(n)]));
        node.run(Timer::Relink, Duration::from_secs(3));
        assert_eq!(node.wanted, BTreeSet::from([peer(0)]));
    }
}

/// The other neighbour may have joined through this node.
#[test]
fn only_the_contact_completes_joining() {
    let mut node = joiner(&member(0), &member(1));
    node.link_up(2);

    node.receive(2, records(&[member(2)]));
    node.timer(Timer::Relink, 50);
    assert!(node.wanted.contains(&peer(1)));
}

/// The contact sends its own record, and ends before it has sent its table.
#[test]
fn lost_contact_is_replaced() {
    let mut node = latecomer();
    node.command(join(name(1)));
    node.timer(Timer::Relink, 50);
    node.link_up(1);

    node.receive(1, Message::greeting(0, false));
    let members = vec![Member { in_group: true, ..member(1) }];
    node.receive(1, Message::Members { level: 0, members });

    node.link_down(1);
    assert!(wants_contact_after_refusal(&mut node));
}

/// The only neighbour has left, and the news of that was lost.
#[test]
fn isolated_node_wants_a_contact_once() {
    let mut node = latecomer();
    node.link_up(1);
    node.receive(1, Message::Members { level: 0, members: vec![member(1)] });
    node.timer(Timer::Relink, 50);

    for _ in 0..2 {
        node.link_down(1);
        let effects = node.timer(Timer::AntiEntropy, 100);
        assert!(!effects.contains(&Effect::Emit(Event::ContactWanted)), "the link may return");

        assert!(wants_contact_after_refusal(&mut node));
        assert!(!wants_contact_after_refusal(&mut node));
        node.link_up(1);
    }
}

#[test]
fn joiner_leaves_a_full_network() {
    for (others, expected) in [(MEMBERS_MAX - 1, 0), (MEMBERS_MAX + 5, 1)] {
        let mut node = latecomer();
        node.command(join(name(1)));
        node.link_up(1);

        let mut effects = node.receive_table(1, (1..=others).map(member));
        effects.retain(|effect| *effect == Effect::Emit(Event::NetworkFull));
        assert_eq!(effects.len(), expected);
    }
}

/// The member could not refute such a record, and would stay dead forever.
#[test]
fn maximum_incarnation_is_rejected() {
    let mut node = latecomer();
    node.link_up(1);
    node.receive(1, records(&[member(1), member(2)]));
    let before = node.status();

    let dead = |n| Member { state: MemberState::Dead, incarnation: u64::MAX, ..member(n) };
    node.receive(1, records(&[0, 2, 3].map(dead)));
    node.timer(Timer::AntiEntropy, 1_000);

    let after = node.status();
    assert_eq!((after.members, after.ignored), (before.members, before.ignored + 3));
    assert!(node.gossip.members().all(|member| member.incarnation == 0));
}

/// With high latency, a large block is served in parts. One part has no link here, so its block is
/// served as a whole. The node's own block has to be covered as well.
#[test]
fn delegates_cover_all_members_once() {
    let mut node = latecomer();
    (0..4).for_each(|_| _ = node.command(Command::Latency(Duration::from_millis(30))));
    node.link_up(1);
    node.receive_table(1, (1..300).map(member));
    node.link_down(1);

    let block = |id: &NodeId| id.raw() >> 62;
    let part = |id: &NodeId| id.raw() >> 60;
    let links = prefix::links(&(0..300).map(peer).collect(), peer(0), |_| true, prefix::WIDTH_MAX);
    let unlinked = links.iter().find(|id| block(id) != block(&peer(0))).unwrap();
    for id in links.iter().filter(|id| part(id) != part(unlinked)) {
        node.input(Input::LinkUp(*id));
    }

    let mut uncovered: BTreeSet<NodeId> = (1..300).map(peer).collect();
    for (to, message) in messages(node.publish(HELLO)) {
        let Message::Delegated { level, .. } = message else { continue };
        for to in to.peers() {
            let before = uncovered.len();
            uncovered.retain(|id| (id.raw() ^ to.raw()).leading_zeros() < 2 * u32::from(level));
            assert!(uncovered.len() < before, "a member gets a second copy");
        }
    }

    assert_eq!(uncovered, BTreeSet::new());
}
