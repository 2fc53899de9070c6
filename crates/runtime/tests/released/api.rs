//! The public API of release 859ad65a. `make released` writes this file: do not edit it.

#![allow(warnings, clippy::all, clippy::pedantic, reason = "generated code")]

use roundelay::core;

fn is_send<T: Send>(future: T) -> T { future }

fn core__bootstrap__Bootstrap() where core::bootstrap::Bootstrap: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::bootstrap::Message, Timer = core::bootstrap::Timer, Command = core::bootstrap::Command, Event = core::bootstrap::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Bootstrap;
    let _ = |it: It| -> core::founding::Bootstrap { it };
    let _ = |it: It| -> core::founding::Founding { it };
}
fn core__bootstrap__Bootstrap__new(a0: core::bootstrap::Config) -> core::bootstrap::Bootstrap { core::bootstrap::Bootstrap::new(a0) }
fn core__bootstrap__Bootstrap__lists(a0: &core::bootstrap::Bootstrap, a1: core::id::NodeId) -> bool { core::bootstrap::Bootstrap::lists(a0, a1) }
fn core__bootstrap__Bootstrap__is_active_with(a0: &core::bootstrap::Bootstrap, a1: core::id::NodeId) -> bool { core::bootstrap::Bootstrap::is_active_with(a0, a1) }
fn core__bootstrap__Bootstrap__status(a0: &core::bootstrap::Bootstrap) -> core::bootstrap::Status { core::bootstrap::Bootstrap::status(a0) }
fn core__bootstrap__Bootstrap__group_id(a0: &core::bootstrap::Bootstrap) -> Option<u64> { core::bootstrap::Bootstrap::group_id(a0) }
fn core__bootstrap__Bootstrap__run(a0: &core::bootstrap::Bootstrap) -> Option<u64> { core::bootstrap::Bootstrap::run(a0) }
fn core__bootstrap__Bootstrap__open_group(a0: &core::bootstrap::Bootstrap) -> Option<core::bootstrap::GroupId> { core::bootstrap::Bootstrap::open_group(a0) }

fn core__bootstrap__Command() where core::bootstrap::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Command;
    let _ = |it: It| -> core::founding::Command { it };
    let _: It = It::Start;
    let _: It = It::Leave;
    let _ = |run: u64, view: core::view::View| -> It { It::Adopt { run, view } };
    let _: It = It::Use;
    let _ = |a0: core::id::NodeId| -> It { It::Follow(a0) };
    let _ = |run: u64, view: core::view::View| -> It { It::Change { run, view } };
    let _ = |a0: Vec<core::id::Name>| -> It { It::StartWithout(a0) };
    let _: It = It::AllowAbsent;
    let _ = |it: It| match it { It::Start { .. } | It::Leave { .. } | It::Adopt { .. } | It::Use { .. } | It::Follow { .. } | It::Change { .. } | It::StartWithout { .. } | It::AllowAbsent { .. } => {} };
}

fn core__bootstrap__Config() where core::bootstrap::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Config;
    let _ = |it: It| -> core::founding::Config { it };
    let _ = |name: core::id::Name, life: core::id::InstanceId, list: Vec<core::id::Name>, next: Option<core::id::Name>, trigger: core::bootstrap::Trigger, mode: core::tokenring::Mode, lease: std::time::Duration, first_view: u64, open: bool| -> It { core::bootstrap::Config { name, life, list, next, trigger, mode, lease, first_view, open } };
}

fn core__bootstrap__Event() where core::bootstrap::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::bootstrap::Event>, core::stack::Event: From<core::bootstrap::Event> {
    type It = core::bootstrap::Event;
    let _ = |it: It| -> core::founding::Event { it };
    let _ = |a0: Vec<core::id::Name>| -> It { It::WaitingFor(a0) };
    let _ = |run: u64, value: Box<core::view::Value>| -> It { It::Installed { run, value } };
    let _ = |a0: core::bootstrap::StartError| -> It { It::Refused(a0) };
    let _ = |run: u64| -> It { It::Outside { run } };
    let _ = |peer: core::id::NodeId, its: u64, own: u64, kin: core::bootstrap::Kin| -> It { It::OtherGroup { peer, its, own, kin } };
    let _ = |it: It| match it { It::WaitingFor { .. } | It::Installed { .. } | It::Refused { .. } | It::Outside { .. } | It::OtherGroup { .. } => {} };
}

fn core__bootstrap__GroupId() where core::bootstrap::GroupId: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::GroupId;
    let _ = |it: It| -> core::founding::GroupId { it };
    let _ = |run: u64, lineage: u64| -> It { core::bootstrap::GroupId { run, lineage } };
}
fn core__bootstrap__GroupId__is_apart_from(a0: core::bootstrap::GroupId, a1: core::bootstrap::GroupId) -> bool { core::bootstrap::GroupId::is_apart_from(a0, a1) }

fn core__bootstrap__Kin() where core::bootstrap::Kin: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Kin;
    let _ = |it: It| -> core::founding::Kin { it };
    let _: It = It::Older;
    let _: It = It::Newer;
    let _: It = It::Apart;
    let _ = |it: It| match it { It::Older { .. } | It::Newer { .. } | It::Apart { .. } => {} };
}

fn core__bootstrap__Message() where core::bootstrap::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::bootstrap::Message>, core::stack::Message: From<core::bootstrap::Message> {
    type It = core::bootstrap::Message;
    let _ = |it: It| -> core::founding::Message { it };
    let _ = |start: core::bootstrap::Start, digest: u64, path: Vec<core::bootstrap::Step>| -> It { It::Walk { start, digest, path } };
    let _ = |run: u64, reason: core::bootstrap::Refusal| -> It { It::Refuse { run, reason } };
    let _ = |run: u64| -> It { It::Withdraw { run } };
    let _ = |run: Option<u64>, nonce: u64| -> It { It::Ask { run, nonce } };
    let _ = |nonce: u64, run: u64, view: core::view::View, founder: u16| -> It { It::Announce { nonce, run, view, founder } };
    let _ = |run: u64, answer: bool| -> It { It::Active { run, answer } };
    let _ = |start: core::bootstrap::Start, digest: u64, absent: u64, path: Vec<core::bootstrap::Step>| -> It { It::WalkWithout { start, digest, absent, path } };
    let _ = |it: It| match it { It::Walk { .. } | It::Refuse { .. } | It::Withdraw { .. } | It::Ask { .. } | It::Announce { .. } | It::Active { .. } | It::WalkWithout { .. } => {} };
}

fn core__bootstrap__Phase() where core::bootstrap::Phase: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Phase;
    let _ = |it: It| -> core::founding::Phase { it };
    let _: It = It::Idle;
    let _: It = It::Tentative;
    let _: It = It::Active;
    let _: It = It::Installed;
    let _: It = It::Outside;
    let _ = |it: It| match it { It::Idle { .. } | It::Tentative { .. } | It::Active { .. } | It::Installed { .. } | It::Outside { .. } => {} };
}

fn core__bootstrap__Refusal() where core::bootstrap::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Refusal;
    let _ = |it: It| -> core::founding::Refusal { it };
    let _ = |by: u16| -> It { It::AlreadyStarted { by } };
    let _ = |to: u16| -> It { It::GaveWay { to } };
    let _: It = It::OtherList;
    let _: It = It::Forgotten;
    let _ = |first: u16, second: u16, next: u16| -> It { It::SharedSuccessor { first, second, next } };
    let _ = |a0: Vec<u16>| -> It { It::LeftOut(a0) };
    let _ = |it: It| match it { It::AlreadyStarted { .. } | It::GaveWay { .. } | It::OtherList { .. } | It::Forgotten { .. } | It::SharedSuccessor { .. } | It::LeftOut { .. } => {} };
}

fn core__bootstrap__Start() where core::bootstrap::Start: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Start;
    let _ = |it: It| -> core::founding::Start { it };
    let _ = |index: u16, run: u64| -> It { core::bootstrap::Start { index, run } };
}

fn core__bootstrap__StartError() where core::bootstrap::StartError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::StartError;
    let _ = |it: It| -> core::founding::StartError { it };
    let _: It = It::Starting;
    let _ = |a0: core::id::Name| -> It { It::AlreadyStarted(a0) };
    let _ = |a0: core::id::Name| -> It { It::GaveWay(a0) };
    let _: It = It::OtherList;
    let _ = |a0: core::id::Name, a1: core::id::Name, a2: core::id::Name| -> It { It::SharedSuccessor(a0, a1, a2) };
    let _ = |a0: Vec<core::id::Name>| -> It { It::LeftOut(a0) };
    let _: It = It::NoGroup;
    let _ = |it: It| match it { It::Starting { .. } | It::AlreadyStarted { .. } | It::GaveWay { .. } | It::OtherList { .. } | It::SharedSuccessor { .. } | It::LeftOut { .. } | It::NoGroup { .. } => {} };
}

fn core__bootstrap__Status() where core::bootstrap::Status: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Status;
    let _ = |it: It| -> core::founding::Status { it };
    let _ = |phase: core::bootstrap::Phase, absent: Vec<core::id::NodeId>, run: Option<u64>| -> It { core::bootstrap::Status { phase, absent, run } };
}

fn core__bootstrap__Step() where core::bootstrap::Step: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Step;
    let _ = |it: It| -> core::founding::Step { it };
    let _ = |position: u16, life: core::id::InstanceId, next: u16| -> It { core::bootstrap::Step { position, life, next } };
}

fn core__bootstrap__Timer() where core::bootstrap::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::bootstrap::Timer>, core::stack::Timer: From<core::bootstrap::Timer> {
    type It = core::bootstrap::Timer;
    let _ = |it: It| -> core::founding::Timer { it };
    let _: It = It::Repeat;
    let _ = |it: It| match it { It::Repeat { .. } => {} };
}

fn core__bootstrap__Trigger() where core::bootstrap::Trigger: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::bootstrap::Trigger;
    let _ = |it: It| -> core::founding::Trigger { it };
    let _ = |it: It| -> roundelay::Trigger { it };
    let _: It = It::Command;
    let _: It = It::FirstOfList;
    let _ = |it: It| match it { It::Command { .. } | It::FirstOfList { .. } => {} };
}

fn core__branch__Branch() where core::branch::Branch: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::branch::Branch;
    let _ = |it: &mut It, new: u64| if let core::branch::Branch { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::branch::Branch { view: old, .. } = it { *old = new };
}
fn core__branch__Branch__of(a0: u64, a1: &core::view::Value) -> core::branch::Branch { core::branch::Branch::of(a0, a1) }
fn core__branch__Branch__leads_to(a0: &core::branch::Branch, a1: &core::branch::Branch) -> bool { core::branch::Branch::leads_to(a0, a1) }
fn core__branch__Branch__diverges_from(a0: &core::branch::Branch, a1: &core::branch::Branch) -> bool { core::branch::Branch::diverges_from(a0, a1) }
fn core__branch__Branch__encode(a0: &core::branch::Branch) -> bytes::Bytes { core::branch::Branch::encode(a0) }
fn core__branch__Branch__decode(a0: &[u8]) -> Option<core::branch::Branch> { core::branch::Branch::decode(a0) }

fn core__change__Body() where core::change::Body: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Body;
    let _ = |hears: u64, joiners: Vec<core::id::InstanceId>, wedged: Option<core::view::Ballot>, pace: core::multicast::Pace| -> It { It::Beat { hears, joiners, wedged, pace } };
    let _ = |ballot: core::view::Ballot| -> It { It::Prepare { ballot } };
    let _ = |ballot: core::view::Ballot, accepted: Option<Box<(core::view::Ballot, core::view::Value)>>, report: Box<core::change::Report>| -> It { It::Promise { ballot, accepted, report } };
    let _ = |promised: core::view::Ballot| -> It { It::Refuse { promised } };
    let _ = |ballot: core::view::Ballot, value: Box<core::view::Value>| -> It { It::Accept { ballot, value } };
    let _ = |ballot: core::view::Ballot| -> It { It::Accepted { ballot } };
    let _ = |value: Box<core::view::Value>| -> It { It::Decided { value } };
    let _: It = It::Ask;
    let _ = |name: core::id::Name, life: core::id::InstanceId, next: Option<core::id::Name>, hears: Vec<core::id::NodeId>, shares: bool| -> It { It::Join { name, life, next, hears, shares } };
    let _ = |reason: core::change::JoinRefusal| -> It { It::JoinRefused { reason } };
    let _: It = It::Leave;
    let _ = |a0: Box<core::change::Claim>| -> It { It::Claim(a0) };
    let _ = |it: It| match it { It::Beat { .. } | It::Prepare { .. } | It::Promise { .. } | It::Refuse { .. } | It::Accept { .. } | It::Accepted { .. } | It::Decided { .. } | It::Ask { .. } | It::Join { .. } | It::JoinRefused { .. } | It::Leave { .. } | It::Claim { .. } => {} };
}

fn core__change__Claim() where core::change::Claim: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Claim;
    let _ = |branch: core::branch::Branch, is_listed: bool, condition: core::change::Condition| -> It { core::change::Claim { branch, is_listed, condition } };
}

fn core__change__Command() where core::change::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Command;
    let _ = |cluster: u64, value: Box<core::view::Value>| -> It { It::Found { cluster, value } };
    let _ = |cluster: u64| -> It { It::Join { cluster } };
    let _ = |a0: core::id::NodeId| -> It { It::Trust(a0) };
    let _ = |peer: core::id::NodeId, link: bool| -> It { It::Suspect { peer, link } };
    let _ = |a0: core::multicast::Pace| -> It { It::Pace(a0) };
    let _: It = It::Beat;
    let _ = |order: Option<core::multicast::Report>, lock: Option<Box<core::tokenring::Report>>| -> It { It::Report { order, lock } };
    let _ = |a0: core::multicast::Report| -> It { It::Remember(a0) };
    let _: It = It::Gathered;
    let _: It = It::Lacking;
    let _ = |peer: core::id::NodeId, view: u64| -> It { It::Stray { peer, view } };
    let _ = |position: u64| -> It { It::Raise { position } };
    let _: It = It::Renew;
    let _: It = It::Ready;
    let _: It = It::Leave;
    let _ = |a0: Vec<core::id::Name>| -> It { It::Force(a0) };
    let _ = |a0: u64| -> It { It::Exceed(a0) };
    let _ = |it: It| match it { It::Found { .. } | It::Join { .. } | It::Trust { .. } | It::Suspect { .. } | It::Pace { .. } | It::Beat { .. } | It::Report { .. } | It::Remember { .. } | It::Gathered { .. } | It::Lacking { .. } | It::Stray { .. } | It::Raise { .. } | It::Renew { .. } | It::Ready { .. } | It::Leave { .. } | It::Force { .. } | It::Exceed { .. } => {} };
}

fn core__change__Condition() where core::change::Condition: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Condition;
    let _: It = It::Working;
    let _: It = It::Waiting;
    let _: It = It::Stalled;
    let _ = |it: It| match it { It::Working { .. } | It::Waiting { .. } | It::Stalled { .. } => {} };
}

fn core__change__Config() where core::change::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Config;
    let _ = |name: core::id::Name, life: core::id::InstanceId, next: Option<core::id::Name>, grace: std::time::Duration, patience: std::time::Duration, repeat: std::time::Duration, evict_slow: Option<std::time::Duration>| -> It { core::change::Config { name, life, next, grace, patience, repeat, evict_slow } };
}

fn core__change__Event() where core::change::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::change::Event>, core::stack::Event: From<core::change::Event> {
    type It = core::change::Event;
    let _ = |value: Box<core::view::Value>| -> It { It::Restored { value } };
    let _: It = It::Wedged;
    let _ = |cut: Box<core::multicast::Cut>, holders: Vec<core::multicast::Holder>, insists: bool| -> It { It::Gather { cut, holders, insists } };
    let _ = |value: Box<core::view::Value>, joins: bool| -> It { It::Installed { value, joins } };
    let _ = |left: bool, slow: bool| -> It { It::Out { left, slow } };
    let _ = |regained: bool| -> It { It::Quorum { regained } };
    let _ = |a0: core::change::JoinRefusal| -> It { It::JoinRefused(a0) };
    let _ = |a0: core::change::ForceError| -> It { It::ForceRefused(a0) };
    let _ = |to: core::id::NodeId| -> It { It::GaveWay { to } };
    let _ = |from: core::id::NodeId| -> It { It::Split { from } };
    let _ = |it: It| match it { It::Restored { .. } | It::Wedged { .. } | It::Gather { .. } | It::Installed { .. } | It::Out { .. } | It::Quorum { .. } | It::JoinRefused { .. } | It::ForceRefused { .. } | It::GaveWay { .. } | It::Split { .. } => {} };
}

fn core__change__ForceError() where core::change::ForceError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::change::ForceError;
    let _: It = It::NotAMember;
    let _: It = It::UnderWay;
    let _ = |name: core::id::Name, members: Vec<core::id::Name>| -> It { It::Unknown { name, members } };
    let _ = |name: core::id::Name, by: core::id::Name| -> It { It::Alive { name, by } };
    let _ = |a0: Vec<core::id::Name>| -> It { It::Missing(a0) };
    let _ = |a0: Vec<core::id::Name>| -> It { It::Unanswered(a0) };
    let _: It = It::Majority;
    let _: It = It::UsedUp;
    let _ = |it: It| match it { It::NotAMember { .. } | It::UnderWay { .. } | It::Unknown { .. } | It::Alive { .. } | It::Missing { .. } | It::Unanswered { .. } | It::Majority { .. } | It::UsedUp { .. } => {} };
}

fn core__change__JoinRefusal() where core::change::JoinRefusal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::JoinRefusal;
    let _ = |it: It| -> roundelay::JoinRefusal { it };
    let _: It = It::NameTaken;
    let _: It = It::Full;
    let _ = |of: core::id::NodeId, by: core::id::NodeId| -> It { It::Unheard { of, by } };
    let _ = |it: It| match it { It::NameTaken { .. } | It::Full { .. } | It::Unheard { .. } => {} };
}

fn core__change__Message() where core::change::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::change::Message>, core::stack::Message: From<core::change::Message> {
    type It = core::change::Message;
    let _ = |cluster: u64, view: u64, body: core::change::Body| -> It { core::change::Message { cluster, view, body } };
}

fn core__change__Report() where core::change::Report: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Report;
    let _ = |life: Option<core::id::InstanceId>, leaves: bool, order: Option<core::multicast::Report>, lock: Option<core::tokenring::Report>, ceiling: u64| -> It { core::change::Report { life, leaves, order, lock, ceiling } };
}

fn core__change__Status() where core::change::Status: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::change::Status;
    let _ = |view: Option<core::view::View>, member: bool, wedged: bool, mute: bool, quorum: bool, unheard: Vec<core::id::NodeId>, complete: bool, ignored: u64| -> It { core::change::Status { view, member, wedged, mute, quorum, unheard, complete, ignored } };
}

fn core__change__Timer() where core::change::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::change::Timer>, core::stack::Timer: From<core::change::Timer> {
    type It = core::change::Timer;
    let _: It = It::Grace;
    let _: It = It::Repeat;
    let _: It = It::Patience;
    let _ = |it: It| match it { It::Grace { .. } | It::Repeat { .. } | It::Patience { .. } => {} };
}

fn core__change__ViewChange() where core::change::ViewChange: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::change::Message, Timer = core::change::Timer, Command = core::change::Command, Event = core::change::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::change::ViewChange;
}
fn core__change__ViewChange__group_id(a0: &core::change::ViewChange) -> u64 { core::change::ViewChange::group_id(a0) }
fn core__change__ViewChange__cluster(a0: &core::change::ViewChange) -> u64 { core::change::ViewChange::cluster(a0) }
fn core__change__ViewChange__view<'this>(a0: &'this core::change::ViewChange) -> Option<&'this core::view::View> { core::change::ViewChange::view(a0) }
fn core__change__ViewChange__is_open(a0: &core::change::ViewChange, a1: u64) -> bool { core::change::ViewChange::is_open(a0, a1) }
fn core__change__ViewChange__is_silent(a0: &core::change::ViewChange) -> bool { core::change::ViewChange::is_silent(a0) }
fn core__change__ViewChange__is_outside(a0: &core::change::ViewChange) -> bool { core::change::ViewChange::is_outside(a0) }
fn core__change__ViewChange__evict_slow(a0: &core::change::ViewChange) -> Option<std::time::Duration> { core::change::ViewChange::evict_slow(a0) }
fn core__change__ViewChange__underway(a0: &core::change::ViewChange) -> Vec<u64> { core::change::ViewChange::underway(a0) }
fn core__change__ViewChange__status(a0: &core::change::ViewChange) -> core::change::Status { core::change::ViewChange::status(a0) }
fn core__change__ViewChange__new(a0: core::change::Config) -> core::change::ViewChange { core::change::ViewChange::new(a0) }

fn core__detector__Beat() where core::detector::Beat: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::detector::Beat;
    let _ = |sent: u32, answers: u32, kept: u32| -> It { core::detector::Beat { sent, answers, kept } };
}

fn core__detector__Command() where core::detector::Command: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::detector::Command;
    let _ = |a0: core::id::NodeId| -> It { It::Heard(a0) };
    let _: It = It::Leave;
    let _ = |it: It| match it { It::Heard { .. } | It::Leave { .. } => {} };
}

fn core__detector__Config() where core::detector::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::detector::Config;
    let _ = |heartbeat: std::time::Duration, suspect_min: std::time::Duration| -> It { core::detector::Config { heartbeat, suspect_min } };
}

fn core__detector__Detector() where core::detector::Detector: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::detector::Message, Timer = core::detector::Timer, Command = core::detector::Command, Event = core::detector::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::detector::Detector;
}
fn core__detector__Detector__new(a0: core::detector::Config) -> core::detector::Detector { core::detector::Detector::new(a0) }
fn core__detector__Detector__peers(a0: &core::detector::Detector) -> Vec<(core::id::NodeId, core::detector::State)> { core::detector::Detector::peers(a0) }
fn core__detector__Detector__state(a0: &core::detector::Detector, a1: core::id::NodeId) -> Option<core::detector::State> { core::detector::Detector::state(a0, a1) }
fn core__detector__Detector__heard(a0: &core::detector::Detector, a1: core::id::NodeId) -> Option<core::time::Time> { core::detector::Detector::heard(a0, a1) }
fn core__detector__Detector__round_trip(a0: &core::detector::Detector, a1: core::id::NodeId) -> Option<std::time::Duration> { core::detector::Detector::round_trip(a0, a1) }
fn core__detector__Detector__rest(a0: &mut core::detector::Detector, a1: impl Fn(core::id::NodeId) -> bool) { core::detector::Detector::rest(a0, a1) }
fn core__detector__Detector__latency(a0: &core::detector::Detector) -> Option<std::time::Duration> { core::detector::Detector::latency(a0) }
fn core__detector__Detector__hears_as_ever(a0: &mut core::detector::Detector, a1: core::id::NodeId, a2: core::time::Time) -> bool { core::detector::Detector::hears_as_ever(a0, a1, a2) }
fn core__detector__Detector__hear_if_up(a0: &mut core::detector::Detector, a1: core::id::NodeId, a2: core::time::Time) -> bool { core::detector::Detector::hear_if_up(a0, a1, a2) }

fn core__detector__Event() where core::detector::Event: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::detector::Event>, core::stack::Event: From<core::detector::Event> {
    type It = core::detector::Event;
    let _ = |peer: core::id::NodeId, state: core::detector::State| -> It { It::Changed { peer, state } };
    let _ = |it: It| match it { It::Changed { .. } => {} };
}

fn core__detector__Message() where core::detector::Message: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::detector::Message>, core::stack::Message: From<core::detector::Message> {
    type It = core::detector::Message;
    let _ = |a0: core::detector::Beat| -> It { It::Heartbeat(a0) };
    let _: It = It::Goodbye;
    let _ = |it: It| match it { It::Heartbeat { .. } | It::Goodbye { .. } => {} };
}

fn core__detector__State() where core::detector::State: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::detector::State;
    let _ = |it: It| -> roundelay::PeerState { it };
    let _: It = It::Up;
    let _: It = It::Suspect;
    let _: It = It::Down;
    let _: It = It::Left;
    let _ = |it: It| match it { It::Up { .. } | It::Suspect { .. } | It::Down { .. } | It::Left { .. } => {} };
}

fn core__detector__Timer() where core::detector::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::detector::Timer>, core::stack::Timer: From<core::detector::Timer> {
    type It = core::detector::Timer;
    let _: It = It::Tick;
    let _ = |it: It| match it { It::Tick { .. } => {} };
}

fn core__disk__Event() where core::disk::Event: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Event: From<core::disk::Event> {
    type It = core::disk::Event;
    let _: It = It::TestWanted;
    let _ = |probation: std::time::Duration| -> It { It::Resting { probation } };
    let _: It = It::Recovered;
    let _ = |a0: core::id::NodeId| -> It { It::SlowMember(a0) };
    let _ = |a0: core::id::NodeId| -> It { It::StallingMember(a0) };
    let _: It = It::Stalling;
}

const _: std::time::Duration = core::disk::SLOW;

fn core__fitness__Cause() where core::fitness::Cause: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::fitness::Cause;
    let _: It = It::SlowDisk;
    let _: It = It::CannotSave;
    let _: It = It::Stalls;
}

const _: std::time::Duration = core::fitness::QUICK;

fn core__fitness__Unfitness() where core::fitness::Unfitness: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::fitness::Unfitness;
    let _ = |it: &mut It, new: core::fitness::Cause| if let core::fitness::Unfitness { cause: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::fitness::Unfitness { is_past: old, .. } = it { *old = new };
}

fn core__gossip__Command() where core::gossip::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Command;
    let _ = |ticket: core::gossip::Ticket, topic: core::gossip::Topic, payload: bytes::Bytes| -> It { It::Publish { ticket, topic, payload } };
    let _ = |sequence: u64| -> It { It::Follow { sequence } };
    let _ = |sequence: u64| -> It { It::Unfollow { sequence } };
    let _: It = It::Confirm;
    let _ = |a0: bool| -> It { It::InOrder(a0) };
    let _ = |name: core::id::Name, address: String| -> It { It::Join { name, address } };
    let _ = |a0: core::id::NodeId| -> It { It::Absent(a0) };
    let _ = |a0: std::time::Duration| -> It { It::Latency(a0) };
    let _: It = It::Leave;
    let _ = |a0: core::id::NodeId| -> It { It::Forget(a0) };
    let _ = |a0: core::id::NodeId| -> It { It::AddNeighbor(a0) };
    let _ = |it: It| match it { It::Publish { .. } | It::Follow { .. } | It::Unfollow { .. } | It::Confirm { .. } | It::InOrder { .. } | It::Join { .. } | It::Absent { .. } | It::Latency { .. } | It::Leave { .. } | It::Forget { .. } | It::AddNeighbor { .. } => {} };
}

fn core__gossip__Compared() where core::gossip::Compared: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Compared;
    let _: It = It::Members;
    let _: It = It::Rumors;
    let _ = |it: It| match it { It::Members { .. } | It::Rumors { .. } => {} };
}

fn core__gossip__Config() where core::gossip::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Config;
    let _ = |name: core::id::Name, life: core::id::InstanceId, neighbors: core::gossip::Neighbors, strategy: core::gossip::Strategy, rumor_bytes_max: usize, piece_bytes: usize, retention_age: std::time::Duration, retention_bytes: usize, round: std::time::Duration, anti_entropy: std::time::Duration, origins_max: usize| -> It { core::gossip::Config { name, life, neighbors, strategy, rumor_bytes_max, piece_bytes, retention_age, retention_bytes, round, anti_entropy, origins_max } };
}

fn core__gossip__Content() where core::gossip::Content: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Content;
    let _ = |name: core::id::Name| -> It { It::Record { name } };
    let _ = |topic: core::gossip::Topic, payload: bytes::Bytes| -> It { It::User { topic, payload } };
    let _ = |index: u32, count: u32, topic: core::gossip::Topic, payload: bytes::Bytes| -> It { It::Piece { index, count, topic, payload } };
    let _ = |it: It| match it { It::Record { .. } | It::User { .. } | It::Piece { .. } => {} };
}

fn core__gossip__Event() where core::gossip::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::gossip::Event>, core::stack::Event: From<core::gossip::Event> {
    type It = core::gossip::Event;
    let _ = |a0: core::gossip::Heard| -> It { It::Heard(a0) };
    let _ = |missed: u64, heard: core::gossip::Heard| -> It { It::InOrder { missed, heard } };
    let _ = |ticket: core::gossip::Ticket, sequence: u64| -> It { It::Published { ticket, sequence } };
    let _ = |ticket: core::gossip::Ticket, reason: core::gossip::Refusal| -> It { It::Refused { ticket, reason } };
    let _ = |sequence: u64, heard: usize, lacking: usize, missing: Vec<core::id::NodeId>| -> It { It::HeardBy { sequence, heard, lacking, missing } };
    let _ = |a0: core::id::NodeId| -> It { It::NeighborUp(a0) };
    let _ = |a0: core::gossip::Member| -> It { It::Member(a0) };
    let _ = |address: String| -> It { It::NameTaken { address } };
    let _: It = It::NetworkFull;
    let _: It = It::ContactWanted;
    let _ = |name: core::id::Name, address: String| -> It { It::LinkWanted { name, address } };
    let _ = |a0: core::id::NodeId| -> It { It::LinkUnwanted(a0) };
    let _ = |it: It| match it { It::Heard { .. } | It::InOrder { .. } | It::Published { .. } | It::Refused { .. } | It::HeardBy { .. } | It::NeighborUp { .. } | It::Member { .. } | It::NameTaken { .. } | It::NetworkFull { .. } | It::ContactWanted { .. } | It::LinkWanted { .. } | It::LinkUnwanted { .. } => {} };
}

const _: usize = core::gossip::FOLLOWED_MAX;

