//! Asks the other agents for their summaries, and answers them.
//!
//! A member asks each instance of the other members once. An observer asks only its member, because observers may be thousands.

use super::{
    RumorLog, Stored,
    entry::Now,
    summary::{Instance, Summary},
};
use crate::peer;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use prost::Message as _;
use roundelay::{InstanceId, Name};
use roundelay_client::api::v1::CatchUp;
use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// For this long after the start, a subscriber waits for agents that have not answered yet.
const EARLY: Duration = Duration::from_secs(5);
/// After this time, even a subscriber without new messages hears that it may have missed some.
const PATIENCE: Duration = Duration::from_mins(1);
const ASK_TIMEOUT: Duration = Duration::from_secs(5);
/// The first pause before the agent asks again. It doubles up to [`PATIENCE`].
const PAUSE: Duration = Duration::from_millis(200);

/// Each change of these facts begins a round of questions.
#[derive(PartialEq)]
struct Occasion {
    view: Option<u64>,
    /// The member of an observer.
    member: Option<Name>,
    has_caught_up: bool,
    is_current: bool,
}

/// The agents to ask, with their instances.
type Peers = BTreeMap<Name, InstanceId>;

impl RumorLog {
    /// Returns the encoded summary for another agent.
    pub(crate) async fn summary(&self) -> peer::SummaryResponse {
        let stored = self.open().await;
        let summary = stored.borrow().summary(self.node.name().as_str(), Now::read());
        peer::SummaryResponse { summary: summary.encode_to_vec().into() }
    }

    pub(super) async fn survey(&self) -> Infallible {
        let timers = async {
            sleep(EARLY).await;
            self.update(|stored| stored.continuity.survey.is_early = false);
            sleep(PATIENCE.saturating_sub(EARLY)).await;
            self.update(|stored| stored.continuity.survey.is_over = true);
        };
        tokio::join!(self.ask_in_rounds(), timers).0
    }

    async fn ask_in_rounds(&self) -> Infallible {
        let mut changes = self.group.changes();
        let mut answered = BTreeSet::new();
        let mut last = None;
        let mut pause = PAUSE;
        let mut repeat_at = None;

        loop {
            let occasion = self.occasion();
            if occasion != last {
                pause = PAUSE;
                repeat_at = Some(Instant::now());
                last = occasion;
            }

            if let Some(occasion) = &last
                && repeat_at.is_some_and(|time| time <= Instant::now())
            {
                let is_done = self.ask_all(occasion, &mut answered).await;
                repeat_at = (!is_done).then(|| Instant::now() + pause);
                pause = PATIENCE.min(pause * 2);
            }

            self.check_expected().await;

            // The readiness changes about once per second, which is too slow for subscribers that wait.
            let survey = self.stored.borrow().continuity.survey;
            if survey.is_over {
                _ = changes.changed().await;
            } else {
                drop(timeout(PAUSE, changes.changed()).await);
            }
        }
    }

    /// None while the agent catches up. Subscribers wait for that anyway.
    fn occasion(&self) -> Option<Occasion> {
        let Stored { catch_up, is_current, .. } = *self.stored.borrow();
        (catch_up != CatchUp::Running).then(|| Occasion {
            view: self.node.view().map(|view| view.number),
            member: self.group.route.upstream().current().map(|member| member.name),
            has_caught_up: catch_up == CatchUp::Complete,
            is_current,
        })
    }

    /// Asks those that have not answered yet. Returns whether no answer is missing.
    async fn ask_all(&self, occasion: &Occasion, answered: &mut BTreeSet<InstanceId>) -> bool {
        let peers = self.peers().await;
        answered.retain(|instance| peers.values().any(|it| it == instance));

        let open = peers.iter().filter(|(_, instance)| !answered.contains(*instance));
        let mut requests: FuturesUnordered<_> = open
            .map(|(name, instance)| async move {
                let answer = timeout(ASK_TIMEOUT, Box::pin(self.ask(name, *instance))).await;
                answer.is_ok_and(|it| it.is_ok_and(|is_last| is_last)).then_some(*instance)
            })
            .collect();
        while let Some(instance) = requests.next().await {
            answered.extend(instance);
        }

        let has_all = peers.values().all(|instance| answered.contains(instance));
        if !occasion.is_current {
            let has_asked = occasion.has_caught_up.then_some(false);
            self.update(|stored| {
                let survey = &mut stored.continuity.survey;
                survey.has_asked = survey.has_asked.max(has_asked);
            });
            return has_all;
        }

        let has_all_members = self.node.view().is_some_and(|view| {
            let mut others = view.members.iter().filter(|it| it.name != *self.node.name());
            others.all(|member| answered.contains(&member.life))
        });
        self.conclude(has_all, has_all_members).await
    }

