//! Asks another member about its key, its fitness and its disk.

use super::probe::{PROBE_TIMEOUT, Probe, probe};
use roundelay::Credentials;
use roundelay_client::{
    api::{Failure, v1},
    connection::{Agent, Client, MemberTarget, is_distrust},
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
    /// Whether they accept its key.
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
    Credentials,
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
    /// Completes the answer of a member. Links outlive their keys, so only a new connection shows whether those match.
    pub(super) async fn inspect(&self, address: &str, answer: &mut Probe) {
        let mut connected = within(PROBE_TIMEOUT, self.connect(address)).await;
        if matches!(connected, Err(Obstacle::Credentials)) {
            // A connection that breaks by chance looks like a refusal, but only once.
            connected = within(PROBE_TIMEOUT, self.connect(address)).await;
        }

        let examined = match (connected, self.depth) {
            (Ok((mut calls, _)), Depth::Disks) => {
                let examine =
                    async { Ok(calls.examine(v1::ExamineRequest {}).await?.into_inner()) };
                within(EXAMINE_TIMEOUT, examine).await
            }
            (Ok((_, status)), Depth::Fitness) => {
                Ok(v1::ExamineResponse { unfit: status.unfit, ..<_>::default() })
            }
            (Err(obstacle), Depth::Disks) | (Err(obstacle @ Obstacle::Credentials), _) => {
                Err(obstacle)
            }
            (Ok(_), Depth::Keys) | (Err(_), _) => return,
        };

        match examined {
            Ok(examined) => answer.examined = Some(Ok(examined)),
            Err(Obstacle::NotOffered) => {}
            Err(Obstacle::Credentials) => {
                // The member may just have stopped.
                answer.has_other_key =
                    probe(&answer.name, address).await.is_ok_and(|it| it.in_group);
            }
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
            Err(error) if is_distrust(&error) => return Err(Obstacle::Credentials),
            Err(error) => return Err(Obstacle::Other(error.to_string())),
        };

        // With TLS 1.3, a member that does not trust this agent disconnects only after the handshake.
        match calls.status(v1::StatusRequest { local: true }).await {
            Ok(status) => Ok((calls, status.into_inner())),
            Err(status) if has_key && matches!(Failure::of(&status), Failure::Disconnected) => {
                Err(Obstacle::Credentials)
            }
            Err(status) => Err(status.into()),
        }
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
