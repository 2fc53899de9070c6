//! Random messages of all protocols, except view changes, holds, roles and values.

use super::*;
use roundelay_core::{
    gossip::{Compared, Content, MemberState, Origin, Rumor, Topic},
    holders,
    holds::Note,
    jobs, scheduler,
};

impl Random {
    pub(super) fn message(&mut self) -> Message {
        let view = self.number();
        match self.below(12) {
            0 => Message::Detector(self.detector()),
            1 => Message::Bootstrap(self.bootstrap()),
            2 => Message::Change(self.change()),
            3 => Message::Lock(tokenring::Message { view, body: self.lock() }),
            4 => Message::Order(multicast::Message { view, body: self.order() }),
            5 => Message::Scheduler(self.jobs()),
            6 => Message::Holders(self.holders()),
            7 => Message::Holds(self.holds()),
            8 => Message::Roles(self.roles()),
            9 => Message::Values(self.values()),
            10 => Message::OrderBlock(self.order_block(view)),
            _ => Message::Gossip(self.gossip()),
        }
    }

    fn order_block(&mut self, view: u64) -> multicast::Block {
        let payloads = (0..=self.below(5)).map(|_| self.text(16, "abc").into()).collect();
        multicast::Block::new(view, self.number(), self.number(), self.below(2) == 0, payloads)
            .unwrap()
    }

    pub(super) fn name(&mut self) -> Name {
        Name::new(&self.text(16, "abzäöü019._-")).unwrap()
    }

    pub(super) fn id(&mut self) -> NodeId {
        NodeId::from_raw(self.number())
    }

    pub(super) fn instance(&mut self) -> InstanceId {
        InstanceId(u128::from(self.number()) << 64 | u128::from(self.number()))
    }

    pub(super) fn position(&mut self) -> u16 {
        self.below(MEMBERS_MAX) as u16
    }

    /// Returns a number for each member of a group of any size.
    pub(super) fn vector(&mut self) -> Vec<u64> {
        self.list(0..=MEMBERS_MAX, Self::number)
    }

    pub(super) fn payload(&mut self) -> Bytes {
        self.list(0..=200, Self::byte).into()
    }

    fn detector(&mut self) -> detector::Message {
        let [sent, answers, kept] = self.numbers().map(|number| number as u32);
        let heartbeat = detector::Message::Heartbeat(detector::Beat { sent, answers, kept });
        self.pick(&[heartbeat, detector::Message::Goodbye])
    }

    fn bootstrap(&mut self) -> bootstrap::Message {
        use bootstrap::{Message, Start, Step};

        let [group, nonce, digest, absent] = self.numbers();
        let start = Start { index: self.position(), run: group };
        let path = self.list(0..=MEMBERS_MAX, |random| Step {
            position: random.position(),
            life: random.instance(),
            next: random.position(),
        });

        match self.below(7) {
            0 => Message::Walk { start, digest, path },
            1 => Message::WalkWithout { start, digest, absent: absent.max(1), path },
            2 => Message::Refuse { run: group, reason: self.refusal() },
            3 => Message::Withdraw { run: group },
            4 => Message::Ask { run: self.maybe(Self::number), nonce },
            5 => Message::Active { run: group, answer: self.flag() },
            _ => {
                let view = self.view();
                Message::Announce { nonce, run: group, founder: self.pick(&view.ring), view }
            }
        }
    }

    fn refusal(&mut self) -> bootstrap::Refusal {
        use bootstrap::Refusal;

        let first = self.position();
        let second = self.position();
        let next = self.position();

        match self.below(6) {
            0 => Refusal::AlreadyStarted { by: first },
            1 => Refusal::GaveWay { to: first },
            2 => Refusal::OtherList,
            3 => Refusal::Forgotten,
            4 => Refusal::SharedSuccessor { first, second, next },
            _ => Refusal::LeftOut(self.list(0..=MEMBERS_MAX, Self::position)),
        }
    }

