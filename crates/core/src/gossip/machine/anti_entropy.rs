//! Anti-entropy: neighbours compare what they know, and exchange the differences (Demers et al.
//! 1987, sections 1.3 and 1.5).
//!
//! They first compare one hash. If it differs, they exchange digests, or in a large network the
//! hashes of parts. The messages then grow with the difference, and not with the network.

use super::{Cx, Gossip, send};
use crate::{
    gossip::{
        Compared, Have, MEMBERS_MAX, Member, Message, Origin, Timer,
        hash_tree::{HashTree, ids},
        members::Members,
        neighbors::Link,
        prefix::LEVELS,
        sequences::SequenceSet,
    },
    id::NodeId,
    mutation::Mutation,
    time::Time,
};
use alloc::vec::Vec;
use core::{ops::RangeInclusive, time::Duration};

/// The interval of comparisons while own rumors need confirmation.
pub(super) const CONFIRMATION_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of entries (streams and ranges) in a digest.
const DIGEST_ENTRIES: usize = 1024;
/// Maximum number of member records in a message.
pub(super) const RECORDS_MAX: usize = 512;

/// After a large answer, a neighbour is not compared for this long per entry. A few bytes are
/// enough to request everything, and the answer may still be on its way.
const PAUSE: Duration = Duration::from_micros(50);
/// The pause in a full network. If two networks with too many members in total have met, their
/// tables never become equal.
const PAUSE_IF_FULL: Duration = Duration::from_mins(1);

/// An idle node compares rumors less often by this factor.
const IDLE_FACTOR: u32 = 4;
/// The idle factor of a node with a watcher: the two compare every second anyway.
const IDLE_FACTOR_WATCHED: u32 = 16;

impl Gossip {
    /// Compares with the next neighbour, and drops what has expired.
    pub(super) fn on_anti_entropy(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        // If this timer is late, messages from others are late as well.
        let late = self.compare_at.map_or(Duration::ZERO, |due| now.since(due));
        self.delivery.expire(now);
        self.give_up_waiting(now, cx);
        self.store.expire(now);
        let is_known = |origin: &Origin| self.store.known(*origin).is_some();
        self.neighbors.forget_unknown(self.config.origins_max, is_known);

        let (mut heard, mut silent) = (Vec::new(), Vec::new());
        for (peer, neighbor) in self.neighbors.active() {
            if neighbor.link > Link::Silent { heard.push(peer) } else { silent.push(peer) }
        }
        // The greeting or its answer was lost, or the peer does not gossip.
        send(&silent, Message::greeting(self.store.hash(), true), cx);
        let needs_confirmation = self.needs_confirmation() && !heard.is_empty();
        let postpones = !needs_confirmation && self.postpones_comparison(now);
        let is_alert = self.members.as_ref().is_some_and(|members| members.pacing.is_alert(now));
        if let Some(members) = &self.members
            && heard.len() > 1
            && (needs_confirmation || !is_alert)
        {
            heard.retain(|peer| members.watch.watcher != Some(*peer)); // It compares every second.
        }
        if !postpones || is_alert {
            // The neighbours take turns, so that each is compared in bounded time (as the probes of
            // SWIM, Das, Gupta and Motivala 2002, section 4.3). A random choice could leave out the
            // only link between two parts of the network for long.
            let next = heard.iter().find(|peer| Some(**peer) > self.compared);
            self.compared = next.or(heard.first()).copied();
            self.compare(postpones, needs_confirmation, cx);
        }
        let mut interval = self.config.anti_entropy;
        if let Some(sooner) = self.check_members(late, cx) {
            interval = interval.min(sooner);
        }
        if needs_confirmation {
            interval = interval.min(CONFIRMATION_INTERVAL);
        }
        self.compare_after(interval, cx);
    }

    fn postpones_comparison(&mut self, now: Time) -> bool {
        let Some(members) = &mut self.members else { return false };
        let is_watched = members.watch.watcher.is_some();
        let factor = if is_watched { IDLE_FACTOR_WATCHED } else { IDLE_FACTOR };
        members.pacing.postpones(self.config.anti_entropy.saturating_mul(factor), now)
    }

    /// Sends hashes to the neighbour whose turn it is.
    fn compare(&mut self, without_rumors: bool, needs_confirmation: bool, cx: &mut Cx<'_>) {
        let Some(peer) = self.compared else { return };
        let rumors = self.store.hash();
        let message = match &self.members {
            Some(members) => {
                // The watcher does not answer an equal report, so a report confirms nothing.
                let is_report = members.watch.watcher == Some(peer) && !needs_confirmation;
                members.report((!without_rumors).then_some(rumors), is_report)
            }
            None => Message::Hash(rumors),
        };
        cx.send(peer, message);
    }

    pub(super) fn compare_after(&mut self, after: Duration, cx: &mut Cx<'_>) {
        self.compare_at = Some(cx.now() + after);
        cx.set_timer(Timer::AntiEntropy, after);
    }