fn core__gossip__Gossip() where core::gossip::Gossip: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::gossip::Message, Timer = core::gossip::Timer, Command = core::gossip::Command, Event = core::gossip::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Gossip;
}
fn core__gossip__Gossip__new(a0: core::gossip::Config) -> core::gossip::Gossip { core::gossip::Gossip::new(a0) }
fn core__gossip__Gossip__within(a0: core::gossip::Config, a1: &core::gossip::Roster, a2: std::time::Duration) -> core::gossip::Gossip { core::gossip::Gossip::within(a0, a1, a2) }
fn core__gossip__Gossip__accepts_rumors(a0: &core::gossip::Gossip) -> bool { core::gossip::Gossip::accepts_rumors(a0) }
fn core__gossip__Gossip__unconfirmed_span(a0: &core::gossip::Gossip) -> std::ops::Range<u64> { core::gossip::Gossip::unconfirmed_span(a0) }
fn core__gossip__Gossip__settled(a0: &core::gossip::Gossip) -> impl Iterator<Item = (core::gossip::Origin, u64)> { core::gossip::Gossip::settled(a0) }
fn core__gossip__Gossip__retained<'this>(a0: &'this core::gossip::Gossip) -> impl Iterator<Item = &'this core::gossip::Rumor> { core::gossip::Gossip::retained(a0) }
fn core__gossip__Gossip__brought_by(a0: &core::gossip::Gossip, a1: core::gossip::Origin, a2: u64) -> Option<core::id::NodeId> { core::gossip::Gossip::brought_by(a0, a1, a2) }
fn core__gossip__Gossip__is_joining(a0: &core::gossip::Gossip) -> bool { core::gossip::Gossip::is_joining(a0) }
fn core__gossip__Gossip__members<'this>(a0: &'this core::gossip::Gossip) -> impl Iterator<Item = &'this core::gossip::Member> { core::gossip::Gossip::members(a0) }
fn core__gossip__Gossip__former_members<'this>(a0: &'this core::gossip::Gossip) -> impl Iterator<Item = &'this core::gossip::Member> { core::gossip::Gossip::former_members(a0) }
fn core__gossip__Gossip__group_members<'this>(a0: &'this core::gossip::Gossip) -> impl Iterator<Item = &'this core::gossip::Member> { core::gossip::Gossip::group_members(a0) }
fn core__gossip__Gossip__member<'this>(a0: &'this core::gossip::Gossip, a1: core::id::NodeId) -> Option<&'this core::gossip::Member> { core::gossip::Gossip::member(a0, a1) }
fn core__gossip__Gossip__misses(a0: &core::gossip::Gossip, a1: core::id::NodeId) -> bool { core::gossip::Gossip::misses(a0, a1) }
fn core__gossip__Gossip__is_gone(a0: &core::gossip::Gossip, a1: core::id::NodeId) -> bool { core::gossip::Gossip::is_gone(a0, a1) }
fn core__gossip__Gossip__is_silent(a0: &core::gossip::Gossip, a1: core::id::NodeId) -> bool { core::gossip::Gossip::is_silent(a0, a1) }
fn core__gossip__Gossip__monitors(a0: &core::gossip::Gossip, a1: core::id::NodeId) -> bool { core::gossip::Gossip::monitors(a0, a1) }
fn core__gossip__Gossip__hears_of_silence(a0: &core::gossip::Gossip, a1: core::id::NodeId) -> bool { core::gossip::Gossip::hears_of_silence(a0, a1) }
fn core__gossip__Gossip__status(a0: &core::gossip::Gossip) -> core::gossip::Status { core::gossip::Gossip::status(a0) }

fn core__gossip__Have() where core::gossip::Have: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Have;
    let _ = |origin: core::gossip::Origin, up_to: u64, beyond: Vec<(u64, u64)>| -> It { core::gossip::Have { origin, up_to, beyond } };
}

fn core__gossip__Heard() where core::gossip::Heard: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Heard;
    let _ = |origin: core::gossip::Origin, name: core::id::Name, sequence: u64, hops: u32, topic: core::gossip::Topic, payload: bytes::Bytes| -> It { core::gossip::Heard { origin, name, sequence, hops, topic, payload } };
}

fn core__gossip__Inquiry() where core::gossip::Inquiry: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Inquiry;
    let _ = |origin: core::gossip::Origin, sequence: u64, round: u32, hops: u32| -> It { core::gossip::Inquiry { origin, sequence, round, hops } };
}

const _: usize = core::gossip::MEMBERS_MAX;

fn core__gossip__Member() where core::gossip::Member: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Member;
    let _ = |name: core::id::Name, life: core::id::InstanceId, address: String, incarnation: u64, state: core::gossip::MemberState, in_group: bool| -> It { core::gossip::Member { name, life, address, incarnation, state, in_group } };
}
fn core__gossip__Member__is_announced(a0: &core::gossip::Member) -> bool { core::gossip::Member::is_announced(a0) }

fn core__gossip__MemberState() where core::gossip::MemberState: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::MemberState;
    let _ = |it: It| -> roundelay::MemberState { it };
    let _: It = It::Alive;
    let _: It = It::Dead;
    let _: It = It::Left;
    let _ = |it: It| match it { It::Alive { .. } | It::Dead { .. } | It::Left { .. } => {} };
}

fn core__gossip__Message() where core::gossip::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::gossip::Message>, core::stack::Message: From<core::gossip::Message> {
    type It = core::gossip::Message;
    let _ = |hash: u64, answer: bool, by_parts: bool| -> It { It::Neighbor { hash, answer, by_parts } };
    let _ = |a0: core::gossip::Rumor| -> It { It::Rumor(a0) };
    let _: It = It::Prune;
    let _: It = It::Graft;
    let _ = |origin: core::gossip::Origin, sequence: u64| -> It { It::Known { origin, sequence } };
    let _ = |a0: u64| -> It { It::Hash(a0) };
    let _ = |have: Vec<core::gossip::Have>, answer: bool| -> It { It::Digest { have, answer } };
    let _ = |ranges: Vec<core::gossip::Range>, together: bool| -> It { It::Want { ranges, together } };
    let _ = |a0: Vec<core::gossip::Range>| -> It { It::Forgotten(a0) };
    let _ = |level: u8, rumor: core::gossip::Rumor| -> It { It::Delegated { level, rumor } };
    let _ = |level: u8, members: Vec<core::gossip::Member>| -> It { It::Members { level, members } };
    let _ = |hash: u64, rumors: Option<u64>, whole: bool, watch_me: Option<bool>| -> It { It::Table { hash, rumors, whole, watch_me } };
    let _ = |member: core::id::NodeId, asker: core::id::NodeId| -> It { It::Ping { member, asker } };
    let _ = |member: core::id::NodeId, asker: core::id::NodeId| -> It { It::Ack { member, asker } };
    let _ = |what: core::gossip::Compared, parts: Vec<(u32, u64)>, answer: bool| -> It { It::Parts { what, parts, answer } };
    let _ = |inquiry: core::gossip::Inquiry, level: u8| -> It { It::WhoHeard { inquiry, level } };
    let _ = |inquiry: core::gossip::Inquiry, nodes: Vec<core::id::NodeId>| -> It { It::Hearers { inquiry, nodes } };
    let _ = |origin: core::gossip::Origin, first: u64, said: Vec<(u32, core::gossip::Topic, bytes::Bytes)>| -> It { It::Rumors { origin, first, said } };
    let _ = |it: It| match it { It::Neighbor { .. } | It::Rumor { .. } | It::Prune { .. } | It::Graft { .. } | It::Known { .. } | It::Hash { .. } | It::Digest { .. } | It::Want { .. } | It::Forgotten { .. } | It::Delegated { .. } | It::Members { .. } | It::Table { .. } | It::Ping { .. } | It::Ack { .. } | It::Parts { .. } | It::WhoHeard { .. } | It::Hearers { .. } | It::Rumors { .. } => {} };
}

fn core__gossip__Neighbors() where core::gossip::Neighbors: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Neighbors;
    let _ = |a0: std::collections::BTreeSet<core::id::NodeId>| -> It { It::Listed(a0) };
    let _: It = It::AllLinks;
    let _ = |address: String, in_group: bool, known: Vec<(core::id::Name, String)>| -> It { It::Joined { address, in_group, known } };
    let _ = |it: It| match it { It::Listed { .. } | It::AllLinks { .. } | It::Joined { .. } => {} };
}

fn core__gossip__Origin() where core::gossip::Origin: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Origin;
    let _ = |node: core::id::NodeId, life: core::id::InstanceId| -> It { core::gossip::Origin { node, life } };
}

const _: usize = core::gossip::PIECE_BYTES_MIN;

fn core__gossip__Range() where core::gossip::Range: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Range;
    let _ = |origin: core::gossip::Origin, first: u64, last: u64| -> It { core::gossip::Range { origin, first, last } };
}

fn core__gossip__Refusal() where core::gossip::Refusal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Refusal;
    let _: It = It::TooLarge;
    let _: It = It::Full;
    let _ = |it: It| match it { It::TooLarge { .. } | It::Full { .. } => {} };
}

fn core__gossip__Roster() where core::gossip::Roster: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::gossip::Roster;
}
fn core__gossip__Roster__new(a0: impl IntoIterator<Item = core::gossip::Member>, a1: bool) -> core::gossip::Roster { core::gossip::Roster::new(a0, a1) }

fn core__gossip__Rumor() where core::gossip::Rumor: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Rumor;
    let _ = |origin: core::gossip::Origin, sequence: u64, hops: u32, content: core::gossip::Content| -> It { core::gossip::Rumor { origin, sequence, hops, content } };
}

fn core__gossip__SharedTables() where core::gossip::SharedTables: Default + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::gossip::SharedTables;
}

fn core__gossip__Stamp() where core::gossip::Stamp: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Stamp;
    let _ = |it: It| -> roundelay::Stamp { it };
    let _ = |it: &mut It, new: u64| if let core::gossip::Stamp { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::gossip::Stamp { age_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::id::MessageId>| if let core::gossip::Stamp { id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::gossip::Version>| if let core::gossip::Stamp { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::gossip::Stamp { is_removal: old, .. } = it { *old = new };
}

fn core__gossip__Status() where core::gossip::Status: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Status;
    let _ = |neighbors: Vec<(core::id::NodeId, bool)>, retained: usize, retained_bytes: usize, origins: usize, members: usize, group: Vec<core::gossip::Member>, gone: Vec<core::gossip::Member>, missing: u64, received: u64, duplicates: u64, repaired: u64, unconfirmed: usize, ignored: u64| -> It { core::gossip::Status { neighbors, retained, retained_bytes, origins, members, group, gone, missing, received, duplicates, repaired, unconfirmed, ignored } };
}

fn core__gossip__Strategy() where core::gossip::Strategy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Strategy;
    let _ = |it: It| -> roundelay::Strategy { it };
    let _: It = It::Tree;
    let _ = |k: u32| -> It { It::Rumor { k } };
    let _: It = It::Direct;
    let _ = |it: It| match it { It::Tree { .. } | It::Rumor { .. } | It::Direct { .. } => {} };
}
fn core__gossip__Strategy__rumor(a0: f64) -> core::gossip::Strategy { core::gossip::Strategy::rumor(a0) }
fn core__gossip__Strategy__k(a0: core::gossip::Strategy) -> Option<f64> { core::gossip::Strategy::k(a0) }

const _: usize = core::gossip::TOPIC_BYTES_MAX;

fn core__gossip__Ticket(it: core::gossip::Ticket) { let _: u64 = it; }

fn core__gossip__Timer() where core::gossip::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::gossip::Timer>, core::stack::Timer: From<core::gossip::Timer> {
    type It = core::gossip::Timer;
    let _: It = It::Flush;
    let _: It = It::Round;
    let _: It = It::Want;
    let _: It = It::AntiEntropy;
    let _: It = It::Relink;
    let _: It = It::Watch;
    let _: It = It::Audience;
    let _ = |it: It| match it { It::Flush { .. } | It::Round { .. } | It::Want { .. } | It::AntiEntropy { .. } | It::Relink { .. } | It::Watch { .. } | It::Audience { .. } => {} };
}

fn core__gossip__Topic() where String: From<core::gossip::Topic>, core::gossip::Topic: Clone + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = &'static str> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::gossip::Topic;
    let _ = |it: It| -> roundelay::Topic { it };
}
fn core__gossip__Topic__new(a0: &str) -> Option<core::gossip::Topic> { core::gossip::Topic::new(a0) }
fn core__gossip__Topic__is_default(a0: &core::gossip::Topic) -> bool { core::gossip::Topic::is_default(a0) }
fn core__gossip__Topic__as_str<'this>(a0: &'this core::gossip::Topic) -> &'this str { core::gossip::Topic::as_str(a0) }
fn core__gossip__Topic__stamp<'this>(a0: &'this core::gossip::Topic) -> Option<&'this core::gossip::Stamp> { core::gossip::Topic::stamp(a0) }
fn core__gossip__Topic__with_stamp(a0: &core::gossip::Topic, a1: core::gossip::Stamp) -> core::gossip::Topic { core::gossip::Topic::with_stamp(a0, a1) }

fn core__gossip__Version() where core::gossip::Version: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::gossip::Version;
    let _ = |it: It| -> core::values::Version { it };
    let _ = |it: It| -> roundelay::values::Version { it };
}
const fn core__gossip__Version__new(a0: u64, a1: u64) -> core::gossip::Version { core::gossip::Version::new(a0, a1) }
const fn core__gossip__Version__counter(a0: core::gossip::Version) -> u64 { core::gossip::Version::counter(a0) }
const fn core__gossip__Version__writer(a0: core::gossip::Version) -> u64 { core::gossip::Version::writer(a0) }
const fn core__gossip__Version__to_number(a0: core::gossip::Version) -> u128 { core::gossip::Version::to_number(a0) }

fn core__holders__Clients() where core::holders::Clients: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holders::Clients;
    let _ = |ticket: core::tokenring::Ticket, holders: Vec<(u64, u64)>, waiting: u64| -> It { core::holders::Clients { ticket, holders, waiting } };
}

const _: usize = core::holders::HOLDERS_MAX;

fn core__holders__Message() where core::holders::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holders::Message;
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName| -> It { It::Ask { ticket, lock } };
    let _ = |a0: core::holders::Clients| -> It { It::Answer(a0) };
    let _ = |it: It| match it { It::Ask { .. } | It::Answer { .. } => {} };
}

fn core__holders__Question() where core::holders::Question: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holders::Question;
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, members: Vec<core::id::NodeId>| -> It { core::holders::Question { ticket, lock, members } };
}

fn core__holds__Answer() where core::holds::Answer: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Answer;
    let _ = |a0: Box<core::holds::Hold>| -> It { It::Taken(a0) };
    let _ = |a0: Vec<core::holds::Renewal>| -> It { It::Renewed(a0) };
    let _: It = It::Released;
    let _ = |a0: Vec<core::holds::Hold>| -> It { It::Broken(a0) };
    let _ = |remaining: u64| -> It { It::Switched { remaining } };
    let _ = |a0: core::holds::Refusal| -> It { It::Refused(a0) };
}

fn core__holds__BadHoldId() where core::holds::BadHoldId: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = core::holds::BadHoldId;
    let _ = |it: It| -> roundelay::holds::BadHoldId { it };
    let _ = |it: It| matches!(it, core::holds::BadHoldId { .. });
}

fn core__holds__BadNote() where core::holds::BadNote: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = core::holds::BadNote;
    let _ = |it: It| -> roundelay::holds::BadNote { it };
    let _ = |it: It| matches!(it, core::holds::BadNote { .. });
}

fn core__holds__Body() where core::holds::Body: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Body;
    let _ = |number: u64, changes: Vec<core::holds::Change>| -> It { It::Changes { number, changes } };
    let _ = |number: u64, refused: Vec<core::holds::HoldId>, has_disk: bool, holds: u64| -> It { It::Changed { number, refused, has_disk, holds } };
    let _ = |number: u64, ids: Vec<core::holds::HoldId>| -> It { It::Renew { number, ids } };
    let _ = |number: u64, refused: Vec<core::holds::HoldId>| -> It { It::Renewed { number, refused } };
    let _: It = It::AskTable;
    let _ = |table: bytes::Bytes, is_complete: bool| -> It { It::Table { table, is_complete } };
    let _ = |number: u64| -> It { It::AskTimers { number } };
    let _ = |number: u64, left: Vec<(core::holds::HoldId, std::time::Duration)>| -> It { It::Timers { number, left } };
}

fn core__holds__Change() where core::holds::Change: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Change;
    let _ = |a0: Box<core::holds::Hold>| -> It { It::Take(a0) };
    let _ = |ids: Vec<core::holds::HoldId>, by: core::holds::Note| -> It { It::Break { ids, by } };
    let _ = |a0: core::holds::HoldId| -> It { It::Close(a0) };
    let _ = |a0: core::holds::HoldId| -> It { It::End(a0) };
    let _ = |a0: u64| -> It { It::Switch(a0) };
}

fn core__holds__Command() where core::holds::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Command;
    let _ = |a0: Box<core::holds::Saved>| -> It { It::Load(a0) };
    let _ = |a0: u64| -> It { It::Saved(a0) };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, fence: u64, access: core::tokenring::Access, slot: u16, terms: Box<core::holds::Terms>| -> It { It::Take { ticket, lock, fence, access, slot, terms } };
    let _ = |ticket: core::tokenring::Ticket, ids: Vec<core::holds::HoldId>| -> It { It::Renew { ticket, ids } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, id: core::holds::HoldId, is_holder: bool| -> It { It::Release { ticket, lock, id, is_holder } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, by: core::holds::Note| -> It { It::Break { ticket, lock, by } };
    let _ = |ticket: core::tokenring::Ticket, is_on: bool| -> It { It::Switch { ticket, is_on } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, id: core::holds::HoldId| -> It { It::Return { ticket, lock, id } };
    let _ = |a0: core::tokenring::Ticket| -> It { It::Cancel(a0) };
    let _ = |ticket: core::tokenring::Ticket, hold: Box<core::holds::Hold>| -> It { It::TakeAs { ticket, hold } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, by: core::holds::Note, fences: Vec<u64>| -> It { It::BreakOnly { ticket, lock, by, fences } };
}

fn core__holds__Event() where core::holds::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Event: From<core::holds::Event> {
    type It = core::holds::Event;
    let _ = |ticket: core::tokenring::Ticket, answer: core::holds::Answer| -> It { It::Answered { ticket, answer } };
    let _ = |a0: Box<core::holds::Save>| -> It { It::Save(a0) };
    let _ = |a0: core::id::Name| -> It { It::JoinerWaits(a0) };
}

fn core__holds__Hold() where core::holds::Hold: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Hold;
    let _ = |it: It| -> roundelay::holds::Hold { it };
    let _ = |it: &mut It, new: core::holds::HoldId| if let core::holds::Hold { id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::holds::Hold { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::holds::Hold { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::tokenring::Access| if let core::holds::Hold { access: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u16| if let core::holds::Hold { slot: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::holds::Terms| if let core::holds::Hold { terms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::holds::State| if let core::holds::Hold { state: old, .. } = it { *old = new };
}
fn core__holds__Hold__encode(a0: &core::holds::Hold) -> Vec<u8> { core::holds::Hold::encode(a0) }
fn core__holds__Hold__decode(a0: &[u8]) -> Option<core::holds::Hold> { core::holds::Hold::decode(a0) }
fn core__holds__Hold__new(a0: core::holds::HoldId, a1: core::tokenring::LockName, a2: u64, a3: core::tokenring::Access, a4: u16, a5: core::holds::Terms) -> core::holds::Hold { core::holds::Hold::new(a0, a1, a2, a3, a4, a5) }
fn core__holds__Hold__holder_fence(a0: &core::holds::Hold) -> u64 { core::holds::Hold::holder_fence(a0) }

fn core__holds__HoldId() where core::holds::HoldId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = core::holds::BadHoldId> {
    type It = core::holds::HoldId;
    let _ = |it: It| -> roundelay::holds::HoldId { it };
    let _ = |a0: u64| -> It { core::holds::HoldId(a0) };
}

fn core__holds__Holds() where core::holds::Holds: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::holds::Message, Timer = core::holds::Timer, Command = core::holds::Command, Event = core::holds::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Holds;
}
fn core__holds__Holds__get<'this>(a0: &'this core::holds::Holds, a1: core::holds::HoldId) -> Option<&'this core::holds::Hold> { core::holds::Holds::get(a0, a1) }
fn core__holds__Holds__of_lock<'this>(a0: &'this core::holds::Holds, a1: &core::tokenring::LockName) -> impl Iterator<Item = &'this core::holds::Hold> { core::holds::Holds::of_lock(a0, a1) }
fn core__holds__Holds__starting_at<'this>(a0: &'this core::holds::Holds, a1: Option<&core::tokenring::LockName>) -> impl Iterator<Item = &'this core::holds::Hold> { core::holds::Holds::starting_at(a0, a1) }
fn core__holds__Holds__all<'this>(a0: &'this core::holds::Holds) -> impl Iterator<Item = &'this core::holds::Hold> { core::holds::Holds::all(a0) }
fn core__holds__Holds__count(a0: &core::holds::Holds) -> usize { core::holds::Holds::count(a0) }
fn core__holds__Holds__expiry(a0: &core::holds::Holds, a1: core::holds::HoldId) -> Option<core::time::Time> { core::holds::Holds::expiry(a0, a1) }
fn core__holds__Holds__obstacle(a0: &core::holds::Holds) -> Option<core::holds::Refusal> { core::holds::Holds::obstacle(a0) }

fn core__holds__Message() where core::holds::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Message: From<core::holds::Message> {
    type It = core::holds::Message;
    let _ = |view: u64, body: core::holds::Body| -> It { core::holds::Message { view, body } };
}

fn core__holds__Mutation() where core::holds::Mutation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Mutation;
    let _: It = It::TakenWithoutGuard;
    let _: It = It::ChangedByMajority;
    let _: It = It::GrantsDespiteHold;
    let _: It = It::RenewedByMajority;
    let _: It = It::RenewsClosed;
    let _: It = It::NoClockMargin;
    let _: It = It::EndsAtOnce;
    let _: It = It::BreakEnds;
    let _: It = It::AnyView;
    let _: It = It::WedgedReplies;
    let _: It = It::NewcomerWithoutTable;
    let _: It = It::NewcomerExpires;
    let _: It = It::RepliesBeforeSave;
    let _: It = It::TakenBesideOld;
    let _: It = It::AdmitsOld;
    let _: It = It::TrustsOwnDisk;
    let _: It = It::ReturnsClosed;
    let _: It = It::KeepsFullTimers;
}
const _: &'static [core::holds::Mutation] = core::holds::Mutation::ALL;

use roundelay::holds::NOTE_BYTES_MAX as _;
const _: usize = core::holds::NOTE_BYTES_MAX;

fn core__holds__Note() where core::holds::Note: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = core::holds::BadNote> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = core::holds::BadNote> {
    type It = core::holds::Note;
    let _ = |it: It| -> roundelay::holds::Note { it };
}
fn core__holds__Note__as_str<'this>(a0: &'this core::holds::Note) -> &'this str { core::holds::Note::as_str(a0) }

fn core__holds__Refusal() where core::holds::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Refusal;
    let _: It = It::Outside;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::Off;
    let _ = |a0: core::id::Name| -> It { It::NoDisk(a0) };
    let _: It = It::TooMany;
    let _: It = It::Lost;
    let _ = |a0: core::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::TooLate;
    let _: It = It::Unknown;
    let _ = |a0: core::tokenring::LockName| -> It { It::OtherLock(a0) };
    let _ = |a0: core::id::Name| -> It { It::Running(a0) };
    let _ = |a0: core::tokenring::LockName| -> It { It::Detached(a0) };
    let _: It = It::Stalled;
    let _: It = It::IdInUse;
}

fn core__holds__Renewal() where core::holds::Renewal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Renewal;
    let _ = |it: It| -> roundelay::holds::Renewal { it };
    let _ = |a0: std::time::Duration| -> It { It::Extended(a0) };
    let _ = |a0: core::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::Ended;
    let _: It = It::Undecided;
}

fn core__holds__Save() where core::holds::Save: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Save;
    let _ = |it: &mut It, new: u64| if let core::holds::Save { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::holds::Save { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::holds::Save { switches: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::holds::Hold>| if let core::holds::Save { holds: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::holds::HoldId>| if let core::holds::Save { ended: old, .. } = it { *old = new };
}

fn core__holds__Saved() where core::holds::Saved: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Saved;
    let _ = |it: &mut It, new: u64| if let core::holds::Saved { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::holds::Saved { switches: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::collections::BTreeMap<core::holds::HoldId, core::holds::Hold>| if let core::holds::Saved { holds: old, .. } = it { *old = new };
}
fn core__holds__Saved__apply(a0: &mut core::holds::Saved, a1: &core::holds::Save) { core::holds::Saved::apply(a0, a1) }

fn core__holds__State() where core::holds::State: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::State;
    let _ = |it: It| -> roundelay::holds::State { it };
    let _: It = It::Held;
    let _ = |a0: core::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::Closed;
}

const _: usize = core::holds::TABLE_BYTES_MAX;

fn core__holds__Terms() where core::holds::Terms: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::holds::Terms;
    let _ = |it: It| -> roundelay::holds::Terms { it };
    let _ = |it: &mut It, new: core::id::Name| if let core::holds::Terms { machine: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let core::holds::Terms { ttl: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::holds::Terms { since_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::holds::Note>| if let core::holds::Terms { note: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::holds::Terms { is_detached: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let core::holds::Terms { first_fence: old, .. } = it { *old = new };
}
fn core__holds__Terms__new(a0: core::id::Name, a1: std::time::Duration, a2: u64) -> core::holds::Terms { core::holds::Terms::new(a0, a1, a2) }

fn core__holds__Timer() where core::holds::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Timer: From<core::holds::Timer> {
    type It = core::holds::Timer;
    let _: It = It::Tick;
    let _: It = It::Expiry;
}

use roundelay::holds::default_ttl as _;
fn core__holds__default_ttl(a0: std::time::Duration) -> std::time::Duration { core::holds::default_ttl(a0) }

fn core__holds__forbids_downgrade(a0: &core::view::Record, a1: u64, a2: u64) -> bool { core::holds::forbids_downgrade(a0, a1, a2) }

fn core__id__InstanceId() where core::id::InstanceId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::id::InstanceId;
    let _ = |it: It| -> core::InstanceId { it };
    let _ = |it: It| -> core::Life { it };
    let _ = |it: It| -> core::id::Life { it };
    let _ = |it: It| -> roundelay::InstanceId { it };
    let _ = |it: It| -> roundelay::Life { it };
    let _ = |a0: u128| -> It { core::id::InstanceId(a0) };
}

fn core__id__MessageId() where core::id::MessageId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::id::MessageId;
    let _ = |it: It| -> roundelay::MessageId { it };
    let _ = |it: &mut It, new: u64| if let core::id::MessageId { series: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::id::MessageId { number: old, .. } = it { *old = new };
}
fn core__id__MessageId__new(a0: &str, a1: u64) -> core::id::MessageId { core::id::MessageId::new(a0, a1) }
const fn core__id__MessageId__from_raw(a0: u64, a1: u64) -> core::id::MessageId { core::id::MessageId::from_raw(a0, a1) }
const fn core__id__MessageId__next(a0: core::id::MessageId) -> core::id::MessageId { core::id::MessageId::next(a0) }
const fn core__id__MessageId__after(a0: core::id::MessageId, a1: u64) -> core::id::MessageId { core::id::MessageId::after(a0, a1) }

const _: usize = core::id::NAME_BYTES_MAX;

fn core__id__Name() where core::id::Name: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = core::id::NameError> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::id::Name;
    let _ = |it: It| -> core::Name { it };
    let _ = |it: It| -> roundelay::Name { it };
}
fn core__id__Name__new(a0: &str) -> Result<core::id::Name, core::id::NameError> { core::id::Name::new(a0) }
fn core__id__Name__as_str<'this>(a0: &'this core::id::Name) -> &'this str { core::id::Name::as_str(a0) }
fn core__id__Name__id(a0: &core::id::Name) -> core::id::NodeId { core::id::Name::id(a0) }

fn core__id__NameError() where core::id::NameError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = core::id::NameError;
    let _: It = It::Empty;
    let _: It = It::TooLong;
    let _ = |a0: char| -> It { It::Character(a0) };
    let _ = |it: It| match it { It::Empty { .. } | It::TooLong { .. } | It::Character { .. } => {} };
}

fn core__id__NodeId() where core::id::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::id::NodeId;
    let _ = |it: It| -> core::NodeId { it };
    let _ = |it: It| -> roundelay::NodeId { it };
}
fn core__id__NodeId__from_name(a0: &str) -> core::id::NodeId { core::id::NodeId::from_name(a0) }
const fn core__id__NodeId__from_raw(a0: u64) -> core::id::NodeId { core::id::NodeId::from_raw(a0) }
const fn core__id__NodeId__raw(a0: core::id::NodeId) -> u64 { core::id::NodeId::raw(a0) }

fn core__id__hash64(a0: &[u8]) -> u64 { core::id::hash64(a0) }

const fn core__id__mix64(a0: u64) -> u64 { core::id::mix64(a0) }

fn core__jobs__Answer() where core::jobs::Answer: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Answer;
    let _ = |run: Box<core::jobs::Run>, previous: Option<Box<core::jobs::Run>>| -> It { It::Started { run, previous } };
    let _ = |a0: Box<core::jobs::Run>| -> It { It::Skipped(a0) };
    let _: It = It::Recorded;
    let _ = |a0: core::jobs::Refusal| -> It { It::Refused(a0) };
    let _ = |it: It| match it { It::Started { .. } | It::Skipped { .. } | It::Recorded { .. } | It::Refused { .. } => {} };
}

fn core__jobs__Call() where core::jobs::Call: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Call;
    let _ = |it: It| -> roundelay::jobs::Call { it };
    let _ = |machine: core::id::Name, time_ms: u64, period_ms: u64| -> It { core::jobs::Call { machine, time_ms, period_ms } };
}
fn core__jobs__Call__next_due_ms(a0: &core::jobs::Call) -> u64 { core::jobs::Call::next_due_ms(a0) }
fn core__jobs__Call__is_due_after(a0: &core::jobs::Call, a1: u64) -> bool { core::jobs::Call::is_due_after(a0, a1) }

