//! Two neighbours in a network of very many: what they say to each other to find out what differs.

use super::{
    super::{
        Command, Compared, Config, Event, Member, MemberState, Message, Neighbors, Strategy, Timer,
        prefix::LEVELS,
    },
    network::{config, name},
    steps::{One, peer, rumor},
};
use crate::{
    id::{InstanceId, NodeId},
    protocol::{Effect, EffectOf, Input, InputOf},
};
use alloc::{
    collections::{BTreeSet, VecDeque},
    string::String,
    vec,
    vec::Vec,
};
use core::time::Duration;

const MEMBERS: usize = 20_000;
/// So many of them have said something.
const SPEAKERS: usize = 2_000;
/// Who has told both of them all that they know.
const OTHER: usize = 9;

/// They know the same of all others.
struct Pair {
    nodes: [One; 2],
    /// How many hashes, records and other entries they have told each other,
    said: usize,
    /// and how many of them were records.
    records: usize,
}

impl Pair {
    fn new() -> Self {
        let nodes = [0, 1].map(|n| {
            let (address, in_group, known) = (String::new(), false, Vec::new());
            let neighbors = Neighbors::Joined { address, in_group, known };
            let base = config(Strategy::Tree);
            let config = Config { name: name(n), neighbors, origins_max: 2 * SPEAKERS, ..base };
            let mut one = One::new(config, &[]);
            one.input(Input::LinkUp(peer(OTHER)));
            let members: Vec<Member> = (0..MEMBERS).map(|n| member(n, 0)).collect();
            for some in members.chunks(512) {
                let members = some.to_vec();
                one.message(OTHER, Message::Members { level: LEVELS, members });
            }
            for speaker in 2..2 + SPEAKERS {
                one.message(OTHER, Message::Rumor(rumor(speaker, 1, 1)));
            }
            one.input(Input::LinkUp(peer(1 - n)));
            one.message(1 - n, Message::call(0, false));
            one
        });
        Self { nodes, said: 0, records: 0 }
    }

    /// Delivers what a node says to the other one, and the answers to that.
    fn talk(&mut self, from: usize, effects: Vec<EffectOf<super::super::Gossip>>) {
        let mut said = VecDeque::from([(from, effects)]);
        while let Some((from, effects)) = said.pop_front() {
            for effect in effects {
                let Effect::Send { to, message } = effect else { continue };
                if to.peers().contains(&peer(1 - from)) {
                    if let Message::Members { members, .. } = &message {
                        self.records += members.len();
                    }
                    self.said += match &message {
                        Message::Parts { parts, .. } => parts.len(),
                        Message::Members { members, .. } => members.len(),
                        Message::Digest { have, .. } => have.len(),
                        _ => 1,
                    };
                    said.push_back((1 - from, self.nodes[1 - from].message(from, message)));
                }
            }
        }
    }

    /// What each of them knows of members and of rumors.
    fn hashes(&mut self) -> [(u64, u64); 2] {
        self.nodes.each_mut().map(|one| {
            let members = one.gossip.members.as_ref().unwrap().table().hashes().total();
            (members, one.hash())
        })
    }

    /// One says what it has to the other one, which asks for what it lacks then. Whether they know the same now.
    fn compare(&mut self, from: usize) -> bool {
        let (_, rumors) = self.hashes()[from];
        let table = self.nodes[from].gossip.members.as_ref().unwrap().report(Some(rumors), false);
        let answer = self.nodes[1 - from].message(from, table);
        self.talk(1 - from, answer);
        for n in [0, 1] {
            let asked = self.nodes[n].timer(Timer::Want, 2_000);
            self.talk(n, asked);
        }
        let [one, other] = self.hashes();
        one == other
    }
}

fn member(n: usize, incarnation: u64) -> Member {
    let (life, address, state) = (InstanceId(1), String::new(), MemberState::Alive);
    Member { name: name(n), life, address, incarnation, state, in_group: false }
}