    /// Asks all neighbours what they have. They answer a greeting even if the hashes are equal.
    pub(super) fn on_confirm(&mut self, cx: &mut Cx<'_>) {
        let peers: Vec<NodeId> = self.neighbors.active_ids().collect();
        send(&peers, Message::greeting(self.store.hash(), true), cx);
    }

    /// A neighbour has sent the hash of everything that it has. `is_report`: this node watches it.
    pub(super) fn on_hash(&mut self, from: NodeId, hash: u64, is_report: bool, cx: &mut Cx<'_>) {
        if hash != self.store.hash() {
            return self.compare_rumors(from, cx);
        }
        self.store.confirm_all();
        let Some(neighbor) = self.neighbors.get_mut(from) else { return };
        // The neighbour cannot have the rumors that are missing here, so stop asking it. Either
        // this node concluded that wrongly from a later rumor, or the neighbour has restarted.
        for origin in self.missing.unanswered() {
            neighbor.has.remove(&origin);
        }
        if is_report {
            return;
        }
        // A neighbour that compares twice within one interval is waiting for a confirmation.
        let before = neighbor.agreed.replace(cx.now());
        let interval = self.config.anti_entropy / 2;
        if before.is_some_and(|before| cx.now().since(before) < interval) {
            self.send_streams(from, from..=from, cx);
        }
    }

    // ---- Digests ----

    /// A neighbour has described what it has. Notes what is missing here.
    pub(super) fn on_digest(
        &mut self,
        from: NodeId,
        have: Vec<Have>,
        answer: bool,
        cx: &mut Cx<'_>,
    ) {
        let now = cx.now();
        let link = self.neighbors.get(from).map(|neighbor| neighbor.link);
        let is_expected = link == Some(Link::Synced);
        for have in have {
            let origin = have.origin;
            let sequences = SequenceSet::from_have(have)
                .filter(|sequences| self.is_valid_number(origin, sequences.end() - 1));
            let Some(sequences) = sequences.filter(|_| self.store.has_room_for(origin)) else {
                self.ignored.add();
                continue;
            };
            self.learn_record(origin, cx);
            for (first, last) in self.store.missing(origin, &sequences) {
                // Records are sent ahead of pushed rumors, so a missing one is not in flight.
                if first == 0 {
                    self.missing.add(origin, (0, 0), false, now);
                }
                if last > 0 {
                    self.missing.add(origin, (first.max(1), last), is_expected, now);
                }
            }
            self.note_has_all(from, origin, &sequences);
        }
        if let Some(neighbor) = self.neighbors.get_mut(from) {
            neighbor.advance(Link::Synced);
        }
        self.arm_want(cx);
        if answer {
            self.send_difference(from, cx);
        }
    }

    /// Describes streams, in messages of limited size.
    pub(super) fn send_digest<'a>(
        to: &[NodeId],
        streams: impl Iterator<Item = (Origin, &'a SequenceSet)>,
        answer: bool,
        cx: &mut Cx<'_>,
    ) {
        let (mut part, mut entries) = (Vec::new(), 0);
        for (origin, sequences) in streams {
            let mut have = sequences.to_have(origin);
            if cx.has(Mutation::DigestsHideGaps) {
                have.up_to = have.beyond.pop().map_or(have.up_to, |(_, last)| last + 1);
                have.beyond.clear();
            }
            let size = 1 + have.beyond.len();
            if entries > 0 && entries + size > DIGEST_ENTRIES {
                let have = core::mem::take(&mut part);
                send(to, Message::Digest { have, answer: false }, cx);
                entries = 0;
            }
            entries += size;
            part.push(have);
        }
        if !part.is_empty() {
            send(to, Message::Digest { have: part, answer }, cx);
        }
    }

    /// Describes the streams of these nodes.
    fn send_streams(&self, to: NodeId, nodes: RangeInclusive<NodeId>, cx: &mut Cx<'_>) {
        Self::send_digest(&[to], self.store.listed_among(nodes), false, cx);
    }

    /// Describes what this node has and the neighbour is not known to have.
    fn send_difference(&self, to: NodeId, cx: &mut Cx<'_>) {
        let Some(neighbor) = self.neighbors.get(to) else { return };
        let listed = self.store.listed();
        let news = listed.filter(|(origin, sequences)| !neighbor.has_all(*origin, sequences));
        Self::send_digest(&[to], news, false, cx);
    }

    /// Finds the differences from a neighbour that has other rumors.
    pub(super) fn compare_rumors(&mut self, with: NodeId, cx: &mut Cx<'_>) {
        if self.store.origins() <= DIGEST_ENTRIES {
            return Self::send_digest(&[with], self.store.listed(), true, cx);
        }
        self.send_streams(with, with..=with, cx); // It may be waiting for a confirmation.
        self.compare_parts(with, Compared::Rumors, cx);
    }

    // ---- Parts ----