fn core__jobs__Command() where core::jobs::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Command;
    let _ = |a0: core::view::View| -> It { It::Install(a0) };
    let _: It = It::Out;
    let _ = |a0: Vec<core::jobs::Record>| -> It { It::Restore(a0) };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, fence: u64, call: Box<core::jobs::Call>, waited: std::time::Duration| -> It { It::Begin { ticket, lock, fence, call, waited } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, run: Box<core::jobs::Run>| -> It { It::Finish { ticket, lock, run } };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, fence: u64| -> It { It::Forget { ticket, lock, fence } };
    let _ = |a0: core::tokenring::Ticket| -> It { It::Cancel(a0) };
    let _ = |it: It| match it { It::Install { .. } | It::Out { .. } | It::Restore { .. } | It::Begin { .. } | It::Finish { .. } | It::Forget { .. } | It::Cancel { .. } => {} };
}

fn core__jobs__Event() where core::jobs::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::jobs::Event>, core::stack::Event: From<core::jobs::Event> {
    type It = core::jobs::Event;
    let _ = |ticket: core::tokenring::Ticket, answer: core::jobs::Answer| -> It { It::Answered { ticket, answer } };
    let _: It = It::Changed;
    let _ = |it: It| match it { It::Answered { .. } | It::Changed { .. } => {} };
}

use roundelay::jobs::JOBS_MAX as _;
const _: usize = core::jobs::JOBS_MAX;

fn core__jobs__Jobs() where core::jobs::Jobs: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::jobs::Message, Timer = core::jobs::Timer, Command = core::jobs::Command, Event = core::jobs::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Jobs;
}
fn core__jobs__Jobs__new(a0: core::id::NodeId) -> core::jobs::Jobs { core::jobs::Jobs::new(a0) }
fn core__jobs__Jobs__records<'this>(a0: &'this core::jobs::Jobs) -> impl Iterator<Item = &'this core::jobs::Record> { core::jobs::Jobs::records(a0) }
fn core__jobs__Jobs__old_member(a0: &core::view::View) -> Option<&core::view::Member> { core::jobs::Jobs::old_member(a0) }

fn core__jobs__Message() where core::jobs::Message: Clone + Eq + From<&'static core::scheduler::Message> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::jobs::Message>, core::scheduler::Message: From<core::jobs::Message>, core::stack::Message: From<core::jobs::Message> {
    type It = core::jobs::Message;
    let _ = |view: u64, exchange: u64, is_reply: bool, records: Vec<core::jobs::Record>| -> It { core::jobs::Message { view, exchange, is_reply, records } };
}

fn core__jobs__Outcome() where core::jobs::Outcome: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Outcome;
    let _ = |it: It| -> roundelay::jobs::Outcome { it };
    let _ = |duration_ms: u64, exit_code: u32| -> It { core::jobs::Outcome { duration_ms, exit_code } };
}

fn core__jobs__Record() where core::jobs::Record: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::scheduler::Job: From<core::jobs::Record> {
    type It = core::jobs::Record;
    let _ = |it: It| -> roundelay::jobs::Record { it };
    let _ = |lock: core::tokenring::LockName, last: Option<core::jobs::Run>, success: Option<core::jobs::Run>, forgotten: u64| -> It { core::jobs::Record { lock, last, success, forgotten } };
}
fn core__jobs__Record__new(a0: core::tokenring::LockName) -> core::jobs::Record { core::jobs::Record::new(a0) }

fn core__jobs__Refusal() where core::jobs::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Refusal;
    let _: It = It::Outside;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::TooLate;
    let _: It = It::TooMany;
    let _ = |it: It| match it { It::Outside { .. } | It::OldMember { .. } | It::TooLate { .. } | It::TooMany { .. } => {} };
}

fn core__jobs__Run() where core::jobs::Run: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::jobs::Run;
    let _ = |it: It| -> roundelay::jobs::Run { it };
    let _ = |number: u64, fence: u64, call: core::jobs::Call, outcome: Option<core::jobs::Outcome>| -> It { core::jobs::Run { number, fence, call, outcome } };
}

fn core__jobs__Timer() where core::jobs::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::jobs::Timer>, core::stack::Timer: From<core::jobs::Timer> {
    type It = core::jobs::Timer;
    let _: It = It::Repeat;
    let _ = |it: It| match it { It::Repeat { .. } => {} };
}

use roundelay::jobs::longest_wait as _;
fn core__jobs__longest_wait(a0: std::time::Duration) -> std::time::Duration { core::jobs::longest_wait(a0) }

fn core__link__Lane() where core::link::Lane: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::link::Lane;
    let _: It = It::Order;
    let _: It = It::Gossip;
    let _: It = It::State;
    let _: It = It::Urgent;
}
const _: [core::link::Lane; 3] = core::link::Lane::BULK;
fn core__link__Lane__of(a0: &core::stack::Message) -> core::link::Lane { core::link::Lane::of(a0) }

fn core__link__Subject() where core::link::Subject: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::link::Subject;
}
fn core__link__Subject__of(a0: &core::stack::Message) -> Option<core::link::Subject> { core::link::Subject::of(a0) }
fn core__link__Subject__exactly(a0: &core::stack::Message) -> core::link::Subject { core::link::Subject::exactly(a0) }

fn core__link__Underway() where core::link::Underway: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::link::Underway;
}
fn core__link__Underway__admits(a0: &mut core::link::Underway, a1: core::link::Subject, a2: core::time::Time) -> bool { core::link::Underway::admits(a0, a1, a2) }
fn core__link__Underway__on_queued(a0: &mut core::link::Underway, a1: u64) { core::link::Underway::on_queued(a0, a1) }
fn core__link__Underway__on_sent(a0: &mut core::link::Underway, a1: u64, a2: std::time::Duration, a3: core::time::Time) { core::link::Underway::on_sent(a0, a1, a2, a3) }

fn core__multicast__Block() where core::multicast::Block: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Block;
    let _ = |it: &mut It, new: u64| if let core::multicast::Block { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::multicast::Block { sequence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::multicast::Block { time: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::multicast::Block { collects: old, .. } = it { *old = new };
}
const _: usize = core::multicast::Block::MESSAGES_MAX;
const _: usize = core::multicast::Block::BYTES_MAX;
fn core__multicast__Block__new(a0: u64, a1: u64, a2: u64, a3: bool, a4: Vec<bytes::Bytes>) -> Option<core::multicast::Block> { core::multicast::Block::new(a0, a1, a2, a3, a4) }
fn core__multicast__Block__payloads<'this>(a0: &'this core::multicast::Block) -> &'this [bytes::Bytes] { core::multicast::Block::payloads(a0) }
fn core__multicast__Block__keys(a0: &core::multicast::Block) -> impl Iterator<Item = (u64, u64)> + use<> { core::multicast::Block::keys(a0) }
fn core__multicast__Block__into_messages(a0: core::multicast::Block) -> impl Iterator<Item = core::multicast::Message> { core::multicast::Block::into_messages(a0) }

fn core__multicast__Body() where core::multicast::Body: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Body;
    let _ = |sequence: u64, time: u64, index: u32, count: u32, payload: bytes::Bytes, collects: bool| -> It { It::Data { sequence, time, index, count, payload, collects } };
    let _ = |time: u64, after: u64, received: Vec<u64>, heeds: bool| -> It { It::Clock { time, after, received, heeds } };
    let _ = |time: u64, after: Vec<u64>, received: Vec<u64>| -> It { It::Clocks { time, after, received } };
    let _ = |from: u64, to: u64| -> It { It::Want { from, to } };
    let _ = |sender: u16, from: u64, to: u64| -> It { It::Fetch { sender, from, to } };
    let _ = |sender: u16, sequence: u64, time: u64, index: u32, count: u32, payload: bytes::Bytes| -> It { It::Fetched { sender, sequence, time, index, count, payload } };
    let _ = |from: u64| -> It { It::Learn { from } };
    let _ = |from: u64, deliveries: Vec<core::multicast::Delivery>, position: u64| -> It { It::Lesson { from, deliveries, position } };
    let _ = |snapshot: u64, offset: u64| -> It { It::Load { snapshot, offset } };
    let _ = |snapshot: u64, position: u64, size: u64, offset: u64, bytes: bytes::Bytes| -> It { It::Loaded { snapshot, position, size, offset, bytes } };
    let _ = |it: It| match it { It::Data { .. } | It::Clock { .. } | It::Clocks { .. } | It::Want { .. } | It::Fetch { .. } | It::Fetched { .. } | It::Learn { .. } | It::Lesson { .. } | It::Load { .. } | It::Loaded { .. } => {} };
}

fn core__multicast__Command() where core::multicast::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Command;
    let _ = |view: core::view::View, cut: Box<core::multicast::Cut>| -> It { It::Install { view, cut } };
    let _ = |view: core::view::View, cut: core::multicast::Cut| -> It { It::Restore { view, cut } };
    let _: It = It::Wedge;
    let _ = |cut: Box<core::multicast::Cut>, holders: Vec<core::multicast::Holder>, insists: bool| -> It { It::Gather { cut, holders, insists } };
    let _ = |cut: Box<core::multicast::Cut>| -> It { It::Close { cut } };
    let _: It = It::Out;
    let _ = |teachers: Vec<core::id::NodeId>| -> It { It::Learn { teachers } };
    let _ = |ticket: core::multicast::Ticket, payload: bytes::Bytes| -> It { It::Send { ticket, payload } };
    let _ = |bytes: usize| -> It { It::Read { bytes } };
    let _ = |position: u64, state: Option<bytes::Bytes>| -> It { It::Snapshot { position, state } };
    let _: It = It::Leave;
    let _ = |allowed: std::time::Duration, underway: Vec<u64>| -> It { It::Watch { allowed, underway } };
    let _ = |it: It| match it { It::Install { .. } | It::Restore { .. } | It::Wedge { .. } | It::Gather { .. } | It::Close { .. } | It::Out { .. } | It::Learn { .. } | It::Send { .. } | It::Read { .. } | It::Snapshot { .. } | It::Leave { .. } | It::Watch { .. } => {} };
}

fn core__multicast__Config() where core::multicast::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Config;
    let _ = |me: core::id::NodeId, message_bytes_max: usize, fragment_bytes: usize, unstable_bytes_max: usize, unread_bytes_max: usize, history_messages_max: usize, history_bytes_max: usize, heartbeat: std::time::Duration, repeat: std::time::Duration, near: std::time::Duration, durable: bool, snapshots: bool| -> It { core::multicast::Config { me, message_bytes_max, fragment_bytes, unstable_bytes_max, unread_bytes_max, history_messages_max, history_bytes_max, heartbeat, repeat, near, durable, snapshots } };
}

fn core__multicast__Cut() where core::multicast::Cut: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Cut;
    let _ = |ends: Vec<u64>, stable: Vec<u64>, begins: Vec<u64>, clock: u64, position: u64, lost: bool| -> It { core::multicast::Cut { ends, stable, begins, clock, position, lost } };
}
fn core__multicast__Cut__beginning(a0: &core::multicast::Cut) -> core::multicast::Report { core::multicast::Cut::beginning(a0) }
fn core__multicast__Cut__follows(a0: &core::multicast::Cut, a1: &core::multicast::Cut) -> bool { core::multicast::Cut::follows(a0, a1) }
fn core__multicast__Cut__of<P>(a0: &core::view::View, a1: &core::multicast::Cut, a2: &[(usize, &core::multicast::Report)], a3: &core::view::View, a4: &core::protocol::Context<'_, P>) -> core::multicast::Cut where P: core::protocol::Protocol { core::multicast::Cut::of(a0, a1, a2, a3, a4) }
fn core__multicast__Cut__bootstrap(a0: usize) -> core::multicast::Cut { core::multicast::Cut::bootstrap(a0) }
fn core__multicast__Cut__founding(a0: usize) -> core::multicast::Cut { core::multicast::Cut::founding(a0) }

const _: usize = core::multicast::DELIVERY_OVERHEAD;

fn core__multicast__Delivery() where core::multicast::Delivery: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Delivery;
    let _ = |it: It| -> roundelay::Delivery { it };
    let _ = |position: u64, time: u64, sender: core::id::NodeId, incarnation: u64, sequence: u64, payload: bytes::Bytes| -> It { core::multicast::Delivery { position, time, sender, incarnation, sequence, payload } };
}

fn core__multicast__Event() where core::multicast::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Event: From<core::multicast::Event>, core::stack::Event: From<core::multicast::Event> {
    type It = core::multicast::Event;
    let _ = |a0: core::multicast::Delivery| -> It { It::Delivered(a0) };
    let _ = |ticket: core::multicast::Ticket, position: u64| -> It { It::Sent { ticket, position } };
    let _ = |ticket: core::multicast::Ticket, reason: core::multicast::Refusal| -> It { It::Refused { ticket, reason } };
    let _: It = It::Gathered;
    let _: It = It::Lacking;
    let _: It = It::Learned;
    let _ = |from: u64, to: u64| -> It { It::Missed { from, to } };
    let _ = |position: u64| -> It { It::SnapshotWanted { position } };
    let _ = |position: u64, state: bytes::Bytes| -> It { It::Restored { position, state } };
    let _: It = It::Drained;
    let _: It = It::CaughtUp;
    let _ = |position: u64| -> It { It::Advanced { position } };
    let _ = |it: It| match it { It::Delivered { .. } | It::Sent { .. } | It::Refused { .. } | It::Gathered { .. } | It::Lacking { .. } | It::Learned { .. } | It::Missed { .. } | It::SnapshotWanted { .. } | It::Restored { .. } | It::Drained { .. } | It::CaughtUp { .. } | It::Advanced { .. } => {} };
}

fn core__multicast__HeadWait() where core::multicast::HeadWait: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::HeadWait;
    let _ = |since: core::time::Time, clocks: Vec<core::id::NodeId>, receipts: Vec<core::id::NodeId>| -> It { core::multicast::HeadWait { since, clocks, receipts } };
}

fn core__multicast__Holder() where core::multicast::Holder: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Holder;
    let _ = |node: core::id::NodeId, received: Vec<u64>| -> It { core::multicast::Holder { node, received } };
}

fn core__multicast__Line() where core::multicast::Line: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Line;
    let _ = |view: Box<core::view::View>, cut: Box<core::multicast::Cut>, position: u64| -> It { It::Began { view, cut, position } };
    let _ = |view: Box<core::view::View>, delivered: Vec<u64>, position: u64, since: u64| -> It { It::Mark { view, delivered, position, since } };
    let _ = |sender: u16, sequence: u64, time: u64, payload: bytes::Bytes| -> It { It::Message { sender, sequence, time, payload } };
    let _ = |a0: core::multicast::Delivery| -> It { It::Learned(a0) };
    let _ = |from: u64, to: u64| -> It { It::Missed { from, to } };
    let _: It = It::Unlogged;
    let _ = |it: It| match it { It::Began { .. } | It::Mark { .. } | It::Message { .. } | It::Learned { .. } | It::Missed { .. } | It::Unlogged { .. } => {} };
}
fn core__multicast__Line__view<'this>(a0: &'this core::multicast::Line) -> Option<&'this core::view::View> { core::multicast::Line::view(a0) }

fn core__multicast__LogEntry() where core::multicast::LogEntry: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::LogEntry;
    let _ = |number: u64, line: core::multicast::Line| -> It { core::multicast::LogEntry { number, line } };
}

fn core__multicast__Message() where core::multicast::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Message: From<core::multicast::Message>, core::stack::Message: From<core::multicast::Message> {
    type It = core::multicast::Message;
    let _ = |view: u64, body: core::multicast::Body| -> It { core::multicast::Message { view, body } };
}

fn core__multicast__Multicast() where core::multicast::Multicast: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::multicast::Message, Timer = core::multicast::Timer, Command = core::multicast::Command, Event = core::multicast::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Multicast;
}
fn core__multicast__Multicast__new(a0: core::multicast::Config) -> core::multicast::Multicast { core::multicast::Multicast::new(a0) }
fn core__multicast__Multicast__accepts_sends(a0: &core::multicast::Multicast) -> bool { core::multicast::Multicast::accepts_sends(a0) }
fn core__multicast__Multicast__room(a0: &core::multicast::Multicast) -> core::multicast::Room { core::multicast::Multicast::room(a0) }
fn core__multicast__Multicast__report(a0: &core::multicast::Multicast) -> Option<core::multicast::Report> { core::multicast::Multicast::report(a0) }
fn core__multicast__Multicast__pace(a0: &core::multicast::Multicast) -> core::multicast::Pace { core::multicast::Multicast::pace(a0) }
fn core__multicast__Multicast__is_behind(a0: &core::multicast::Multicast) -> bool { core::multicast::Multicast::is_behind(a0) }
fn core__multicast__Multicast__is_durable(a0: &core::multicast::Multicast) -> bool { core::multicast::Multicast::is_durable(a0) }
fn core__multicast__Multicast__position(a0: &core::multicast::Multicast) -> u64 { core::multicast::Multicast::position(a0) }
fn core__multicast__Multicast__pending_send(a0: &core::multicast::Multicast, a1: u64) -> Option<core::multicast::PendingSend> { core::multicast::Multicast::pending_send(a0, a1) }
fn core__multicast__Multicast__history<'this>(a0: &'this core::multicast::Multicast, a1: u64) -> impl Iterator<Item = &'this core::multicast::Delivery> { core::multicast::Multicast::history(a0, a1) }
fn core__multicast__Multicast__status(a0: &core::multicast::Multicast) -> core::multicast::Status { core::multicast::Multicast::status(a0) }

fn core__multicast__Pace() where core::multicast::Pace: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Pace;
    let _ = |accused: u64, underway: u64, behind: bool| -> It { core::multicast::Pace { accused, underway, behind } };
}
fn core__multicast__Pace__is_loading(a0: &core::multicast::Pace) -> bool { core::multicast::Pace::is_loading(a0) }

fn core__multicast__PendingSend() where core::multicast::PendingSend: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::multicast::PendingSend;
    let _ = |it: &mut It, new: core::multicast::Ticket| if let core::multicast::PendingSend { ticket: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::multicast::PendingSend { incarnation: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::multicast::PendingSend { time: old, .. } = it { *old = new };
}

fn core__multicast__Refusal() where core::multicast::Refusal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Refusal;
    let _: It = It::NotStarted;
    let _: It = It::TooLarge;
    let _: It = It::WindowFull;
    let _: It = It::Leaving;
    let _: It = It::Unknown;
    let _ = |it: It| match it { It::NotStarted { .. } | It::TooLarge { .. } | It::WindowFull { .. } | It::Leaving { .. } | It::Unknown { .. } => {} };
}

fn core__multicast__Report() where core::multicast::Report: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Report;
    let _ = |received: Vec<u64>, clock: u64| -> It { core::multicast::Report { received, clock } };
}

fn core__multicast__Room() where core::multicast::Room: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::multicast::Room;
}
fn core__multicast__Room__take(a0: &mut core::multicast::Room, a1: usize) -> bool { core::multicast::Room::take(a0, a1) }

use roundelay::SNAPSHOT_BYTES_MAX as _;
const _: usize = core::multicast::SNAPSHOT_BYTES_MAX;

fn core__multicast__Status() where core::multicast::Status: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Status;
    let _ = |clock: u64, position: u64, stable: u64, unstable_bytes: usize, unread_bytes: usize, queue: Vec<core::multicast::Waiting>, waiting_for: Option<(core::id::NodeId, core::time::Time)>, head: Option<core::multicast::HeadWait>, clocks: Vec<(core::id::NodeId, u64)>, resent: u64, ignored: u64| -> It { core::multicast::Status { clock, position, stable, unstable_bytes, unread_bytes, queue, waiting_for, head, clocks, resent, ignored } };
}

fn core__multicast__Ticket(it: core::multicast::Ticket) { let _: u64 = it; }

fn core__multicast__Timer() where core::multicast::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::node::Timer: From<core::multicast::Timer>, core::stack::Timer: From<core::multicast::Timer> {
    type It = core::multicast::Timer;
    let _: It = It::Flush;
    let _: It = It::Heartbeat;
    let _: It = It::Want;
    let _: It = It::Fetch;
    let _: It = It::Learn;
    let _: It = It::Snapshot;
    let _ = |it: It| match it { It::Flush { .. } | It::Heartbeat { .. } | It::Want { .. } | It::Fetch { .. } | It::Learn { .. } | It::Snapshot { .. } => {} };
}

fn core__multicast__Waiting() where core::multicast::Waiting: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::multicast::Waiting;
    let _ = |time: u64, sender: core::id::NodeId, sequence: u64, payload: bytes::Bytes| -> It { core::multicast::Waiting { time, sender, sequence, payload } };
}

fn core__mutation__Mutation() where core::mutation::Mutation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::mutation::Mutation;
    let _ = |it: It| -> core::planted::Bug { it };
    let _: It = It::ClockBeforeSequence;
    let _: It = It::NoClocks;
    let _: It = It::NoMajority;
    let _: It = It::HeaderIsReceipt;
    let _: It = It::SendsWithoutTick;
    let _: It = It::ClockStaysBehind;
    let _: It = It::AnswersIdleFrames;
    let _: It = It::NeverResends;
    let _: It = It::ResendsAnew;
    let _: It = It::ExceedsShare;
    let _: It = It::CutIsLeast;
    let _: It = It::MisplacesSnapshots;
    let _: It = It::AcksBeforeDurable;
    let _: It = It::NoDeduplication;
    let _: It = It::RecordsStayAtHome;
    let _: It = It::DigestsHideGaps;
    let _: It = It::NeverAsks;
    let _: It = It::DropsUnconfirmed;
    let _: It = It::AnswersUnheard;
    let _: It = It::TellsOutOfTurn;
    let _: It = It::DuplicatePass;
    let _: It = It::PassSentOnce;
    let _: It = It::RequestNotRecorded;
    let _: It = It::FarthestFirst;
    let _: It = It::EndlessTurn;
    let _: It = It::PassedWhileHeld;
    let _: It = It::HopNotCounted;
    let _: It = It::ViewNotInFence;
    let _: It = It::GrantsWithoutLease;
    let _: It = It::NoEmbargo;
    let _: It = It::JobRecordedEarly;
    let _: It = It::YesNotKept;
    let _: It = It::UsedEarly;
    let _: It = It::HalfDecides;
    let _: It = It::ProposesAnew;
    let _: It = It::RestartForgets;
    let _: It = It::NobodyDrives;
    let _: It = It::NobodyGivesWay;
    let _: It = It::FencesNotLifted;
    let _: It = It::UpWithoutLink;
    let _ = |it: It| match it { It::ClockBeforeSequence { .. } | It::NoClocks { .. } | It::NoMajority { .. } | It::HeaderIsReceipt { .. } | It::SendsWithoutTick { .. } | It::ClockStaysBehind { .. } | It::AnswersIdleFrames { .. } | It::NeverResends { .. } | It::ResendsAnew { .. } | It::ExceedsShare { .. } | It::CutIsLeast { .. } | It::MisplacesSnapshots { .. } | It::AcksBeforeDurable { .. } | It::NoDeduplication { .. } | It::RecordsStayAtHome { .. } | It::DigestsHideGaps { .. } | It::NeverAsks { .. } | It::DropsUnconfirmed { .. } | It::AnswersUnheard { .. } | It::TellsOutOfTurn { .. } | It::DuplicatePass { .. } | It::PassSentOnce { .. } | It::RequestNotRecorded { .. } | It::FarthestFirst { .. } | It::EndlessTurn { .. } | It::PassedWhileHeld { .. } | It::HopNotCounted { .. } | It::ViewNotInFence { .. } | It::GrantsWithoutLease { .. } | It::NoEmbargo { .. } | It::JobRecordedEarly { .. } | It::YesNotKept { .. } | It::UsedEarly { .. } | It::HalfDecides { .. } | It::ProposesAnew { .. } | It::RestartForgets { .. } | It::NobodyDrives { .. } | It::NobodyGivesWay { .. } | It::FencesNotLifted { .. } | It::UpWithoutLink { .. } => {} };
}
const _: &'static [core::mutation::Mutation] = core::mutation::Mutation::ALL;
const fn core__mutation__Mutation__rule(a0: core::mutation::Mutation) -> &'static str { core::mutation::Mutation::rule(a0) }

fn core__mutation__RestartMutation() where core::mutation::RestartMutation: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::mutation::RestartMutation;
    let _: It = It::LossWaitsForAll;
    let _: It = It::LossWaitsForNobody;
    let _: It = It::LossWithoutMargin;
    let _: It = It::LeavesBeforeSuccessor;
    let _: It = It::LeavesOneByOne;
    let _: It = It::StopsAtOwnEnd;
    let _: It = It::SkipsNoEpoch;
    let _: It = It::GuessesOrder;
    let _: It = It::ForgetsPosition;
    let _: It = It::KeepsOwnOrder;
    let _: It = It::DecidesWithoutWitness;
    let _: It = It::LeaseWithoutPeer;
    let _: It = It::LastMemberForgets;
    let _: It = It::WitnessSavesNothing;
    let _: It = It::NewDiskWitnesses;
    let _: It = It::SecondVoterJoinsLater;
    let _: It = It::AnswersCutAtOnce;
}

fn core__node__Command() where core::node::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Command: From<core::node::Command> {
    type It = core::node::Command;
    let _: It = It::Start;
    let _ = |a0: core::tokenring::Command| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Command| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Command| -> It { It::Gossip(a0) };
    let _: It = It::Leave;
    let _ = |a0: Vec<core::id::Name>| -> It { It::Force(a0) };
    let _ = |a0: Vec<core::id::Name>| -> It { It::StartWithout(a0) };
    let _: It = It::AllowAbsent;
    let _ = |a0: core::jobs::Command| -> It { It::Jobs(a0) };
    let _ = |a0: core::holders::Question| -> It { It::Holders(a0) };
    let _ = |it: It| match it { It::Start { .. } | It::Lock { .. } | It::Order { .. } | It::Gossip { .. } | It::Leave { .. } | It::Force { .. } | It::StartWithout { .. } | It::AllowAbsent { .. } | It::Jobs { .. } | It::Holders { .. } => {} };
}

fn core__node__Event() where core::node::Event: Clone + Eq + From<core::bootstrap::Event> + From<core::change::Event> + From<core::detector::Event> + From<core::gossip::Event> + From<core::jobs::Event> + From<core::multicast::Event> + From<core::tokenring::Event> + PartialEq + Send + Sync + TryFrom<core::stack::Event, Error = core::stack::Event> + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::node::Event;
    let _ = |peer: core::id::NodeId, state: core::detector::State| -> It { It::Peer { peer, state } };
    let _ = |a0: core::bootstrap::Event| -> It { It::Founding(a0) };
    let _ = |view: core::view::View, joins: bool, loss: bool, position: u64| -> It { It::View { view, joins, loss, position } };
    let _ = |left: bool, slow: bool| -> It { It::Out { left, slow } };
    let _ = |a0: core::change::Event| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Event| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Event| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Event| -> It { It::Gossip(a0) };
    let _: It = It::LeaveDone;
    let _ = |a0: core::jobs::Event| -> It { It::Jobs(a0) };
    let _ = |a0: core::id::NodeId, a1: core::holders::Clients| -> It { It::Holders(a0, a1) };
    let _ = |it: It| match it { It::Peer { .. } | It::Founding { .. } | It::View { .. } | It::Out { .. } | It::Change { .. } | It::Lock { .. } | It::Order { .. } | It::Gossip { .. } | It::LeaveDone { .. } | It::Jobs { .. } | It::Holders { .. } => {} };
}

fn core__node__Message() where core::node::Message: Clone + Eq + From<core::bootstrap::Message> + From<core::change::Message> + From<core::detector::Message> + From<core::gossip::Message> + From<core::jobs::Message> + From<core::multicast::Message> + From<core::tokenring::Message> + PartialEq + Send + Sync + TryFrom<core::stack::Message, Error = core::stack::Message> + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Message: From<core::node::Message> {
    type It = core::node::Message;
    let _ = |a0: core::detector::Message| -> It { It::Detector(a0) };
    let _ = |a0: core::bootstrap::Message| -> It { It::Founding(a0) };
    let _ = |a0: core::change::Message| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Message| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Message| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Message| -> It { It::Gossip(a0) };
    let _ = |a0: core::jobs::Message| -> It { It::Jobs(a0) };
    let _ = |a0: core::holders::Message| -> It { It::Holders(a0) };
    let _ = |it: It| match it { It::Detector { .. } | It::Founding { .. } | It::Change { .. } | It::Lock { .. } | It::Order { .. } | It::Gossip { .. } | It::Jobs { .. } | It::Holders { .. } => {} };
}

fn core__node__Node() where core::node::Node: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::node::Message, Timer = core::node::Timer, Command = core::node::Command, Event = core::node::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::node::Node;
}
fn core__node__Node__new(a0: core::stack::Config) -> core::node::Node { core::node::Node::new(a0) }
fn core__node__Node__id(a0: &core::node::Node) -> core::id::NodeId { core::node::Node::id(a0) }
fn core__node__Node__instance(a0: &core::node::Node) -> core::id::InstanceId { core::node::Node::instance(a0) }
fn core__node__Node__status(a0: &core::node::Node) -> core::stack::Status { core::node::Node::status(a0) }
fn core__node__Node__round_trip(a0: &core::node::Node, a1: core::id::NodeId) -> Option<std::time::Duration> { core::node::Node::round_trip(a0, a1) }
fn core__node__Node__view<'this>(a0: &'this core::node::Node) -> Option<&'this core::view::View> { core::node::Node::view(a0) }
fn core__node__Node__open_group(a0: &core::node::Node) -> Option<core::bootstrap::GroupId> { core::node::Node::open_group(a0) }
fn core__node__Node__branch<'this>(a0: &'this core::node::Node) -> Option<&'this core::branch::Branch> { core::node::Node::branch(a0) }
fn core__node__Node__order<'this>(a0: &'this core::node::Node) -> Option<&'this core::multicast::Multicast> { core::node::Node::order(a0) }
fn core__node__Node__lock<'this>(a0: &'this core::node::Node) -> Option<&'this core::tokenring::TokenRing> { core::node::Node::lock(a0) }
fn core__node__Node__jobs<'this>(a0: &'this core::node::Node) -> Option<&'this core::jobs::Jobs> { core::node::Node::jobs(a0) }
fn core__node__Node__gossip<'this>(a0: &'this core::node::Node) -> Option<&'this core::gossip::Gossip> { core::node::Node::gossip(a0) }
fn core__node__Node__accepts_sends(a0: &core::node::Node) -> bool { core::node::Node::accepts_sends(a0) }
fn core__node__Node__accepts_rumors(a0: &core::node::Node) -> bool { core::node::Node::accepts_rumors(a0) }