/// Each of them hears something that the other one does not, and one of them compares then, in turn. Whether they know the
/// same each time, and how much they have said at most.
fn differ() -> (bool, usize) {
    let mut pair = Pair::new();
    assert!(pair.compare(0) && pair.said < 10, "they knew the same, and have said {}", pair.said);
    let (mut are_alike, mut most) = (true, 0);
    for round in 1..=4 {
        for (n, about) in [(0, 77), (1, 78)] {
            let members = vec![member(about, round)];
            pair.nodes[n].message(OTHER, Message::Members { level: LEVELS, members });
            pair.nodes[n].message(OTHER, Message::Rumor(rumor(about, 1 + round, 1)));
        }
        pair.said = 0;
        are_alike &= pair.compare(round as usize % 2);
        most = most.max(pair.said);
    }
    (are_alike, most)
}

#[test]
fn neighbours_find_out_what_differs_and_say_nothing_of_the_rest() {
    let (are_alike, said) = differ();
    assert!(are_alike);
    assert!(said < 1_000, "{said} entries, of {} that they have", MEMBERS + SPEAKERS);
}

/// As where many machines are started anew: in nearly all of the largest parts something differs.
#[test]
fn where_much_differs_the_rest_is_not_said_either() {
    for count in [20, 200] {
        let mut pair = Pair::new();
        let members: Vec<Member> = (100..100 + count).map(|n| member(n, 1)).collect();
        pair.nodes[0].message(OTHER, Message::Members { level: LEVELS, members });
        assert!(pair.compare(0));
        assert!(pair.records < 6 * count, "{} records for {count}", pair.records);
    }
}

/// A few bytes are enough to ask for all that a node knows.
#[test]
fn who_asks_again_and_again_gets_the_table_once() {
    let what = Compared::Members;
    let table = Message::Table { hash: 1, rumors: None, whole: false, watch_me: Some(false) };
    let has_nothing = Message::Parts { what, parts: vec![(128, 0)], answer: true };
    let parts = (128..256).map(|part| (part, 1)).collect();
    let questions = [vec![has_nothing], vec![table, Message::Parts { what, parts, answer: false }]];
    for question in questions {
        let mut one = Pair::new().nodes.into_iter().next().unwrap();
        let mut ask = || {
            let answers = question.iter().flat_map(|message| one.message(1, message.clone()));
            let records = answers.map(|effect| match effect {
                Effect::Send { message: Message::Members { members, .. }, .. } => members.len(),
                _ => 0,
            });
            records.sum::<usize>()
        };
        let first = ask();
        assert!(first >= MEMBERS, "{first} of {question:?}");
        assert_eq!((0..20).map(|_| ask()).sum::<usize>(), 0, "{question:?}");
        one.now += Duration::from_secs(10);
        let later = question.iter().flat_map(|message| one.message(1, message.clone()));
        assert!(later.count() > MEMBERS / 512);
    }
}

/// The table comes in the order of the ids. Who is behind them all would be everybody's finger until it is there.
#[test]
fn who_joins_chooses_its_links_when_it_has_the_table() {
    let mut members: Vec<Member> = (0..MEMBERS).map(|n| member(n, 0)).collect();
    members.sort_by_key(Member::id);
    let (address, in_group, known) = (String::new(), false, Vec::new());
    let neighbors = Neighbors::Joined { address, in_group, known };
    let name = members.pop().unwrap().name;
    let config = Config { name, neighbors, ..config(Strategy::Tree) };
    for there in [MEMBERS / 3, members.len()] {
        let mut one = One::new(config.clone(), &[]);
        let contact = Command::Join { name: members[0].name.clone(), address: String::new() };
        let mut links = Links::default();
        links.follow(&mut one, Input::Command(contact));
        links.follow(&mut one, Input::LinkUp(members[0].id()));
        for some in members[..there].chunks(512) {
            links.run(&mut one, 100);
            assert!(links.wanted.len() < 2, "{} links", links.wanted.len());
            let message = Message::Members { level: LEVELS, members: some.to_vec() };
            links.follow(&mut one, Input::Message { from: members[0].id(), message });
        }
        if there < members.len() {
            links.follow(&mut one, Input::LinkDown(members[0].id()));
        }
        links.run(&mut one, 3_000);
        assert!((15..150).contains(&links.wanted.len()), "{} links", links.wanted.len());
    }
}