    pub(super) fn view(&mut self) -> View {
        let mut ring: Vec<u16> = (0..=self.position()).collect();
        // Shuffles all positions but the first.
        for last in 1..ring.len() {
            ring.swap(last, 1 + self.below(last));
        }

        let members = (0..ring.len()).map(|position| {
            let name = Name::new(&format!("p{position}")).unwrap();
            Member { id: name.id(), name, life: self.instance(), incarnation: self.number() }
        });
        let members = members.collect();

        let mode = self.pick(&[Mode::Circulate, Mode::Rest]);
        let lease = Duration::from_nanos(1 + self.number() % LEASE_MAX.as_nanos() as u64);
        View { number: self.number().max(1), members, ring: ring.into(), mode, lease }
    }

    /// Returns different numbers in ascending order, from 0 to `end`, which is excluded.
    pub(super) fn ascending(&mut self, length: RangeInclusive<usize>, end: u16) -> Vec<u16> {
        let numbers = self.list(length, |random| random.below(end.into()) as u16);
        BTreeSet::from_iter(numbers).into_iter().collect()
    }

    pub(super) fn received(&mut self) -> tokenring::Received {
        let up_to = self.number() / 2;
        let also = self.ascending(0..=8, 500).into_iter().map(|gap| up_to + 1 + u64::from(gap));
        tokenring::Received { up_to, also: also.collect() }
    }

    pub(super) fn lock_name(&mut self) -> LockName {
        LockName::new(&self.text(40, " !/09AZaz}")).unwrap()
    }

    pub(super) fn kind(&mut self) -> Kind {
        let counted = Kind::Counted(1 + self.below(PERMITS_MAX.into()) as u16);
        self.pick(&[Kind::Plain, Kind::Plain, Kind::Unused, counted])
    }

    /// Returns permits for some of the members, or none.
    pub(super) fn taken(&mut self, members: u16) -> Vec<Taken> {
        let holders = self.maybe(|random| random.ascending(0..=4, members)).unwrap_or_default();
        let taken =
            |at| Taken { at, fence: self.number(), slots: self.ascending(1..=4, PERMITS_MAX) };
        holders.into_iter().map(taken).collect()
    }

    fn token(&mut self) -> tokenring::Token {
        let [sequence, hops] = self.numbers();
        let fresh = self.flag();
        let kind = self.kind();
        let wanted = self.vector();
        let taken = self.taken(MEMBERS_MAX as u16);
        let served = wanted.iter().map(|_| self.number()).collect();

        tokenring::Token { sequence, hops, wanted, served, fresh, kind, taken }
    }

    fn lock(&mut self) -> tokenring::Body {
        use tokenring::Body;

        let lock = self.lock_name();
        let requester = self.position();
        let hops = self.number() as u16;
        let [number, fence, stamp, echo] = self.numbers();
        let answer = self.flag();

        match self.below(9) {
            0 => Body::Pass { number, lock, token: self.token() },
            1 => Body::PassAck(self.received()),
            2 => Body::Request { lock, requester, number, hops },
            3 => Body::Recorded { lock, number },
            4 => Body::Try { lock, requester, number, hops },
            5 => Body::Busy { lock, number },
            6 => Body::Recall { lock, fence },
            7 => Body::Returned { lock, fence, slots: self.ascending(0..=4, PERMITS_MAX) },
            _ => Body::Stamp { stamp, echo, answer, shares: true },
        }
    }

    pub(crate) fn jobs(&mut self) -> scheduler::Message {
        let jobs = self.list(1..=4, |random| random.job().into());
        let [view, exchange] = self.numbers();
        scheduler::Message::new(view, exchange, self.flag(), jobs)
    }

    fn job(&mut self) -> scheduler::Job {
        let [number, after_ms, first_ms] = self.numbers();
        let mut job = scheduler::Job::new(self.lock_name());

        let mut details = job.clone();
        details.forgotten = self.maybe(Self::number).unwrap_or(0);
        details.attempts = self.list(0..=4, Self::job_attempt);
        details.pause =
            self.maybe(|it| scheduler::Pause::new(number, it.flag(), after_ms, it.name()));
        details.announcement = self.maybe(|it| {
            scheduler::Announcement::new(number, it.lock_name(), it.schedule(), after_ms, first_ms)
        });
        details.definitions = self.list(0..=2, Self::job_definition);
        details.gaps = self.list(0..=2, |it| {
            let cause = if it.flag() { scheduler::Cause::Late } else { scheduler::Cause::MadeUp };
            scheduler::Gap::new(it.number(), after_ms, first_ms, cause)
        });
        details.called_ms = self.number();
        details.offers = self.list(0..=2, |it| {
            let mut offer = scheduler::Offer::new(it.name(), it.job_text());
            offer.serial = it.number();
            offer.withdrawn_ms = it.maybe(Self::number);
            offer
        });

        job.merge(details);
        job
    }

