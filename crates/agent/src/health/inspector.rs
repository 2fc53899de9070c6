//! Asks another member about its fitness and its disk.

use super::probe::{PROBE_TIMEOUT, Probe};
use roundelay::Credentials;
use roundelay_client::{
    api::v1,
    connection::{Agent, Client, MemberTarget},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Code, Status};

/// A member gives up on its own disk before this time.
const EXAMINE_TIMEOUT: Duration = Duration::from_secs(9);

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