    /// Enters the messages of the last stops. An agent with a majority has fetched those that are still stored somewhere.
    async fn conclude(&self, has_all_answers: bool, has_all_members: bool) -> bool {
        let observes = self.node.observes();
        let mut is_done = false;

        let running = self.running().await;
        drop(self.open().await);
        self.update(|stored| {
            stored.expected.extend(stored.continuity.take_publishers());
            stored.recall_expected(&running);

            let continuity = &mut stored.continuity;
            continuity.conclude(has_all_members);
            continuity.survey.has_asked = Some(true);

            is_done = has_all_answers
                && (observes || (has_all_members && continuity.awaited().is_empty()));
            if is_done {
                continuity.survey.is_early = false;
                continuity.survey.is_over = true;
            }
        });
        is_done
    }

    /// Gives up the expected messages whose publishers have ended, and forgets those that have arrived.
    async fn check_expected(&self) {
        if self.stored.borrow().expected.is_empty() {
            return;
        }

        let running = self.running().await;
        drop(self.open().await);
        self.update(|stored| stored.recall_expected(&running));
    }

    async fn running(&self) -> BTreeSet<InstanceId> {
        self.node.members().await.into_iter().map(|member| member.life).collect()
    }

    async fn peers(&self) -> Peers {
        if let Some(member) = self.group.route.upstream().current() {
            let instance = self.node.plan().and_then(|it| Some(it.voter(&member.name)?.instance));
            let names = [member.name.as_str(), self.node.name().as_str()];
            self.update(|stored| stored.continuity.keep_stops(|name| names.contains(&name)));
            return [(member.name, instance.unwrap_or(InstanceId(0)))].into();
        }

        let mut running = self.node.members().await;
        self.update(|stored| {
            stored.continuity.keep_stops(|name| running.iter().any(|it| it.name.as_str() == name));
        });
        running.retain(|it| it.is_announced() && it.name != *self.node.name());

        // The oldest agent may be an observer that has outlived all members.
        let oldest = running.iter().map(|it| it.life).min();
        let awaited = self.stored.borrow().continuity.awaited();
        let view = self.node.view();
        let is_member = |name: &Name| view.iter().any(|it| it.position(name.id()).is_some());

        running.retain(|it| {
            is_member(&it.name) || Some(it.life) == oldest || awaited.contains(it.name.as_str())
        });
        running.into_iter().map(|it| (it.name, it.life)).collect()
    }

    /// Enters the summary of an agent. Returns false if that agent has to be asked again.
    async fn ask(&self, name: &Name, instance: InstanceId) -> anyhow::Result<bool> {
        let mut summary = self.fetch(name, instance).await?;
        summary.date_at(Now::read().boot_ms.cast_signed());

        let Summary { covered, publishers, stop, is_pending, first_rerun, .. } = summary;

        drop(self.open().await);
        let is_fetching = self.group.read(|readiness, _| readiness.progress().fetches_rumors);
        let mut is_behind = false;

        self.update(|stored| {
            // A message that is still on its way to this agent is not gone. The first answers follow the catch-up.
            is_behind = stored.catch_up != CatchUp::Complete
                || (is_fetching && stored.continuity.survey.has_asked == Some(true));
            if !is_behind {
                stored.continuity.cover(covered.into_iter().map(Instance::id));
                stored.continuity.note_reruns(first_rerun.map(Instance::id));
                stored.recall(publishers);
                stored.continuity.note_stop(name.as_str(), stop);
            }
        });

        // Members wait for each other, and each of them concludes by itself.
        let is_unfinished = is_pending && self.node.observes();
        Ok(!is_behind && !is_unfinished)
    }

    async fn fetch(&self, name: &Name, instance: InstanceId) -> anyhow::Result<Summary> {
        let upstream = self.group.route.upstream().current().filter(|it| it.name == *name);
        let calls = match upstream {
            Some(member) => Some(peer::client(&member.messages)),
            None => self.group.dial(name).await?.map(|dialed| dialed.peer),
        };

        // Agents without a key cannot call each other across machines. Gossip has still brought all that this one knows.
        let Some(mut calls) = calls else {
            // If this agent has run before, that one may have done so, too.
            let instance = Instance::of(instance);
            let first_rerun = self.has_run_before.then_some(instance);
            return Ok(Summary { covered: vec![instance], first_rerun, ..Summary::default() });
        };
        let answer = calls.summary(peer::SummaryRequest {}).await?.into_inner();
        Ok(Summary::decode(answer.summary)?)
    }
}
