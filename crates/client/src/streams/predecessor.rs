//! Finds the progress that a named subscription has saved at another agent, which its present one has replaced.
//!
//! Machines may share a state directory, so progress at another agent can also belong to a reader of its own.

use crate::{
    api::{
        readiness::Subject,
        v1::{self, member::State},
    },
    doubt::doubt_of,
    fault::{CallError, CallResult},
    link::{Link, Policy, RESTART_MAX, RETRY_DELAY},
    state_dir::file_name,
};
use serde::{Deserialize, Serialize};
use std::{
    fs::{File, TryLockError},
    path::{Path, PathBuf},
};
use tokio::time::{Instant, sleep};

/// Says how a reader has reached its agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Contact {
    address: String,
    /// The first group in the history of the agent's group, or 0 if that is unknown.
    origin: u64,
    /// A group does not remember the observers that are away.
    #[serde(default)]
    is_observer: bool,
}

/// The progress of the same name and subject at another agent.
#[derive(Debug)]
pub(super) struct Candidate {
    /// The name of that agent, as that of its directory.
    pub(super) agent: String,
    pub(super) path: PathBuf,
    /// Places of version 0.1 lack this.
    pub(super) contact: Option<Contact>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// The progress belongs to another reader.
    Separate,
    Replaced,
    /// Its agent may return.
    Unclear,
}

/// What the present agent knows of the others.
struct Census {
    contact: Contact,
    own_name: String,
    members: Vec<v1::Member>,
    /// Whether it knows all agents that are running.
    is_current: bool,
}

impl Contact {
    pub(super) fn of(link: &Link, status: &v1::StatusResponse) -> Self {
        let origin = if status.provisional { 0 } else { status.origin };
        Self { address: link.agent.address.to_string(), origin, is_observer: status.observer }
    }

    fn has_other_group(&self, other: &Self) -> bool {
        self.origin != 0 && other.origin != 0 && self.origin != other.origin
    }
}

impl Candidate {
    fn is_in_use(&self) -> bool {
        File::open(self.path.with_extension("lock"))
            .is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }
}

/// Returns the progress that belongs at the path `own`, if there is any. Fails if that is unclear.
pub(super) async fn choose(
    link: &mut Link,
    mut candidates: Vec<Candidate>,
    own: &Path,
) -> CallResult<Option<Candidate>> {
    if candidates.is_empty() {
        return Ok(None);
    }

    let deadline = Instant::now() + RESTART_MAX;
    let census = loop {
        let census = link.repeat(Policy::Prompt, Census::take).await?;
        let is_clear = candidates.iter().all(|it| census.judge(it) != Verdict::Unclear);
        if is_clear || census.is_current || Instant::now() >= deadline {
            break census;
        }
        sleep(RETRY_DELAY).await;
    };

    candidates.retain(|it| match census.judge(it) {
        Verdict::Separate => false,
        Verdict::Replaced => true,
        // A reader that is running keeps its progress.
        Verdict::Unclear => !it.is_in_use(),
    });
    match &candidates[..] {
        [] => Ok(None),
        [only] if census.judge(only) == Verdict::Replaced => Ok(candidates.pop()),
        _ => Err(unclear(&candidates, own)),
    }
}

impl Census {
    async fn take(link: &mut Link) -> CallResult<Self> {
        let status = link.local_status().await?;
        let mut calls = link.agent.calls.clone();
        let answer = link.agent.promptly(calls.members(v1::MembersRequest {})).await?;

        let is_current = doubt_of(&status, Subject::Values).is_none();
        Ok(Self {
            contact: Contact::of(link, &status),
            own_name: status.node,
            members: link.check(answer)?.into_inner().members,
            is_current,
        })
    }

    fn judge(&self, candidate: &Candidate) -> Verdict {
        let own = self.members.iter().find(|it| it.name == self.own_name);
        let has_own_address =
            |other: &v1::Member| own.is_some_and(|it| it.address == other.address);
        let saved = candidate.contact.as_ref();
        let has_other_group = saved.is_some_and(|it| it.has_other_group(&self.contact));
        let is_elsewhere = saved.is_some_and(|it| it.address != self.contact.address);
        // Only of its own members does a group know that they are gone for good. A place of 0.1 counts as a member's.
        let was_member = !has_other_group && saved.is_none_or(|it| !it.is_observer);

        match self.members.iter().find(|it| file_name(&it.name) == candidate.agent) {
            // The group may not have noticed the end of that agent yet.
            Some(other) if !other.address.is_empty() && has_own_address(other) => Verdict::Replaced,
            Some(other) if other.state() == State::Up => Verdict::Separate,
            Some(other) if is_expected(other) => Verdict::Unclear,
            None if has_other_group && is_elsewhere => Verdict::Separate,
            _ if self.is_current && was_member => Verdict::Replaced,
            _ => Verdict::Unclear,
        }
    }
}

fn is_expected(agent: &v1::Member) -> bool {
    let is_missed = agent.state() == State::Down && !agent.dispensable;
    agent.member || agent.absent || agent.state() == State::Suspect || is_missed
}

fn unclear(candidates: &[Candidate], own: &Path) -> CallError {
    let paths: Vec<_> = candidates.iter().map(|it| it.path.display().to_string()).collect();
    CallError::misconfigured(format!(
        "this subscription has no progress at this agent, but at another one that does not seem to run: {}. If this \
         agent replaces that one, move the file to {}, together with its .journal if there is one. Otherwise start \
         that agent first, choose another name, or remove that progress to start over",
        paths.join(" or "),
        own.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contact(address: &str, origin: u64) -> Contact {
        Contact { address: address.into(), origin, is_observer: false }
    }

    fn judge(other: Option<v1::Member>, saved: Option<Contact>, is_current: bool) -> Verdict {
        let own = v1::Member { name: "new".into(), address: "host:1".into(), ..<_>::default() };
        let members = [own].into_iter().chain(other).collect();
        let census =
            Census { contact: contact("here", 1), own_name: "new".into(), members, is_current };
        census.judge(&Candidate { agent: "old".into(), path: PathBuf::new(), contact: saved })
    }

    #[test]
    fn listed_agent_is_replaced_unless_the_group_expects_it() {
        for (state, member, address, expected) in [
            (State::Up, true, "host:2", Verdict::Separate),
            (State::Up, true, "host:1", Verdict::Replaced),
            (State::Suspect, false, "host:2", Verdict::Unclear),
            (State::Down, true, "host:2", Verdict::Unclear),
            (State::Down, false, "host:2", Verdict::Unclear),
            (State::Left, false, "host:2", Verdict::Replaced),
        ] {
            let other = v1::Member {
                name: "old".into(),
                state: state.into(),
                member,
                address: address.into(),
                ..<_>::default()
            };
            let saved = Some(contact("here", 1));
            assert_eq!(judge(Some(other), saved, true), expected, "{state:?} at {address}");
        }
    }

    #[test]
    fn unknown_agent_is_replaced_unless_it_was_an_observer_or_in_another_group() {
        let observer = Contact { is_observer: true, ..contact("here", 1) };
        assert_eq!(judge(None, Some(observer), true), Verdict::Unclear);
        assert_eq!(judge(None, None, true), Verdict::Replaced);
        assert_eq!(judge(None, Some(contact("here", 1)), false), Verdict::Unclear);
        assert_eq!(judge(None, Some(contact("there", 1)), true), Verdict::Replaced);
        assert_eq!(judge(None, Some(contact("here", 2)), true), Verdict::Unclear);
        assert_eq!(judge(None, Some(contact("there", 2)), true), Verdict::Separate);
    }
}