fn core__node__Timer() where core::node::Timer: Clone + Copy + Eq + From<core::bootstrap::Timer> + From<core::change::Timer> + From<core::detector::Timer> + From<core::gossip::Timer> + From<core::jobs::Timer> + From<core::multicast::Timer> + From<core::tokenring::Timer> + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<core::stack::Timer, Error = core::stack::Timer> + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Timer: From<core::node::Timer> {
    type It = core::node::Timer;
    let _ = |a0: core::detector::Timer| -> It { It::Detector(a0) };
    let _ = |a0: core::bootstrap::Timer| -> It { It::Founding(a0) };
    let _ = |a0: core::change::Timer| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Timer| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Timer| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Timer| -> It { It::Gossip(a0) };
    let _ = |a0: core::jobs::Timer| -> It { It::Jobs(a0) };
    let _ = |it: It| match it { It::Detector { .. } | It::Founding { .. } | It::Change { .. } | It::Lock { .. } | It::Order { .. } | It::Gossip { .. } | It::Jobs { .. } => {} };
}

const _: bool = core::planted::ENABLED;

fn core__protocol__Context() where core::protocol::Context<'static, core::node::Node>: Send + Sync + Unpin + std::fmt::Debug {
    type It = core::protocol::Context<'static, core::node::Node>;
    let _ = |it: It| -> core::Context<'static, core::node::Node> { it };
}
fn core__protocol__Context__new<'a, P>(a0: core::time::Time, a1: &'a mut core::protocol::Rng, a2: &'a mut Vec<core::protocol::EffectOf<P>>) -> core::protocol::Context<'a, P> where P: core::protocol::Protocol + ?Sized { core::protocol::Context::new(a0, a1, a2) }
fn core__protocol__Context__with_checks<'a, P>(a0: core::protocol::Context<'a, P>) -> core::protocol::Context<'a, P> where P: core::protocol::Protocol + ?Sized { core::protocol::Context::with_checks(a0) }
fn core__protocol__Context__with_mutation<'a, P>(a0: core::protocol::Context<'a, P>, a1: Option<core::mutation::Mutation>) -> core::protocol::Context<'a, P> where P: core::protocol::Protocol + ?Sized { core::protocol::Context::with_mutation(a0, a1) }
fn core__protocol__Context__planting<'a, P>(a0: core::protocol::Context<'a, P>, a1: Option<core::mutation::Mutation>) -> core::protocol::Context<'a, P> where P: core::protocol::Protocol + ?Sized { core::protocol::Context::planting(a0, a1) }
fn core__protocol__Context__has<'a, P>(a0: &core::protocol::Context<'a, P>, a1: core::mutation::Mutation) -> bool where P: core::protocol::Protocol + ?Sized { core::protocol::Context::has(a0, a1) }
fn core__protocol__Context__with_restart_mutation<'a, P>(a0: core::protocol::Context<'a, P>, a1: Option<core::mutation::RestartMutation>) -> core::protocol::Context<'a, P> where P: core::protocol::Protocol + ?Sized { core::protocol::Context::with_restart_mutation(a0, a1) }
fn core__protocol__Context__now<'a, P>(a0: &core::protocol::Context<'a, P>) -> core::time::Time where P: core::protocol::Protocol + ?Sized { core::protocol::Context::now(a0) }
fn core__protocol__Context__random<'a, P>(a0: &mut core::protocol::Context<'a, P>) -> u64 where P: core::protocol::Protocol + ?Sized { core::protocol::Context::random(a0) }
fn core__protocol__Context__random_below<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: u64) -> u64 where P: core::protocol::Protocol + ?Sized { core::protocol::Context::random_below(a0, a1) }
fn core__protocol__Context__send<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: core::id::NodeId, a2: impl Into<P::Message>) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::send(a0, a1, a2) }
fn core__protocol__Context__send_many<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: &std::sync::Arc<[core::id::NodeId]>, a2: impl Into<P::Message>) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::send_many(a0, a1, a2) }
fn core__protocol__Context__set_timer<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: P::Timer, a2: std::time::Duration) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::set_timer(a0, a1, a2) }
fn core__protocol__Context__cancel_timer<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: P::Timer) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::cancel_timer(a0, a1) }
fn core__protocol__Context__save<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: core::view::Record) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::save(a0, a1) }
fn core__protocol__Context__append<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: core::multicast::LogEntry) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::append(a0, a1) }
fn core__protocol__Context__trim<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: u64) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::trim(a0, a1) }
fn core__protocol__Context__emit<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: P::Event) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::emit(a0, a1) }
fn core__protocol__Context__extend<'a, P>(a0: &mut core::protocol::Context<'a, P>, a1: impl IntoIterator<Item = core::protocol::EffectOf<P>>) where P: core::protocol::Protocol + ?Sized { core::protocol::Context::extend(a0, a1) }
fn core__protocol__Context__drive<'a, P, C>(a0: &mut core::protocol::Context<'a, P>, a1: &mut C, a2: core::protocol::InputOf<C>, a3: &mut Vec<core::protocol::EffectOf<C>>, a4: impl FnMut(C::Event) -> Option<P::Event>) where P: core::protocol::Protocol + ?Sized, C: core::protocol::Protocol, P::Message: From<C::Message>, P::Timer: From<C::Timer> { core::protocol::Context::drive(a0, a1, a2, a3, a4) }

fn core__protocol__Effect() where core::protocol::Effect<u8, u8, u8>: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::protocol::Effect<u8, u8, u8>;
    let _ = |it: It| -> core::Effect<u8, u8, u8> { it };
    let _ = |to: core::protocol::To, message: u8| -> It { It::Send { to, message } };
    let _ = |timer: u8, after: std::time::Duration| -> It { It::SetTimer { timer, after } };
    let _ = |a0: u8| -> It { It::CancelTimer(a0) };
    let _ = |a0: Box<core::view::Record>| -> It { It::Save(a0) };
    let _ = |a0: core::multicast::LogEntry| -> It { It::Append(a0) };
    let _ = |a0: u64| -> It { It::Trim(a0) };
    let _ = |a0: u8| -> It { It::Emit(a0) };
    let _ = |it: It| match it { It::Send { .. } | It::SetTimer { .. } | It::CancelTimer { .. } | It::Save { .. } | It::Append { .. } | It::Trim { .. } | It::Emit { .. } => {} };
}

use core::EffectOf as _;
fn core__protocol__EffectOf(it: core::protocol::EffectOf<core::node::Node>) { let _: core::protocol::Effect<<core::node::Node as core::protocol::Protocol>::Message, <core::node::Node as core::protocol::Protocol>::Timer, <core::node::Node as core::protocol::Protocol>::Event> = it; }

fn core__protocol__Input() where core::protocol::Input<u8, u8, u8>: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::protocol::Input<u8, u8, u8>;
    let _ = |it: It| -> core::Input<u8, u8, u8> { it };
    let _ = |a0: Option<Box<core::view::Saved>>| -> It { It::Start(a0) };
    let _ = |from: core::id::NodeId, message: u8| -> It { It::Message { from, message } };
    let _ = |a0: u8| -> It { It::Timer(a0) };
    let _ = |a0: u8| -> It { It::Command(a0) };
    let _ = |a0: core::id::NodeId| -> It { It::LinkUp(a0) };
    let _ = |a0: core::id::NodeId| -> It { It::LinkDown(a0) };
    let _ = |a0: u64| -> It { It::Appended(a0) };
    let _ = |it: It| match it { It::Start { .. } | It::Message { .. } | It::Timer { .. } | It::Command { .. } | It::LinkUp { .. } | It::LinkDown { .. } | It::Appended { .. } => {} };
}

use core::InputOf as _;
fn core__protocol__InputOf(it: core::protocol::InputOf<core::node::Node>) { let _: core::protocol::Input<<core::node::Node as core::protocol::Protocol>::Message, <core::node::Node as core::protocol::Protocol>::Timer, <core::node::Node as core::protocol::Protocol>::Command> = it; }

use core::Protocol as _;
struct core__protocol__Protocol<T>(T);
impl<Message: Clone + std::fmt::Debug + Eq + std::hash::Hash, Timer: Copy + std::fmt::Debug + Ord + std::hash::Hash, Command: Clone + std::fmt::Debug + Eq + std::hash::Hash, Event: Clone + std::fmt::Debug + Eq + std::hash::Hash> core::protocol::Protocol for core__protocol__Protocol<(Message, Timer, Command, Event)> {
    type Message = Message;
    type Timer = Timer;
    type Command = Command;
    type Event = Event;
    fn handle(self: &mut Self, input: core::protocol::InputOf<Self>, cx: &mut core::protocol::Context<'_, Self>) { loop {} }
}

use core::Rng as _;
fn core__protocol__Rng(it: core::protocol::Rng) { let _: _ = it; }

fn core__protocol__To() where core::protocol::To: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::protocol::To;
    let _ = |it: It| -> core::To { it };
    let _ = |a0: core::id::NodeId| -> It { It::One(a0) };
    let _ = |a0: std::sync::Arc<[core::id::NodeId]>| -> It { It::Many(a0) };
    let _ = |it: It| match it { It::One { .. } | It::Many { .. } => {} };
}
fn core__protocol__To__peers<'this>(a0: &'this core::protocol::To) -> &'this [core::id::NodeId] { core::protocol::To::peers(a0) }

fn core__recording__Entry() where core::recording::Entry<u8>: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::recording::Entry<u8>;
    let _ = |time: core::time::Time, input: u8, arrived: u64, handled: Option<u64>| -> It { core::recording::Entry { time, input, arrived, handled } };
}
fn core__recording__Entry__follows(a0: &core::recording::Entry<core::protocol::Input<<core::stack::Stack as core::protocol::Protocol>::Message, <core::stack::Stack as core::protocol::Protocol>::Timer, <core::stack::Stack as core::protocol::Protocol>::Command>>, a1: u64) -> bool { core::recording::Entry::follows(a0, a1) }
fn core__recording__Entry__hash_after(a0: &core::recording::Entry<core::protocol::Input<<core::stack::Stack as core::protocol::Protocol>::Message, <core::stack::Stack as core::protocol::Protocol>::Timer, <core::stack::Stack as core::protocol::Protocol>::Command>>, a1: &[core::protocol::EffectOf<core::stack::Stack>]) -> u64 { core::recording::Entry::hash_after(a0, a1) }

fn core__recording__Error() where core::recording::Error: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = core::recording::Error;
    let _: It = It::NotARecording;
    let _ = |a0: String| -> It { It::Version(a0) };
    let _ = |bytes: usize, max: usize| -> It { It::TooLong { bytes, max } };
    let _: It = It::Header;
    let _ = |a0: _| -> It { It::Malformed(a0) };
    let _ = |it: It| match it { It::NotARecording { .. } | It::Version { .. } | It::TooLong { .. } | It::Header { .. } | It::Malformed { .. } => {} };
}

const _: usize = core::recording::HEADER_BYTES_MAX;

fn core__recording__Header() where core::recording::Header: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::recording::Header;
    let _ = |version: String, config: core::stack::Config, seed: [u8; 32], started: u64| -> It { core::recording::Header { version, config, seed, started } };
}

const _: usize = core::recording::INPUT_BYTES_MAX;

fn core__recording__Recorder() where core::recording::Recorder: Clone + Default + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::recording::Recorder;
}
fn core__recording__Recorder__input(a0: &mut core::recording::Recorder, a1: core::time::Time, a2: &core::protocol::InputOf<core::node::Node>, a3: &mut Vec<u8>) -> Result<(), core::recording::Error> { core::recording::Recorder::input(a0, a1, a2, a3) }
fn core__recording__Recorder__effects(a0: &mut core::recording::Recorder, a1: &[core::protocol::EffectOf<core::node::Node>], a2: &mut Vec<u8>) { core::recording::Recorder::effects(a0, a1, a2) }
fn core__recording__Recorder__new(a0: &core::recording::Header, a1: &mut Vec<u8>) -> Result<core::recording::Recorder, core::recording::Error> { core::recording::Recorder::new(a0, a1) }
fn core__recording__Recorder__write_input(a0: &mut core::recording::Recorder, a1: core::time::Time, a2: &core::protocol::InputOf<core::stack::Stack>, a3: &mut Vec<u8>) -> Result<(), core::recording::Error> { core::recording::Recorder::write_input(a0, a1, a2, a3) }
fn core__recording__Recorder__write_effects(a0: &mut core::recording::Recorder, a1: &[core::protocol::EffectOf<core::stack::Stack>], a2: &mut Vec<u8>) { core::recording::Recorder::write_effects(a0, a1, a2) }
fn core__recording__Recorder__hash(a0: &core::recording::Recorder) -> u64 { core::recording::Recorder::hash(a0) }

fn core__recording__StackEntry(it: core::recording::StackEntry) { let _: core::recording::Entry<core::protocol::InputOf<core::stack::Stack>> = it; }

fn core__recording__arrive(a0: &mut core::trace::TraceHasher, a1: core::time::Time, a2: &core::protocol::InputOf<core::node::Node>) -> u64 { core::recording::arrive(a0, a1, a2) }

fn core__recording__entry(a0: &[u8], a1: bool) -> Result<Option<(core::recording::Entry, usize)>, core::recording::Error> { core::recording::entry(a0, a1) }

fn core__recording__handle(a0: &mut core::trace::TraceHasher, a1: &[core::protocol::EffectOf<core::node::Node>]) -> u64 { core::recording::handle(a0, a1) }

fn core__recording__header(a0: &[u8]) -> Result<Option<(core::recording::Header, usize)>, core::recording::Error> { core::recording::header(a0) }

fn core__recording__read_entry(a0: &[u8], a1: bool) -> Result<Option<(core::recording::StackEntry, usize)>, core::recording::Error> { core::recording::read_entry(a0, a1) }

fn core__roles__Command() where core::roles::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::roles::Command;
    let _ = |zone: Option<core::id::Name>, expected: usize| -> It { It::Configure { zone, expected } };
    let _ = |a0: usize| -> It { It::Resize(a0) };
    let _ = |origin: u64| -> It { It::Observe { origin } };
    let _: It = It::HandOver;
    let _ = |a0: bool| -> It { It::AcceptsConnections(a0) };
    let _ = |a0: Vec<core::id::Name>| -> It { It::Expect(a0) };
    let _: It = It::KeepStorage;
    let _ = |a0: core::id::Name| -> It { It::Retire(a0) };
}

fn core__roles__Event() where core::roles::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Event: From<core::roles::Event> {
    type It = core::roles::Event;
    let _ = |a0: std::sync::Arc<core::roles::Plan>| -> It { It::Plan(a0) };
    let _ = |observes: bool| -> It { It::Role { observes } };
    let _: It = It::HandedOver;
}

use roundelay::roles::HAND_OVER_TIMEOUT as _;
const _: std::time::Duration = core::roles::HAND_OVER_TIMEOUT;

const _: std::time::Duration = core::roles::LEAVE_PATIENCE;

fn core__roles__Message() where core::roles::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Message: From<core::roles::Message> {
    type It = core::roles::Message;
    let _ = |a0: std::sync::Arc<core::roles::Plan>| -> It { It::Plan(a0) };
    let _ = |a0: core::id::Name| -> It { It::Zone(a0) };
    let _ = |a0: Vec<core::id::InstanceId>| -> It { It::Leaving(a0) };
    let _ = |view: u64, position: u64| -> It { It::Stopping { view, position } };
    let _ = |a0: std::time::Duration| -> It { It::SlowDisk(a0) };
    let _ = |a0: Vec<core::id::InstanceId>| -> It { It::Retired(a0) };
    let _ = |a0: std::time::Duration| -> It { It::Stalled(a0) };
    let _: It = It::CannotSave;
}

fn core__roles__Plan() where core::roles::Plan: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::roles::Plan;
    let _ = |it: It| -> roundelay::roles::Plan { it };
    let _ = |it: &mut It, new: u64| if let core::roles::Plan { group_id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::roles::Plan { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::roles::Plan { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<usize>| if let core::roles::Plan { size: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::roles::Voter>| if let core::roles::Plan { voters: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::roles::Plan { size_age: old, .. } = it { *old = new };
}
fn core__roles__Plan__new(a0: u64, a1: u64, a2: u64, a3: Option<usize>, a4: Vec<core::roles::Voter>) -> core::roles::Plan { core::roles::Plan::new(a0, a1, a2, a3, a4) }
fn core__roles__Plan__places(a0: &core::roles::Plan) -> usize { core::roles::Plan::places(a0) }
fn core__roles__Plan__vacancies(a0: &core::roles::Plan) -> usize { core::roles::Plan::vacancies(a0) }
fn core__roles__Plan__storage(a0: &core::roles::Plan) -> Option<core::roles::Storage> { core::roles::Plan::storage(a0) }
fn core__roles__Plan__accepts(a0: &core::roles::Plan, a1: core::id::InstanceId) -> bool { core::roles::Plan::accepts(a0, a1) }
fn core__roles__Plan__voter<'this>(a0: &'this core::roles::Plan, a1: &core::id::Name) -> Option<&'this core::roles::Voter> { core::roles::Plan::voter(a0, a1) }
fn core__roles__Plan__lists(a0: &core::roles::Plan, a1: &core::id::Name, a2: core::id::InstanceId) -> bool { core::roles::Plan::lists(a0, a1, a2) }
fn core__roles__Plan__without_surplus(a0: &core::roles::Plan) -> core::roles::Plan { core::roles::Plan::without_surplus(a0) }
fn core__roles__Plan__gains_from(a0: &core::roles::Plan, a1: &core::roles::Voter) -> bool { core::roles::Plan::gains_from(a0, a1) }

fn core__roles__Roles() where core::roles::Roles: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::roles::Message, Timer = core::roles::Timer, Command = core::roles::Command, Event = core::roles::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::roles::Roles;
}
fn core__roles__Roles__plan<'this>(a0: &'this core::roles::Roles) -> Option<&'this std::sync::Arc<core::roles::Plan>> { core::roles::Roles::plan(a0) }
fn core__roles__Roles__observes(a0: &core::roles::Roles) -> bool { core::roles::Roles::observes(a0) }

use roundelay::roles::SIZE_DEFAULT as _;
const _: usize = core::roles::SIZE_DEFAULT;

use roundelay::roles::SIZE_MIN as _;
const _: usize = core::roles::SIZE_MIN;

fn core__roles__Storage() where core::roles::Storage: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::roles::Storage;
    let _ = |it: It| -> roundelay::roles::Storage { it };
    let _: It = It::Memory;
    let _: It = It::DataDir;
    let _: It = It::Durable;
}

fn core__roles__Timer() where core::roles::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Timer: From<core::roles::Timer> {
    type It = core::roles::Timer;
    let _: It = It::Round;
}

