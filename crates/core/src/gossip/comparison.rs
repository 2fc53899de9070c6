//! How two neighbours find their differences (Demers et al. 1987, sections 1.3 and 1.5).
//!
//! They first compare one hash. If it differs, they exchange digests, or in a large network the
//! hashes of parts. The messages then grow with the difference, and not with the network. The
//! progress of a comparison is noted in the entry of the neighbour.

use super::{
    Compared, Member, Message,
    digest::{DIGEST_ENTRIES, Purpose, send_digest},
    effects::{Cx, send},
    hash_tree::{HashTree, ids},
    membership::{Members, Membership, RECORDS_MAX},
    prefix::LEVELS,
    repair::Repair,
    shared::Shared,
    store::Store,
};
use crate::{id::NodeId, time::Time};
use alloc::vec::Vec;
use core::time::Duration;

/// After a large answer, a neighbour is not compared for this long per entry. A few bytes are
/// enough to request everything, and the answer may still be on its way.
const PAUSE: Duration = Duration::from_micros(50);
/// The pause in a full network. If two networks with too many members in total have met, their
/// tables never become equal.
const PAUSE_IF_FULL: Duration = Duration::from_mins(1);

/// Asks all neighbours what they have. They answer a greeting even if the hashes are equal.
pub(super) fn greet_all(shared: &mut Shared, cx: &mut Cx<'_>) {
    let peers: Vec<NodeId> = shared.neighbors.active_ids().collect();
    send(&peers, Message::greeting(shared.store.hash(), true), cx);
}

/// A neighbour has sent a greeting with the hash of all its rumors.
pub(super) fn on_greeting(
    from: NodeId,
    hash: u64,
    answer: bool,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    let own_hash = shared.store.hash();
    if answer {
        cx.send(from, Message::greeting(own_hash, false));
    }

    if hash == own_hash {
        on_equal_hash(from, hash, shared);
    } else if answer {
        compare_rumors(from, shared, cx);
    }
}

/// A neighbour has sent the hash of all its rumors. `is_report` is set if it expects no confirmation.
pub(super) fn on_hash(
    from: NodeId,
    hash: u64,
    is_report: bool,
    repair: &Repair,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    if hash != shared.store.hash() {
        compare_rumors(from, shared, cx);
        return;
    }

    on_equal_hash(from, hash, shared);
    let Some(neighbor) = shared.neighbors.get_mut(from) else { return };

    // The neighbour cannot have the rumors that are missing here, so stop asking it. Either
    // this node concluded that wrongly from a later rumor, or the neighbour has restarted.
    for origin in repair.missing().unanswered() {
        neighbor.forget_stream(origin);
    }

    if is_report {
        return;
    }

    // A neighbour that compares twice within one interval is waiting for a confirmation.
    let before = neighbor.note_agreement(cx.now());
    let interval = shared.config.anti_entropy / 2;
    if before.is_some_and(|before| cx.now().since(before) < interval) {
        confirm_rumors_of(from, &shared.store, cx);
    }
}

/// Answers the first equal hash of a neighbour in a joined network. A node that never had anything new for it has sent
/// it no digest, and a watcher may send no hashes either. The neighbour could then never tell that it has caught up.
pub(super) fn answer_first_agreement(
    from: NodeId,
    hash: u64,
    membership: &Membership,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    let is_first = shared.neighbors.get(from).is_some_and(|neighbor| !neighbor.had_equal_hash());
    if !is_first || hash != shared.store.hash() {
        return;
    }

    let known = membership.members().get(from);
    if known.is_some_and(Member::is_announced) {
        cx.send(from, Message::Hash(hash));
    }
}

fn on_equal_hash(from: NodeId, hash: u64, shared: &mut Shared) {
    shared.store.confirm_all();
    if let Some(neighbor) = shared.neighbors.get_mut(from) {
        neighbor.note_equal_hash(hash, shared.store.own_end());
    }
}

/// A neighbour has sent the hash of its member table.
pub(super) fn on_table(
    from: NodeId,
    hash: u64,
    is_report: bool,
    membership: Option<&mut Membership>,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    if let Some(neighbor) = shared.neighbors.get_mut(from) {
        neighbor.note_joined();
    }

    let Some(membership) = membership else { return };
    membership.expect_reports(from, is_report, cx.now());

    if hash == membership.members().hashes().total() {
        membership.on_table_complete(from, cx);
    } else if membership.admits_comparison(cx.now()) {
        ByParts::of_members(from, membership.members(), shared).begin(cx);
    }
}

/// A neighbour has sent the hashes of parts, as a question or as an answer.
pub(super) fn on_parts(
    from: NodeId,
    what: Compared,
    theirs: &[(u32, u64)],
    is_question: bool,
    membership: Option<&mut Membership>,
    shared: &mut Shared,
    cx: &mut Cx<'_>,
) {
    match (what, membership) {
        (Compared::Rumors, _) => {
            ByParts::of_rumors(from, shared).on_parts(theirs, is_question, cx);
        }
        (Compared::Members, Some(membership)) => {
            let mut comparison = ByParts::of_members(from, membership.members(), shared);
            let is_complete = comparison.on_parts(theirs, is_question, cx);
            if is_complete {
                membership.on_table_complete(from, cx);
            }
        }
        (Compared::Members, None) => {}
    }
}

/// Describes what this node has and the neighbour is not known to have.
pub(super) fn send_difference(to: NodeId, shared: &Shared, cx: &mut Cx<'_>) {
    let Some(neighbor) = shared.neighbors.get(to) else { return };

    let listed = shared.store.listed();
    let news = listed.filter(|(origin, sequences)| !neighbor.has_all(*origin, sequences));
    send_digest(&[to], news, Purpose::Answer, cx);
}

