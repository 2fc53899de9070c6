//! Changes a value with the confirmation of the members, and then publishes it.
//!
//! The members know one condition: the topic has not changed since a given version. That is enough to check the condition
//! of a client, to end a change with its lock (K12), and to repeat an attempt without an answer (K17).

use super::{
    Values,
    holder::Holder,
    pattern_error,
    request::Request,
    rounds::{to_bytes, to_version},
};
use crate::{group::route::RETRY_DELAY, messages::repetition::undecidable, peer};
use bytes::Bytes;
use roundelay::{
    MessageId,
    core::{
        id::hash64,
        values::{Base, Change},
    },
    host::clock::wall_ms,
    values::{Value, Version},
};
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{
    Failure, UNKNOWN, conflict, invalid, random_id, unknown,
    v1::{self, retain_request},
    with_outcome,
};
use std::sync::{Arc, atomic::Ordering};
use tokio::time::sleep;
use tonic::Status;

/// The clock of a client may be this far ahead. A version from the future would outrank later local changes.
const CLIENT_LEAD_MAX_MS: u64 = 86_400_000;

/// The condition of a client.
#[derive(Clone, Copy)]
pub(super) enum Condition {
    Absent,
    Version(Version),
}

/// The last change of a topic, as far as an attempt knows.
#[derive(Clone, Copy, Default)]
struct Seen {
    version: Option<Version>,
    has_value: bool,
}

/// The attempts at one change.
struct Attempts {
    value: Arc<Value>,
    condition: Option<Condition>,
    holder: Option<Holder>,
    may_be_pattern: bool,
    seen: Seen,
    /// Set while an attempt may have taken effect: its version has at least this counter.
    lost_counter: Option<u64>,
}

/// A change that has taken effect.
struct Confirmed {
    version: Version,
    had_value: bool,
    is_repetition: bool,
}

impl Condition {
    pub(super) fn parse(condition: retain_request::Condition) -> Result<Self, Status> {
        match condition {
            retain_request::Condition::IfAbsent(true) => Ok(Self::Absent),
            retain_request::Condition::IfAbsent(false) => Err(invalid("if_absent must be true")),
            retain_request::Condition::IfVersion(bytes) => to_version(&bytes)?
                .map(Self::Version)
                .ok_or_else(|| invalid("the version is empty")),
        }
    }
}

impl Attempts {
    /// Whether an attempt without an answer may have taken effect, and have been replaced since.
    ///
    /// Each change has a higher counter than the one before, whatever the clocks say. So a lower counter proves that the
    /// attempt is not among them.
    fn may_be_replaced(&self) -> bool {
        self.lost_counter.zip(self.seen.version).is_some_and(|(lost, seen)| seen.counter() >= lost)
    }

    /// Returns the condition of the next attempt. The members answer a wrong one with the last change of the topic.
    fn base(&self) -> Base {
        let needs_base = self.holder.is_some() || self.lost_counter.is_some();

        match self.condition {
            Some(Condition::Version(version)) => Base::Version(version),
            Some(Condition::Absent) if self.seen.has_value => Base::Blank,
            _ if self.may_be_replaced() => Base::Blank,
            None if !needs_base => Base::Any,
            _ => Base::of(self.seen.version),
        }
    }

    /// Takes the last change of the topic, which has prevented an attempt. Fails unless another attempt may follow.
    fn on_moved(&mut self, seen: Seen) -> Result<(), Status> {
        self.seen = seen;
        if self.may_be_replaced() {
            return Err(undecidable(
                "the value has changed since an attempt whose answer was lost",
            ));
        }

        match self.condition {
            None => Ok(()),
            Some(Condition::Absent) if !seen.has_value => Ok(()),
            Some(_) => {
                self.lost_counter = None;
                Err(conflict(seen.version.filter(|_| seen.has_value).map(Version::to_number)))
            }
        }
    }

    /// Makes a refusal an unknown outcome if an attempt may have taken effect.
    fn explain(&self, error: Status) -> Status {
        if self.lost_counter.is_none() || Failure::of(&error).is_uncertain() {
            return error;
        }
        with_outcome(error.code(), error.message(), UNKNOWN)
    }
}