fn core__roles__Voter() where core::roles::Voter: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::roles::Voter;
    let _ = |it: It| -> roundelay::roles::Voter { it };
    let _ = |it: &mut It, new: core::id::Name| if let core::roles::Voter { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::id::InstanceId| if let core::roles::Voter { instance: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::id::Name>| if let core::roles::Voter { zone: old, .. } = it { *old = new };
}
fn core__roles__Voter__new(a0: core::id::Name, a1: core::id::InstanceId, a2: Option<core::id::Name>) -> core::roles::Voter { core::roles::Voter::new(a0, a1, a2) }

const fn core__roles__automatic(a0: core::id::InstanceId, a1: core::roles::Storage) -> core::id::InstanceId { core::roles::automatic(a0, a1) }

const fn core__roles__fixed(a0: core::id::InstanceId, a1: core::roles::Storage) -> core::id::InstanceId { core::roles::fixed(a0, a1) }

fn core__roles__lacks_log(a0: core::id::InstanceId) -> bool { core::roles::lacks_log(a0) }

use roundelay::roles::storage_of as _;
const fn core__roles__storage_of(a0: core::id::InstanceId) -> Option<core::roles::Storage> { core::roles::storage_of(a0) }

const _: u8 = core::rules::BLOCKS;

const _: u8 = core::rules::BRANCHES;

const _: u8 = core::rules::COMMON_GAPS;

const _: u8 = core::rules::CURRENT;

const _: u8 = core::rules::DEPARTURES;

const _: u8 = core::rules::EARLY_LOSS;

const _: u8 = core::rules::EXCHANGES;

const _: u8 = core::rules::FIRST_BEAT;

const _: u8 = core::rules::HOLDS;

const _: u8 = core::rules::HOLD_TIMERS;

const _: u8 = core::rules::JOBS;

const _: u8 = core::rules::KEPT_ORDER;

const _: u8 = core::rules::LAST_FETCH;

const _: u8 = core::rules::ROLES;

const _: u8 = core::rules::SAVED_JOBS;

const _: u8 = core::rules::SCHEDULES;

const _: u8 = core::rules::VALUES;

const fn core__rules__current(a0: core::id::InstanceId) -> core::id::InstanceId { core::rules::current(a0) }

const fn core__rules__instance(a0: core::id::InstanceId) -> core::id::InstanceId { core::rules::instance(a0) }

const fn core__rules__known_to(a0: core::id::InstanceId) -> u8 { core::rules::known_to(a0) }

fn core__rules__known_to_all(a0: impl Iterator<Item = core::id::InstanceId>) -> u8 { core::rules::known_to_all(a0) }

fn core__scheduler__Announcement() where core::scheduler::Announcement: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Announcement;
    let _ = |it: It| -> roundelay::jobs::Announcement { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Announcement { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::scheduler::Announcement { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::scheduler::Schedule| if let core::scheduler::Announcement { schedule: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Announcement { after_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Announcement { first_ms: old, .. } = it { *old = new };
}
fn core__scheduler__Announcement__new(a0: u64, a1: core::tokenring::LockName, a2: core::scheduler::Schedule, a3: u64, a4: u64) -> core::scheduler::Announcement { core::scheduler::Announcement::new(a0, a1, a2, a3, a4) }

fn core__scheduler__Answer() where core::scheduler::Answer: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Answer;
    let _ = |attempt: Box<core::scheduler::Attempt>, previous: Option<Box<core::scheduler::Attempt>>| -> It { It::Started { attempt, previous } };
    let _ = |a0: Box<core::scheduler::Skip>| -> It { It::Skipped(a0) };
    let _: It = It::Recorded;
    let _ = |a0: core::scheduler::Refusal| -> It { It::Refused(a0) };
}

fn core__scheduler__Attempt() where core::scheduler::Attempt: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Attempt;
    let _ = |it: It| -> roundelay::jobs::Attempt { it };
    let _ = |it: &mut It, new: core::jobs::Run| if let core::scheduler::Attempt { run: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::tokenring::LockName>| if let core::scheduler::Attempt { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Slot>| if let core::scheduler::Attempt { slot: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Attempt { is_out_of_turn: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Attempt { is_broken: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::holds::Note>| if let core::scheduler::Attempt { leftover: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Attempt { waited_ms: old, .. } = it { *old = new };
}
fn core__scheduler__Attempt__new(a0: core::jobs::Run) -> core::scheduler::Attempt { core::scheduler::Attempt::new(a0) }
fn core__scheduler__Attempt__has_succeeded(a0: &core::scheduler::Attempt) -> bool { core::scheduler::Attempt::has_succeeded(a0) }
fn core__scheduler__Attempt__is_withdrawn(a0: &core::scheduler::Attempt) -> bool { core::scheduler::Attempt::is_withdrawn(a0) }
fn core__scheduler__Attempt__slot_ms(a0: &core::scheduler::Attempt) -> u64 { core::scheduler::Attempt::slot_ms(a0) }
fn core__scheduler__Attempt__schedule<'this>(a0: &'this core::scheduler::Attempt) -> Option<&'this core::scheduler::Schedule> { core::scheduler::Attempt::schedule(a0) }

fn core__scheduler__Cause() where core::scheduler::Cause: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Cause;
    let _ = |it: It| -> roundelay::jobs::Cause { it };
    let _: It = It::Missed;
    let _: It = It::Late;
    let _: It = It::Busy;
    let _: It = It::Paused;
    let _: It = It::MadeUp;
    let _: It = It::Changed;
}

fn core__scheduler__ClockChange() where core::scheduler::ClockChange: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::ClockChange;
    let _ = |it: It| -> roundelay::jobs::ClockChange { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::ClockChange { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::ClockChange { skipped_ms: old, .. } = it { *old = new };
}
fn core__scheduler__ClockChange__new(a0: u64, a1: u64) -> core::scheduler::ClockChange { core::scheduler::ClockChange::new(a0, a1) }

fn core__scheduler__Command() where core::scheduler::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Command;
    let _ = |a0: core::view::View| -> It { It::Install(a0) };
    let _: It = It::Out;
    let _ = |a0: Vec<std::sync::Arc<core::scheduler::Job>>| -> It { It::Restore(a0) };
    let _ = |ticket: core::tokenring::Ticket, lock: core::tokenring::LockName, fence: u64, request: Box<core::scheduler::Request>, waited: std::time::Duration| -> It { It::Begin { ticket, lock, fence, request, waited } };
    let _ = |ticket: core::tokenring::Ticket, job: Option<core::tokenring::LockName>, lock: core::tokenring::LockName, fence: u64, report: core::scheduler::Report| -> It { It::Report { ticket, job, lock, fence, report } };
    let _ = |ticket: core::tokenring::Ticket, job: core::tokenring::LockName| -> It { It::Read { ticket, job } };
    let _ = |ticket: core::tokenring::Ticket, job: core::tokenring::LockName, is_paused: bool, machine: core::id::Name, time_ms: u64| -> It { It::Pause { ticket, job, is_paused, machine, time_ms } };
    let _ = |ticket: core::tokenring::Ticket, job: core::tokenring::LockName, fence: u64| -> It { It::Forget { ticket, job, fence } };
    let _ = |a0: core::tokenring::Ticket| -> It { It::Cancel(a0) };
    let _ = |ticket: core::tokenring::Ticket, request: Box<core::scheduler::Request>, fence: u64| -> It { It::Withdraw { ticket, request, fence } };
    let _ = |has_disk: bool| -> It { It::Configure { has_disk } };
    let _ = |change: u64, is_ok: bool| -> It { It::Saved { change, is_ok } };
    let _ = |is_leaving: bool| -> It { It::HandOver { is_leaving } };
    let _ = |ticket: core::tokenring::Ticket, notice: Box<core::scheduler::Notice>| -> It { It::Announce { ticket, notice } };
}

const _: usize = core::scheduler::DEFINITIONS_MAX;

fn core__scheduler__Definition() where core::scheduler::Definition: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Definition;
    let _ = |it: It| -> roundelay::jobs::Definition { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { serial: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { follows: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::scheduler::Definition { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Schedule>| if let core::scheduler::Definition { schedule: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { period_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { announced_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { from_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Definition { owed_ms: old, .. } = it { *old = new };
}
fn core__scheduler__Definition__new(a0: core::tokenring::LockName, a1: Option<core::scheduler::Schedule>, a2: u64, a3: u64) -> core::scheduler::Definition { core::scheduler::Definition::new(a0, a1, a2, a3) }
fn core__scheduler__Definition__describes(a0: &core::scheduler::Definition, a1: &core::scheduler::Attempt) -> bool { core::scheduler::Definition::describes(a0, a1) }

fn core__scheduler__Event() where core::scheduler::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Event: From<core::scheduler::Event> {
    type It = core::scheduler::Event;
    let _ = |ticket: core::tokenring::Ticket, answer: core::scheduler::Answer| -> It { It::Answered { ticket, answer } };
    let _ = |a0: Vec<core::tokenring::LockName>| -> It { It::Changed(a0) };
}

fn core__scheduler__Gap() where core::scheduler::Gap: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Gap;
    let _ = |it: It| -> roundelay::jobs::Gap { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Gap { serial: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Gap { from_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Gap { until_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::scheduler::Cause| if let core::scheduler::Gap { cause: old, .. } = it { *old = new };
}
fn core__scheduler__Gap__new(a0: u64, a1: u64, a2: u64, a3: core::scheduler::Cause) -> core::scheduler::Gap { core::scheduler::Gap::new(a0, a1, a2, a3) }

use roundelay::jobs::HISTORY_MAX as _;
const _: usize = core::scheduler::HISTORY_MAX;

use roundelay::jobs::IDLE_DAYS as _;
const _: u64 = core::scheduler::IDLE_DAYS;

fn core__scheduler__Job() where core::scheduler::Job: Clone + Eq + From<core::jobs::Record> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Job;
    let _ = |it: It| -> roundelay::jobs::Job { it };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::scheduler::Job { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::scheduler::Attempt>| if let core::scheduler::Job { attempts: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Pause>| if let core::scheduler::Job { pause: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Announcement>| if let core::scheduler::Job { announcement: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Job { forgotten: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::scheduler::Definition>| if let core::scheduler::Job { definitions: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::scheduler::Gap>| if let core::scheduler::Job { gaps: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Job { called_ms: old, .. } = it { *old = new };
}
fn core__scheduler__Job__definition(a0: &core::scheduler::Job) -> Option<core::scheduler::Definition> { core::scheduler::Job::definition(a0) }
fn core__scheduler__Job__needs(a0: &core::scheduler::Job, a1: &core::scheduler::Notice) -> bool { core::scheduler::Job::needs(a0, a1) }
fn core__scheduler__Job__skip_for(a0: &core::scheduler::Job, a1: &core::scheduler::Request) -> Option<core::scheduler::Skip> { core::scheduler::Job::skip_for(a0, a1) }
fn core__scheduler__Job__skip_without_lock(a0: &core::scheduler::Job, a1: &core::scheduler::Request) -> Option<core::scheduler::Skip> { core::scheduler::Job::skip_without_lock(a0, a1) }
fn core__scheduler__Job__new(a0: core::tokenring::LockName) -> core::scheduler::Job { core::scheduler::Job::new(a0) }
fn core__scheduler__Job__exists(a0: &core::scheduler::Job) -> bool { core::scheduler::Job::exists(a0) }
fn core__scheduler__Job__last<'this>(a0: &'this core::scheduler::Job) -> Option<&'this core::scheduler::Attempt> { core::scheduler::Job::last(a0) }
fn core__scheduler__Job__success<'this>(a0: &'this core::scheduler::Job) -> Option<&'this core::scheduler::Attempt> { core::scheduler::Job::success(a0) }
fn core__scheduler__Job__history<'this>(a0: &'this core::scheduler::Job) -> &'this [core::scheduler::Attempt] { core::scheduler::Job::history(a0) }
fn core__scheduler__Job__in_turn<'this>(a0: &'this core::scheduler::Job) -> impl std::iter::DoubleEndedIterator<Item = &'this core::scheduler::Attempt> { core::scheduler::Job::in_turn(a0) }
fn core__scheduler__Job__paused<'this>(a0: &'this core::scheduler::Job) -> Option<&'this core::scheduler::Pause> { core::scheduler::Job::paused(a0) }
fn core__scheduler__Job__lock<'this>(a0: &'this core::scheduler::Job) -> &'this core::tokenring::LockName { core::scheduler::Job::lock(a0) }
fn core__scheduler__Job__allows(a0: &core::scheduler::Job, a1: &core::tokenring::LockName) -> bool { core::scheduler::Job::allows(a0, a1) }
fn core__scheduler__Job__to_record(a0: &core::scheduler::Job) -> core::jobs::Record { core::scheduler::Job::to_record(a0) }
fn core__scheduler__Job__merge(a0: &mut core::scheduler::Job, a1: core::scheduler::Job) { core::scheduler::Job::merge(a0, a1) }
fn core__scheduler__Job__made_up_ms(a0: &core::scheduler::Job, a1: u64) -> Option<u64> { core::scheduler::Job::made_up_ms(a0, a1) }
fn core__scheduler__Job__settled_ms(a0: &core::scheduler::Job, a1: u64) -> Option<u64> { core::scheduler::Job::settled_ms(a0, a1) }
fn core__scheduler__Job__settled_by(a0: &core::scheduler::Job, a1: u64, a2: u64) -> Option<core::scheduler::Cause> { core::scheduler::Job::settled_by(a0, a1, a2) }

fn core__scheduler__Message() where core::jobs::Message: From<&'static core::scheduler::Message>, core::scheduler::Message: Clone + Eq + From<core::jobs::Message> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::stack::Message: From<core::scheduler::Message> {
    type It = core::scheduler::Message;
    let _ = |it: &mut It, new: u64| if let core::scheduler::Message { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Message { exchange: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Message { is_reply: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<std::sync::Arc<core::scheduler::Job>>| if let core::scheduler::Message { jobs: old, .. } = it { *old = new };
}
fn core__scheduler__Message__new(a0: u64, a1: u64, a2: bool, a3: Vec<std::sync::Arc<core::scheduler::Job>>) -> core::scheduler::Message { core::scheduler::Message::new(a0, a1, a2, a3) }

fn core__scheduler__Notice() where core::scheduler::Notice: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Notice;
    let _ = |it: It| -> roundelay::jobs::Notice { it };
    let _ = |it: &mut It, new: core::scheduler::Request| if let core::scheduler::Notice { request: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::scheduler::Notice { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Notice { now_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Schedule>| if let core::scheduler::Notice { synonym: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Notice { has_given_up: old, .. } = it { *old = new };
}
fn core__scheduler__Notice__new(a0: core::scheduler::Request, a1: core::tokenring::LockName, a2: u64) -> core::scheduler::Notice { core::scheduler::Notice::new(a0, a1, a2) }

fn core__scheduler__Pause() where core::scheduler::Pause: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Pause;
    let _ = |it: It| -> roundelay::jobs::Pause { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Pause { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Pause { is_paused: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Pause { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::id::Name| if let core::scheduler::Pause { machine: old, .. } = it { *old = new };
}
fn core__scheduler__Pause__new(a0: u64, a1: bool, a2: u64, a3: core::id::Name) -> core::scheduler::Pause { core::scheduler::Pause::new(a0, a1, a2, a3) }

fn core__scheduler__Refusal() where core::scheduler::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Refusal;
    let _: It = It::Outside;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::TooLate;
    let _: It = It::TooMany;
    let _ = |a0: core::tokenring::LockName| -> It { It::OtherLock(a0) };
    let _: It = It::Unknown;
    let _ = |a0: Vec<core::id::Name>| -> It { It::Unsaved(a0) };
}

fn core__scheduler__Report() where core::scheduler::Report: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Report;
    let _ = |it: It| -> roundelay::jobs::Report { it };
    let _ = |a0: core::jobs::Outcome| -> It { It::Ended(a0) };
    let _: It = It::Broken;
    let _ = |a0: core::holds::Note| -> It { It::Leftover(a0) };
}

fn core__scheduler__Request() where core::scheduler::Request: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Request;
    let _ = |it: It| -> roundelay::jobs::Request { it };
    let _ = |it: &mut It, new: core::tokenring::LockName| if let core::scheduler::Request { job: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::jobs::Call| if let core::scheduler::Request { call: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::scheduler::Timing| if let core::scheduler::Request { timing: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::num::NonZeroU32>| if let core::scheduler::Request { attempts: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let core::scheduler::Request { max_delay_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::scheduler::Request { repeats: old, .. } = it { *old = new };
}
fn core__scheduler__Request__new(a0: core::tokenring::LockName, a1: core::jobs::Call, a2: core::scheduler::Timing) -> core::scheduler::Request { core::scheduler::Request::new(a0, a1, a2) }
fn core__scheduler__Request__schedule<'this>(a0: &'this core::scheduler::Request) -> Option<&'this core::scheduler::Schedule> { core::scheduler::Request::schedule(a0) }
fn core__scheduler__Request__scheduled_ms(a0: &core::scheduler::Request) -> Option<u64> { core::scheduler::Request::scheduled_ms(a0) }
fn core__scheduler__Request__catches_up(a0: &core::scheduler::Request) -> bool { core::scheduler::Request::catches_up(a0) }
fn core__scheduler__Request__longest_wait(a0: &core::scheduler::Request) -> Option<std::time::Duration> { core::scheduler::Request::longest_wait(a0) }
fn core__scheduler__Request__next_due_ms(a0: &core::scheduler::Request, a1: u64) -> u64 { core::scheduler::Request::next_due_ms(a0, a1) }

fn core__scheduler__Schedule() where core::scheduler::Schedule: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Schedule;
    let _ = |it: It| -> roundelay::jobs::Schedule { it };
    let _ = |it: &mut It, new: core::holds::Note| if let core::scheduler::Schedule { expression: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::holds::Note| if let core::scheduler::Schedule { zone: old, .. } = it { *old = new };
}
fn core__scheduler__Schedule__new(a0: core::holds::Note, a1: core::holds::Note) -> core::scheduler::Schedule { core::scheduler::Schedule::new(a0, a1) }

fn core__scheduler__Scheduler() where core::scheduler::Scheduler: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::scheduler::Message, Timer = core::jobs::Timer, Command = core::scheduler::Command, Event = core::scheduler::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Scheduler;
}
fn core__scheduler__Scheduler__new(a0: core::id::NodeId) -> core::scheduler::Scheduler { core::scheduler::Scheduler::new(a0) }
fn core__scheduler__Scheduler__jobs<'this>(a0: &'this core::scheduler::Scheduler) -> impl Iterator<Item = &'this std::sync::Arc<core::scheduler::Job>> { core::scheduler::Scheduler::jobs(a0) }
fn core__scheduler__Scheduler__job(a0: &core::scheduler::Scheduler, a1: &core::tokenring::LockName) -> std::sync::Arc<core::scheduler::Job> { core::scheduler::Scheduler::job(a0, a1) }
fn core__scheduler__Scheduler__changes(a0: &core::scheduler::Scheduler) -> u64 { core::scheduler::Scheduler::changes(a0) }
fn core__scheduler__Scheduler__old_member<'a>(a0: &'a core::view::View, a1: &core::scheduler::Request, a2: &core::tokenring::LockName) -> Option<&'a core::view::Member> { core::scheduler::Scheduler::old_member(a0, a1, a2) }

fn core__scheduler__Skip() where core::scheduler::Skip: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Skip;
    let _ = |it: It| -> roundelay::jobs::Skip { it };
    let _ = |a0: core::scheduler::Attempt| -> It { It::Done(a0) };
    let _ = |a0: core::scheduler::Pause| -> It { It::Paused(a0) };
    let _ = |a0: core::scheduler::Attempt| -> It { It::Exhausted(a0) };
    let _ = |a0: core::scheduler::Attempt| -> It { It::Broken(a0) };
    let _ = |a0: core::scheduler::Announcement| -> It { It::New(a0) };
    let _ = |a0: core::scheduler::Cause| -> It { It::Settled(a0) };
    let _: It = It::Late;
}

fn core__scheduler__Slot() where core::scheduler::Slot: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Slot;
    let _ = |it: It| -> roundelay::jobs::Slot { it };
    let _ = |it: &mut It, new: u64| if let core::scheduler::Slot { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u32| if let core::scheduler::Slot { attempt: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::scheduler::Schedule>| if let core::scheduler::Slot { schedule: old, .. } = it { *old = new };
}
fn core__scheduler__Slot__new(a0: u64, a1: u32, a2: Option<core::scheduler::Schedule>) -> core::scheduler::Slot { core::scheduler::Slot::new(a0, a1, a2) }

fn core__scheduler__Timing() where core::scheduler::Timing: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::scheduler::Timing;
    let _ = |it: It| -> roundelay::jobs::Timing { it };
    let _ = |a0: Option<core::scheduler::ClockChange>| -> It { It::Period(a0) };
    let _ = |schedule: core::scheduler::Schedule, time_ms: u64, catches_up: bool| -> It { It::Schedule { schedule, time_ms, catches_up } };
    let _: It = It::OutOfTurn;
}
fn core__scheduler__Timing__allowance_ms(a0: u64) -> u64 { core::scheduler::Timing::allowance_ms(a0) }

fn core__stack__Command() where core::stack::Command: Clone + Eq + From<core::node::Command> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Command;
    let _: It = It::Start;
    let _ = |a0: core::tokenring::Command| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Command| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Command| -> It { It::Gossip(a0) };
    let _: It = It::Leave;
    let _ = |a0: Vec<core::id::Name>| -> It { It::Force(a0) };
    let _ = |a0: Vec<core::id::Name>| -> It { It::StartWithout(a0) };
    let _: It = It::AllowAbsent;
    let _ = |a0: core::jobs::Command| -> It { It::Jobs(a0) };
    let _ = |a0: core::holders::Question| -> It { It::Holders(a0) };
    let _ = |a0: core::holds::Command| -> It { It::Holds(a0) };
    let _ = |a0: core::roles::Command| -> It { It::Roles(a0) };
    let _ = |a0: core::values::Command| -> It { It::Values(a0) };
    let _ = |a0: core::scheduler::Command| -> It { It::Scheduler(a0) };
    let _ = |dead: Vec<core::id::Name>, fence_above: u64| -> It { It::Recover { dead, fence_above } };
    let _: It = It::Halt;
    let _: It = It::HasDisk;
    let _ = |a0: std::time::Duration| -> It { It::DiskTested(a0) };
    let _ = |a0: Vec<(core::multicast::Ticket, bytes::Bytes)>| -> It { It::SendAll(a0) };
    let _ = |a0: std::time::Duration| -> It { It::DiskFailed(a0) };
    let _ = |a0: std::time::Duration| -> It { It::Stalled(a0) };
}

fn core__stack__Config() where core::stack::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Config;
    let _ = |it: It| -> core::node::Config { it };
    let _ = |name: core::id::Name, life: core::id::InstanceId, detector: core::detector::Config, group: Option<core::stack::GroupConfig>, gossip: Option<core::gossip::Config>| -> It { core::stack::Config { name, life, detector, group, gossip } };
}

fn core__stack__Event() where core::node::Event: TryFrom<core::stack::Event, Error = core::stack::Event>, core::stack::Event: Clone + Eq + From<core::bootstrap::Event> + From<core::change::Event> + From<core::detector::Event> + From<core::disk::Event> + From<core::gossip::Event> + From<core::holds::Event> + From<core::jobs::Event> + From<core::multicast::Event> + From<core::roles::Event> + From<core::scheduler::Event> + From<core::tokenring::Event> + From<core::values::Event> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Event;
    let _ = |peer: core::id::NodeId, state: core::detector::State| -> It { It::Peer { peer, state } };
    let _ = |a0: core::bootstrap::Event| -> It { It::Bootstrap(a0) };
    let _ = |view: core::view::View, joins: bool, loss: bool, position: u64| -> It { It::View { view, joins, loss, position } };
    let _ = |left: bool, slow: bool| -> It { It::Out { left, slow } };
    let _ = |a0: core::change::Event| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Event| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Event| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Event| -> It { It::Gossip(a0) };
    let _: It = It::LeaveDone;
    let _ = |a0: core::jobs::Event| -> It { It::Jobs(a0) };
    let _ = |a0: core::id::NodeId, a1: core::holders::Clients| -> It { It::Holders(a0, a1) };
    let _ = |a0: core::holds::Event| -> It { It::Holds(a0) };
    let _ = |a0: core::roles::Event| -> It { It::Roles(a0) };
    let _ = |a0: core::values::Event| -> It { It::Values(a0) };
    let _ = |a0: core::scheduler::Event| -> It { It::Scheduler(a0) };
    let _ = |a0: core::disk::Event| -> It { It::Disk(a0) };
}

fn core__stack__GroupConfig() where core::stack::GroupConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::GroupConfig;
    let _ = |it: It| -> core::node::GroupConfig { it };
    let _ = |founding: core::bootstrap::Config, change: core::change::Config, lock: Option<core::tokenring::Config>, order: Option<core::multicast::Config>| -> It { core::stack::GroupConfig { founding, change, lock, order } };
}

fn core__stack__LastView() where core::stack::LastView: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::stack::LastView;
    let _ = |it: &mut It, new: u64| if let core::stack::LastView { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::stack::LastView { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<(core::id::Name, core::id::InstanceId)>| if let core::stack::LastView { members: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::stack::LastView { stored: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::LastView { has_left: old, .. } = it { *old = new };
}

fn core__stack__Message() where core::node::Message: TryFrom<core::stack::Message, Error = core::stack::Message>, core::stack::Message: Clone + Eq + From<core::bootstrap::Message> + From<core::change::Message> + From<core::detector::Message> + From<core::gossip::Message> + From<core::holds::Message> + From<core::jobs::Message> + From<core::multicast::Message> + From<core::node::Message> + From<core::roles::Message> + From<core::scheduler::Message> + From<core::tokenring::Message> + From<core::values::Message> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Message;
    let _ = |a0: core::detector::Message| -> It { It::Detector(a0) };
    let _ = |a0: core::bootstrap::Message| -> It { It::Bootstrap(a0) };
    let _ = |a0: core::change::Message| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Message| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Message| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Message| -> It { It::Gossip(a0) };
    let _ = |a0: core::jobs::Message| -> It { It::Jobs(a0) };
    let _ = |a0: core::holders::Message| -> It { It::Holders(a0) };
    let _ = |a0: core::holds::Message| -> It { It::Holds(a0) };
    let _ = |a0: core::roles::Message| -> It { It::Roles(a0) };
    let _ = |a0: core::values::Message| -> It { It::Values(a0) };
    let _ = |a0: core::scheduler::Message| -> It { It::Scheduler(a0) };
    let _ = |a0: core::multicast::Block| -> It { It::OrderBlock(a0) };
}
fn core__stack__Message__count(a0: &core::stack::Message) -> usize { core::stack::Message::count(a0) }
fn core__stack__Message__without_blocks(a0: &core::stack::Message) -> Vec<core::stack::Message> { core::stack::Message::without_blocks(a0) }

fn core__stack__Progress() where core::stack::Progress: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = core::stack::Progress;
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { is_informed: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_member_without_values: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_compared: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_source: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { is_isolated: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::time::Time>| if let core::stack::Progress { lacks_since: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { misses_values: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::stack::Progress { changes: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_rumors: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { fetches_rumors: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_jobs: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { owes_values: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { owes_jobs: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_receiver: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { owes_rumors: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_listener: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::stack::Progress { handed_over: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { has_steady_view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::stack::Progress { view_position: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::stack::Progress { knows_members: old, .. } = it { *old = new };
}

fn core__stack__Stack() where core::stack::Stack: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::stack::Message, Timer = core::stack::Timer, Command = core::stack::Command, Event = core::stack::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Stack;
}
fn core__stack__Stack__unfitness(a0: &core::stack::Stack, a1: core::time::Time) -> Option<core::fitness::Unfitness> { core::stack::Stack::unfitness(a0, a1) }
fn core__stack__Stack__progress(a0: &core::stack::Stack) -> core::stack::Progress { core::stack::Stack::progress(a0) }
fn core__stack__Stack__last_view(a0: &core::stack::Stack) -> Option<core::stack::LastView> { core::stack::Stack::last_view(a0) }
fn core__stack__Stack__within(a0: core::stack::Config, a1: &core::gossip::Roster, a2: std::time::Duration) -> core::stack::Stack { core::stack::Stack::within(a0, a1, a2) }
fn core__stack__Stack__share_table(a0: &mut core::stack::Stack, a1: &mut core::gossip::SharedTables) { core::stack::Stack::share_table(a0, a1) }
fn core__stack__Stack__values<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::values::Values> { core::stack::Stack::values(a0) }
fn core__stack__Stack__has_caught_up(a0: &core::stack::Stack) -> bool { core::stack::Stack::has_caught_up(a0) }
fn core__stack__Stack__new(a0: core::stack::Config) -> core::stack::Stack { core::stack::Stack::new(a0) }
fn core__stack__Stack__for_replay(a0: &core::recording::Header) -> core::stack::Stack { core::stack::Stack::for_replay(a0) }
fn core__stack__Stack__omit(a0: &mut core::stack::Stack, a1: core::holds::Mutation) { core::stack::Stack::omit(a0, a1) }
fn core__stack__Stack__id(a0: &core::stack::Stack) -> core::id::NodeId { core::stack::Stack::id(a0) }
fn core__stack__Stack__instance(a0: &core::stack::Stack) -> core::id::InstanceId { core::stack::Stack::instance(a0) }
fn core__stack__Stack__advises_hold(a0: &core::stack::Stack, a1: core::time::Time) -> bool { core::stack::Stack::advises_hold(a0, a1) }
fn core__stack__Stack__status(a0: &core::stack::Stack) -> core::stack::Status { core::stack::Stack::status(a0) }
fn core__stack__Stack__brief_status(a0: &core::stack::Stack) -> core::stack::Status { core::stack::Stack::brief_status(a0) }
fn core__stack__Stack__round_trip(a0: &core::stack::Stack, a1: core::id::NodeId) -> Option<std::time::Duration> { core::stack::Stack::round_trip(a0, a1) }
fn core__stack__Stack__view<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::view::View> { core::stack::Stack::view(a0) }
fn core__stack__Stack__open_group(a0: &core::stack::Stack) -> Option<core::bootstrap::GroupId> { core::stack::Stack::open_group(a0) }
fn core__stack__Stack__branch<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::branch::Branch> { core::stack::Stack::branch(a0) }
fn core__stack__Stack__order<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::multicast::Multicast> { core::stack::Stack::order(a0) }
fn core__stack__Stack__lock<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::tokenring::TokenRing> { core::stack::Stack::lock(a0) }
fn core__stack__Stack__jobs<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::jobs::Jobs> { core::stack::Stack::jobs(a0) }
fn core__stack__Stack__scheduler<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::scheduler::Scheduler> { core::stack::Stack::scheduler(a0) }
fn core__stack__Stack__holds<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::holds::Holds> { core::stack::Stack::holds(a0) }
fn core__stack__Stack__plan<'this>(a0: &'this core::stack::Stack) -> Option<&'this std::sync::Arc<core::roles::Plan>> { core::stack::Stack::plan(a0) }
fn core__stack__Stack__knows_running_member(a0: &core::stack::Stack) -> bool { core::stack::Stack::knows_running_member(a0) }
fn core__stack__Stack__observes(a0: &core::stack::Stack) -> bool { core::stack::Stack::observes(a0) }
fn core__stack__Stack__gossip<'this>(a0: &'this core::stack::Stack) -> Option<&'this core::gossip::Gossip> { core::stack::Stack::gossip(a0) }
fn core__stack__Stack__accepts_sends(a0: &core::stack::Stack) -> bool { core::stack::Stack::accepts_sends(a0) }
fn core__stack__Stack__has_slow_transfers(a0: &core::stack::Stack) -> bool { core::stack::Stack::has_slow_transfers(a0) }
fn core__stack__Stack__accepts_rumors(a0: &core::stack::Stack) -> bool { core::stack::Stack::accepts_rumors(a0) }

fn core__stack__Status() where core::stack::Status: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Status;
    let _ = |it: It| -> core::node::Status { it };
    let _ = |peers: Vec<(core::id::NodeId, core::detector::State)>, silent: Vec<(core::id::NodeId, core::time::Time)>, founding: Option<core::bootstrap::Status>, change: Option<core::change::Status>, lock: Option<core::tokenring::Status>, order: Option<core::multicast::Status>, gossip: Option<core::gossip::Status>| -> It { core::stack::Status { peers, silent, founding, change, lock, order, gossip } };
}

fn core__stack__Timer() where core::node::Timer: TryFrom<core::stack::Timer, Error = core::stack::Timer>, core::stack::Timer: Clone + Copy + Eq + From<core::bootstrap::Timer> + From<core::change::Timer> + From<core::detector::Timer> + From<core::gossip::Timer> + From<core::holds::Timer> + From<core::jobs::Timer> + From<core::multicast::Timer> + From<core::node::Timer> + From<core::roles::Timer> + From<core::tokenring::Timer> + From<core::values::Timer> + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stack::Timer;
    let _ = |a0: core::detector::Timer| -> It { It::Detector(a0) };
    let _ = |a0: core::bootstrap::Timer| -> It { It::Bootstrap(a0) };
    let _ = |a0: core::change::Timer| -> It { It::Change(a0) };
    let _ = |a0: core::tokenring::Timer| -> It { It::Lock(a0) };
    let _ = |a0: core::multicast::Timer| -> It { It::Order(a0) };
    let _ = |a0: core::gossip::Timer| -> It { It::Gossip(a0) };
    let _ = |a0: core::jobs::Timer| -> It { It::Jobs(a0) };
    let _ = |a0: core::holds::Timer| -> It { It::Holds(a0) };
    let _ = |a0: core::roles::Timer| -> It { It::Roles(a0) };
    let _ = |a0: core::values::Timer| -> It { It::Values(a0) };
}

const _: usize = core::stray::ADDRESSES_MAX;

fn core__stray__Answer() where core::stray::Answer: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::Answer;
    let _: It = It::OwnGroup;
    let _ = |a0: core::id::Name| -> It { It::Welcome(a0) };
    let _ = |a0: Option<core::id::Name>, a1: core::stray::Stance| -> It { It::OtherGroup(a0, a1) };
}

fn core__stray__Contact() where core::stray::Contact: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::Contact;
    let _ = |it: &mut It, new: String| if let core::stray::Contact { address: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::id::Name>| if let core::stray::Contact { name: old, .. } = it { *old = new };
}
fn core__stray__Contact__new(a0: impl Into<String>, a1: Option<core::id::Name>) -> core::stray::Contact { core::stray::Contact::new(a0, a1) }

fn core__stray__JoinCheck() where core::stray::JoinCheck: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::JoinCheck;
}
fn core__stray__JoinCheck__new(a0: core::id::Name, a1: Vec<String>, a2: Option<core::stray::Memory>) -> core::stray::JoinCheck { core::stray::JoinCheck::new(a0, a1, a2) }
fn core__stray__JoinCheck__standing(a0: &core::stray::JoinCheck) -> core::stray::Standing { core::stray::JoinCheck::standing(a0) }
fn core__stray__JoinCheck__stance(a0: &core::stray::JoinCheck) -> core::stray::Stance { core::stray::JoinCheck::stance(a0) }
fn core__stray__JoinCheck__memory<'this>(a0: &'this core::stray::JoinCheck) -> &'this core::stray::Memory { core::stray::JoinCheck::memory(a0) }
fn core__stray__JoinCheck__joins<'this>(a0: &'this core::stray::JoinCheck) -> &'this [String] { core::stray::JoinCheck::joins(a0) }
fn core__stray__JoinCheck__is_settled(a0: &core::stray::JoinCheck) -> bool { core::stray::JoinCheck::is_settled(a0) }
fn core__stray__JoinCheck__doubts(a0: &core::stray::JoinCheck, a1: &core::id::Name) -> bool { core::stray::JoinCheck::doubts(a0, a1) }
fn core__stray__JoinCheck__on_member(a0: &mut core::stray::JoinCheck, a1: &core::id::Name) { core::stray::JoinCheck::on_member(a0, a1) }
fn core__stray__JoinCheck__on_unknown_history(a0: &mut core::stray::JoinCheck) { core::stray::JoinCheck::on_unknown_history(a0) }
fn core__stray__JoinCheck__on_address(a0: &mut core::stray::JoinCheck, a1: &core::id::Name, a2: &str) { core::stray::JoinCheck::on_address(a0, a1, a2) }
fn core__stray__JoinCheck__on_resolved(a0: &mut core::stray::JoinCheck, a1: &str, a2: &str) { core::stray::JoinCheck::on_resolved(a0, a1, a2) }
fn core__stray__JoinCheck__on_answer(a0: &mut core::stray::JoinCheck, a1: &str, a2: core::stray::Answer) { core::stray::JoinCheck::on_answer(a0, a1, a2) }
fn core__stray__JoinCheck__end_round(a0: &mut core::stray::JoinCheck) { core::stray::JoinCheck::end_round(a0) }

fn core__stray__Memory() where core::stray::Memory: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::Memory;
    let _ = |it: &mut It, new: Vec<String>| if let core::stray::Memory { own: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<core::stray::Contact>| if let core::stray::Memory { other: old, .. } = it { *old = new };
}

fn core__stray__Stance() where core::stray::Stance: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::Stance;
    let _: It = It::Grants;
    let _: It = It::New;
    let _: It = It::Checking;
    let _ = |a0: core::id::Name| -> It { It::YieldsTo(a0) };
    let _: It = It::Shares;
}

fn core__stray__Standing() where core::stray::Standing: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::stray::Standing;
    let _ = |it: It| -> roundelay::Standing { it };
    let _: It = It::Checking;
    let _: It = It::Clear;
    let _ = |a0: core::stray::Contact| -> It { It::Stray(a0) };
}

fn core__time__Time() where core::time::Time: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash + std::ops::Add<std::time::Duration, Output = core::time::Time> {
    type It = core::time::Time;
    let _ = |it: It| -> core::Time { it };
    let _ = |it: It| -> roundelay::Time { it };
}
const _: core::time::Time = core::time::Time::ZERO;
const _: core::time::Time = core::time::Time::MAX;
const fn core__time__Time__from_nanos(a0: u64) -> core::time::Time { core::time::Time::from_nanos(a0) }
const fn core__time__Time__as_nanos(a0: core::time::Time) -> u64 { core::time::Time::as_nanos(a0) }
const fn core__time__Time__since(a0: core::time::Time, a1: core::time::Time) -> std::time::Duration { core::time::Time::since(a0, a1) }

fn core__time__longest_elsewhere(a0: std::time::Duration) -> std::time::Duration { core::time::longest_elsewhere(a0) }

fn core__time__shortest_elsewhere(a0: std::time::Duration) -> std::time::Duration { core::time::shortest_elsewhere(a0) }

fn core__tokenring__Access() where core::tokenring::Access: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Access;
    let _ = |it: It| -> roundelay::Access { it };
    let _: It = It::Exclusive;
    let _: It = It::Shared;
    let _ = |a0: u16| -> It { It::Counted(a0) };
    let _ = |it: It| match it { It::Exclusive { .. } | It::Shared { .. } | It::Counted { .. } => {} };
}

fn core__tokenring__BadLockName() where core::tokenring::BadLockName: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::tokenring::BadLockName;
    let _: It = core::tokenring::BadLockName;
}

fn core__tokenring__Body() where core::tokenring::Body: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Body;
    let _ = |number: u64, lock: core::tokenring::LockName, token: core::tokenring::Token| -> It { It::Pass { number, lock, token } };
    let _ = |a0: core::tokenring::Received| -> It { It::PassAck(a0) };
    let _ = |lock: core::tokenring::LockName, requester: u16, number: u64, hops: u16| -> It { It::Request { lock, requester, number, hops } };
    let _ = |lock: core::tokenring::LockName, number: u64| -> It { It::Recorded { lock, number } };
    let _ = |lock: core::tokenring::LockName, requester: u16, number: u64, hops: u16| -> It { It::Try { lock, requester, number, hops } };
    let _ = |lock: core::tokenring::LockName, number: u64| -> It { It::Busy { lock, number } };
    let _ = |lock: core::tokenring::LockName, fence: u64| -> It { It::Recall { lock, fence } };
    let _ = |lock: core::tokenring::LockName, fence: u64, slots: Vec<u16>| -> It { It::Returned { lock, fence, slots } };
    let _ = |stamp: u64, echo: u64, answer: bool, shares: bool| -> It { It::Stamp { stamp, echo, answer, shares } };
    let _ = |it: It| match it { It::Pass { .. } | It::PassAck { .. } | It::Request { .. } | It::Recorded { .. } | It::Try { .. } | It::Busy { .. } | It::Recall { .. } | It::Returned { .. } | It::Stamp { .. } => {} };
}

fn core__tokenring__Command() where core::tokenring::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Command;
    let _ = |view: core::view::View, placement: core::tokenring::Placement, joins: bool| -> It { It::Install { view, placement, joins } };
    let _: It = It::Wedge;
    let _: It = It::Out;
    let _: It = It::Beat;
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, access: core::tokenring::Access, wait: core::tokenring::Wait| -> It { It::Lock { lock, ticket, access, wait } };
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket| -> It { It::Unlock { lock, ticket } };
    let _: It = It::Leave;
    let _: It = It::Abandon;
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, next: core::tokenring::Ticket, access: core::tokenring::Access| -> It { It::Relock { lock, ticket, next, access } };
    let _ = |it: It| match it { It::Install { .. } | It::Wedge { .. } | It::Out { .. } | It::Beat { .. } | It::Lock { .. } | It::Unlock { .. } | It::Leave { .. } | It::Abandon { .. } | It::Relock { .. } => {} };
}

fn core__tokenring__Config() where core::tokenring::Config: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Config;
    let _ = |me: core::id::NodeId, hold: std::time::Duration, turn: usize, waiters_max: usize, locks_max: usize, repeat: std::time::Duration, try_timeout: std::time::Duration, idle: Option<std::time::Duration>| -> It { core::tokenring::Config { me, hold, turn, waiters_max, locks_max, repeat, try_timeout, idle } };
}

fn core__tokenring__Event() where core::node::Event: From<core::tokenring::Event>, core::stack::Event: From<core::tokenring::Event>, core::tokenring::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Event;
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, fence: u64, access: core::tokenring::Access, slot: u16| -> It { It::Granted { lock, ticket, fence, access, slot } };
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, fence: u64| -> It { It::Released { lock, ticket, fence } };
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, reason: core::tokenring::Refusal| -> It { It::Refused { lock, ticket, reason } };
    let _ = |view: u64, hop: u64, from: core::id::NodeId| -> It { It::Token { view, hop, from } };
    let _ = |a0: core::id::NodeId| -> It { It::WaitingFor(a0) };
    let _ = |lock: core::tokenring::LockName, ticket: core::tokenring::Ticket, fence: u64, reason: core::tokenring::Loss| -> It { It::Lost { lock, ticket, fence, reason } };
    let _ = |lock: core::tokenring::LockName| -> It { It::Regenerated { lock } };
    let _: It = It::FencesUsedUp;
    let _ = |it: It| match it { It::Granted { .. } | It::Released { .. } | It::Refused { .. } | It::Token { .. } | It::WaitingFor { .. } | It::Lost { .. } | It::Regenerated { .. } | It::FencesUsedUp { .. } => {} };
}

fn core__tokenring__Holder() where core::tokenring::Holder: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Holder;
    let _ = |member: core::id::NodeId, fence: u64, slot: u16| -> It { core::tokenring::Holder { member, fence, slot } };
}

fn core__tokenring__Kind() where core::tokenring::Kind: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Kind;
    let _: It = It::Unused;
    let _: It = It::Plain;
    let _ = |a0: u16| -> It { It::Counted(a0) };
    let _ = |it: It| match it { It::Unused { .. } | It::Plain { .. } | It::Counted { .. } => {} };
}

fn core__tokenring__Known() where core::tokenring::Known: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Known;
    let _ = |lock: core::tokenring::LockName, sequence: u64, hops: u64, fresh: bool, kind: core::tokenring::Kind, taken: u64| -> It { core::tokenring::Known { lock, sequence, hops, fresh, kind, taken } };
}

const _: usize = core::tokenring::LOCK_NAME_BYTES_MAX;

fn core__tokenring__LockName() where core::tokenring::LockName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<&'static str, Error = core::tokenring::BadLockName> + TryFrom<String, Error = &'static str> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = core::tokenring::LockName;
    let _ = |it: It| -> roundelay::LockName { it };
}
fn core__tokenring__LockName__new(a0: &str) -> Option<core::tokenring::LockName> { core::tokenring::LockName::new(a0) }
fn core__tokenring__LockName__default_lock() -> core::tokenring::LockName { core::tokenring::LockName::default_lock() }
fn core__tokenring__LockName__is_default(a0: &core::tokenring::LockName) -> bool { core::tokenring::LockName::is_default(a0) }
fn core__tokenring__LockName__as_str<'this>(a0: &'this core::tokenring::LockName) -> &'this str { core::tokenring::LockName::as_str(a0) }

fn core__tokenring__LockStatus() where core::tokenring::LockStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::LockStatus;
    let _ = |lock: core::tokenring::LockName, token: bool, fence: Option<u64>, access: core::tokenring::Access, holders: Vec<core::tokenring::Holder>, sequence: u64, waiters: usize, wanted_by: Vec<core::id::NodeId>, hops: u64, passed_to: Option<core::id::NodeId>| -> It { core::tokenring::LockStatus { lock, token, fence, access, holders, sequence, waiters, wanted_by, hops, passed_to } };
}

fn core__tokenring__Loss() where core::tokenring::Loss: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Loss;
    let _: It = It::LeaseEnded;
    let _: It = It::Excluded;
    let _: It = It::Elsewhere;
    let _ = |it: It| match it { It::LeaseEnded { .. } | It::Excluded { .. } | It::Elsewhere { .. } => {} };
}

fn core__tokenring__Message() where core::node::Message: From<core::tokenring::Message>, core::stack::Message: From<core::tokenring::Message>, core::tokenring::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Message;
    let _ = |view: u64, body: core::tokenring::Body| -> It { core::tokenring::Message { view, body } };
}

fn core__tokenring__Mode() where core::tokenring::Mode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Mode;
    let _ = |it: It| -> roundelay::Mode { it };
    let _: It = It::Rest;
    let _: It = It::Circulate;
    let _ = |it: It| match it { It::Rest { .. } | It::Circulate { .. } => {} };
}

const _: u16 = core::tokenring::PERMITS_MAX;

fn core__tokenring__Permits() where core::tokenring::Permits: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Permits;
    let _ = |lock: core::tokenring::LockName, kind: core::tokenring::Kind, fence: u64, slots: Vec<u16>| -> It { core::tokenring::Permits { lock, kind, fence, slots } };
}

fn core__tokenring__Placed() where core::tokenring::Placed: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Placed;
    let _ = |lock: core::tokenring::LockName, at: u16, hops: u64, fresh: bool, kind: core::tokenring::Kind, taken: Vec<core::tokenring::Taken>| -> It { core::tokenring::Placed { lock, at, hops, fresh, kind, taken } };
}
fn core__tokenring__Placed__new(a0: core::tokenring::LockName, a1: u16) -> core::tokenring::Placed { core::tokenring::Placed::new(a0, a1) }

fn core__tokenring__Placement() where core::tokenring::Placement: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Placement;
    let _ = |tokens: Vec<core::tokenring::Placed>, lost: bool, unknown_fresh: bool| -> It { core::tokenring::Placement { tokens, lost, unknown_fresh } };
}
fn core__tokenring__Placement__of<P>(a0: &core::view::View, a1: &core::tokenring::Placement, a2: &[Option<(&core::tokenring::Report, bool)>], a3: &core::view::View, a4: &core::protocol::Context<'_, P>) -> core::tokenring::Placement where P: core::protocol::Protocol { core::tokenring::Placement::of(a0, a1, a2, a3, a4) }
fn core__tokenring__Placement__next(a0: &core::view::View, a1: &core::tokenring::Placement, a2: &[Option<(&core::tokenring::Report, bool)>], a3: &core::view::View) -> core::tokenring::Placement { core::tokenring::Placement::next(a0, a1, a2, a3) }

fn core__tokenring__Received() where core::tokenring::Received: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Received;
    let _ = |up_to: u64, also: Vec<u64>| -> It { core::tokenring::Received { up_to, also } };
}

fn core__tokenring__Refusal() where core::tokenring::Refusal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Refusal;
    let _: It = It::NotStarted;
    let _: It = It::NotAvailable;
    let _: It = It::Cancelled;
    let _: It = It::Leaving;
    let _: It = It::TooMany;
    let _: It = It::FencesUsedUp;
    let _ = |a0: core::tokenring::Kind| -> It { It::OtherKind(a0) };
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::NoSuchPermits;
    let _: It = It::NotHeld;
    let _ = |it: It| match it { It::NotStarted { .. } | It::NotAvailable { .. } | It::Cancelled { .. } | It::Leaving { .. } | It::TooMany { .. } | It::FencesUsedUp { .. } | It::OtherKind { .. } | It::OldMember { .. } | It::NoSuchPermits { .. } | It::NotHeld { .. } => {} };
}

fn core__tokenring__Report() where core::tokenring::Report: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Report;
    let _ = |held: Vec<core::tokenring::Known>, sent: Vec<core::tokenring::Sent>, received: Vec<core::tokenring::Received>, home: Vec<core::tokenring::LockName>, guards: Vec<core::tokenring::LockName>, permits: Vec<core::tokenring::Permits>| -> It { core::tokenring::Report { held, sent, received, home, guards, permits } };
}

