//! Converts the answers of an agent to reports.

use super::v1::{self, delivery::Kind};
use crate::output::{
    AgentStatus, DrainLine, HolderLine, JobLine, LockLine, MemberLine, Message, MissingLine,
    OtherGroup, PeerState, Reach, Report, Role, RunLine, WaitLine, text_and_base64,
};
use crate::text::lasting;

/// The most holders that a message names.
const HOLDERS_MAX: usize = 3;

impl From<Kind> for Report {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Message(v1::Message { position, time, sender, sequence, payload }) => {
                let (text, base64) = text_and_base64(&payload);
                let message = Message { position, time, sender, sequence, text };
                match base64 {
                    Some(base64) => Self::DeliveredBytes { message, base64 },
                    None => Self::Delivered(message),
                }
            }
            Kind::Missed(v1::Missed { from, to }) => Self::Missed { from, to },
            Kind::Loss(v1::Loss { after, .. }) => Self::Loss { after },
        }
    }
}

impl From<v1::Reach> for Reach {
    fn from(v1::Reach { heard, lacking, missing, .. }: v1::Reach) -> Self {
        Self { heard, lacking, missing }
    }
}

impl From<v1::LockInfo> for LockLine {
    fn from(lock: v1::LockInfo) -> Self {
        Self {
            lock: lock.lock,
            at: Some(lock.at).filter(|at| !at.is_empty()),
            fence: lock.fence,
            waiting: lock.waiting,
            wanted_by: lock.wanted_by,
            shared: lock.shared,
            permits: Some(lock.permits).filter(|permits| *permits > 0),
            holders: lock.holders.into_iter().map(HolderLine::from).collect(),
            lease_ms: lock.lease_ms,
        }
    }
}

impl From<v1::LockHolder> for HolderLine {
    fn from(v1::LockHolder { member, fence, slot, held_ms }: v1::LockHolder) -> Self {
        Self { member, fence, slot, held_ms }
    }
}

impl From<v1::Member> for MemberLine {
    fn from(line: v1::Member) -> Self {
        let state = match line.state() {
            v1::member::State::Up => PeerState::Up,
            v1::member::State::Suspect => PeerState::Suspect,
            v1::member::State::Down | v1::member::State::Unspecified => PeerState::Down,
            v1::member::State::Left => PeerState::Left,
        };
        let role = match (line.member, line.observer) {
            (true, _) => Role::Member,
            (false, true) => Role::Observer,
            (false, false) => Role::Outside,
        };
        let address = Some(line.address).filter(|address| !address.is_empty());
        Self { name: line.name, address, role, state }
    }
}

impl From<v1::MissingMember> for MissingLine {
    fn from(v1::MissingMember { name, member, silent_ms }: v1::MissingMember) -> Self {
        Self { name, member, silent_ms }
    }
}

impl From<v1::StatusResponse> for AgentStatus {
    fn from(status: v1::StatusResponse) -> Self {
        let wait =
            |it: v1::OrderWait| WaitLine { member: it.member, waited_ms: Some(it.waited_ms) };
        Self {
            node: status.node,
            listen: status.listen,
            version: status.version,
            view: Some(status.view).filter(|view| *view > 0),
            quorum: status.quorum,
            changing: status.changing,
            waiting_for: status.waiting_for,
            missing: status.missing.into_iter().map(MissingLine::from).collect(),
            position: status.position,
            order_wait: status.order_wait.map(wait),
            through: Some(status.through).filter(|member| !member.is_empty()),
            draining: status.draining.map(DrainLine::from),
            joins_other: status.joins_other.map(OtherGroup::from),
            strays: status.strays.into_iter().map(OtherGroup::from).collect(),
        }
    }
}

impl From<v1::OtherGroup> for OtherGroup {
    fn from(v1::OtherGroup { name, address }: v1::OtherGroup) -> Self {
        Self { name: Some(name).filter(|name| !name.is_empty()), address }
    }
}

impl From<v1::Draining> for DrainLine {
    fn from(v1::Draining { locks, left_ms }: v1::Draining) -> Self {
        Self { locks, left_ms: Some(left_ms) }
    }
}

impl From<v1::JobInfo> for JobLine {
    fn from(v1::JobInfo { lock, last, success, running }: v1::JobInfo) -> Self {
        let (last, success) = (last.unwrap_or_default().into(), success.map(RunLine::from));
        Self { lock, running, last, success }
    }
}

impl From<v1::Run> for RunLine {
    fn from(run: v1::Run) -> Self {
        let v1::Run { machine, called_ms, period_ms, fence, duration_ms, exit_code, next_due_ms } =
            run;
        Self { machine, called_ms, period_ms, fence, duration_ms, exit_code, next_due_ms }
    }
}

impl v1::HoldersResponse {
    /// Describes the holders, if there are any: "held by web2 for 3 min; 1 other client waits".
    pub fn describe(&self) -> Option<String> {
        let holder =
            |it: &v1::LockHolder| format!("by {} for {}", it.member, lasting(it.held_ms()));
        let mut holders: Vec<String> = self.holders.iter().take(HOLDERS_MAX).map(holder).collect();
        if self.holders.len() > HOLDERS_MAX {
            holders.push(format!("and by {} more", self.holders.len() - HOLDERS_MAX));
        }
        let waiting = match self.waiting {
            0 => String::new(),
            1 => "; 1 other client waits".into(),
            many => format!("; {many} other clients wait"),
        };
        (!holders.is_empty()).then(|| format!("held {}{waiting}", holders.join(", ")))
    }
}