    fn job_definition(&mut self) -> scheduler::Definition {
        let [period_ms, from_ms] = self.numbers();
        let mut new = scheduler::Definition::new(
            self.lock_name(),
            self.maybe(Self::schedule),
            period_ms,
            from_ms,
        );
        [new.serial, new.follows, new.announced_ms, new.owed_ms] = self.numbers();
        new
    }

    fn job_attempt(&mut self) -> scheduler::Attempt {
        let mut attempt = scheduler::Attempt::new(self.job_run());
        attempt.lock = self.maybe(Self::lock_name);
        attempt.slot = self.maybe(|it| {
            scheduler::Slot::new(it.number(), it.number() as u32, it.maybe(Self::schedule))
        });
        attempt.is_out_of_turn = self.flag();
        attempt.is_broken = self.flag();
        attempt.leftover = self.maybe(Self::job_text);
        attempt.waited_ms = self.number();
        attempt.failure = self.maybe(|it| {
            let mut failure = scheduler::Failure::new(it.number());
            failure.is_stopped = it.flag();
            failure.output = it.maybe(|it| scheduler::Output::end_of(&it.text(16, "a\n ü")));
            failure
        });
        attempt
    }

    fn schedule(&mut self) -> scheduler::Schedule {
        scheduler::Schedule::new(self.job_text(), self.job_text())
    }

    fn job_text(&mut self) -> Note {
        self.text(16, "0*/ ü").parse().unwrap()
    }

    fn job_run(&mut self) -> jobs::Run {
        let [number, fence, time_ms, period_ms, duration_ms] = self.numbers();
        let call = jobs::Call { machine: self.name(), time_ms, period_ms };
        let outcome =
            self.maybe(|random| jobs::Outcome { duration_ms, exit_code: random.number() as u32 });
        jobs::Run { number, fence, call, outcome }
    }

    fn holders(&mut self) -> holders::Message {
        let [ticket, waiting] = self.numbers();
        if self.flag() {
            return holders::Message::Ask { ticket, lock: self.lock_name() };
        }

        let holders = self.list(0..=8, |random| (random.number(), random.number()));
        holders::Message::Answer(holders::Clients { ticket, holders, waiting })
    }

    /// Returns the index of a fragment, and the number of fragments.
    fn fragment(&mut self) -> (u32, u32) {
        let count = (self.number() as u32).max(1);
        (self.number() as u32 % count, count)
    }

    fn order(&mut self) -> multicast::Body {
        use multicast::Body;

        let [sequence, time, after, from, to, snapshot, position, size, offset] = self.numbers();
        let sender = self.position();
        let (index, count) = self.fragment();
        let payload = self.payload();

        match self.below(11) {
            0 => Body::Data { sequence, time, index, count, payload, collects: self.flag() },
            1 => Body::Clock { time, after, received: self.vector(), heeds: self.flag() },
            2 => Body::Clocks { time, after: self.vector(), received: self.vector() },
            3 => Body::Want { from, to },
            4 => Body::Fetch { sender, from, to },
            5 => Body::Fetched { sender, sequence, time, index, count, payload },
            6 => Body::Learn { from },
            7 => Body::Load { snapshot, offset },
            8 => Body::Loaded { snapshot, position, size, offset, bytes: payload },
            9 => Body::Lead { time, after },
            _ => Body::Lesson { from, deliveries: self.deliveries(), position },
        }
    }

    fn deliveries(&mut self) -> Vec<multicast::Delivery> {
        let mut position = self.number() / 2;
        self.list(0..=8, |random| {
            position += 1;

            let [time, incarnation, sequence] = random.numbers();
            let sender = random.id();
            let payload = random.payload();
            multicast::Delivery { position, time, sender, incarnation, sequence, payload }
        })
    }