fn core__tokenring__Sent() where core::tokenring::Sent: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Sent;
    let _ = |to: u16, number: u64, token: core::tokenring::Known| -> It { core::tokenring::Sent { to, number, token } };
}

fn core__tokenring__Status() where core::tokenring::Status: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Status;
    let _ = |locks: Vec<core::tokenring::LockStatus>, unacknowledged: usize, waiting_for: Option<core::id::NodeId>, lease_until: core::time::Time, embargo_until: core::time::Time, ignored: u64| -> It { core::tokenring::Status { locks, unacknowledged, waiting_for, lease_until, embargo_until, ignored } };
}

fn core__tokenring__Taken() where core::tokenring::Taken: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Taken;
    let _ = |at: u16, fence: u64, slots: Vec<u16>| -> It { core::tokenring::Taken { at, fence, slots } };
}

fn core__tokenring__Ticket(it: core::tokenring::Ticket) { let _: u64 = it; }

fn core__tokenring__Timer() where core::node::Timer: From<core::tokenring::Timer>, core::stack::Timer: From<core::tokenring::Timer>, core::tokenring::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Timer;
    let _: It = It::Acknowledge;
    let _: It = It::Repeat;
    let _: It = It::Hold;
    let _: It = It::Lease;
    let _: It = It::Embargo;
    let _: It = It::Idle;
    let _ = |it: It| match it { It::Acknowledge { .. } | It::Repeat { .. } | It::Hold { .. } | It::Lease { .. } | It::Embargo { .. } | It::Idle { .. } => {} };
}

fn core__tokenring__Token() where core::tokenring::Token: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Token;
    let _ = |sequence: u64, hops: u64, wanted: Vec<u64>, served: Vec<u64>, fresh: bool, kind: core::tokenring::Kind, taken: Vec<core::tokenring::Taken>| -> It { core::tokenring::Token { sequence, hops, wanted, served, fresh, kind, taken } };
}

fn core__tokenring__TokenRing() where core::tokenring::TokenRing: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::tokenring::Message, Timer = core::tokenring::Timer, Command = core::tokenring::Command, Event = core::tokenring::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::TokenRing;
}
fn core__tokenring__TokenRing__guards<'this>(a0: &'this core::tokenring::TokenRing) -> impl Iterator<Item = (&'this core::tokenring::LockName, core::tokenring::Ticket, u64)> { core::tokenring::TokenRing::guards(a0) }
fn core__tokenring__TokenRing__report(a0: &core::tokenring::TokenRing) -> core::tokenring::Report { core::tokenring::TokenRing::report(a0) }
fn core__tokenring__TokenRing__has_permits(a0: &core::tokenring::TokenRing) -> bool { core::tokenring::TokenRing::has_permits(a0) }
fn core__tokenring__TokenRing__lease_until(a0: &core::tokenring::TokenRing, a1: core::time::Time) -> core::time::Time { core::tokenring::TokenRing::lease_until(a0, a1) }
fn core__tokenring__TokenRing__new(a0: core::tokenring::Config) -> core::tokenring::TokenRing { core::tokenring::TokenRing::new(a0) }
fn core__tokenring__TokenRing__status(a0: &core::tokenring::TokenRing) -> core::tokenring::Status { core::tokenring::TokenRing::status(a0) }
fn core__tokenring__TokenRing__embargo_until(a0: &core::tokenring::TokenRing, a1: &core::tokenring::LockName) -> core::time::Time { core::tokenring::TokenRing::embargo_until(a0, a1) }
fn core__tokenring__TokenRing__lock_statuses(a0: &core::tokenring::TokenRing, a1: std::ops::Bound<&core::tokenring::LockName>, a2: usize) -> Vec<core::tokenring::LockStatus> { core::tokenring::TokenRing::lock_statuses(a0, a1, a2) }
fn core__tokenring__TokenRing__tokens<'this>(a0: &'this core::tokenring::TokenRing) -> impl Iterator<Item = (&'this core::tokenring::LockName, u64)> { core::tokenring::TokenRing::tokens(a0) }
fn core__tokenring__TokenRing__known<'this>(a0: &'this core::tokenring::TokenRing) -> impl Iterator<Item = &'this core::tokenring::LockName> { core::tokenring::TokenRing::known(a0) }

fn core__tokenring__Wait() where core::tokenring::Wait: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::tokenring::Wait;
    let _: It = It::Queue;
    let _: It = It::Try;
    let _ = |it: It| match it { It::Queue { .. } | It::Try { .. } => {} };
}

const fn core__tokenring__first_view_above(a0: u64) -> u64 { core::tokenring::first_view_above(a0) }

fn core__tokenring__grant_number(a0: &core::view::View, a1: u64) -> Option<u64> { core::tokenring::grant_number(a0, a1) }

fn core__tokenring__home(a0: &core::view::View, a1: &core::tokenring::LockName) -> usize { core::tokenring::home(a0, a1) }

fn core__trace__TraceHasher() where core::trace::TraceHasher: Clone + Default + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hasher {
    type It = core::trace::TraceHasher;
}

use roundelay::values::BYTES_MAX as _;
const _: usize = core::values::BYTES_MAX;

fn core__values__Command() where core::values::Command: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Command;
    let _ = |a0: Vec<std::sync::Arc<core::values::Value>>| -> It { It::Load(a0) };
    let _ = |ticket: core::gossip::Ticket, topic: core::gossip::Topic, payload: Option<bytes::Bytes>| -> It { It::Set { ticket, topic, payload } };
    let _: It = It::Compare;
    let _: It = It::HandOver;
    let _: It = It::Stay;
    let _ = |a0: u64| -> It { It::Saved(a0) };
    let _ = |a0: u64| -> It { It::Exchange(a0) };
    let _ = |a0: bool| -> It { It::Stale(a0) };
}

fn core__values__Event() where core::stack::Event: From<core::values::Event>, core::values::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Event;
    let _ = |a0: std::sync::Arc<core::values::Value>| -> It { It::Changed(a0) };
    let _ = |a0: core::gossip::Topic| -> It { It::Forgotten(a0) };
    let _ = |ticket: core::gossip::Ticket, reason: core::values::Refusal| -> It { It::Refused { ticket, reason } };
    let _ = |ticket: core::gossip::Ticket, topic: core::gossip::Topic, payload: bytes::Bytes| -> It { It::Publish { ticket, topic, payload } };
    let _ = |a0: u64| -> It { It::Exchanged(a0) };
}

const _: usize = core::values::LIST_MAX;

fn core__values__Message() where core::stack::Message: From<core::values::Message>, core::values::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Message;
    let _ = |summary: core::values::Summary, answer: bool| -> It { It::Summary { summary, answer } };
    let _ = |a0: core::values::Summary| -> It { It::Confirm(a0) };
    let _ = |request: u64, instance: core::id::InstanceId, after: u64| -> It { It::Ask { request, instance, after } };
    let _ = |request: u64, last: u64, versions: Vec<(core::gossip::Topic, core::gossip::Version)>| -> It { It::Changes { request, last, versions } };
    let _ = |request: u64, topics: Vec<core::gossip::Topic>| -> It { It::Want { request, topics } };
    let _ = |request: u64, covered: u64, values: Vec<std::sync::Arc<core::values::Value>>| -> It { It::Values { request, covered, values } };
    let _ = |a0: core::values::Summary| -> It { It::Leaving(a0) };
    let _ = |a0: core::values::Summary| -> It { It::Kept(a0) };
    let _ = |request: u64, view: u64, summary: core::values::Summary| -> It { It::Exchange { request, view, summary } };
    let _ = |request: u64, summary: Option<core::values::Summary>, is_saved: bool, is_complete: bool| -> It { It::Exchanged { request, summary, is_saved, is_complete } };
    let _ = |summary: core::values::Summary, answer: bool| -> It { It::Stale { summary, answer } };
}

const _: usize = core::values::REMOVALS_MAX;

fn core__values__Refusal() where core::values::Refusal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Refusal;
    let _: It = It::TooLarge;
    let _: It = It::TooMany;
    let _: It = It::Full;
}

fn core__values__Summary() where core::values::Summary: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Summary;
    let _ = |it: &mut It, new: core::id::InstanceId| if let core::values::Summary { instance: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::values::Summary { end: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::values::Summary { hash: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let core::values::Summary { is_informed: old, .. } = it { *old = new };
}
fn core__values__Summary__new(a0: core::id::InstanceId, a1: u64, a2: u64, a3: bool) -> core::values::Summary { core::values::Summary::new(a0, a1, a2, a3) }

use roundelay::values::TOPICS_MAX as _;
const _: usize = core::values::TOPICS_MAX;

fn core__values__Table() where core::values::Table: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Table;
}
fn core__values__Table__get<'this>(a0: &'this core::values::Table, a1: &core::gossip::Topic) -> Option<&'this std::sync::Arc<core::values::Value>> { core::values::Table::get(a0, a1) }
fn core__values__Table__number(a0: &core::values::Table, a1: &core::gossip::Topic) -> Option<u64> { core::values::Table::number(a0, a1) }
fn core__values__Table__after<'this>(a0: &'this core::values::Table, a1: Option<&core::gossip::Topic>) -> impl Iterator<Item = &'this std::sync::Arc<core::values::Value>> { core::values::Table::after(a0, a1) }
fn core__values__Table__changes_after<'this>(a0: &'this core::values::Table, a1: u64) -> impl Iterator<Item = (u64, &'this std::sync::Arc<core::values::Value>)> { core::values::Table::changes_after(a0, a1) }
fn core__values__Table__end(a0: &core::values::Table) -> u64 { core::values::Table::end(a0) }
fn core__values__Table__topics(a0: &core::values::Table) -> usize { core::values::Table::topics(a0) }
fn core__values__Table__bytes(a0: &core::values::Table) -> usize { core::values::Table::bytes(a0) }
fn core__values__Table__merge(a0: &mut core::values::Table, a1: std::sync::Arc<core::values::Value>) -> bool { core::values::Table::merge(a0, a1) }
fn core__values__Table__trim(a0: &mut core::values::Table) -> Option<core::gossip::Topic> { core::values::Table::trim(a0) }

fn core__values__Timer() where core::stack::Timer: From<core::values::Timer>, core::values::Timer: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Timer;
    let _: It = It::Announce;
    let _: It = It::Fetch;
    let _: It = It::Exchange;
}

use roundelay::values::VALUE_BYTES_MAX as _;
const _: usize = core::values::VALUE_BYTES_MAX;

fn core__values__Value() where core::values::Value: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Value;
    let _ = |it: It| -> roundelay::values::Value { it };
    let _ = |it: &mut It, new: core::gossip::Topic| if let core::values::Value { topic: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::gossip::Version| if let core::values::Value { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: core::id::Name| if let core::values::Value { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let core::values::Value { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<bytes::Bytes>| if let core::values::Value { payload: old, .. } = it { *old = new };
}
fn core__values__Value__new(a0: core::gossip::Topic, a1: core::gossip::Version, a2: core::id::Name, a3: u64, a4: Option<bytes::Bytes>) -> core::values::Value { core::values::Value::new(a0, a1, a2, a3, a4) }
fn core__values__Value__bytes(a0: &core::values::Value) -> usize { core::values::Value::bytes(a0) }

fn core__values__Values() where core::values::Values: Clone + Eq + PartialEq + Send + Sync + Unpin + core::protocol::Protocol<Message = core::values::Message, Timer = core::values::Timer, Command = core::values::Command, Event = core::values::Event> + std::fmt::Debug + std::hash::Hash {
    type It = core::values::Values;
}
fn core__values__Values__new(a0: core::id::InstanceId) -> core::values::Values { core::values::Values::new(a0) }
fn core__values__Values__table<'this>(a0: &'this core::values::Values) -> &'this core::values::Table { core::values::Values::table(a0) }
fn core__values__Values__is_informed(a0: &core::values::Values) -> bool { core::values::Values::is_informed(a0) }
fn core__values__Values__unkept<'this>(a0: &'this core::values::Values) -> impl Iterator<Item = &'this std::sync::Arc<core::values::Value>> { core::values::Values::unkept(a0) }

fn core__view__Ballot() where core::view::Ballot: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::Ballot;
    let _ = |round: u32, by: u16| -> It { core::view::Ballot { round, by } };
}

const _: u64 = core::view::EPOCH_VIEWS;

const _: usize = core::view::INSTANCES_MAX;

const _: u64 = core::view::LINEAGE_VIEWS;

const _: usize = core::view::LIVES_MAX;

fn core__view__Lineage(it: core::view::Lineage) { let _: core::view::Recovery = it; }

const _: usize = core::view::MEMBERS_MAX;

fn core__view__Member() where core::view::Member: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::Member;
    let _ = |it: It| -> core::Member { it };
    let _ = |id: core::id::NodeId, name: core::id::Name, life: core::id::InstanceId, incarnation: u64| -> It { core::view::Member { id, name, life, incarnation } };
}
fn core__view__Member__is_new(a0: &core::view::Member, a1: u64) -> bool { core::view::Member::is_new(a0, a1) }

const _: u64 = core::view::POSITIONS_AHEAD;

fn core__view__Record() where core::view::Record: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash, core::view::Saved: From<core::view::Record> {
    type It = core::view::Record;
    let _ = |cluster: u64, lives: Vec<core::id::InstanceId>, installed: core::view::Value, promised: Option<core::view::Ballot>, accepted: Option<(core::view::Ballot, core::view::Value)>, ceiling: u64, stopped: Option<core::multicast::Report>| -> It { core::view::Record { cluster, lives, installed, promised, accepted, ceiling, stopped } };
}
fn core__view__Record__of(a0: u64, a1: Vec<core::id::InstanceId>, a2: core::view::Value) -> core::view::Record { core::view::Record::of(a0, a1, a2) }
fn core__view__Record__of_lives(a0: u64, a1: &core::id::Name, a2: Vec<core::id::InstanceId>) -> core::view::Record { core::view::Record::of_lives(a0, a1, a2) }
fn core__view__Record__gave_way(a0: &core::view::Record) -> bool { core::view::Record::gave_way(a0) }
fn core__view__Record__founder(a0: &core::view::Record) -> u16 { core::view::Record::founder(a0) }
fn core__view__Record__is_blank(a0: &core::view::Record) -> bool { core::view::Record::is_blank(a0) }

fn core__view__Recovery() where core::view::Recovery: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::Recovery;
    let _ = |cluster: u64, former: u64, after: u64| -> It { core::view::Recovery { cluster, former, after } };
}

fn core__view__Saved() where core::view::Saved: Clone + Eq + From<core::view::Record> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::Saved;
    let _ = |record: core::view::Record, log: Vec<core::multicast::LogEntry>| -> It { core::view::Saved { record, log } };
}

const _: u64 = core::view::VIEWS_MAX;

fn core__view__Value() where core::view::Value: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::Value;
    let _ = |view: core::view::View, order: core::multicast::Cut, lock: core::tokenring::Placement, loss: bool, lineage: Option<core::view::Recovery>, later: bytes::Bytes| -> It { core::view::Value { view, order, lock, loss, lineage, later } };
}
fn core__view__Value__first(a0: core::view::View, a1: usize) -> core::view::Value { core::view::Value::first(a0, a1) }

fn core__view__View() where core::view::View: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = core::view::View;
    let _ = |it: It| -> core::View { it };
    let _ = |it: It| -> roundelay::View { it };
    let _ = |number: u64, members: std::sync::Arc<[core::view::Member]>, ring: std::sync::Arc<[u16]>, mode: core::tokenring::Mode, lease: std::time::Duration| -> It { core::view::View { number, members, ring, mode, lease } };
}
fn core__view__View__len(a0: &core::view::View) -> usize { core::view::View::len(a0) }
fn core__view__View__is_empty(a0: &core::view::View) -> bool { core::view::View::is_empty(a0) }
fn core__view__View__position(a0: &core::view::View, a1: core::id::NodeId) -> Option<usize> { core::view::View::position(a0, a1) }
fn core__view__View__majority(a0: &core::view::View) -> usize { core::view::View::majority(a0) }
fn core__view__View__is_quorum(a0: &core::view::View, a1: u64) -> bool { core::view::View::is_quorum(a0, a1) }
fn core__view__View__position_of(a0: &core::view::View, a1: core::id::NodeId, a2: core::id::InstanceId) -> Option<usize> { core::view::View::position_of(a0, a1, a2) }
fn core__view__View__successor(a0: &core::view::View, a1: usize) -> usize { core::view::View::successor(a0, a1) }
fn core__view__View__peers(a0: &core::view::View, a1: core::id::NodeId) -> std::sync::Arc<[core::id::NodeId]> { core::view::View::peers(a0, a1) }

const fn core__view__is_successor(a0: u64, a1: u64) -> bool { core::view::is_successor(a0, a1) }

fn roundelay__Builder() where roundelay::Builder: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Builder;
}
fn roundelay__Builder__listen(a0: roundelay::Builder, a1: impl Into<String>) -> roundelay::Builder { roundelay::Builder::listen(a0, a1) }
fn roundelay__Builder__listener(a0: roundelay::Builder, a1: std::net::TcpListener) -> roundelay::Builder { roundelay::Builder::listener(a0, a1) }
fn roundelay__Builder__advertise(a0: roundelay::Builder, a1: impl Into<String>) -> roundelay::Builder { roundelay::Builder::advertise(a0, a1) }
fn roundelay__Builder__peer(a0: roundelay::Builder, a1: impl Into<String>, a2: impl Into<String>) -> roundelay::Builder { roundelay::Builder::peer(a0, a1, a2) }
fn roundelay__Builder__group(a0: roundelay::Builder, a1: roundelay::Group) -> roundelay::Builder { roundelay::Builder::group(a0, a1) }
fn roundelay__Builder__gossip(a0: roundelay::Builder, a1: roundelay::Gossip) -> roundelay::Builder { roundelay::Builder::gossip(a0, a1) }
fn roundelay__Builder__insecure(a0: roundelay::Builder, a1: bool) -> roundelay::Builder { roundelay::Builder::insecure(a0, a1) }
fn roundelay__Builder__credentials(a0: roundelay::Builder, a1: roundelay::Credentials) -> roundelay::Builder { roundelay::Builder::credentials(a0, a1) }
fn roundelay__Builder__limits(a0: roundelay::Builder, a1: roundelay::Limits) -> roundelay::Builder { roundelay::Builder::limits(a0, a1) }
fn roundelay__Builder__data_dir(a0: roundelay::Builder, a1: impl Into<std::path::PathBuf>) -> roundelay::Builder { roundelay::Builder::data_dir(a0, a1) }
fn roundelay__Builder__check_join(a0: roundelay::Builder, a1: impl IntoIterator<Item = impl Into<String>>) -> roundelay::Builder { roundelay::Builder::check_join(a0, a1) }
fn roundelay__Builder__durable(a0: roundelay::Builder, a1: bool) -> roundelay::Builder { roundelay::Builder::durable(a0, a1) }
fn roundelay__Builder__snapshots(a0: roundelay::Builder, a1: bool) -> roundelay::Builder { roundelay::Builder::snapshots(a0, a1) }
fn roundelay__Builder__evict_slow(a0: roundelay::Builder, a1: std::time::Duration) -> roundelay::Builder { roundelay::Builder::evict_slow(a0, a1) }
fn roundelay__Builder__record(a0: roundelay::Builder, a1: impl Into<std::path::PathBuf>) -> roundelay::Builder { roundelay::Builder::record(a0, a1) }
fn roundelay__Builder__events(a0: &mut roundelay::Builder) -> roundelay::Events { roundelay::Builder::events(a0) }
fn roundelay__Builder__subscribe_all(a0: &mut roundelay::Builder) -> roundelay::Rumors { roundelay::Builder::subscribe_all(a0) }
fn roundelay__Builder__guests(a0: roundelay::Builder, a1: tokio::sync::mpsc::Sender<roundelay::Guest>) -> roundelay::Builder { roundelay::Builder::guests(a0, a1) }
async fn roundelay__Builder__start(a0: roundelay::Builder) -> Result<roundelay::Node, roundelay::StartError> { is_send(roundelay::Builder::start(a0)).await }
async fn roundelay__Builder__spawn(a0: roundelay::Builder) -> Result<roundelay::Node, roundelay::StartError> { is_send(roundelay::Builder::spawn(a0)).await }
fn roundelay__Builder__engine(a0: roundelay::Builder) -> Result<roundelay::Engine, roundelay::StartError> { roundelay::Builder::engine(a0) }

