//! Brings reads and changes of values to a member, which takes them into a round of all members (K14).

use super::{Values, retain_error};
use crate::{
    group::{observer::UpstreamMember, route::Policy},
    messages::to_topic,
    peer,
};
use bytes::Bytes;
use roundelay::{
    Name,
    core::values::{Base, Change, Outcome},
    values::{RetainError, VALUE_BYTES_MAX, Value, Version},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{cursor::version_bytes, invalid, unavailable, unknown};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;
use tonic::Status;

/// After this time, a call fails with the reason for its wait. Clients repeat it within their own limits.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How often a waiting call checks for a majority. Without one, it fails early, so that the user learns the reason.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Links refuse counters from twice this number on, and each change may add one.
const COUNTER_MAX: u64 = 1 << 62;

const NO_MAJORITY: &str = "values need the members, and the agent cannot reach a majority of them; \
                           `roundelay doctor` says what to do";
const TOO_SLOW: &str = "values need the members, and one of them is behind, slow or cannot save; \
                        `roundelay doctor` may show which";

impl Values {
    /// Fails if the members do not answer in time.
    pub(super) async fn within_limit<T>(
        &self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        tokio::select! {
            biased;
            ended = Box::pin(work) => ended,
            () = self.group.cut_off(CHECK_INTERVAL) => Err(unavailable(NO_MAJORITY)),
            () = sleep(TIMEOUT) => Err(unavailable(TOO_SLOW)),
        }
    }

    /// Returns None if the node becomes an observer, because observers take no part in rounds.
    pub(super) async fn while_member<T>(&self, round: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            ended = round => Some(ended),
            () = self.node.wait_role(true) => None,
        }
    }

    /// Makes one attempt at a change of a topic whose last known version is `seen`. An error says whether the change may
    /// have taken effect. None means that it has not, and that the next attempt can go to another member.
    pub(super) async fn submit_change(
        &self,
        change: &Change,
        seen: Option<Version>,
    ) -> Option<Result<peer::ChangeValueResponse, Status>> {
        let own = || self.change_here(change.clone());
        let relayed = |member: &UpstreamMember| {
            let mut peer = member.peer.clone();
            async move { peer.change_value(to_request(change, seen)).await }
        };

        let policy = Policy::CheckedWrite;
        self.group.route.attempt(policy, policy.deadline(), own, relayed).await
    }

    /// Serves the attempt of an observer.
    pub(crate) async fn change_for_observer(
        &self,
        request: peer::ChangeValueRequest,
    ) -> Result<peer::ChangeValueResponse, Status> {
        let change = to_change(request)?;
        self.messages.admit(Need::Publish).await?;

        // The observer soon turns to another member. If its change waited here, it could take effect a second time.
        if self.node.view().is_none() || !self.group.has(Need::Majority) {
            return Err(unavailable(NO_MAJORITY));
        }
        let submitted = async { Ok(self.change_here(change).await) };
        self.within_limit(submitted).await.map_err(|error| unknown(error.message()))?
    }

    async fn change_here(&self, change: Change) -> Result<peer::ChangeValueResponse, Status> {
        if self.node.observes() {
            return Err(unavailable("this agent is an observer"));
        }

        // A round that cannot end would also hold up all reads.
        self.messages.check_disks("value")?;

        let answer = |is_done, version: Option<Version>, had_value| peer::ChangeValueResponse {
            is_done,
            version: to_bytes(version),
            had_value,
            is_repetition: false,
        };
        match self.while_member(self.node.confirm_change(change)).await {
            Some(Outcome::Done { version, had_value }) => {
                Ok(answer(true, Some(version), had_value))
            }
            Some(Outcome::Repeated(version)) => Ok(peer::ChangeValueResponse {
                is_repetition: true,
                ..answer(true, Some(version), true)
            }),
            Some(Outcome::Moved { version, has_value }) => Ok(answer(false, version, has_value)),
            Some(Outcome::Refused(reason)) => Err(retain_error(RetainError::from_refusal(reason))),
            Some(Outcome::Unknown) | None => Err(unknown("the agent is no longer a member")),
        }
    }
}

/// Reads a version, which is empty for a topic that has had no change.
pub(super) fn to_version(bytes: &[u8]) -> Result<Option<Version>, Status> {
    if bytes.is_empty() {
        return Ok(None);
    }

    let version = bytes.try_into().map(|bytes| Version::from_number(u128::from_be_bytes(bytes)));
    let valid = version.ok().filter(|version| version.counter() < 2 * COUNTER_MAX);
    valid.map(Some).ok_or_else(|| invalid("the version is not valid; take it from `get`"))
}

pub(super) fn to_bytes(version: Option<Version>) -> Bytes {
    version.map_or_default(|version| version_bytes(version.to_number()))
}

/// A relayed change always has a base (K17). Suppose that the network delays it, the observer repeats it through another
/// member, and the first attempt arrives after the members have forgotten the second. It would undo all later changes.
fn to_request(Change { value, base }: &Change, seen: Option<Version>) -> peer::ChangeValueRequest {
    let (base, allows_later) = match *base {
        Base::Any => (seen, true),
        Base::Since(version) => (Some(version), true),
        Base::Blank => (None, false),
        Base::Version(version) => (Some(version), false),
    };

    peer::ChangeValueRequest {
        id: value.version.writer(),
        topic: value.topic.to_string(),
        payload: value.payload.clone(),
        origin: value.origin.to_string(),
        time_ms: value.time_ms,
        counter: value.version.counter(),
        base: to_bytes(base),
        allows_later,
    }
}

fn to_change(request: peer::ChangeValueRequest) -> Result<Change, Status> {
    let peer::ChangeValueRequest {
        id,
        topic,
        payload,
        origin,
        time_ms,
        counter,
        base,
        allows_later,
    } = request;
    let origin = Name::new(&origin).map_err(invalid)?;
    if counter >= COUNTER_MAX || payload.as_ref().is_some_and(|it| it.len() > VALUE_BYTES_MAX) {
        return Err(invalid("the version or the value is too large"));
    }

    // Without the copy, the value would keep the whole buffer of its call.
    let payload = payload.map(|payload| Bytes::copy_from_slice(&payload));
    let value = Value::new(to_topic(&topic)?, Version::new(counter, id), origin, time_ms, payload);
    let base = match to_version(&base)? {
        Some(version) if allows_later => Base::Since(version),
        version => Base::of(version),
    };
    Ok(Change { value: Arc::new(value), base })
}
