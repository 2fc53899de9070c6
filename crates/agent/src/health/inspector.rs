//! Asks other agents about their fitness, their disks and their keys.

use super::probe::{PROBE_TIMEOUT, Probe, probe};
use futures_util::{StreamExt as _, stream};
use roundelay::Credentials;
use roundelay_client::{
    api::v1,
    connection::{Agent, Client, MemberTarget},
};
use std::{collections::BTreeMap, pin::pin, time::Duration};
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

/// A member gives up on its own disk before this time.
const EXAMINE_TIMEOUT: Duration = Duration::from_secs(9);
/// How many observers are asked for their keys at once, and how long all of them may take.
const OBSERVERS_AT_ONCE: usize = 64;
const OBSERVERS_TIMEOUT: Duration = Duration::from_secs(6);

/// How an agent calls the other members.
#[derive(Debug)]
pub struct Inspector {
    pub(crate) credentials: Option<Credentials>,
    pub(crate) depth: Depth,
}

/// How much an agent finds out about the other members. Each depth includes the ones before it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Depth {
    /// Only their answers to a probe, which also shows whether they accept its key.
    Keys,
    /// Whether their status says that they are unfit to vote.
    Fitness,
    /// They test their disks and read their files.
    Disks,
}

/// The reason why a member has not been examined.
enum Obstacle {
    /// It does not offer the call to this agent, which is no fault.
    NotOffered,
    Other(String),
}

impl From<Status> for Obstacle {
    fn from(status: Status) -> Self {
        match status.code() {
            Code::PermissionDenied => Self::NotOffered,
            _ => Self::Other(status.message().into()),
        }
    }
}

impl Inspector {
    /// Asks the running observers for the fingerprints of their group keys. A silent one has none.
    pub(crate) async fn keys_of_observers(
        &self,
        nodes: &[v1::Member],
    ) -> BTreeMap<String, Vec<String>> {
        if self.credentials.as_ref().is_none_or(|it| it.key_fingerprints().is_empty()) {
            return BTreeMap::new();
        }

        let mut keys = BTreeMap::new();
        let mut probes = Vec::new();
        for node in nodes.iter().filter(|it| it.observer && it.state() == v1::member::State::Up) {
            keys.insert(node.name.clone(), Vec::new());
            probes.push(Box::pin(probe(&node.name, &node.address, self.credentials.clone())));
        }

        let answers = stream::iter(probes).buffer_unordered(OBSERVERS_AT_ONCE);
        let mut answers = pin!(answers.take_until(sleep(OBSERVERS_TIMEOUT)));
        while let Some(answer) = answers.next().await {
            keys.extend(answer.map(|answer| (answer.name, answer.keys)));
        }
        keys
    }

    /// Completes the answer of a member.
    pub(super) async fn inspect(&self, address: &str, answer: &mut Probe) {
        if matches!(self.depth, Depth::Keys) {
            return;
        }

        let connected = within(PROBE_TIMEOUT, self.connect(address)).await;
        let examined = match (connected, self.depth) {
            (Ok((mut calls, _)), Depth::Disks) => {
                let examine =
                    async { Ok(calls.examine(v1::ExamineRequest {}).await?.into_inner()) };
                within(EXAMINE_TIMEOUT, examine).await
            }
            (Ok((_, status)), Depth::Fitness) => {
                Ok(v1::ExamineResponse { unfit: status.unfit, ..<_>::default() })
            }
            (Err(obstacle), Depth::Disks) => Err(obstacle),
            (Ok(_), Depth::Keys) | (Err(_), _) => return,
        };

        match examined {
            Ok(examined) => answer.examined = Some(Ok(examined)),
            Err(Obstacle::NotOffered) => {}
            Err(Obstacle::Other(text)) => answer.examined = Some(Err(text)),
        }
    }

    async fn connect(&self, address: &str) -> Result<(Client, v1::StatusResponse), Obstacle> {
        let has_key = self.credentials.is_some();
        let target =
            MemberTarget { address: address.into(), credentials: self.credentials.clone() };
        let mut calls = match Box::pin(Agent::reach_member(&target)).await {
            Ok(agent) => agent.calls,
            Err(_) if !has_key => return Err(Obstacle::NotOffered),
            Err(error) => return Err(Obstacle::Other(error.to_string())),
        };

        let status = calls.status(v1::StatusRequest { local: true }).await?;
        Ok((calls, status.into_inner()))
    }
}

async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Obstacle>>,
) -> Result<T, Obstacle> {
    timeout(limit, call)
        .await
        .map_err(|_| Obstacle::Other(format!("no answer within {limit:?}")))?
}