fn roundelay__Credentials() where roundelay::Credentials: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Credentials;
}
fn roundelay__Credentials__group_key(a0: impl Into<std::path::PathBuf>) -> roundelay::Credentials { roundelay::Credentials::group_key(a0) }
fn roundelay__Credentials__certificates(a0: impl Into<std::path::PathBuf>, a1: impl Into<std::path::PathBuf>, a2: impl Into<std::path::PathBuf>) -> roundelay::Credentials { roundelay::Credentials::certificates(a0, a1, a2) }
fn roundelay__Credentials__new_group_key() -> std::io::Result<String> { roundelay::Credentials::new_group_key() }
fn roundelay__Credentials__validity(a0: &roundelay::Credentials, a1: &core::id::Name) -> Result<Option<(std::time::SystemTime, std::time::SystemTime)>, roundelay::CredentialsError> { roundelay::Credentials::validity(a0, a1) }
async fn roundelay__Credentials__call(a0: &roundelay::Credentials, a1: tokio::net::TcpStream, a2: &[u8]) -> std::io::Result<impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static> { is_send(roundelay::Credentials::call(a0, a1, a2)).await }

fn roundelay__CredentialsError() where roundelay::CredentialsError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display, roundelay::StartError: From<roundelay::CredentialsError> {
    type It = roundelay::CredentialsError;
    let _ = |path: std::path::PathBuf, source: std::io::Error| -> It { It::Read { path, source } };
    let _ = |path: std::path::PathBuf, problem: String| -> It { It::Content { path, problem } };
    let _ = |path: std::path::PathBuf, name: String| -> It { It::OtherName { path, name } };
    let _ = |it: It| match it { It::Read { .. } | It::Content { .. } | It::OtherName { .. } => {} };
}

fn roundelay__Delivered() where roundelay::Delivered: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Delivered;
    let _ = |a0: core::multicast::Delivery| -> It { It::Message(a0) };
    let _ = |a0: std::sync::Arc<roundelay::Installed>| -> It { It::View(a0) };
    let _ = |from: u64, to: u64| -> It { It::Missed { from, to } };
    let _ = |position: u64, state: bytes::Bytes| -> It { It::Restored { position, state } };
    let _ = |a0: roundelay::SnapshotRequest| -> It { It::Snapshot(a0) };
    let _ = |it: It| match it { It::Message { .. } | It::View { .. } | It::Missed { .. } | It::Restored { .. } | It::Snapshot { .. } => {} };
}
fn roundelay__Delivered__message(a0: roundelay::Delivered) -> Option<core::multicast::Delivery> { roundelay::Delivered::message(a0) }

fn roundelay__Deliveries() where roundelay::Deliveries: Send + Sync + Unpin + futures_core::stream::Stream<Item = roundelay::Delivered> + std::fmt::Debug {
    type It = roundelay::Deliveries;
}
async fn roundelay__Deliveries__next(a0: &mut roundelay::Deliveries) -> Option<roundelay::Delivered> { is_send(roundelay::Deliveries::next(a0)).await }
async fn roundelay__Deliveries__next_message(a0: &mut roundelay::Deliveries) -> Option<core::multicast::Delivery> { is_send(roundelay::Deliveries::next_message(a0)).await }
fn roundelay__Deliveries__origin<'this>(a0: &'this roundelay::Deliveries) -> Option<&'this core::id::Name> { roundelay::Deliveries::origin(a0) }
fn roundelay__Deliveries__id(a0: &roundelay::Deliveries) -> Option<core::id::MessageId> { roundelay::Deliveries::id(a0) }

fn roundelay__Engine() where roundelay::Engine: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Engine;
}
fn roundelay__Engine__node<'this>(a0: &'this roundelay::Engine) -> &'this core::node::Node { roundelay::Engine::node(a0) }
fn roundelay__Engine__command(a0: &mut roundelay::Engine, a1: core::time::Time, a2: core::node::Command) { roundelay::Engine::command(a0, a1, a2) }
fn roundelay__Engine__input(a0: &mut roundelay::Engine, a1: core::time::Time, a2: core::protocol::Input<core::node::Message, core::node::Timer, core::node::Command>) { roundelay::Engine::input(a0, a1, a2) }
fn roundelay__Engine__receive(a0: &mut roundelay::Engine, a1: core::time::Time, a2: core::id::NodeId, a3: bytes::Bytes) -> Result<(), roundelay::FrameError> { roundelay::Engine::receive(a0, a1, a2, a3) }
fn roundelay__Engine__deadline(a0: &roundelay::Engine) -> Option<core::time::Time> { roundelay::Engine::deadline(a0) }
fn roundelay__Engine__fire(a0: &mut roundelay::Engine, a1: core::time::Time) { roundelay::Engine::fire(a0, a1) }
fn roundelay__Engine__end_batch(a0: &mut roundelay::Engine, a1: core::time::Time) -> std::collections::BTreeMap<core::id::NodeId, bytes::Bytes> { roundelay::Engine::end_batch(a0, a1) }
fn roundelay__Engine__events(a0: &mut roundelay::Engine) -> Vec<core::node::Event> { roundelay::Engine::events(a0) }

fn roundelay__Event() where roundelay::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Event;
    let _ = |peer: core::id::NodeId, name: String, state: core::detector::State| -> It { It::Peer { peer, name, state } };
    let _ = |a0: core::bootstrap::Event| -> It { It::Founding(a0) };
    let _ = |a0: std::sync::Arc<roundelay::Installed>| -> It { It::View(a0) };
    let _ = |regained: bool| -> It { It::Quorum { regained } };
    let _ = |left: bool, slow: bool| -> It { It::Out { left, slow } };
    let _ = |a0: core::change::JoinRefusal| -> It { It::JoinRefused(a0) };
    let _ = |a0: core::tokenring::Event| -> It { It::Lock(a0) };
    let _ = |a0: roundelay::SendError| -> It { It::NotSent(a0) };
    let _ = |a0: core::id::NodeId| -> It { It::NeighborUp(a0) };
    let _ = |name: String, address: String, state: core::gossip::MemberState| -> It { It::Member { name, address, state } };
    let _ = |name: String, address: String| -> It { It::MissedBy { name, address } };
    let _ = |a0: String| -> It { It::Link(a0) };
    let _ = |a0: String| -> It { It::RecordingEnded(a0) };
    let _ = |a0: u64| -> It { It::Missed(a0) };
    let _ = |it: It| match it { It::Peer { .. } | It::Founding { .. } | It::View { .. } | It::Quorum { .. } | It::Out { .. } | It::JoinRefused { .. } | It::Lock { .. } | It::NotSent { .. } | It::NeighborUp { .. } | It::Member { .. } | It::MissedBy { .. } | It::Link { .. } | It::RecordingEnded { .. } | It::Missed { .. } => {} };
}

fn roundelay__Events() where roundelay::Events: Send + Sync + Unpin + futures_core::stream::Stream<Item = roundelay::Event> + std::fmt::Debug {
    type It = roundelay::Events;
}
async fn roundelay__Events__next(a0: &mut roundelay::Events) -> Option<roundelay::Event> { is_send(roundelay::Events::next(a0)).await }

fn roundelay__FailedLink() where roundelay::FailedLink: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::FailedLink;
    let _ = |peer: Option<String>, address: String, reason: String, is_refused: bool| -> It { roundelay::FailedLink { peer, address, reason, is_refused } };
}

fn roundelay__Failure() where roundelay::Failure: From<roundelay::StorageError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::Failure;
    let _ = |a0: roundelay::StorageError| -> It { It::Storage(a0) };
    let _ = |name: core::id::Name, address: String| -> It { It::NameTaken { name, address } };
    let _: It = It::NetworkFull;
    let _ = |it: It| match it { It::Storage { .. } | It::NameTaken { .. } | It::NetworkFull { .. } => {} };
}
fn roundelay__Failure__rejoin_addresses<'this>(a0: &'this roundelay::Failure) -> Option<&'this [String]> { roundelay::Failure::rejoin_addresses(a0) }

fn roundelay__ForceError() where roundelay::ForceError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::ForceError;
    let _ = |a0: core::change::ForceError| -> It { It::Refused(a0) };
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::Refused { .. } | It::Stopped { .. } => {} };
}

fn roundelay__ForgetError() where roundelay::ForgetError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::ForgetError;
    let _: It = It::Unknown;
    let _: It = It::Alive;
    let _: It = It::Needed;
    let _: It = It::Outside;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::Unknown { .. } | It::Alive { .. } | It::Needed { .. } | It::Outside { .. } | It::Stopped { .. } => {} };
}

fn roundelay__FrameError() where roundelay::FrameError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::FrameError;
}

fn roundelay__Gossip() where roundelay::Gossip: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Gossip;
}
fn roundelay__Gossip__with_neighbors<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Gossip where S: Into<String> { roundelay::Gossip::with_neighbors(a0) }
fn roundelay__Gossip__all_links() -> roundelay::Gossip { roundelay::Gossip::all_links() }
fn roundelay__Gossip__join<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Gossip where S: Into<String> { roundelay::Gossip::join(a0) }
fn roundelay__Gossip__strategy(a0: roundelay::Gossip, a1: core::gossip::Strategy) -> roundelay::Gossip { roundelay::Gossip::strategy(a0, a1) }

fn roundelay__Group() where roundelay::Group: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Group;
}
const _: u64 = roundelay::Group::FENCES_ABOVE_MAX;
fn roundelay__Group__create() -> roundelay::Group { roundelay::Group::create() }
fn roundelay__Group__join<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Group where S: Into<String> { roundelay::Group::join(a0) }
fn roundelay__Group__of<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Group where S: Into<String> { roundelay::Group::of(a0) }
fn roundelay__Group__automatic(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::automatic(a0, a1) }
fn roundelay__Group__zone(a0: roundelay::Group, a1: impl Into<String>) -> roundelay::Group { roundelay::Group::zone(a0, a1) }
fn roundelay__Group__expect(a0: roundelay::Group, a1: usize) -> roundelay::Group { roundelay::Group::expect(a0, a1) }
fn roundelay__Group__expect_names(a0: roundelay::Group, a1: impl IntoIterator<Item = core::id::Name>) -> roundelay::Group { roundelay::Group::expect_names(a0, a1) }
fn roundelay__Group__delay_joins(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::delay_joins(a0, a1) }
fn roundelay__Group__avoid(a0: roundelay::Group, a1: u64) -> roundelay::Group { roundelay::Group::avoid(a0, a1) }
fn roundelay__Group__next(a0: roundelay::Group, a1: impl Into<String>) -> roundelay::Group { roundelay::Group::next(a0, a1) }
fn roundelay__Group__trigger(a0: roundelay::Group, a1: core::bootstrap::Trigger) -> roundelay::Group { roundelay::Group::trigger(a0, a1) }
fn roundelay__Group__mode(a0: roundelay::Group, a1: core::tokenring::Mode) -> roundelay::Group { roundelay::Group::mode(a0, a1) }
fn roundelay__Group__hold(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::hold(a0, a1) }
fn roundelay__Group__lease(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::lease(a0, a1) }
fn roundelay__Group__fences_above(a0: roundelay::Group, a1: u64) -> roundelay::Group { roundelay::Group::fences_above(a0, a1) }
fn roundelay__Group__lock(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::lock(a0, a1) }
fn roundelay__Group__open(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::open(a0, a1) }
fn roundelay__Group__order(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::order(a0, a1) }

fn roundelay__Guard() where roundelay::Guard: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Guard;
}
async fn roundelay__Guard__hold(a0: &roundelay::Guard, a1: core::holds::Terms) -> Result<core::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::hold(a0, a1)).await }
async fn roundelay__Guard__hold_as(a0: &roundelay::Guard, a1: core::holds::HoldId, a2: core::holds::Terms) -> Result<core::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::hold_as(a0, a1, a2)).await }
async fn roundelay__Guard__detach(a0: roundelay::Guard, a1: core::holds::Terms) -> Result<core::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::detach(a0, a1)).await }
async fn roundelay__Guard__begin_job(a0: &roundelay::Guard, a1: core::jobs::Call) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_job(a0, a1)).await }
async fn roundelay__Guard__begin_request(a0: &roundelay::Guard, a1: core::scheduler::Request) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_request(a0, a1)).await }
async fn roundelay__Guard__begin_request_after(a0: &roundelay::Guard, a1: core::scheduler::Request, a2: std::time::Duration) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_request_after(a0, a1, a2)).await }
async fn roundelay__Guard__finish_job(a0: &roundelay::Guard, a1: roundelay::jobs::Running, a2: u32) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::finish_job(a0, a1, a2)).await }
async fn roundelay__Guard__forget_job(a0: &roundelay::Guard) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::forget_job(a0)).await }
async fn roundelay__Guard__forget_named_job(a0: &roundelay::Guard, a1: core::tokenring::LockName) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::forget_named_job(a0, a1)).await }
fn roundelay__Guard__fence(a0: &roundelay::Guard) -> u64 { roundelay::Guard::fence(a0) }
fn roundelay__Guard__slot(a0: &roundelay::Guard) -> u16 { roundelay::Guard::slot(a0) }
fn roundelay__Guard__access(a0: &roundelay::Guard) -> core::tokenring::Access { roundelay::Guard::access(a0) }
fn roundelay__Guard__lock<'this>(a0: &'this roundelay::Guard) -> &'this core::tokenring::LockName { roundelay::Guard::lock(a0) }
fn roundelay__Guard__waited(a0: &roundelay::Guard) -> std::time::Duration { roundelay::Guard::waited(a0) }
fn roundelay__Guard__is_valid(a0: &roundelay::Guard) -> bool { roundelay::Guard::is_valid(a0) }
fn roundelay__Guard__valid_for(a0: &roundelay::Guard) -> std::time::Duration { roundelay::Guard::valid_for(a0) }
async fn roundelay__Guard__lost(a0: &roundelay::Guard) -> roundelay::Loss { is_send(roundelay::Guard::lost(a0)).await }
async fn roundelay__Guard__release(a0: roundelay::Guard) { is_send(roundelay::Guard::release(a0)).await }

fn roundelay__Guest() where roundelay::Guest: From<tokio::net::TcpStream> + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Guest;
}
fn roundelay__Guest__remote(a0: &roundelay::Guest) -> std::io::Result<std::net::SocketAddr> { roundelay::Guest::remote(a0) }
fn roundelay__Guest__local(a0: &roundelay::Guest) -> std::io::Result<std::net::SocketAddr> { roundelay::Guest::local(a0) }
fn roundelay__Guest__is_trusted(a0: &roundelay::Guest) -> bool { roundelay::Guest::is_trusted(a0) }
async fn roundelay__Guest__open(a0: roundelay::Guest) -> std::io::Result<impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static> { is_send(roundelay::Guest::open(a0)).await }

fn roundelay__Holder() where roundelay::Holder: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Holder;
    let _ = |it: &mut It, new: core::id::Name| if let roundelay::Holder { member: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::Holder { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay::Holder { held_for: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::holds::Listed>| if let roundelay::Holder { hold: old, .. } = it { *old = new };
}

fn roundelay__HolderChanges() where roundelay::HolderChanges: Send + Unpin + futures_core::stream::Stream<Item = roundelay::Holders> + std::fmt::Debug {
    type It = roundelay::HolderChanges;
}
async fn roundelay__HolderChanges__next(a0: &mut roundelay::HolderChanges) -> Option<roundelay::Holders> { is_send(roundelay::HolderChanges::next(a0)).await }

fn roundelay__Holders() where roundelay::Holders: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Holders;
    let _ = |it: &mut It, new: Vec<roundelay::Holder>| if let roundelay::Holders { holders: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::Holders { waiting: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<core::id::Name>| if let roundelay::Holders { silent: old, .. } = it { *old = new };
}
fn roundelay__Holders__newest<'this>(a0: &'this roundelay::Holders) -> Option<&'this roundelay::Holder> { roundelay::Holders::newest(a0) }

fn roundelay__Installed() where roundelay::Installed: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Installed;
    let _ = |view: core::view::View, joins: bool, loss: bool, position: u64| -> It { roundelay::Installed { view, joins, loss, position } };
}

fn roundelay__Lagged() where roundelay::Lagged: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::Lagged;
    let _ = |a0: u64| -> It { roundelay::Lagged(a0) };
}

fn roundelay__Limits() where roundelay::Limits: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Limits;
    let _ = |message_bytes_max: usize, fragment_bytes: usize, unstable_bytes_max: usize, unread_bytes_max: usize, history_messages_max: usize, history_bytes_max: usize, multicast_heartbeat: std::time::Duration, multicast_repeat: std::time::Duration, multicast_near: std::time::Duration, turn: usize, waiters_max: usize, locks_max: usize, lock_repeat: std::time::Duration, try_timeout: std::time::Duration, lock_idle: std::time::Duration, rumor_bytes_max: usize, retention_age: std::time::Duration, retention_bytes: usize, round: std::time::Duration, anti_entropy: std::time::Duration, origins_max: usize, heartbeat: std::time::Duration, suspect_min: std::time::Duration, grace: std::time::Duration, view_repeat: std::time::Duration, urgent_bytes_max: usize, bulk_bytes_max: usize, connections_max: usize| -> It { roundelay::Limits { message_bytes_max, fragment_bytes, unstable_bytes_max, unread_bytes_max, history_messages_max, history_bytes_max, multicast_heartbeat, multicast_repeat, multicast_near, turn, waiters_max, locks_max, lock_repeat, try_timeout, lock_idle, rumor_bytes_max, retention_age, retention_bytes, round, anti_entropy, origins_max, heartbeat, suspect_min, grace, view_repeat, urgent_bytes_max, bulk_bytes_max, connections_max } };
}

fn roundelay__LinkStatus() where roundelay::LinkStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::LinkStatus;
    let _ = |peer: core::id::NodeId, waiting_bytes: usize, round_trip: Option<std::time::Duration>| -> It { roundelay::LinkStatus { peer, waiting_bytes, round_trip } };
}

fn roundelay__LockError() where roundelay::LockError: Clone + Eq + From<core::tokenring::BadLockName> + From<std::convert::Infallible> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::LockError;
    let _: It = It::NotStarted;
    let _: It = It::NoLock;
    let _: It = It::NotAvailable;
    let _: It = It::Leaving;
    let _: It = It::TooMany;
    let _: It = It::FencesUsedUp;
    let _ = |asked: core::tokenring::Access, used: core::tokenring::Kind| -> It { It::OtherKind { asked, used } };
    let _ = |member: core::id::Name| -> It { It::OldMember { member } };
    let _ = |a0: core::tokenring::BadLockName| -> It { It::BadName(a0) };
    let _: It = It::NoSuchPermits;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::NotStarted { .. } | It::NoLock { .. } | It::NotAvailable { .. } | It::Leaving { .. } | It::TooMany { .. } | It::FencesUsedUp { .. } | It::OtherKind { .. } | It::OldMember { .. } | It::BadName { .. } | It::NoSuchPermits { .. } | It::Stopped { .. } => {} };
}

fn roundelay__Loss() where roundelay::Loss: Clone + Copy + Eq + From<core::tokenring::Loss> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::Loss;
    let _: It = It::LeaseEnded;
    let _: It = It::Excluded;
    let _: It = It::Elsewhere;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::LeaseEnded { .. } | It::Excluded { .. } | It::Elsewhere { .. } | It::Stopped { .. } => {} };
}

fn roundelay__Multicast() where roundelay::Multicast: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Multicast;
}
fn roundelay__Multicast__on_behalf_of(a0: roundelay::Multicast, a1: core::id::Name) -> roundelay::Multicast { roundelay::Multicast::on_behalf_of(a0, a1) }
fn roundelay__Multicast__with_id(a0: roundelay::Multicast, a1: core::id::MessageId) -> roundelay::Multicast { roundelay::Multicast::with_id(a0, a1) }
async fn roundelay__Multicast__send(a0: &roundelay::Multicast, a1: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::SendError> { is_send(roundelay::Multicast::send(a0, a1)).await }
async fn roundelay__Multicast__submit(a0: &roundelay::Multicast, a1: impl Into<bytes::Bytes> + Send) -> Result<(), roundelay::SendError> { is_send(roundelay::Multicast::submit(a0, a1)).await }
async fn roundelay__Multicast__enqueue(a0: &roundelay::Multicast, a1: bytes::Bytes) -> Result<impl Future<Output = Result<u64, roundelay::SendError>> + use<>, roundelay::SendError> { is_send(roundelay::Multicast::enqueue(a0, a1)).await }
async fn roundelay__Multicast__enqueue_all(a0: &roundelay::Multicast, a1: Vec<bytes::Bytes>) -> Result<impl Future<Output = Vec<Result<u64, roundelay::SendError>>> + use<>, roundelay::SendError> { is_send(roundelay::Multicast::enqueue_all(a0, a1)).await }

fn roundelay__Node() where roundelay::Node: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Node;
}
fn roundelay__Node__builder(a0: impl Into<String>) -> roundelay::Builder { roundelay::Node::builder(a0) }
async fn roundelay__Node__publish(a0: &roundelay::Node, a1: core::gossip::Topic, a2: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::PublishError> { is_send(roundelay::Node::publish(a0, a1, a2)).await }
async fn roundelay__Node__publish_to(a0: &roundelay::Node, a1: &str, a2: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::TopicError> { is_send(roundelay::Node::publish_to(a0, a1, a2)).await }
async fn roundelay__Node__enqueue_rumor(a0: &roundelay::Node, a1: core::gossip::Topic, a2: bytes::Bytes) -> Result<impl Future<Output = Result<u64, roundelay::PublishError>> + use<>, roundelay::PublishError> { is_send(roundelay::Node::enqueue_rumor(a0, a1, a2)).await }
fn roundelay__Node__publisher<'this>(a0: &'this roundelay::Node, a1: core::gossip::Topic) -> roundelay::Publisher<'this> { roundelay::Node::publisher(a0, a1) }
async fn roundelay__Node__spread(a0: &roundelay::Node, a1: u64) -> Option<roundelay::Spread> { is_send(roundelay::Node::spread(a0, a1)).await }
async fn roundelay__Node__unconfirmed(a0: &roundelay::Node) -> usize { is_send(roundelay::Node::unconfirmed(a0)).await }
async fn roundelay__Node__unconfirmed_span(a0: &roundelay::Node) -> Option<std::ops::Range<u64>> { is_send(roundelay::Node::unconfirmed_span(a0)).await }
async fn roundelay__Node__settled_rumors(a0: &roundelay::Node) -> Vec<(core::gossip::Origin, u64)> { is_send(roundelay::Node::settled_rumors(a0)).await }
async fn roundelay__Node__former_members(a0: &roundelay::Node) -> Vec<core::gossip::Member> { is_send(roundelay::Node::former_members(a0)).await }
async fn roundelay__Node__node_without_stamps(a0: &roundelay::Node) -> Option<core::id::Name> { is_send(roundelay::Node::node_without_stamps(a0)).await }
fn roundelay__Node__subscribe(a0: &roundelay::Node, a1: core::gossip::Topic) -> roundelay::Rumors { roundelay::Node::subscribe(a0, a1) }
fn roundelay__Node__subscribe_to(a0: &roundelay::Node, a1: &str) -> Result<roundelay::Rumors, roundelay::TopicError> { roundelay::Node::subscribe_to(a0, a1) }
fn roundelay__Node__subscribe_all(a0: &roundelay::Node) -> roundelay::Rumors { roundelay::Node::subscribe_all(a0) }
fn roundelay__Node__subscribe_fifo(a0: &roundelay::Node, a1: Option<core::gossip::Topic>) -> roundelay::Rumors { roundelay::Node::subscribe_fifo(a0, a1) }
async fn roundelay__Node__brought_by(a0: &roundelay::Node, a1: &[roundelay::Rumor]) -> Vec<Option<String>> { is_send(roundelay::Node::brought_by(a0, a1)).await }
async fn roundelay__Node__holders<N>(a0: &roundelay::Node, a1: N) -> Result<roundelay::Holders, roundelay::LockError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>>, N: Send { is_send(roundelay::Node::holders(a0, a1)).await }
fn roundelay__Node__watch_holders<N>(a0: &roundelay::Node, a1: N) -> Result<roundelay::HolderChanges, roundelay::LockError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::watch_holders(a0, a1) }
async fn roundelay__Node__lost_lease(a0: &roundelay::Node, a1: core::tokenring::LockName) -> Option<(u64, std::time::Duration)> { is_send(roundelay::Node::lost_lease(a0, a1)).await }
async fn roundelay__Node__known_locks(a0: &roundelay::Node, a1: std::ops::Bound<core::tokenring::LockName>, a2: usize) -> Vec<core::tokenring::LockStatus> { is_send(roundelay::Node::known_locks(a0, a1, a2)).await }
async fn roundelay__Node__holds_status(a0: &roundelay::Node) -> roundelay::holds::HoldsStatus { is_send(roundelay::Node::holds_status(a0)).await }
async fn roundelay__Node__advises_hold(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::advises_hold(a0)).await }
async fn roundelay__Node__known_holds(a0: &roundelay::Node, a1: std::ops::Bound<core::tokenring::LockName>, a2: usize) -> Vec<roundelay::holds::Listed> { is_send(roundelay::Node::known_holds(a0, a1, a2)).await }
async fn roundelay__Node__wait_any_hold(a0: &roundelay::Node) { is_send(roundelay::Node::wait_any_hold(a0)).await }
async fn roundelay__Node__holds_where(a0: &roundelay::Node, a1: impl Fn(&core::holds::Hold, std::time::Duration) -> bool + Send + 'static + Send) -> Vec<roundelay::holds::Listed> { is_send(roundelay::Node::holds_where(a0, a1)).await }
fn roundelay__Node__hold_terms(a0: &roundelay::Node, a1: std::time::Duration) -> core::holds::Terms { roundelay::Node::hold_terms(a0, a1) }
async fn roundelay__Node__renew_hold<N>(a0: &roundelay::Node, a1: N, a2: core::holds::HoldId) -> Result<core::holds::Hold, roundelay::holds::HoldError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::renew_hold(a0, a1, a2)).await }
async fn roundelay__Node__renew_holds(a0: &roundelay::Node, a1: Vec<core::holds::HoldId>) -> Result<Vec<core::holds::Renewal>, roundelay::holds::HoldError> { is_send(roundelay::Node::renew_holds(a0, a1)).await }
async fn roundelay__Node__unlock<N>(a0: &roundelay::Node, a1: N, a2: core::holds::HoldId) -> Result<(), roundelay::holds::HoldError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::unlock(a0, a1, a2)).await }
async fn roundelay__Node__end_hold<N>(a0: &roundelay::Node, a1: N, a2: core::holds::HoldId) -> Result<(), roundelay::holds::HoldError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::end_hold(a0, a1, a2)).await }
async fn roundelay__Node__break_lock<N>(a0: &roundelay::Node, a1: N, a2: core::holds::Note) -> Result<Vec<core::holds::Hold>, roundelay::holds::HoldError> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::break_lock(a0, a1, a2)).await }
async fn roundelay__Node__break_holders(a0: &roundelay::Node, a1: core::tokenring::LockName, a2: Vec<u64>, a3: core::holds::Note) -> Result<Vec<core::holds::Hold>, roundelay::holds::HoldError> { is_send(roundelay::Node::break_holders(a0, a1, a2, a3)).await }
async fn roundelay__Node__switch_holds(a0: &roundelay::Node, a1: bool) -> Result<u64, roundelay::holds::HoldError> { is_send(roundelay::Node::switch_holds(a0, a1)).await }
async fn roundelay__Node__return_hold(a0: &roundelay::Node, a1: core::tokenring::LockName, a2: core::holds::HoldId) -> Result<roundelay::Guard, roundelay::holds::HoldError> { is_send(roundelay::Node::return_hold(a0, a1, a2)).await }
fn roundelay__Node__job_call(a0: &roundelay::Node, a1: std::time::Duration) -> core::jobs::Call { roundelay::Node::job_call(a0, a1) }
async fn roundelay__Node__jobs(a0: &roundelay::Node) -> Vec<core::jobs::Record> { is_send(roundelay::Node::jobs(a0)).await }
async fn roundelay__Node__job_histories(a0: &roundelay::Node) -> Vec<std::sync::Arc<core::scheduler::Job>> { is_send(roundelay::Node::job_histories(a0)).await }
fn roundelay__Node__next_job_change(a0: &roundelay::Node) -> impl Future<Output = ()> + use<> { roundelay::Node::next_job_change(a0) }
async fn roundelay__Node__job(a0: &roundelay::Node, a1: core::tokenring::LockName) -> Option<std::sync::Arc<core::scheduler::Job>> { is_send(roundelay::Node::job(a0, a1)).await }
async fn roundelay__Node__read_job(a0: &roundelay::Node, a1: core::tokenring::LockName) -> Result<Option<std::sync::Arc<core::scheduler::Job>>, roundelay::jobs::JobError> { is_send(roundelay::Node::read_job(a0, a1)).await }
async fn roundelay__Node__wait_for_job<T>(a0: &roundelay::Node, a1: &core::tokenring::LockName, a2: impl Fn(&core::scheduler::Job) -> Option<T> + Send) -> T where T: Send { is_send(roundelay::Node::wait_for_job(a0, a1, a2)).await }
async fn roundelay__Node__announce_job(a0: &roundelay::Node, a1: core::scheduler::Notice) -> Result<Option<core::scheduler::Skip>, roundelay::jobs::JobError> { is_send(roundelay::Node::announce_job(a0, a1)).await }
async fn roundelay__Node__pause_job(a0: &roundelay::Node, a1: core::tokenring::LockName, a2: bool, a3: core::id::Name) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::pause_job(a0, a1, a2, a3)).await }
async fn roundelay__Node__report_run(a0: &roundelay::Node, a1: core::tokenring::LockName, a2: u64, a3: core::scheduler::Report) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::report_run(a0, a1, a2, a3)).await }
async fn roundelay__Node__withdraw_runs(a0: &roundelay::Node, a1: core::scheduler::Request, a2: u64) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::withdraw_runs(a0, a1, a2)).await }
async fn roundelay__Node__finish_job_of(a0: &roundelay::Node, a1: core::tokenring::LockName, a2: u64, a3: core::jobs::Outcome) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::finish_job_of(a0, a1, a2, a3)).await }
fn roundelay__Node__lock<N>(a0: &roundelay::Node, a1: N) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::lock(a0, a1) }
fn roundelay__Node__try_lock<N>(a0: &roundelay::Node, a1: N) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::try_lock(a0, a1) }
fn roundelay__Node__lock_as<N>(a0: &roundelay::Node, a1: N, a2: core::tokenring::Access) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::lock_as(a0, a1, a2) }
fn roundelay__Node__try_lock_as<N>(a0: &roundelay::Node, a1: N, a2: core::tokenring::Access) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<core::tokenring::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::try_lock_as(a0, a1, a2) }
fn roundelay__Node__multicast(a0: &roundelay::Node) -> roundelay::Multicast { roundelay::Node::multicast(a0) }
fn roundelay__Node__deliveries(a0: &roundelay::Node) -> roundelay::Deliveries { roundelay::Node::deliveries(a0) }
async fn roundelay__Node__history(a0: &roundelay::Node) -> Vec<core::multicast::Delivery> { is_send(roundelay::Node::history(a0)).await }
fn roundelay__Node__name<'this>(a0: &'this roundelay::Node) -> &'this core::id::Name { roundelay::Node::name(a0) }
fn roundelay__Node__listen_addr(a0: &roundelay::Node) -> std::net::SocketAddr { roundelay::Node::listen_addr(a0) }
fn roundelay__Node__name_of(a0: &roundelay::Node, a1: core::id::NodeId) -> String { roundelay::Node::name_of(a0, a1) }
fn roundelay__Node__events(a0: &roundelay::Node) -> roundelay::Events { roundelay::Node::events(a0) }
async fn roundelay__Node__start_group(a0: &roundelay::Node) -> Result<core::view::View, core::bootstrap::StartError> { is_send(roundelay::Node::start_group(a0)).await }
async fn roundelay__Node__start_without(a0: &roundelay::Node, a1: impl IntoIterator<Item = core::id::Name> + Send) -> Result<core::view::View, core::bootstrap::StartError> { is_send(roundelay::Node::start_without(a0, a1)).await }
async fn roundelay__Node__allow_absent(a0: &roundelay::Node) { is_send(roundelay::Node::allow_absent(a0)).await }
async fn roundelay__Node__force(a0: &roundelay::Node, a1: impl IntoIterator<Item = core::id::Name> + Send) -> Result<core::view::View, roundelay::ForceError> { is_send(roundelay::Node::force(a0, a1)).await }
async fn roundelay__Node__recover(a0: &roundelay::Node, a1: impl IntoIterator<Item = core::id::Name> + Send, a2: u64) -> Result<core::view::View, roundelay::ForceError> { is_send(roundelay::Node::recover(a0, a1, a2)).await }
async fn roundelay__Node__last_view(a0: &roundelay::Node) -> Option<core::stack::LastView> { is_send(roundelay::Node::last_view(a0)).await }
async fn roundelay__Node__forget(a0: &roundelay::Node, a1: core::id::Name) -> Result<(), roundelay::ForgetError> { is_send(roundelay::Node::forget(a0, a1)).await }
async fn roundelay__Node__add_neighbor(a0: &roundelay::Node, a1: core::id::Name, a2: impl Into<String> + Send) { is_send(roundelay::Node::add_neighbor(a0, a1, a2)).await }
fn roundelay__Node__failed_links(a0: &roundelay::Node) -> Vec<roundelay::FailedLink> { roundelay::Node::failed_links(a0) }
fn roundelay__Node__refused_calls(a0: &roundelay::Node) -> roundelay::RefusedCalls { roundelay::Node::refused_calls(a0) }
fn roundelay__Node__view(a0: &roundelay::Node) -> Option<core::view::View> { roundelay::Node::view(a0) }
async fn roundelay__Node__wait_installed(a0: &roundelay::Node) -> core::view::View { is_send(roundelay::Node::wait_installed(a0)).await }
async fn roundelay__Node__status(a0: &roundelay::Node) -> core::stack::Status { is_send(roundelay::Node::status(a0)).await }
async fn roundelay__Node__brief_status(a0: &roundelay::Node) -> core::stack::Status { is_send(roundelay::Node::brief_status(a0)).await }
async fn roundelay__Node__members(a0: &roundelay::Node) -> Vec<core::gossip::Member> { is_send(roundelay::Node::members(a0)).await }
async fn roundelay__Node__links(a0: &roundelay::Node) -> Vec<roundelay::LinkStatus> { is_send(roundelay::Node::links(a0)).await }
fn roundelay__Node__now(a0: &roundelay::Node) -> core::time::Time { roundelay::Node::now(a0) }
fn roundelay__Node__traffic(a0: &roundelay::Node) -> roundelay::Traffic { roundelay::Node::traffic(a0) }
fn roundelay__Node__check_data_dir(a0: &roundelay::Node) -> Result<(), roundelay::StorageError> { roundelay::Node::check_data_dir(a0) }
fn roundelay__Node__is_refused_for_clock(a0: &roundelay::Node) -> bool { roundelay::Node::is_refused_for_clock(a0) }
fn roundelay__Node__credentials(a0: &roundelay::Node) -> Option<roundelay::Credentials> { roundelay::Node::credentials(a0) }
async fn roundelay__Node__has_slow_transfers(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::has_slow_transfers(a0)).await }
async fn roundelay__Node__leave(a0: &roundelay::Node) { is_send(roundelay::Node::leave(a0)).await }
fn roundelay__Node__failure<'this>(a0: &'this roundelay::Node) -> Option<&'this roundelay::Failure> { roundelay::Node::failure(a0) }
async fn roundelay__Node__wait_ready(a0: &roundelay::Node, a1: std::time::Duration) -> Result<core::view::View, roundelay::NotReady> { is_send(roundelay::Node::wait_ready(a0, a1)).await }
fn roundelay__Node__observes(a0: &roundelay::Node) -> bool { roundelay::Node::observes(a0) }
async fn roundelay__Node__wait_role(a0: &roundelay::Node, a1: bool) { is_send(roundelay::Node::wait_role(a0, a1)).await }
fn roundelay__Node__plan(a0: &roundelay::Node) -> Option<std::sync::Arc<core::roles::Plan>> { roundelay::Node::plan(a0) }
async fn roundelay__Node__wait_plan(a0: &roundelay::Node, a1: impl FnMut(&core::roles::Plan) -> bool + Send) -> std::sync::Arc<core::roles::Plan> { is_send(roundelay::Node::wait_plan(a0, a1)).await }
async fn roundelay__Node__resize(a0: &roundelay::Node, a1: usize) -> Result<(), roundelay::roles::ResizeError> { is_send(roundelay::Node::resize(a0, a1)).await }
async fn roundelay__Node__hand_over(a0: &roundelay::Node) { is_send(roundelay::Node::hand_over(a0)).await }
fn roundelay__Node__standing(a0: &roundelay::Node) -> core::stray::Standing { roundelay::Node::standing(a0) }
async fn roundelay__Node__wait_standing(a0: &roundelay::Node, a1: impl FnMut(&core::stray::Standing) -> bool + Send) -> core::stray::Standing { is_send(roundelay::Node::wait_standing(a0, a1)).await }
async fn roundelay__Node__find_other_group(a0: &roundelay::Node) -> Option<core::stray::Contact> { is_send(roundelay::Node::find_other_group(a0)).await }
fn roundelay__Node__strays(a0: &roundelay::Node) -> Vec<core::stray::Contact> { roundelay::Node::strays(a0) }
fn roundelay__Node__origin(a0: &roundelay::Node) -> u64 { roundelay::Node::origin(a0) }
fn roundelay__Node__observe_group(a0: &roundelay::Node, a1: Option<(core::bootstrap::GroupId, u64)>) { roundelay::Node::observe_group(a0, a1) }
async fn roundelay__Node__value(a0: &roundelay::Node, a1: &core::gossip::Topic) -> Option<std::sync::Arc<core::values::Value>> { is_send(roundelay::Node::value(a0, a1)).await }
async fn roundelay__Node__save_values(a0: &roundelay::Node) -> Result<(), roundelay::values::RetainError> { is_send(roundelay::Node::save_values(a0)).await }
fn roundelay__Node__value_changes(a0: &roundelay::Node) -> roundelay::values::ValueChanges { roundelay::Node::value_changes(a0) }
async fn roundelay__Node__has_caught_up(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::has_caught_up(a0)).await }
async fn roundelay__Node__progress(a0: &roundelay::Node) -> core::stack::Progress { is_send(roundelay::Node::progress(a0)).await }
fn roundelay__Node__compare_values(a0: &roundelay::Node) { roundelay::Node::compare_values(a0) }
async fn roundelay__Node__exchange_values(a0: &roundelay::Node) { is_send(roundelay::Node::exchange_values(a0)).await }
fn roundelay__Node__hand_over_values(a0: &roundelay::Node, a1: bool) { roundelay::Node::hand_over_values(a0, a1) }
async fn roundelay__Node__unkept_topics(a0: &roundelay::Node) -> Vec<core::gossip::Topic> { is_send(roundelay::Node::unkept_topics(a0)).await }