    /// A neighbour has sent the hash of its member table.
    pub(super) fn on_table(&mut self, from: NodeId, hash: u64, is_report: bool, cx: &mut Cx<'_>) {
        if let Some(neighbor) = self.neighbors.get_mut(from) {
            neighbor.has_joined = true;
        }
        let Some(members) = &mut self.members else { return };
        members.watch.expect_reports(from, is_report, cx.now());
        if hash == members.table.hashes.total() {
            self.on_table_complete(from, cx);
        } else {
            self.compare_parts(from, Compared::Members, cx);
        }
    }

    fn compare_parts(&mut self, with: NodeId, what: Compared, cx: &mut Cx<'_>) {
        if !self.is_paused(with, what, cx.now())
            && let Some(parts) = self.hashes(what).map(HashTree::parts)
        {
            self.ask_for_parts(with, what, parts, cx);
        }
    }

    fn ask_for_parts(
        &mut self,
        with: NodeId,
        what: Compared,
        parts: Vec<(u32, u64)>,
        cx: &mut Cx<'_>,
    ) {
        if let Some(neighbor) = self.neighbors.get_mut(with) {
            neighbor.begin_comparison(what);
        }
        cx.send(with, Message::Parts { what, parts, answer: true });
    }

    fn hashes(&mut self, what: Compared) -> Option<&HashTree> {
        match what {
            Compared::Members => self.members.as_ref().map(|members| &members.table.hashes),
            Compared::Rumors => Some(self.store.hashes()),
        }
    }

    /// A neighbour has sent the hashes of parts. It gets the content of those that differ, or the
    /// hashes of smaller parts if the content is large.
    pub(super) fn on_parts(
        &mut self,
        from: NodeId,
        what: Compared,
        theirs: &[(u32, u64)],
        answer: bool,
        cx: &mut Cx<'_>,
    ) {
        if answer && self.is_paused(from, what, cx.now()) {
            return;
        }
        let Some(hashes) = self.hashes(what) else { return };
        let Some(differing) = hashes.differing(theirs, answer) else { return self.ignored.add() };
        if answer && let Some(parts) = hashes.refine(&differing, theirs.len()) {
            self.pause(from, what, parts.len(), cx.now());
            return self.ask_for_parts(from, what, parts, cx);
        }
        let parts = match (&*differing, theirs) {
            ([], [(part, _), ..]) => hashes.hashes(&[*part]), // Shows that nothing differs any more.
            _ => hashes.hashes(&differing),
        };
        let neighbor = self.neighbors.get_mut(from);
        if neighbor.is_none_or(|neighbor| neighbor.needs_content(what, answer)) {
            self.send_content(from, what, &differing, cx);
        }
        if answer {
            // Sent after the content, so that the neighbour does not send that content back.
            cx.send(from, Message::Parts { what, parts, answer: false });
        } else if what == Compared::Members {
            self.on_table_complete(from, cx);
        }
    }

    /// Sends everything that belongs to these parts.
    fn send_content(&mut self, to: NodeId, what: Compared, parts: &[u32], cx: &mut Cx<'_>) {
        let sent = match (what, &self.members) {
            (Compared::Members, Some(members)) => {
                // This includes former members, which the neighbour may list as alive.
                let records = parts.iter().flat_map(|part| members.table.records.range(ids(*part)));
                let records: Vec<&Member> = records.map(|(_, member)| member).collect();
                for part in records.chunks(RECORDS_MAX) {
                    let members = part.iter().copied().cloned().collect();
                    cx.send(to, Message::Members { level: LEVELS, members });
                }
                records.len()
            }
            (Compared::Members, None) => 0,
            (Compared::Rumors, _) => {
                let listed = parts.iter().flat_map(|part| self.store.listed_among(ids(*part)));
                let mut sent = 0;
                Self::send_digest(&[to], listed.inspect(|_| sent += 1), false, cx);
                sent
            }
        };
        self.pause(to, what, sent, cx.now());
    }

    /// Whether comparisons with this neighbour are paused after a large answer.
    fn is_paused(&self, peer: NodeId, what: Compared, now: Time) -> bool {
        let until = self.neighbors.get(peer).and_then(|neighbor| neighbor.pauses.get(&what));
        until.is_some_and(|until| now < *until)
    }

    /// Pauses comparisons with a neighbour that was sent this many entries.
    fn pause(&mut self, peer: NodeId, what: Compared, entries: usize, now: Time) {
        let is_full = |members: &Members| members.live().len() >= MEMBERS_MAX;
        let is_full = what == Compared::Members && self.members.as_ref().is_some_and(is_full);
        let pause = if is_full && entries > 0 { PAUSE_IF_FULL } else { PAUSE * entries as u32 };
        if let Some(neighbor) = self.neighbors.get_mut(peer) {
            let until = neighbor.pauses.entry(what).or_default();
            *until = (now + pause).max(*until);
        }
    }
}