/// The record of the contact was lost on its way. Without the contact nobody would be known.
#[test]
fn who_has_heard_only_of_itself_keeps_its_contact() {
    let (contact, own) = (member(0, 0), member(1, 0));
    let neighbors =
        Neighbors::Joined { address: String::new(), in_group: false, known: Vec::new() };
    let mut one =
        One::new(Config { name: own.name.clone(), neighbors, ..config(Strategy::Tree) }, &[]);
    let join = Command::Join { name: contact.name.clone(), address: String::new() };
    let mut links = Links::default();
    links.follow(&mut one, Input::Command(join));
    links.follow(&mut one, Input::LinkUp(contact.id()));
    for members in [vec![own], vec![contact.clone()]] {
        links.follow(
            &mut one,
            Input::Message {
                from: contact.id(),
                message: Message::Members { level: LEVELS, members },
            },
        );
        links.run(&mut one, 3_000);
        assert_eq!(links.wanted, BTreeSet::from([contact.id()]));
    }
}

/// The links that a node asks for.
#[derive(Default)]
struct Links {
    wanted: BTreeSet<NodeId>,
    /// When it thinks about them next.
    due: Option<Duration>,
}

impl Links {
    fn follow(&mut self, one: &mut One, input: InputOf<super::super::Gossip>) {
        for effect in one.input(input) {
            match effect {
                Effect::Emit(Event::LinkWanted { name, .. }) => _ = self.wanted.insert(name.id()),
                Effect::Emit(Event::LinkUnwanted(peer)) => _ = self.wanted.remove(&peer),
                Effect::SetTimer { timer: Timer::Relink, after } => {
                    self.due = Some(one.now + after);
                }
                _ => {}
            }
        }
    }

    fn run(&mut self, one: &mut One, millis: u64) {
        let end = one.now + Duration::from_millis(millis);
        while let Some(due) = self.due.take_if(|due| *due <= end) {
            one.now = due;
            self.follow(one, Input::Timer(Timer::Relink));
        }
        one.now = end;
    }
}

/// Its member could not contradict that, and its name would be dead for ever.
#[test]
fn nobody_believes_an_incarnation_that_cannot_be() {
    let mut one = One::joined();
    one.input(Input::LinkUp(peer(1)));
    one.message(1, Message::Members { level: LEVELS, members: vec![member(1, 0), member(2, 0)] });
    let before = one.gossip.status();
    for n in [0, 2, 3] {
        let dead = Member { state: MemberState::Dead, ..member(n, u64::MAX) };
        one.message(1, Message::Members { level: LEVELS, members: vec![dead] });
    }
    one.timer(Timer::AntiEntropy, 1_000);
    assert_eq!(one.gossip.status().members, before.members);
    assert_eq!(one.gossip.status().ignored, before.ignored + 3);
    assert!(one.gossip.members().all(|member| member.incarnation == 0));
}

/// Both ask at once in what they differ. The newcomer gets the table once all the same.
#[test]
fn who_joins_gets_the_table_once() {
    let mut pair = Pair::new();
    let (address, in_group, known) = (String::new(), false, Vec::new());
    let neighbors = Neighbors::Joined { address, in_group, known };
    pair.nodes[1] = One::new(Config { name: name(1), neighbors, ..config(Strategy::Tree) }, &[]);
    pair.nodes[0].input(Input::LinkDown(peer(1)));
    let [one, other] = [0, 1].map(|n| pair.nodes[n].input(Input::LinkUp(peer(1 - n))));
    pair.talk(0, one);
    pair.talk(1, other);
    assert!(pair.nodes[1].gossip.members().count() == MEMBERS);
    assert!(pair.said < MEMBERS + 10 * SPEAKERS, "{}", pair.said);
}