impl Values {
    pub(super) async fn change_confirmed(
        &self,
        request: Request,
        condition: Option<Condition>,
        holder: Option<Holder>,
        began_ms: u64,
        on_stored: impl FnOnce(),
    ) -> Result<v1::PublishResponse, Status> {
        let now_ms = wall_ms();
        if began_ms > now_ms + CLIENT_LEAD_MAX_MS {
            return Err(invalid(
                "the clock of the client is more than a day ahead of the agent's; correct it",
            ));
        }
        self.messages.admit(Need::RetainConfirmed).await?;

        let earlier = self.earlier(&request).await?;
        let lost_counter = request.is_in_doubt().then_some(began_ms);
        let may_be_pattern = request.may_be_pattern();
        let Request { topic, content, audience, id, .. } = request;

        let last = self.node.last_change(&topic).await;
        let seen = last.map_or_else(Seen::default, |last| Seen {
            version: Some(last.version),
            has_value: last.payload.is_some(),
        });

        let lowest = Version::new(now_ms.max(began_ms), change_id(id, content.as_ref()));
        let origin = self.node.name().clone();
        let value =
            Arc::new(Value::new(topic, lowest.above(seen.version), origin, now_ms, content));

        // A local change with the same id has another writer, and nobody has confirmed it.
        let first_version = earlier.and_then(|(_, stamp)| stamp.version);
        let earlier =
            earlier.filter(|_| first_version.is_some_and(|it| it.writer() == lowest.writer()));

        let confirmed = if let Some(version) = earlier.and(first_version) {
            Confirmed { version, had_value: true, is_repetition: true }
        } else {
            let value = Arc::clone(&value);
            self.confirm(Attempts { value, condition, holder, may_be_pattern, seen, lost_counter })
                .await?
        };

        // Only an own message can be tracked, so an audience needs a second copy, which readers skip.
        let sequence = match earlier.filter(|_| audience.is_none()) {
            Some((sequence, _)) => sequence,
            None => self.announce(&value, confirmed.version, id).await?,
        };

        let is_removal = value.payload.is_none();
        drop(value);
        on_stored();

        let reach = match audience {
            Some(audience) => Some(self.messages.wait_delivered(sequence, audience).await?),
            None => None,
        };

        Ok(v1::PublishResponse {
            sequence,
            reach,
            is_repetition: confirmed.is_repetition,
            keeps_value: false,
            had_no_value: is_removal && !confirmed.had_value,
            version: to_bytes((!is_removal).then_some(confirmed.version)),
        })
    }

    async fn confirm(&self, mut attempts: Attempts) -> Result<Confirmed, Status> {
        let ended = self.within_limit(self.attempt_until_decided(&mut attempts)).await;
        let confirmed = ended.map_err(|error| attempts.explain(error))?;

        if let Some(holder) = &attempts.holder {
            holder.confirm().await?;
        }
        Ok(confirmed)
    }

    async fn attempt_until_decided(&self, attempts: &mut Attempts) -> Result<Confirmed, Status> {
        let value = Arc::clone(&attempts.value);
        self.check_change(attempts).await?;

        loop {
            // K12: the base is older than this check, and the next holder begins after it. So this attempt cannot replace
            // a change of the next holder, however long it takes.
            let change = Change { value: Arc::clone(&value), base: attempts.base() };
            if let Some(holder) = &attempts.holder {
                holder.check().await?;
            }

            let lost_before = attempts.lost_counter;
            attempts.lost_counter.get_or_insert(value.version.counter());
            let answer = match self.submit_change(&change, attempts.seen.version).await {
                Some(Err(error)) if Failure::of(&error).is_uncertain() => {
                    self.messages.unless_closed(sleep(RETRY_DELAY)).await?;
                    continue;
                }
                answer => answer,
            };
            attempts.lost_counter = lost_before;

            let peer::ChangeValueResponse { is_done, version, had_value, is_repetition } =
                match answer {
                    Some(Err(error)) if Failure::of(&error) == Failure::RefusedForNow => {
                        self.messages.unless_closed(sleep(RETRY_DELAY)).await?;
                        continue;
                    }
                    Some(answer) => answer?,
                    None => continue,
                };
            match to_version(&version)? {
                Some(version) if is_done => {
                    // An attempt of this call is no repetition for the client.
                    let is_repetition =
                        is_repetition && lost_before != Some(value.version.counter());
                    return Ok(Confirmed { version, had_value, is_repetition });
                }
                version => attempts.on_moved(Seen { version, has_value: had_value })?,
            }
        }
    }

    /// Reads the topic first where a submitted change would have an unknown outcome, or might be a mistake.
    async fn check_change(&self, attempts: &Attempts) -> Result<(), Status> {
        let Attempts { ref value, ref holder, may_be_pattern, .. } = *attempts;
        if self.group.has(Need::Majority) && !may_be_pattern {
            return Ok(());
        }

        // Without a majority, the read fails. This ends the attempts of a client that has lost its lock.
        if let Some(holder) = holder {
            holder.check().await?;
        }

        let topic = value.topic.to_string();
        let read = v1::ValuesRequest { topic, sizes_only: true, ..<_>::default() };
        let has_value = !self.read(read).await?.values.is_empty();
        if may_be_pattern && !has_value { Err(pattern_error(&value.topic)) } else { Ok(()) }
    }

    /// Publishes the rumor of a confirmed change, which brings it to observers and subscribers. Returns its number.
    async fn announce(
        &self,
        value: &Value,
        version: Version,
        id: Option<MessageId>,
    ) -> Result<u64, Status> {
        let mut value = value.clone();
        value.version = version;

        let announced =
            self.messages.publisher(value.topic.clone(), id).announce(Arc::new(value)).await;
        let sequence =
            announced.map_err(|error| unknown(format!("the value has changed, but {error}")))?;
        self.messages.published.fetch_add(1, Ordering::Relaxed);
        Ok(sequence)
    }
}

/// Returns the id of a change. It is the same in all attempts, so the members can recognize a repetition.
fn change_id(id: Option<MessageId>, content: Option<&Bytes>) -> u64 {
    let Some(id) = id else { return random_id() };

    let content = content.map_or(0, |content| hash64(content));
    hash64([id.series, id.number, content].map(u64::to_be_bytes).as_flattened())
}
