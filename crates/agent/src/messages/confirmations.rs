//! Lets a call that publishes wait until another agent has its messages.

use super::{Messages, before, publish_error, unconfirmed_reach};
use roundelay::{InstanceId, PublishError};
use roundelay_client::api::{UNKNOWN, refused, v1, with_outcome};
use std::{mem::replace, ops::Range, time::Duration};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

/// A call without a time limit fails when no other agent has confirmed any message for this time.
const PATIENCE: Duration = Duration::from_secs(30);
/// The interval between the checks of a call that waits.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const UNCONFIRMED: &str = "no other agent has confirmed the message within 30 s; it keeps spreading, but is lost if this \
                           agent ends first. `roundelay doctor` shows which agents are missing, `roundelay forget` \
                           removes one that is gone for good, and `--wait 1` waits for none";
const NO_ROOM: &str = "the message is not published, because this agent keeps only 64 MiB of messages that no other \
                       agent has, and none has taken any for 30 s; `roundelay doctor` shows which agents are missing";

/// Says how long a call waits for the receipt of another agent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    /// It needs no receipt.
    None,
    /// It gives up after [`PATIENCE`].
    Usual,
    /// The caller has a time limit of its own.
    Patient,
}

impl Confirmation {
    pub(super) fn new(is_needed: bool, is_patient: bool) -> Self {
        match (is_needed, is_patient) {
            (false, _) => Self::None,
            (true, false) => Self::Usual,
            (true, true) => Self::Patient,
        }
    }
}

impl Messages {
    /// Waits while the node has no room for further messages.
    pub(super) async fn wait_for_room<T>(
        &self,
        confirmation: Confirmation,
        queued: impl Future<Output = Result<T, PublishError>>,
    ) -> Result<T, Status> {
        let queued = self.unless_cut_off(confirmation, u64::MAX, queued).await;
        queued.ok_or_else(|| refused(Code::ResourceExhausted, NO_ROOM))?.map_err(publish_error)
    }

    /// Waits for the sequence numbers of new messages, and until another agent has all of them.
    pub(super) async fn confirm_new(
        &self,
        confirmation: Confirmation,
        published: impl Future<Output = Vec<Result<u64, PublishError>>>,
    ) -> Result<Vec<Result<u64, PublishError>>, Status> {
        let awaited = |results: &[Result<u64, PublishError>]| {
            let first = results.iter().find_map(|result| result.ok())?;
            let last = results.iter().rev().find_map(|result| result.ok())?;
            (confirmation != Confirmation::None).then_some(first..last + 1)
        };
        let confirmed = async {
            let results = published.await;
            if let Some(sequences) = awaited(&results) {
                self.node.wait_kept(sequences.end - 1).await?;
            }
            Ok::<_, PublishError>(results)
        };

        let confirmed = self.unless_cut_off(confirmation, u64::MAX, confirmed).await;
        let results = confirmed.ok_or_else(unconfirmed)?.map_err(publish_error)?;

        if let Some(doubted) = awaited(&results).filter(|it| !self.node.has_receipts_from(it.start))
        {
            let own = self.node.instance().await.ok_or_else(stopped)?;
            Box::pin(self.confirm_stored(confirmation, own, doubted)).await?;
        }
        Ok(results)
    }

    /// Waits until another agent has a stored message of any agent. Returns the number after the following ones that
    /// it has, too.
    pub(super) async fn confirm_stored(
        &self,
        confirmation: Confirmation,
        origin: InstanceId,
        sequences: Range<u64>,
    ) -> Result<u64, Status> {
        // A message that the neighbors have given up never gets a receipt, although all later ones do.
        let is_own = self.node.instance().await == Some(origin);
        let own_end = if is_own { sequences.end } else { 0 };

        let kept = self.node.request_keeper(origin, sequences);
        let kept = self.unless_cut_off(confirmation, own_end, kept).await;
        kept.ok_or_else(unconfirmed)?.map_err(publish_error)
    }

    /// Waits until an audience has a new message.
    ///
    /// An agent that is cut off takes all others for dead, so it would be the whole audience of "all". Such a message
    /// needs a receipt, like one without an audience.
    pub(crate) async fn confirm_for_audience(
        &self,
        sequence: u64,
        audience: v1::Audience,
    ) -> Result<v1::Reach, Status> {
        if audience.nodes == 1 {
            return self.own_reach().await;
        }

        let within = audience.within_ms.map(Duration::from_millis);
        let until = within.and_then(|within| Instant::now().checked_add(within));
        let reach = self.wait_delivered(sequence, audience).await?;
        if !reach.enough || reach.heard > 1 {
            return Ok(reach);
        }

        let confirmation = Confirmation::new(true, within.is_some());
        let own = self.node.instance().await.ok_or_else(stopped)?;
        let kept = self.confirm_stored(confirmation, own, sequence..sequence + 1);
        if before(until, kept).await.transpose()?.is_none() {
            return Ok(v1::Reach { enough: false, ..reach });
        }

        let left = until.map(|until| (until - Instant::now()).as_millis() as u64);
        self.wait_delivered(sequence, v1::Audience { within_ms: left, ..audience }).await
    }

    /// Returns the reach of a message that has waited for nobody.
    async fn own_reach(&self) -> Result<v1::Reach, Status> {
        let gossip = self.node.brief_status().await.gossip.ok_or_else(stopped)?;
        let reach = unconfirmed_reach(&gossip, |id| self.node.name_of(id));

        let lacking = reach.lacking as u64;
        Ok(v1::Reach { enough: true, heard: 1, lacking, missing: reach.missing })
    }

    /// Runs work that depends on other agents, and on the own messages below `own_end`. Returns `None` if the call gives
    /// up first.
    async fn unless_cut_off<T>(
        &self,
        confirmation: Confirmation,
        own_end: u64,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.lose_patience(own_end), if confirmation == Confirmation::Usual => None,
        }
    }

    /// Returns when no message below `own_end` has been confirmed for the time of the patience, and no link has a queue.
    /// On a slow link, the request for a receipt waits behind the messages, and a link stays up only while it advances.
    async fn lose_patience(&self, own_end: u64) {
        let mut kept_end = self.node.kept_end();
        let mut end = Instant::now() + PATIENCE;

        while Instant::now() < end {
            sleep(CHECK_INTERVAL).await;

            let now = Instant::now();
            let soon = now + 3 * CHECK_INTERVAL;
            if replace(&mut kept_end, self.node.kept_end()) < kept_end.min(own_end) {
                end = now + PATIENCE;
            } else if end < soon && self.has_queued_data().await {
                end = soon;
            }
        }
    }

    async fn has_queued_data(&self) -> bool {
        self.node.links().await.iter().any(|link| link.waiting_bytes > 0)
    }
}

fn unconfirmed() -> Status {
    with_outcome(Code::DeadlineExceeded, UNCONFIRMED, UNKNOWN)
}

fn stopped() -> Status {
    publish_error(PublishError::Stopped)
}