/// Finds the differences from a neighbour that has other rumors.
fn compare_rumors(with: NodeId, shared: &mut Shared, cx: &mut Cx<'_>) {
    if shared.store.origins() <= DIGEST_ENTRIES {
        send_digest(&[with], shared.store.listed(), Purpose::Question, cx);
    } else {
        confirm_rumors_of(with, &shared.store, cx); // It may be waiting for a confirmation.
        ByParts::of_rumors(with, shared).begin(cx);
    }
}

/// Tells a neighbour which of its own rumors this node has.
fn confirm_rumors_of(peer: NodeId, store: &Store, cx: &mut Cx<'_>) {
    send_digest(&[peer], store.listed_among(peer..=peer), Purpose::Announcement, cx);
}

/// One step of a comparison by the hashes of parts.
struct ByParts<'a> {
    peer: NodeId,
    /// The member table, if that is compared. Otherwise the rumors are.
    members: Option<&'a Members>,
    shared: &'a mut Shared,
}

impl<'a> ByParts<'a> {
    fn of_rumors(peer: NodeId, shared: &'a mut Shared) -> Self {
        Self { peer, members: None, shared }
    }

    fn of_members(peer: NodeId, members: &'a Members, shared: &'a mut Shared) -> Self {
        Self { peer, members: Some(members), shared }
    }

    /// Sends the hashes of the largest parts.
    fn begin(&mut self, cx: &mut Cx<'_>) {
        if !self.is_paused(cx.now()) {
            let parts = self.hashes().parts();
            self.ask(parts, cx);
        }
    }

    /// Sends the content of the parts that differ, or the hashes of smaller parts if the content is
    /// large. Returns whether this ends a comparison in which this node has asked.
    fn on_parts(&mut self, theirs: &[(u32, u64)], is_question: bool, cx: &mut Cx<'_>) -> bool {
        if is_question && self.is_paused(cx.now()) {
            return false;
        }

        let what = self.what();
        let hashes = self.hashes();
        let Some(differing) = hashes.differing(theirs, is_question) else {
            self.shared.ignore();
            return false;
        };

        if is_question && let Some(smaller) = hashes.refine(&differing, theirs.len()) {
            self.pause(smaller.len(), cx.now());
            self.ask(smaller, cx);
            return false;
        }

        let parts = match (&*differing, theirs) {
            ([], [(part, _), ..]) => hashes.hashes(&[*part]), // Shows that nothing differs any more.
            _ => hashes.hashes(&differing),
        };

        let neighbor = self.shared.neighbors.get_mut(self.peer);
        if neighbor.is_none_or(|neighbor| neighbor.needs_content(what, is_question)) {
            let entries = match self.members {
                Some(members) => send_records(self.peer, &differing, members, cx),
                None => send_streams(self.peer, &differing, &self.shared.store, cx),
            };
            self.pause(entries, cx.now());
        }

        if is_question {
            // Sent after the content, so that the neighbour does not send that content back.
            cx.send(self.peer, Message::Parts { what, parts, answer: false });
        }
        !is_question
    }

    fn ask(&mut self, parts: Vec<(u32, u64)>, cx: &mut Cx<'_>) {
        let what = self.what();
        if let Some(neighbor) = self.shared.neighbors.get_mut(self.peer) {
            neighbor.begin_comparison(what);
        }

        cx.send(self.peer, Message::Parts { what, parts, answer: true });
    }

    fn what(&self) -> Compared {
        if self.members.is_some() { Compared::Members } else { Compared::Rumors }
    }

    fn hashes(&mut self) -> &HashTree {
        match self.members {
            Some(members) => members.hashes(),
            None => self.shared.store.hashes(),
        }
    }

    fn is_paused(&self, now: Time) -> bool {
        let neighbor = self.shared.neighbors.get(self.peer);
        neighbor.is_some_and(|neighbor| neighbor.is_paused(self.what(), now))
    }

    /// Pauses comparisons with the neighbour, which was sent this many entries.
    fn pause(&mut self, entries: usize, now: Time) {
        let what = self.what();
        let is_full = self.members.is_some_and(Members::is_full);
        let pause = if is_full && entries > 0 { PAUSE_IF_FULL } else { PAUSE * entries as u32 };

        if let Some(neighbor) = self.shared.neighbors.get_mut(self.peer) {
            neighbor.pause(what, now + pause);
        }
    }
}

/// Sends the records in these parts of the member table, and returns their number.
fn send_records(to: NodeId, parts: &[u32], members: &Members, cx: &mut Cx<'_>) -> usize {
    // This includes former members, which the neighbour may list as alive.
    let records = parts.iter().flat_map(|part| members.records_among(ids(*part)));
    let records: Vec<&Member> = records.collect();

    for batch in records.chunks(RECORDS_MAX) {
        let members = batch.iter().copied().cloned().collect();
        cx.send(to, Message::Members { level: LEVELS, members });
    }
    records.len()
}

/// Describes the streams in these parts, and returns their number.
fn send_streams(to: NodeId, parts: &[u32], store: &Store, cx: &mut Cx<'_>) -> usize {
    let streams = parts.iter().flat_map(|part| store.listed_among(ids(*part)));
    let streams: Vec<_> = streams.collect();

    send_digest(&[to], streams.iter().copied(), Purpose::Answer, cx);
    streams.len()
}