    fn gossip(&mut self) -> gossip::Message {
        use gossip::Message;

        let origin = self.origin();
        let [hash, sequence] = self.numbers();
        let level = self.byte();
        let answer = self.flag();
        let [round, hops] = self.numbers().map(|number| number as u32);
        let inquiry = gossip::Inquiry { origin, sequence, round, hops };

        match self.below(21) {
            0 => Message::Neighbor { hash, answer, by_parts: true },
            1 => Message::Rumor(self.rumor()),
            2 => Message::Delegated { level, rumor: self.rumor() },
            3 => Message::Prune,
            4 => Message::Graft,
            5 => Message::Known { origin, sequence },
            6 => Message::Hash(hash),
            7 => Message::Digest { have: self.list(0..=20, Self::have), answer },
            8 => Message::Want { ranges: self.list(0..=20, Self::range), together: true },
            9 => Message::Forgotten(self.list(0..=20, Self::range)),
            10 => Message::Members { level, members: self.list(0..=8, Self::network_member) },
            11 => Message::Ping { member: self.id(), asker: self.id() },
            12 => Message::Ack { member: self.id(), asker: self.id() },
            13 => Message::WhoHeard { inquiry, level },
            14 => Message::Hearers { inquiry, nodes: self.list(0..=8, Self::id) },
            15 => {
                let published = self.list(1..=20, |random| {
                    (random.number() as u32, random.topic(), random.payload())
                });
                Message::Rumors { origin, first: sequence / 2, said: published }
            }
            16 => {
                let rumors = self.maybe(Self::number);
                let watch_me = self.maybe(Self::flag);
                Message::Table { hash, rumors, whole: false, watch_me }
            }
            17 => Message::WantReceipt(self.have()),
            18 => Message::Receipt(self.have()),
            19 => Message::Difference(self.list(0..=20, Self::have)),
            _ => {
                let what = self.pick(&[Compared::Rumors, Compared::Members]);
                let parts = self.list(0..=20, |random| (random.number() as u32, random.number()));
                Message::Parts { what, parts, answer }
            }
        }
    }

    fn rumor(&mut self) -> Rumor {
        let name = self.name();
        let topic = self.topic();
        let topic = if self.flag() { topic.with_stamp(self.stamp()) } else { topic };
        let payload = self.payload();
        let origin = Origin { node: name.id(), ..self.origin() };
        let (index, count) = self.fragment();

        let content = match self.below(4) {
            0 => Content::Record { name },
            1 => Content::Piece { index, count, topic, payload },
            2 if topic.stamp().is_none_or(|stamp| stamp.version.is_none()) => {
                let payloads = [payload, self.payload()];
                let (topic, payload) =
                    gossip::Block::pack(&topic, &payloads, usize::MAX).next().unwrap();
                Content::User { topic, payload }
            }
            _ => Content::User { topic, payload },
        };

        Rumor { origin, sequence: self.number(), hops: self.number() as u32, content }
    }

    pub(super) fn topic(&mut self) -> Topic {
        let short = self.text(9, "azä ");
        let longest = "x".repeat(255);
        Topic::new(self.pick(&["default", &short, &longest])).unwrap()
    }

    fn network_member(&mut self) -> gossip::Member {
        gossip::Member {
            name: self.name(),
            life: self.instance(),
            address: self.text(20, "az09.") + ":1",
            incarnation: self.number(),
            state: self.pick(&[MemberState::Alive, MemberState::Dead, MemberState::Left]),
            in_group: self.flag(),
        }
    }

    fn origin(&mut self) -> Origin {
        Origin { node: self.id(), life: self.instance() }
    }

    fn have(&mut self) -> gossip::Have {
        let up_to = self.number() / 2;
        let mut last = up_to;
        let beyond = self.list(0..=8, |random| {
            let first = last + 2 + random.below(50) as u64;
            last = first + random.below(50) as u64;
            (first, last)
        });

        gossip::Have { origin: self.origin(), up_to, beyond }
    }

    fn range(&mut self) -> gossip::Range {
        let [one, other] = self.numbers();
        gossip::Range { origin: self.origin(), first: one.min(other), last: one.max(other) }
    }
}
