//! Looks for a second group among the machines that `--join` lists. Both groups would grant the same locks.

use crate::join_list::JoinList;
use futures_util::future::join_all;
use roundelay::{Node, Standing};
use roundelay_client::{
    api::v1,
    connection::{Agent, MemberTarget},
};
use roundelay_program::output::{OtherGroup, Output};
use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};
use tokio::{sync::watch, time::timeout};

/// Only one in this many looks includes the retired machines that the list still names.
const RETIRED_EVERY: u64 = 12;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of unknown machines that one round asks, and the most that are reported.
const ASKED_MAX: usize = 16;

pub(crate) struct SecondGroup {
    node: Node,
    list: JoinList,
    found: watch::Sender<Vec<v1::OtherGroup>>,
    /// The position of the next unknown machine to ask, modulo their number.
    turn: AtomicUsize,
}

impl SecondGroup {
    pub(super) fn new(node: Node, list: JoinList) -> Self {
        Self { node, list, found: watch::Sender::default(), turn: 0.into() }
    }

    /// The listed machines that were in another group at the last look.
    pub(super) fn machines(&self) -> Vec<v1::OtherGroup> {
        self.found.borrow().clone()
    }

    /// Looks once more if this agent is a member, and logs when it finds a group.
    pub(super) async fn look_again(&self, round: u64, output: &Output) {
        // Observers may be thousands. They report what their members find.
        let grants = self.node.view().is_some() && self.node.standing() == Standing::Clear;
        let skips_retired = !round.is_multiple_of(RETIRED_EVERY) && self.machines().is_empty();
        let found = if grants { self.look_at_list(skips_retired).await } else { Vec::new() };

        let first = found.first().cloned();
        if self.found.send_replace(found).is_empty()
            && let Some(first) = first
        {
            output.error(OtherGroup::from(first).calls().text).await;
        }
    }

    /// Asks the machines that were found before, and some of those that gossip does not know.
    pub(super) async fn look(&self) -> Vec<v1::OtherGroup> {
        self.look_at_list(false).await
    }

    async fn look_at_list(&self, skips_retired: bool) -> Vec<v1::OtherGroup> {
        let mut known: BTreeSet<String> =
            self.node.members().await.into_iter().map(|it| it.address).collect();
        if skips_retired {
            known.extend(self.node.retired_addresses().await);
        }

        let listed = self.list.read().await.into_iter().map(|entry| entry.address);
        let mut unknown: Vec<String> = listed.filter(|address| !known.contains(address)).collect();

        let turn = self.turn.fetch_add(ASKED_MAX, Ordering::Relaxed);
        let first = turn.checked_rem(unknown.len()).unwrap_or(0);
        unknown.rotate_left(first);

        let before = self.machines();
        unknown.sort_by_key(|address| before.iter().all(|machine| machine.address != *address));
        unknown.truncate(ASKED_MAX);

        let answers =
            join_all(unknown.into_iter().map(|it| timeout(ANSWER_TIMEOUT, self.ask(it)))).await;
        let mut found: Vec<_> = answers.into_iter().flatten().flatten().collect();
        found.sort_by(|a, b| a.name.cmp(&b.name));
        found
    }

    /// Returns the machine at this address if it grants locks in an unrelated group.
    async fn ask(&self, address: String) -> Option<v1::OtherGroup> {
        let target = MemberTarget::new(&self.node, address.clone());
        let mut calls = Box::pin(Agent::reach_member(&target)).await.ok()?.calls;
        let other = calls.status(v1::StatusRequest { local: true }).await.ok()?.into_inner();

        let own = self.node.plan()?;
        let is_unrelated = other.group != own.group_id && ![0, own.origin].contains(&other.origin);
        let grants = other.quorum && other.joins_other.is_none() && !other.provisional;
        (is_unrelated && grants).then_some(v1::OtherGroup {
            name: other.node,
            address,
            listed: true,
            ..<_>::default()
        })
    }
}