fn roundelay__NotReady() where roundelay::NotReady: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::NotReady;
    let _ = |a0: Vec<String>| -> It { It::WaitingFor(a0) };
    let _ = |a0: Vec<String>| -> It { It::Joining(a0) };
    let _ = |a0: roundelay::FailedLink| -> It { It::Link(a0) };
    let _: It = It::NotAgreed;
    let _: It = It::Observing;
    let _: It = It::NoGroup;
    let _: It = It::Stopped;
}

fn roundelay__PublishError() where roundelay::PublishError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display, roundelay::TopicError: From<roundelay::PublishError>, roundelay::values::RetainError: From<roundelay::PublishError> {
    type It = roundelay::PublishError;
    let _: It = It::NoGossip;
    let _ = |limit: usize| -> It { It::TooLarge { limit } };
    let _: It = It::Full;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::NoGossip { .. } | It::TooLarge { .. } | It::Full { .. } | It::Stopped { .. } => {} };
}

fn roundelay__Publisher() where roundelay::Publisher<'static>: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Publisher<'static>;
}
fn roundelay__Publisher__with_id(a0: roundelay::Publisher<'_>, a1: core::id::MessageId) -> roundelay::Publisher<'_> { roundelay::Publisher::with_id(a0, a1) }
async fn roundelay__Publisher__enqueue(a0: &roundelay::Publisher<'_>, a1: bytes::Bytes) -> Result<impl Future<Output = Result<u64, roundelay::PublishError>> + use<>, roundelay::PublishError> { is_send(roundelay::Publisher::enqueue(a0, a1)).await }
async fn roundelay__Publisher__enqueue_all(a0: &roundelay::Publisher<'_>, a1: Vec<bytes::Bytes>) -> Result<impl Future<Output = Vec<Result<u64, roundelay::PublishError>>> + use<>, roundelay::PublishError> { is_send(roundelay::Publisher::enqueue_all(a0, a1)).await }
async fn roundelay__Publisher__retain(a0: &roundelay::Publisher<'_>, a1: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::values::RetainError> { is_send(roundelay::Publisher::retain(a0, a1)).await }
async fn roundelay__Publisher__remove(a0: &roundelay::Publisher<'_>) -> Result<u64, roundelay::values::RetainError> { is_send(roundelay::Publisher::remove(a0)).await }

const _: usize = roundelay::RUMOR_BYTES_MAX;

fn roundelay__Reach() where roundelay::Reach: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Reach;
    let _ = |heard: usize, lacking: usize, missing: Vec<String>| -> It { roundelay::Reach { heard, lacking, missing } };
}

fn roundelay__RefusedCalls() where roundelay::RefusedCalls: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::RefusedCalls;
    let _ = |refused: u64, silent: u64, garbage: u64| -> It { roundelay::RefusedCalls { refused, silent, garbage } };
}

fn roundelay__Rumor() where roundelay::Rumor: Clone + Eq + From<core::gossip::Heard> + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Rumor;
    let _ = |origin: String, life: core::id::InstanceId, sequence: u64, hops: u32, topic: core::gossip::Topic, payload: bytes::Bytes| -> It { roundelay::Rumor { origin, life, sequence, hops, topic, payload } };
}
fn roundelay__Rumor__stamp(a0: &roundelay::Rumor) -> core::gossip::Stamp { roundelay::Rumor::stamp(a0) }

fn roundelay__Rumors() where roundelay::Rumors: Send + Sync + Unpin + futures_core::stream::Stream<Item = Result<roundelay::Rumor, roundelay::Lagged>> + std::fmt::Debug {
    type It = roundelay::Rumors;
}
async fn roundelay__Rumors__next(a0: &mut roundelay::Rumors) -> Option<Result<roundelay::Rumor, roundelay::Lagged>> { is_send(roundelay::Rumors::next(a0)).await }

fn roundelay__SendError() where roundelay::SendError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::SendError;
    let _: It = It::NoOrder;
    let _ = |limit: usize| -> It { It::TooLarge { limit } };
    let _: It = It::WindowFull;
    let _: It = It::Leaving;
    let _: It = It::Unknown;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::NoOrder { .. } | It::TooLarge { .. } | It::WindowFull { .. } | It::Leaving { .. } | It::Unknown { .. } | It::Stopped { .. } => {} };
}

fn roundelay__SnapshotError() where roundelay::SnapshotError: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::SnapshotError;
    let _ = |bytes: usize| -> It { It::TooLarge { bytes } };
    let _ = |it: It| match it { It::TooLarge { .. } => {} };
}

fn roundelay__SnapshotRequest() where roundelay::SnapshotRequest: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::SnapshotRequest;
}
fn roundelay__SnapshotRequest__position(a0: &roundelay::SnapshotRequest) -> u64 { roundelay::SnapshotRequest::position(a0) }
fn roundelay__SnapshotRequest__answer(a0: roundelay::SnapshotRequest, a1: impl Into<bytes::Bytes>) -> Result<(), roundelay::SnapshotError> { roundelay::SnapshotRequest::answer(a0, a1) }

fn roundelay__Spread() where roundelay::Spread: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Spread;
}
fn roundelay__Spread__reach(a0: &roundelay::Spread) -> roundelay::Reach { roundelay::Spread::reach(a0) }
async fn roundelay__Spread__until(a0: &mut roundelay::Spread, a1: impl FnMut(&roundelay::Reach) -> bool + Send) -> Result<roundelay::Reach, roundelay::PublishError> { is_send(roundelay::Spread::until(a0, a1)).await }

fn roundelay__StartError() where roundelay::StartError: From<roundelay::CredentialsError> + From<roundelay::StorageError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::StartError;
    let _ = |name: String, source: core::id::NameError| -> It { It::Name { name, source } };
    let _ = |a0: String| -> It { It::ListedTwice(a0) };
    let _ = |a0: String| -> It { It::NotInGroup(a0) };
    let _ = |a0: usize| -> It { It::TooManyMembers(a0) };
    let _ = |a0: String| -> It { It::UnknownNext(a0) };
    let _ = |a0: String| -> It { It::UnknownNeighbor(a0) };
    let _ = |a0: std::time::Duration| -> It { It::Lease(a0) };
    let _ = |a0: u64| -> It { It::FencesAbove(a0) };
    let _: It = It::FencesOfSeveral;
    let _ = |name: &'static str, value: usize, max: usize| -> It { It::Limit { name, value, max } };
    let _ = |a0: &'static str| -> It { It::ZeroLimit(a0) };
    let _ = |suspect_min: std::time::Duration, heartbeat: std::time::Duration| -> It { It::Suspicion { suspect_min, heartbeat } };
    let _ = |after: std::time::Duration, least: std::time::Duration| -> It { It::EvictSlow { after, least } };
    let _ = |listen: String, source: std::io::Error| -> It { It::Resolve { listen, source } };
    let _ = |a0: std::net::SocketAddr| -> It { It::NotLoopback(a0) };
    let _ = |a0: std::net::SocketAddr| -> It { It::Unspecified(a0) };
    let _ = |address: std::net::SocketAddr, source: std::io::Error| -> It { It::Listen { address, source } };
    let _ = |a0: roundelay::CredentialsError| -> It { It::Credentials(a0) };
    let _ = |a0: roundelay::StorageError| -> It { It::Storage(a0) };
    let _: It = It::NoDataDir;
    let _ = |path: std::path::PathBuf, source: std::io::Error| -> It { It::Record { path, source } };
    let _ = |a0: std::io::Error| -> It { It::System(a0) };
    let _ = |it: It| match it { It::Name { .. } | It::ListedTwice { .. } | It::NotInGroup { .. } | It::TooManyMembers { .. } | It::UnknownNext { .. } | It::UnknownNeighbor { .. } | It::Lease { .. } | It::FencesAbove { .. } | It::FencesOfSeveral { .. } | It::Limit { .. } | It::ZeroLimit { .. } | It::Suspicion { .. } | It::EvictSlow { .. } | It::Resolve { .. } | It::NotLoopback { .. } | It::Unspecified { .. } | It::Listen { .. } | It::Credentials { .. } | It::Storage { .. } | It::NoDataDir { .. } | It::Record { .. } | It::System { .. } => {} };
}

fn roundelay__StorageError() where roundelay::Failure: From<roundelay::StorageError>, roundelay::StartError: From<roundelay::StorageError>, roundelay::StorageError: Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::StorageError;
    let _ = |dir: std::path::PathBuf| -> It { It::InUse { dir } };
    let _ = |dir: std::path::PathBuf, owner: core::id::Name, node: core::id::Name| -> It { It::OtherNode { dir, owner, node } };
    let _ = |dir: std::path::PathBuf| -> It { It::HasLog { dir } };
    let _ = |path: std::path::PathBuf, program: String| -> It { It::Format { path, program } };
    let _ = |path: std::path::PathBuf, reason: String| -> It { It::Damaged { path, reason } };
    let _ = |path: std::path::PathBuf, reason: &'static str| -> It { It::DamagedLog { path, reason } };
    let _ = |path: std::path::PathBuf| -> It { It::LogFormat { path } };
    let _ = |a0: std::io::Error| -> It { It::Unwritten(a0) };
    let _ = |action: &'static str, path: std::path::PathBuf, source: std::io::Error| -> It { It::Io { action, path, source } };
    let _ = |it: It| match it { It::InUse { .. } | It::OtherNode { .. } | It::HasLog { .. } | It::Format { .. } | It::Damaged { .. } | It::DamagedLog { .. } | It::LogFormat { .. } | It::Unwritten { .. } | It::Io { .. } => {} };
}

fn roundelay__TopicError() where roundelay::TopicError: Clone + Copy + Eq + From<roundelay::PublishError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::TopicError;
    let _: It = It::BadName;
    let _ = |a0: roundelay::PublishError| -> It { It::Publish(a0) };
}

fn roundelay__Traffic() where roundelay::Traffic: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Traffic;
    let _ = |detector: u64, founding: u64, change: u64, lock: u64, lease: u64, order_data: u64, order_clocks: u64, order_control: u64, rumors: u64, gossip_control: u64| -> It { roundelay::Traffic { detector, founding, change, lock, lease, order_data, order_clocks, order_control, rumors, gossip_control } };
}
fn roundelay__Traffic__since(a0: roundelay::Traffic, a1: roundelay::Traffic) -> roundelay::Traffic { roundelay::Traffic::since(a0, a1) }

fn roundelay__calendar__Calendar() where roundelay::calendar::Calendar: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::calendar::Calendar;
}
fn roundelay__calendar__Calendar__new(a0: &str, a1: roundelay::calendar::Zone) -> Result<roundelay::calendar::Calendar, roundelay::calendar::CalendarError> { roundelay::calendar::Calendar::new(a0, a1) }
fn roundelay__calendar__Calendar__of(a0: &core::scheduler::Schedule) -> Result<roundelay::calendar::Calendar, roundelay::calendar::CalendarError> { roundelay::calendar::Calendar::of(a0) }
fn roundelay__calendar__Calendar__schedule<'this>(a0: &'this roundelay::calendar::Calendar) -> &'this core::scheduler::Schedule { roundelay::calendar::Calendar::schedule(a0) }
fn roundelay__calendar__Calendar__zone<'this>(a0: &'this roundelay::calendar::Calendar) -> &'this roundelay::calendar::Zone { roundelay::calendar::Calendar::zone(a0) }
fn roundelay__calendar__Calendar__next_after(a0: &roundelay::calendar::Calendar, a1: u64) -> Option<u64> { roundelay::calendar::Calendar::next_after(a0, a1) }
fn roundelay__calendar__Calendar__latest(a0: &roundelay::calendar::Calendar, a1: u64) -> Option<u64> { roundelay::calendar::Calendar::latest(a0, a1) }
fn roundelay__calendar__Calendar__warning(a0: &roundelay::calendar::Calendar, a1: u64, a2: bool) -> Option<String> { roundelay::calendar::Calendar::warning(a0, a1, a2) }
fn roundelay__calendar__Calendar__request(a0: &roundelay::calendar::Calendar, a1: core::tokenring::LockName, a2: core::id::Name, a3: u64, a4: bool) -> Option<core::scheduler::Request> { roundelay::calendar::Calendar::request(a0, a1, a2, a3, a4) }
fn roundelay__calendar__Calendar__agrees_with(a0: &roundelay::calendar::Calendar, a1: &roundelay::calendar::Calendar, a2: u64) -> bool { roundelay::calendar::Calendar::agrees_with(a0, a1, a2) }

fn roundelay__calendar__CalendarError() where roundelay::calendar::CalendarError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::calendar::CalendarError;
}

fn roundelay__calendar__Zone() where roundelay::calendar::Zone: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::calendar::Zone;
}
fn roundelay__calendar__Zone__named(a0: &str) -> Result<roundelay::calendar::Zone, roundelay::calendar::CalendarError> { roundelay::calendar::Zone::named(a0) }
fn roundelay__calendar__Zone__new(a0: &str) -> Result<roundelay::calendar::Zone, roundelay::calendar::CalendarError> { roundelay::calendar::Zone::new(a0) }
fn roundelay__calendar__Zone__local() -> Result<roundelay::calendar::Zone, roundelay::calendar::CalendarError> { roundelay::calendar::Zone::local() }
fn roundelay__calendar__Zone__utc() -> roundelay::calendar::Zone { roundelay::calendar::Zone::utc() }
fn roundelay__calendar__Zone__name<'this>(a0: &'this roundelay::calendar::Zone) -> &'this core::holds::Note { roundelay::calendar::Zone::name(a0) }
fn roundelay__calendar__Zone__format(a0: &roundelay::calendar::Zone, a1: u64) -> String { roundelay::calendar::Zone::format(a0, a1) }
fn roundelay__calendar__Zone__rfc3339(a0: &roundelay::calendar::Zone, a1: u64) -> Option<String> { roundelay::calendar::Zone::rfc3339(a0, a1) }
fn roundelay__calendar__Zone__last_jump(a0: &roundelay::calendar::Zone, a1: u64) -> Option<core::scheduler::ClockChange> { roundelay::calendar::Zone::last_jump(a0, a1) }

const _: &str = roundelay::file::DAMAGED;

const _: &str = roundelay::file::IDS;

const _: &str = roundelay::file::LOCAL_HOLDS;

fn roundelay__file__Staged() where roundelay::file::Staged: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::file::Staged;
}
fn roundelay__file__Staged__private(a0: std::path::PathBuf, a1: &std::path::Path, a2: &[u8]) -> std::io::Result<roundelay::file::Staged> { roundelay::file::Staged::private(a0, a1, a2) }
fn roundelay__file__Staged__shared(a0: std::path::PathBuf, a1: &std::path::Path, a2: &[u8]) -> std::io::Result<roundelay::file::Staged> { roundelay::file::Staged::shared(a0, a1, a2) }
fn roundelay__file__Staged__commit(a0: roundelay::file::Staged) -> std::io::Result<()> { roundelay::file::Staged::commit(a0) }

fn roundelay__file__create(a0: &std::path::Path) -> std::io::Result<std::fs::File> { roundelay::file::create(a0) }

fn roundelay__file__create_dir(a0: &std::path::Path) -> std::io::Result<()> { roundelay::file::create_dir(a0) }

fn roundelay__file__make_private(a0: &std::path::Path) { roundelay::file::make_private(a0) }

fn roundelay__file__options() -> std::fs::OpenOptions { roundelay::file::options() }

fn roundelay__file__rename(a0: &std::path::Path, a1: &std::path::Path) -> std::io::Result<()> { roundelay::file::rename(a0, a1) }

fn roundelay__file__replace(a0: &std::path::Path, a1: &[u8]) -> std::io::Result<()> { roundelay::file::replace(a0, a1) }

fn roundelay__file__sync_name(a0: &std::path::Path) -> std::io::Result<()> { roundelay::file::sync_name(a0) }

fn roundelay__forget_group(a0: &std::path::Path, a1: &core::id::Name) -> Result<(), roundelay::StorageError> { roundelay::forget_group(a0, a1) }

fn roundelay__holds__HoldError() where roundelay::holds::HoldError: Clone + Eq + From<core::tokenring::BadLockName> + From<std::convert::Infallible> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::holds::HoldError;
    let _: It = It::Stopped;
    let _: It = It::Outside;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::Off;
    let _: It = It::Stalled;
    let _ = |a0: core::id::Name| -> It { It::NoDisk(a0) };
    let _: It = It::TooMany;
    let _: It = It::Lost;
    let _: It = It::Unknown;
    let _ = |a0: core::tokenring::LockName| -> It { It::OtherLock(a0) };
    let _ = |a0: core::id::Name| -> It { It::Running(a0) };
    let _ = |a0: core::tokenring::LockName| -> It { It::Detached(a0) };
    let _ = |a0: core::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::BadTtl;
    let _ = |a0: core::tokenring::BadLockName| -> It { It::BadName(a0) };
    let _: It = It::IdInUse;
}

fn roundelay__holds__HoldsStatus() where roundelay::holds::HoldsStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::holds::HoldsStatus;
    let _ = |it: &mut It, new: usize| if let roundelay::holds::HoldsStatus { count: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::holds::HoldError>| if let roundelay::holds::HoldsStatus { obstacle: old, .. } = it { *old = new };
}

fn roundelay__holds__Listed() where roundelay::holds::Listed: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::holds::Listed;
    let _ = |it: &mut It, new: core::holds::Hold| if let roundelay::holds::Listed { hold: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay::holds::Listed { expires_in: old, .. } = it { *old = new };
}

const _: std::ops::RangeInclusive<std::time::Duration> = roundelay::holds::TTLS;

fn roundelay__jobs__JobError() where roundelay::jobs::JobError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::jobs::JobError;
    let _: It = It::Lost;
    let _: It = It::NotExclusive;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::TooLate;
    let _: It = It::TooMany;
    let _ = |a0: core::tokenring::LockName| -> It { It::OtherLock(a0) };
    let _: It = It::Unknown;
    let _ = |a0: Vec<String>| -> It { It::Unsaved(a0) };
}

fn roundelay__jobs__Running() where roundelay::jobs::Running: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::jobs::Running;
}
fn roundelay__jobs__Running__slot<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this core::scheduler::Slot> { roundelay::jobs::Running::slot(a0) }
fn roundelay__jobs__Running__stands_for<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this core::scheduler::Slot> { roundelay::jobs::Running::stands_for(a0) }
fn roundelay__jobs__Running__previous<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this core::jobs::Run> { roundelay::jobs::Running::previous(a0) }
fn roundelay__jobs__Running__previous_attempt<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this core::scheduler::Attempt> { roundelay::jobs::Running::previous_attempt(a0) }

fn roundelay__jobs__Turn() where roundelay::jobs::Turn: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::jobs::Turn;
    let _ = |a0: roundelay::jobs::Running| -> It { It::Due(a0) };
    let _ = |a0: core::jobs::Run| -> It { It::Skipped(a0) };
    let _ = |a0: Box<core::scheduler::Skip>| -> It { It::NotDue(a0) };
}

fn roundelay__os__boot_time() -> std::time::Duration { roundelay::os::boot_time() }

fn roundelay__remembers_group(a0: &std::path::Path, a1: &core::id::Name) -> Result<bool, roundelay::StorageError> { roundelay::remembers_group(a0, a1) }

fn roundelay__roles__ResizeError() where roundelay::roles::ResizeError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::roles::ResizeError;
    let _ = |it: It| -> roundelay::ResizeError { it };
    let _ = |a0: usize| -> It { It::Size(a0) };
    let _: It = It::Outside;
    let _: It = It::Closed;
    let _ = |a0: core::id::Name| -> It { It::OldMember(a0) };
    let _: It = It::NoQuorum;
    let _: It = It::TimedOut;
    let _: It = It::Stopped;
}

fn roundelay__set_group_aside(a0: &std::path::Path, a1: &core::id::Name) -> Result<std::path::PathBuf, roundelay::StorageError> { roundelay::set_group_aside(a0, a1) }

fn roundelay__values__RetainError() where roundelay::values::RetainError: Clone + Eq + From<roundelay::PublishError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::values::RetainError;
    let _: It = It::NoValues;
    let _: It = It::TooLarge;
    let _: It = It::TooMany;
    let _: It = It::Full;
    let _ = |a0: roundelay::PublishError| -> It { It::Publish(a0) };
    let _ = |a0: String| -> It { It::Unsaved(a0) };
}

fn roundelay__values__ValueChanges() where roundelay::values::ValueChanges: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::values::ValueChanges;
}
async fn roundelay__values__ValueChanges__changed(a0: &mut roundelay::values::ValueChanges) { is_send(roundelay::values::ValueChanges::changed(a0)).await }
fn roundelay__values__ValueChanges__has_changed(a0: &roundelay::values::ValueChanges) -> bool { roundelay::values::ValueChanges::has_changed(a0) }
async fn roundelay__values__ValueChanges__take(a0: &mut roundelay::values::ValueChanges) -> Vec<std::sync::Arc<core::values::Value>> { is_send(roundelay::values::ValueChanges::take(a0)).await }
