//! The public API of release ed2e1caf. `make released-api` writes this file: do not edit it.

#![allow(warnings, clippy::all, clippy::pedantic, reason = "generated code")]

fn is_send<T: Send>(future: T) -> T { future }
const fn any<T>() -> T { loop {} }

fn roundelay__Access() where roundelay::Access: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Access;
    let _: It = It::Exclusive;
    let _: It = It::Shared;
    let _ = |a0: u16| -> It { It::Counted(a0) };
    let _ = |it: It| match it { It::Exclusive { .. } | It::Shared { .. } | It::Counted { .. } => {} };
}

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
fn roundelay__Builder__engine(a0: roundelay::Builder) { let _: Result<_, roundelay::StartError> = roundelay::Builder::engine(a0); }

fn roundelay__Credentials() where roundelay::Credentials: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Credentials;
}
fn roundelay__Credentials__group_key(a0: impl Into<std::path::PathBuf>) -> roundelay::Credentials { roundelay::Credentials::group_key(a0) }
fn roundelay__Credentials__certificates(a0: impl Into<std::path::PathBuf>, a1: impl Into<std::path::PathBuf>, a2: impl Into<std::path::PathBuf>) -> roundelay::Credentials { roundelay::Credentials::certificates(a0, a1, a2) }
fn roundelay__Credentials__new_group_key() -> std::io::Result<String> { roundelay::Credentials::new_group_key() }
fn roundelay__Credentials__validity(a0: &roundelay::Credentials, a1: &roundelay::Name) -> Result<Option<(std::time::SystemTime, std::time::SystemTime)>, roundelay::CredentialsError> { roundelay::Credentials::validity(a0, a1) }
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
    let _ = |a0: roundelay::Delivery| -> It { It::Message(a0) };
    let _ = |a0: std::sync::Arc<roundelay::Installed>| -> It { It::View(a0) };
    let _ = |from: u64, to: u64| -> It { It::Missed { from, to } };
    let _ = |position: u64, state: bytes::Bytes| -> It { It::Restored { position, state } };
    let _ = |a0: roundelay::SnapshotRequest| -> It { It::Snapshot(a0) };
    let _ = |it: It| match it { It::Message { .. } | It::View { .. } | It::Missed { .. } | It::Restored { .. } | It::Snapshot { .. } => {} };
}
fn roundelay__Delivered__message(a0: roundelay::Delivered) -> Option<roundelay::Delivery> { roundelay::Delivered::message(a0) }

fn roundelay__Deliveries() where roundelay::Deliveries: Send + Sync + Unpin + futures_core::stream::Stream<Item = roundelay::Delivered> + std::fmt::Debug {
    type It = roundelay::Deliveries;
}
async fn roundelay__Deliveries__next(a0: &mut roundelay::Deliveries) -> Option<roundelay::Delivered> { is_send(roundelay::Deliveries::next(a0)).await }
async fn roundelay__Deliveries__next_message(a0: &mut roundelay::Deliveries) -> Option<roundelay::Delivery> { is_send(roundelay::Deliveries::next_message(a0)).await }
fn roundelay__Deliveries__origin<'this>(a0: &'this roundelay::Deliveries) -> Option<&'this roundelay::Name> { roundelay::Deliveries::origin(a0) }
fn roundelay__Deliveries__id(a0: &roundelay::Deliveries) -> Option<roundelay::MessageId> { roundelay::Deliveries::id(a0) }

fn roundelay__Delivery() where roundelay::Delivery: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Delivery;
    let _ = |position: u64, time: u64, sender: roundelay::NodeId, incarnation: u64, sequence: u64, payload: bytes::Bytes| -> It { roundelay::Delivery { position, time, sender, incarnation, sequence, payload } };
}

fn roundelay__Event() where roundelay::Event: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Event;
    let _ = |peer: roundelay::NodeId, name: String, state: roundelay::PeerState| -> It { It::Peer { peer, name, state } };
    let _ = |a0: _| -> It { It::Founding(a0) };
    let _ = |a0: std::sync::Arc<roundelay::Installed>| -> It { It::View(a0) };
    let _ = |regained: bool| -> It { It::Quorum { regained } };
    let _ = |left: bool, slow: bool| -> It { It::Out { left, slow } };
    let _ = |a0: roundelay::JoinRefusal| -> It { It::JoinRefused(a0) };
    let _ = |a0: _| -> It { It::Lock(a0) };
    let _ = |a0: roundelay::SendError| -> It { It::NotSent(a0) };
    let _ = |a0: roundelay::NodeId| -> It { It::NeighborUp(a0) };
    let _ = |name: String, address: String, state: roundelay::MemberState| -> It { It::Member { name, address, state } };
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
    let _ = |name: roundelay::Name, address: String| -> It { It::NameTaken { name, address } };
    let _: It = It::NetworkFull;
    let _ = |it: It| match it { It::Storage { .. } | It::NameTaken { .. } | It::NetworkFull { .. } => {} };
}
fn roundelay__Failure__rejoin_addresses<'this>(a0: &'this roundelay::Failure) -> Option<&'this [String]> { roundelay::Failure::rejoin_addresses(a0) }

fn roundelay__ForceError() where roundelay::ForceError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::ForceError;
    let _ = |a0: _| -> It { It::Refused(a0) };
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

fn roundelay__Gossip() where roundelay::Gossip: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Gossip;
}
fn roundelay__Gossip__with_neighbors<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Gossip where S: Into<String> { roundelay::Gossip::with_neighbors(a0) }
fn roundelay__Gossip__all_links() -> roundelay::Gossip { roundelay::Gossip::all_links() }
fn roundelay__Gossip__join<S>(a0: impl IntoIterator<Item = S>) -> roundelay::Gossip where S: Into<String> { roundelay::Gossip::join(a0) }
fn roundelay__Gossip__strategy(a0: roundelay::Gossip, a1: roundelay::Strategy) -> roundelay::Gossip { roundelay::Gossip::strategy(a0, a1) }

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
fn roundelay__Group__expect_names(a0: roundelay::Group, a1: impl IntoIterator<Item = roundelay::Name>) -> roundelay::Group { roundelay::Group::expect_names(a0, a1) }
fn roundelay__Group__delay_joins(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::delay_joins(a0, a1) }
fn roundelay__Group__avoid(a0: roundelay::Group, a1: u64) -> roundelay::Group { roundelay::Group::avoid(a0, a1) }
fn roundelay__Group__next(a0: roundelay::Group, a1: impl Into<String>) -> roundelay::Group { roundelay::Group::next(a0, a1) }
fn roundelay__Group__trigger(a0: roundelay::Group, a1: roundelay::Trigger) -> roundelay::Group { roundelay::Group::trigger(a0, a1) }
fn roundelay__Group__mode(a0: roundelay::Group, a1: roundelay::Mode) -> roundelay::Group { roundelay::Group::mode(a0, a1) }
fn roundelay__Group__hold(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::hold(a0, a1) }
fn roundelay__Group__lease(a0: roundelay::Group, a1: std::time::Duration) -> roundelay::Group { roundelay::Group::lease(a0, a1) }
fn roundelay__Group__fences_above(a0: roundelay::Group, a1: u64) -> roundelay::Group { roundelay::Group::fences_above(a0, a1) }
fn roundelay__Group__lock(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::lock(a0, a1) }
fn roundelay__Group__open(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::open(a0, a1) }
fn roundelay__Group__order(a0: roundelay::Group, a1: bool) -> roundelay::Group { roundelay::Group::order(a0, a1) }

fn roundelay__Guard() where roundelay::Guard: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Guard;
}
async fn roundelay__Guard__hold(a0: &roundelay::Guard, a1: roundelay::holds::Terms) -> Result<roundelay::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::hold(a0, a1)).await }
async fn roundelay__Guard__hold_as(a0: &roundelay::Guard, a1: roundelay::holds::HoldId, a2: roundelay::holds::Terms) -> Result<roundelay::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::hold_as(a0, a1, a2)).await }
async fn roundelay__Guard__detach(a0: roundelay::Guard, a1: roundelay::holds::Terms) -> Result<roundelay::holds::Hold, roundelay::holds::HoldError> { is_send(roundelay::Guard::detach(a0, a1)).await }
async fn roundelay__Guard__begin_job(a0: &roundelay::Guard, a1: roundelay::jobs::Call) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_job(a0, a1)).await }
async fn roundelay__Guard__begin_request(a0: &roundelay::Guard, a1: roundelay::jobs::Request) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_request(a0, a1)).await }
async fn roundelay__Guard__begin_request_after(a0: &roundelay::Guard, a1: roundelay::jobs::Request, a2: std::time::Duration) -> Result<roundelay::jobs::Turn, roundelay::jobs::JobError> { is_send(roundelay::Guard::begin_request_after(a0, a1, a2)).await }
async fn roundelay__Guard__finish_job(a0: &roundelay::Guard, a1: roundelay::jobs::Running, a2: u32) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::finish_job(a0, a1, a2)).await }
async fn roundelay__Guard__finish_job_with(a0: &roundelay::Guard, a1: roundelay::jobs::Running, a2: u32, a3: roundelay::jobs::Failure) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::finish_job_with(a0, a1, a2, a3)).await }
async fn roundelay__Guard__forget_job(a0: &roundelay::Guard) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::forget_job(a0)).await }
async fn roundelay__Guard__forget_named_job(a0: &roundelay::Guard, a1: roundelay::LockName) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Guard::forget_named_job(a0, a1)).await }
fn roundelay__Guard__fence(a0: &roundelay::Guard) -> u64 { roundelay::Guard::fence(a0) }
fn roundelay__Guard__slot(a0: &roundelay::Guard) -> u16 { roundelay::Guard::slot(a0) }
fn roundelay__Guard__access(a0: &roundelay::Guard) -> roundelay::Access { roundelay::Guard::access(a0) }
fn roundelay__Guard__lock<'this>(a0: &'this roundelay::Guard) -> &'this roundelay::LockName { roundelay::Guard::lock(a0) }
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
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::Holder { member: old, .. } = it { *old = new };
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
    let _ = |it: &mut It, new: Vec<roundelay::Name>| if let roundelay::Holders { silent: old, .. } = it { *old = new };
}
fn roundelay__Holders__newest<'this>(a0: &'this roundelay::Holders) -> Option<&'this roundelay::Holder> { roundelay::Holders::newest(a0) }

fn roundelay__Installed() where roundelay::Installed: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Installed;
    let _ = |view: roundelay::View, joins: bool, loss: bool, position: u64| -> It { roundelay::Installed { view, joins, loss, position } };
}

fn roundelay__InstanceId() where roundelay::InstanceId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::InstanceId;
    let _ = |a0: u128| -> It { roundelay::InstanceId(a0) };
}

fn roundelay__JoinRefusal() where roundelay::JoinRefusal: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::JoinRefusal;
    let _: It = It::NameTaken;
    let _: It = It::Full;
    let _ = |of: roundelay::NodeId, by: roundelay::NodeId| -> It { It::Unheard { of, by } };
    let _ = |it: It| match it { It::NameTaken { .. } | It::Full { .. } | It::Unheard { .. } => {} };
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
    let _ = |peer: roundelay::NodeId, waiting_bytes: usize, round_trip: Option<std::time::Duration>| -> It { roundelay::LinkStatus { peer, waiting_bytes, round_trip } };
}

fn roundelay__LockError() where roundelay::LockError: Clone + Eq + From<!> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::LockError;
    let _: It = It::NotStarted;
    let _: It = It::NoLock;
    let _: It = It::NotAvailable;
    let _: It = It::Leaving;
    let _: It = It::TooMany;
    let _: It = It::FencesUsedUp;
    let _ = |asked: roundelay::Access, used: _| -> It { It::OtherKind { asked, used } };
    let _ = |a0: _| -> It { It::BadName(a0) };
    let _: It = It::NoSuchPermits;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::NotStarted { .. } | It::NoLock { .. } | It::NotAvailable { .. } | It::Leaving { .. } | It::TooMany { .. } | It::FencesUsedUp { .. } | It::OtherKind { .. } | It::BadName { .. } | It::NoSuchPermits { .. } | It::Stopped { .. } => {} };
}

fn roundelay__LockName() where roundelay::LockName: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = &'static str> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = roundelay::LockName;
}
fn roundelay__LockName__new(a0: &str) -> Option<roundelay::LockName> { roundelay::LockName::new(a0) }
fn roundelay__LockName__default_lock() -> roundelay::LockName { roundelay::LockName::default_lock() }
fn roundelay__LockName__is_default(a0: &roundelay::LockName) -> bool { roundelay::LockName::is_default(a0) }
fn roundelay__LockName__as_str<'this>(a0: &'this roundelay::LockName) -> &'this str { roundelay::LockName::as_str(a0) }

fn roundelay__Loss() where roundelay::Loss: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::Loss;
    let _: It = It::LeaseEnded;
    let _: It = It::Excluded;
    let _: It = It::Elsewhere;
    let _: It = It::Stopped;
    let _ = |it: It| match it { It::LeaseEnded { .. } | It::Excluded { .. } | It::Elsewhere { .. } | It::Stopped { .. } => {} };
}

fn roundelay__MemberState() where roundelay::MemberState: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::MemberState;
    let _: It = It::Alive;
    let _: It = It::Dead;
    let _: It = It::Left;
    let _ = |it: It| match it { It::Alive { .. } | It::Dead { .. } | It::Left { .. } => {} };
}

fn roundelay__MessageId() where roundelay::MessageId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::MessageId;
    let _ = |it: &mut It, new: u64| if let roundelay::MessageId { series: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::MessageId { number: old, .. } = it { *old = new };
}
fn roundelay__MessageId__new(a0: &str, a1: u64) -> roundelay::MessageId { roundelay::MessageId::new(a0, a1) }
const fn roundelay__MessageId__from_raw(a0: u64, a1: u64) -> roundelay::MessageId { roundelay::MessageId::from_raw(a0, a1) }
const fn roundelay__MessageId__next(a0: roundelay::MessageId) -> roundelay::MessageId { roundelay::MessageId::next(a0) }
const fn roundelay__MessageId__after(a0: roundelay::MessageId, a1: u64) -> roundelay::MessageId { roundelay::MessageId::after(a0, a1) }

fn roundelay__Mismatch() where roundelay::Mismatch: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::Mismatch;
}
const _: &str = roundelay::Mismatch::REMEDY;
fn roundelay__Mismatch__name<'this>(a0: &'this roundelay::Mismatch) -> &'this roundelay::Name { roundelay::Mismatch::name(a0) }
fn roundelay__Mismatch__version<'this>(a0: &'this roundelay::Mismatch) -> &'this str { roundelay::Mismatch::version(a0) }
fn roundelay__Mismatch__protocol(a0: &roundelay::Mismatch) -> u32 { roundelay::Mismatch::protocol(a0) }

fn roundelay__Mode() where roundelay::Mode: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Mode;
    let _: It = It::Rest;
    let _: It = It::Circulate;
    let _ = |it: It| match it { It::Rest { .. } | It::Circulate { .. } => {} };
}

fn roundelay__Multicast() where roundelay::Multicast: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Multicast;
}
fn roundelay__Multicast__on_behalf_of(a0: roundelay::Multicast, a1: roundelay::Name) -> roundelay::Multicast { roundelay::Multicast::on_behalf_of(a0, a1) }
fn roundelay__Multicast__with_id(a0: roundelay::Multicast, a1: roundelay::MessageId) -> roundelay::Multicast { roundelay::Multicast::with_id(a0, a1) }
async fn roundelay__Multicast__send(a0: &roundelay::Multicast, a1: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::SendError> { is_send(roundelay::Multicast::send(a0, a1)).await }
async fn roundelay__Multicast__submit(a0: &roundelay::Multicast, a1: impl Into<bytes::Bytes> + Send) -> Result<(), roundelay::SendError> { is_send(roundelay::Multicast::submit(a0, a1)).await }
async fn roundelay__Multicast__enqueue(a0: &roundelay::Multicast, a1: bytes::Bytes) -> Result<impl Future<Output = Result<u64, roundelay::SendError>> + use<>, roundelay::SendError> { is_send(roundelay::Multicast::enqueue(a0, a1)).await }
async fn roundelay__Multicast__enqueue_all(a0: &roundelay::Multicast, a1: Vec<bytes::Bytes>) -> Result<impl Future<Output = Vec<Result<u64, roundelay::SendError>>> + use<>, roundelay::SendError> { is_send(roundelay::Multicast::enqueue_all(a0, a1)).await }

fn roundelay__Name() where roundelay::Name: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = roundelay::Name;
}
fn roundelay__Name__new(a0: &str) { let _: Result<roundelay::Name, _> = roundelay::Name::new(a0); }
fn roundelay__Name__as_str<'this>(a0: &'this roundelay::Name) -> &'this str { roundelay::Name::as_str(a0) }
fn roundelay__Name__id(a0: &roundelay::Name) -> roundelay::NodeId { roundelay::Name::id(a0) }

fn roundelay__Node() where roundelay::Node: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Node;
}
fn roundelay__Node__builder(a0: impl Into<String>) -> roundelay::Builder { roundelay::Node::builder(a0) }
async fn roundelay__Node__publish(a0: &roundelay::Node, a1: roundelay::Topic, a2: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::PublishError> { is_send(roundelay::Node::publish(a0, a1, a2)).await }
async fn roundelay__Node__publish_to(a0: &roundelay::Node, a1: &str, a2: impl Into<bytes::Bytes> + Send) -> Result<u64, roundelay::TopicError> { is_send(roundelay::Node::publish_to(a0, a1, a2)).await }
async fn roundelay__Node__enqueue_rumor(a0: &roundelay::Node, a1: roundelay::Topic, a2: bytes::Bytes) -> Result<impl Future<Output = Result<u64, roundelay::PublishError>> + use<>, roundelay::PublishError> { is_send(roundelay::Node::enqueue_rumor(a0, a1, a2)).await }
fn roundelay__Node__publisher<'this>(a0: &'this roundelay::Node, a1: roundelay::Topic) -> roundelay::Publisher<'this> { roundelay::Node::publisher(a0, a1) }
async fn roundelay__Node__spread(a0: &roundelay::Node, a1: u64) -> Option<roundelay::Spread> { is_send(roundelay::Node::spread(a0, a1)).await }
async fn roundelay__Node__unconfirmed(a0: &roundelay::Node) -> usize { is_send(roundelay::Node::unconfirmed(a0)).await }
async fn roundelay__Node__unconfirmed_span(a0: &roundelay::Node) -> Option<std::ops::Range<u64>> { is_send(roundelay::Node::unconfirmed_span(a0)).await }
async fn roundelay__Node__settled_rumors(a0: &roundelay::Node) { let _: Vec<(_, u64)> = is_send(roundelay::Node::settled_rumors(a0)).await; }
async fn roundelay__Node__former_members(a0: &roundelay::Node) { let _: Vec<_> = is_send(roundelay::Node::former_members(a0)).await; }
fn roundelay__Node__subscribe(a0: &roundelay::Node, a1: roundelay::Topic) -> roundelay::Rumors { roundelay::Node::subscribe(a0, a1) }
fn roundelay__Node__subscribe_to(a0: &roundelay::Node, a1: &str) -> Result<roundelay::Rumors, roundelay::TopicError> { roundelay::Node::subscribe_to(a0, a1) }
fn roundelay__Node__subscribe_all(a0: &roundelay::Node) -> roundelay::Rumors { roundelay::Node::subscribe_all(a0) }
fn roundelay__Node__subscribe_fifo(a0: &roundelay::Node, a1: Option<roundelay::Topic>) -> roundelay::Rumors { roundelay::Node::subscribe_fifo(a0, a1) }
async fn roundelay__Node__brought_by(a0: &roundelay::Node, a1: &[roundelay::Rumor]) -> Vec<Option<String>> { is_send(roundelay::Node::brought_by(a0, a1)).await }
async fn roundelay__Node__holders<N>(a0: &roundelay::Node, a1: N) -> Result<roundelay::Holders, roundelay::LockError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>>, N: Send { is_send(roundelay::Node::holders(a0, a1)).await }
fn roundelay__Node__watch_holders<N>(a0: &roundelay::Node, a1: N) -> Result<roundelay::HolderChanges, roundelay::LockError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::watch_holders(a0, a1) }
async fn roundelay__Node__lost_lease(a0: &roundelay::Node, a1: roundelay::LockName) -> Option<(u64, std::time::Duration)> { is_send(roundelay::Node::lost_lease(a0, a1)).await }
async fn roundelay__Node__known_locks(a0: &roundelay::Node, a1: std::ops::Bound<roundelay::LockName>, a2: usize) { let _: Vec<_> = is_send(roundelay::Node::known_locks(a0, a1, a2)).await; }
async fn roundelay__Node__holds_status(a0: &roundelay::Node) -> roundelay::holds::HoldsStatus { is_send(roundelay::Node::holds_status(a0)).await }
async fn roundelay__Node__advises_hold(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::advises_hold(a0)).await }
async fn roundelay__Node__known_holds(a0: &roundelay::Node, a1: std::ops::Bound<roundelay::LockName>, a2: usize) -> Vec<roundelay::holds::Listed> { is_send(roundelay::Node::known_holds(a0, a1, a2)).await }
fn roundelay__Node__hold_terms(a0: &roundelay::Node, a1: std::time::Duration) -> roundelay::holds::Terms { roundelay::Node::hold_terms(a0, a1) }
async fn roundelay__Node__renew_hold<N>(a0: &roundelay::Node, a1: N, a2: roundelay::holds::HoldId) -> Result<roundelay::holds::Hold, roundelay::holds::HoldError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::renew_hold(a0, a1, a2)).await }
async fn roundelay__Node__renew_holds(a0: &roundelay::Node, a1: Vec<roundelay::holds::HoldId>) -> Result<Vec<roundelay::holds::Renewal>, roundelay::holds::HoldError> { is_send(roundelay::Node::renew_holds(a0, a1)).await }
async fn roundelay__Node__unlock<N>(a0: &roundelay::Node, a1: N, a2: roundelay::holds::HoldId) -> Result<(), roundelay::holds::HoldError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::unlock(a0, a1, a2)).await }
async fn roundelay__Node__end_hold<N>(a0: &roundelay::Node, a1: N, a2: roundelay::holds::HoldId) -> Result<(), roundelay::holds::HoldError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::end_hold(a0, a1, a2)).await }
async fn roundelay__Node__break_lock<N>(a0: &roundelay::Node, a1: N, a2: roundelay::holds::Note) -> Result<Vec<roundelay::holds::Hold>, roundelay::holds::HoldError> where N: TryInto<roundelay::LockName, Error: Into<roundelay::holds::HoldError>>, N: Send { is_send(roundelay::Node::break_lock(a0, a1, a2)).await }
async fn roundelay__Node__break_holders(a0: &roundelay::Node, a1: roundelay::LockName, a2: Vec<u64>, a3: roundelay::holds::Note) -> Result<Vec<roundelay::holds::Hold>, roundelay::holds::HoldError> { is_send(roundelay::Node::break_holders(a0, a1, a2, a3)).await }
async fn roundelay__Node__return_hold(a0: &roundelay::Node, a1: roundelay::LockName, a2: roundelay::holds::HoldId) -> Result<roundelay::Guard, roundelay::holds::HoldError> { is_send(roundelay::Node::return_hold(a0, a1, a2)).await }
fn roundelay__Node__job_call(a0: &roundelay::Node, a1: std::time::Duration) -> roundelay::jobs::Call { roundelay::Node::job_call(a0, a1) }
async fn roundelay__Node__jobs(a0: &roundelay::Node) -> Vec<roundelay::jobs::Record> { is_send(roundelay::Node::jobs(a0)).await }
async fn roundelay__Node__job_histories(a0: &roundelay::Node) -> Vec<std::sync::Arc<roundelay::jobs::Job>> { is_send(roundelay::Node::job_histories(a0)).await }
async fn roundelay__Node__job(a0: &roundelay::Node, a1: roundelay::LockName) -> Option<std::sync::Arc<roundelay::jobs::Job>> { is_send(roundelay::Node::job(a0, a1)).await }
async fn roundelay__Node__read_job(a0: &roundelay::Node, a1: roundelay::LockName) -> Result<Option<std::sync::Arc<roundelay::jobs::Job>>, roundelay::jobs::JobError> { is_send(roundelay::Node::read_job(a0, a1)).await }
async fn roundelay__Node__wait_for_job<T>(a0: &roundelay::Node, a1: &roundelay::LockName, a2: impl Fn(&roundelay::jobs::Job) -> Option<T> + Send) -> T where T: Send { is_send(roundelay::Node::wait_for_job(a0, a1, a2)).await }
async fn roundelay__Node__announce_job(a0: &roundelay::Node, a1: roundelay::jobs::Notice) -> Result<Option<roundelay::jobs::Skip>, roundelay::jobs::JobError> { is_send(roundelay::Node::announce_job(a0, a1)).await }
async fn roundelay__Node__pause_job(a0: &roundelay::Node, a1: roundelay::LockName, a2: bool, a3: roundelay::Name) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::pause_job(a0, a1, a2, a3)).await }
async fn roundelay__Node__report_run(a0: &roundelay::Node, a1: roundelay::LockName, a2: u64, a3: roundelay::jobs::Report) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::report_run(a0, a1, a2, a3)).await }
async fn roundelay__Node__withdraw_runs(a0: &roundelay::Node, a1: roundelay::jobs::Request, a2: u64) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::withdraw_runs(a0, a1, a2)).await }
async fn roundelay__Node__finish_job_of(a0: &roundelay::Node, a1: roundelay::LockName, a2: u64, a3: roundelay::jobs::Outcome) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::finish_job_of(a0, a1, a2, a3)).await }
async fn roundelay__Node__finish_job_of_with(a0: &roundelay::Node, a1: roundelay::LockName, a2: u64, a3: roundelay::jobs::Outcome, a4: roundelay::jobs::Failure) -> Result<(), roundelay::jobs::JobError> { is_send(roundelay::Node::finish_job_of_with(a0, a1, a2, a3, a4)).await }
fn roundelay__Node__lock<N>(a0: &roundelay::Node, a1: N) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::lock(a0, a1) }
fn roundelay__Node__try_lock<N>(a0: &roundelay::Node, a1: N) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::try_lock(a0, a1) }
fn roundelay__Node__lock_as<N>(a0: &roundelay::Node, a1: N, a2: roundelay::Access) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::lock_as(a0, a1, a2) }
fn roundelay__Node__try_lock_as<N>(a0: &roundelay::Node, a1: N, a2: roundelay::Access) -> impl Future<Output = Result<roundelay::Guard, roundelay::LockError>> + Send + use<N> where N: TryInto<roundelay::LockName, Error: Into<roundelay::LockError>> { roundelay::Node::try_lock_as(a0, a1, a2) }
fn roundelay__Node__mismatches(a0: &roundelay::Node) -> Vec<roundelay::Mismatch> { roundelay::Node::mismatches(a0) }
fn roundelay__Node__multicast(a0: &roundelay::Node) -> roundelay::Multicast { roundelay::Node::multicast(a0) }
fn roundelay__Node__deliveries(a0: &roundelay::Node) -> roundelay::Deliveries { roundelay::Node::deliveries(a0) }
async fn roundelay__Node__history(a0: &roundelay::Node) -> Vec<roundelay::Delivery> { is_send(roundelay::Node::history(a0)).await }
fn roundelay__Node__name<'this>(a0: &'this roundelay::Node) -> &'this roundelay::Name { roundelay::Node::name(a0) }
fn roundelay__Node__listen_addr(a0: &roundelay::Node) -> std::net::SocketAddr { roundelay::Node::listen_addr(a0) }
fn roundelay__Node__name_of(a0: &roundelay::Node, a1: roundelay::NodeId) -> String { roundelay::Node::name_of(a0, a1) }
fn roundelay__Node__events(a0: &roundelay::Node) -> roundelay::Events { roundelay::Node::events(a0) }
async fn roundelay__Node__start_group(a0: &roundelay::Node) { let _: Result<roundelay::View, _> = is_send(roundelay::Node::start_group(a0)).await; }
async fn roundelay__Node__start_without(a0: &roundelay::Node, a1: impl IntoIterator<Item = roundelay::Name> + Send) { let _: Result<roundelay::View, _> = is_send(roundelay::Node::start_without(a0, a1)).await; }
async fn roundelay__Node__allow_absent(a0: &roundelay::Node) { is_send(roundelay::Node::allow_absent(a0)).await }
async fn roundelay__Node__force(a0: &roundelay::Node, a1: impl IntoIterator<Item = roundelay::Name> + Send) -> Result<roundelay::View, roundelay::ForceError> { is_send(roundelay::Node::force(a0, a1)).await }
async fn roundelay__Node__recover(a0: &roundelay::Node, a1: impl IntoIterator<Item = roundelay::Name> + Send, a2: u64) -> Result<roundelay::View, roundelay::ForceError> { is_send(roundelay::Node::recover(a0, a1, a2)).await }
async fn roundelay__Node__last_view(a0: &roundelay::Node) { let _: Option<_> = is_send(roundelay::Node::last_view(a0)).await; }
async fn roundelay__Node__forget(a0: &roundelay::Node, a1: roundelay::Name) -> Result<(), roundelay::ForgetError> { is_send(roundelay::Node::forget(a0, a1)).await }
async fn roundelay__Node__add_neighbor(a0: &roundelay::Node, a1: roundelay::Name, a2: impl Into<String> + Send) { is_send(roundelay::Node::add_neighbor(a0, a1, a2)).await }
fn roundelay__Node__failed_links(a0: &roundelay::Node) -> Vec<roundelay::FailedLink> { roundelay::Node::failed_links(a0) }
fn roundelay__Node__refused_calls(a0: &roundelay::Node) -> roundelay::RefusedCalls { roundelay::Node::refused_calls(a0) }
fn roundelay__Node__view(a0: &roundelay::Node) -> Option<roundelay::View> { roundelay::Node::view(a0) }
async fn roundelay__Node__wait_installed(a0: &roundelay::Node) -> roundelay::View { is_send(roundelay::Node::wait_installed(a0)).await }
async fn roundelay__Node__status(a0: &roundelay::Node) { let _: _ = is_send(roundelay::Node::status(a0)).await; }
async fn roundelay__Node__brief_status(a0: &roundelay::Node) { let _: _ = is_send(roundelay::Node::brief_status(a0)).await; }
async fn roundelay__Node__members(a0: &roundelay::Node) { let _: Vec<_> = is_send(roundelay::Node::members(a0)).await; }
async fn roundelay__Node__links(a0: &roundelay::Node) -> Vec<roundelay::LinkStatus> { is_send(roundelay::Node::links(a0)).await }
fn roundelay__Node__now(a0: &roundelay::Node) -> roundelay::Time { roundelay::Node::now(a0) }
fn roundelay__Node__traffic(a0: &roundelay::Node) -> roundelay::Traffic { roundelay::Node::traffic(a0) }
fn roundelay__Node__check_data_dir(a0: &roundelay::Node) -> Result<(), roundelay::StorageError> { roundelay::Node::check_data_dir(a0) }
fn roundelay__Node__is_refused_for_clock(a0: &roundelay::Node) -> bool { roundelay::Node::is_refused_for_clock(a0) }
fn roundelay__Node__credentials(a0: &roundelay::Node) -> Option<roundelay::Credentials> { roundelay::Node::credentials(a0) }
async fn roundelay__Node__has_slow_transfers(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::has_slow_transfers(a0)).await }
async fn roundelay__Node__leave(a0: &roundelay::Node) { is_send(roundelay::Node::leave(a0)).await }
fn roundelay__Node__failure<'this>(a0: &'this roundelay::Node) -> Option<&'this roundelay::Failure> { roundelay::Node::failure(a0) }
async fn roundelay__Node__wait_ready(a0: &roundelay::Node, a1: std::time::Duration) -> Result<roundelay::View, roundelay::NotReady> { is_send(roundelay::Node::wait_ready(a0, a1)).await }
fn roundelay__Node__observes(a0: &roundelay::Node) -> bool { roundelay::Node::observes(a0) }
async fn roundelay__Node__wait_role(a0: &roundelay::Node, a1: bool) { is_send(roundelay::Node::wait_role(a0, a1)).await }
fn roundelay__Node__plan(a0: &roundelay::Node) -> Option<std::sync::Arc<roundelay::roles::Plan>> { roundelay::Node::plan(a0) }
async fn roundelay__Node__wait_plan(a0: &roundelay::Node, a1: impl FnMut(&roundelay::roles::Plan) -> bool + Send) -> std::sync::Arc<roundelay::roles::Plan> { is_send(roundelay::Node::wait_plan(a0, a1)).await }
async fn roundelay__Node__resize(a0: &roundelay::Node, a1: usize) -> Result<(), roundelay::roles::ResizeError> { is_send(roundelay::Node::resize(a0, a1)).await }
async fn roundelay__Node__hand_over(a0: &roundelay::Node) { is_send(roundelay::Node::hand_over(a0)).await }
fn roundelay__Node__standing(a0: &roundelay::Node) -> roundelay::Standing { roundelay::Node::standing(a0) }
async fn roundelay__Node__wait_standing(a0: &roundelay::Node, a1: impl FnMut(&roundelay::Standing) -> bool + Send) -> roundelay::Standing { is_send(roundelay::Node::wait_standing(a0, a1)).await }
async fn roundelay__Node__find_other_group(a0: &roundelay::Node) { let _: Option<_> = is_send(roundelay::Node::find_other_group(a0)).await; }
fn roundelay__Node__strays(a0: &roundelay::Node) { let _: Vec<_> = roundelay::Node::strays(a0); }
fn roundelay__Node__origin(a0: &roundelay::Node) -> u64 { roundelay::Node::origin(a0) }
fn roundelay__Node__observe_group(a0: &roundelay::Node) { roundelay::Node::observe_group(a0, any::<Option<(_, u64)>>()) }
async fn roundelay__Node__value(a0: &roundelay::Node, a1: &roundelay::Topic) -> Option<std::sync::Arc<roundelay::values::Value>> { is_send(roundelay::Node::value(a0, a1)).await }
async fn roundelay__Node__save_values(a0: &roundelay::Node) -> Result<(), roundelay::values::RetainError> { is_send(roundelay::Node::save_values(a0)).await }
fn roundelay__Node__value_changes(a0: &roundelay::Node) -> roundelay::values::ValueChanges { roundelay::Node::value_changes(a0) }
async fn roundelay__Node__has_caught_up(a0: &roundelay::Node) -> bool { is_send(roundelay::Node::has_caught_up(a0)).await }
async fn roundelay__Node__progress(a0: &roundelay::Node) { let _: _ = is_send(roundelay::Node::progress(a0)).await; }
fn roundelay__Node__compare_values(a0: &roundelay::Node) { roundelay::Node::compare_values(a0) }
async fn roundelay__Node__exchange_values(a0: &roundelay::Node) { is_send(roundelay::Node::exchange_values(a0)).await }
fn roundelay__Node__hand_over_values(a0: &roundelay::Node, a1: bool) { roundelay::Node::hand_over_values(a0, a1) }
async fn roundelay__Node__unkept_topics(a0: &roundelay::Node) -> Vec<roundelay::Topic> { is_send(roundelay::Node::unkept_topics(a0)).await }

fn roundelay__NodeId() where roundelay::NodeId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = roundelay::NodeId;
}
fn roundelay__NodeId__from_name(a0: &str) -> roundelay::NodeId { roundelay::NodeId::from_name(a0) }
const fn roundelay__NodeId__from_raw(a0: u64) -> roundelay::NodeId { roundelay::NodeId::from_raw(a0) }
const fn roundelay__NodeId__raw(a0: roundelay::NodeId) -> u64 { roundelay::NodeId::raw(a0) }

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

const _: u32 = roundelay::PROTOCOL;

fn roundelay__PeerState() where roundelay::PeerState: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::PeerState;
    let _: It = It::Up;
    let _: It = It::Suspect;
    let _: It = It::Down;
    let _: It = It::Left;
    let _ = |it: It| match it { It::Up { .. } | It::Suspect { .. } | It::Down { .. } | It::Left { .. } => {} };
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
fn roundelay__Publisher__with_id(a0: roundelay::Publisher<'_>, a1: roundelay::MessageId) -> roundelay::Publisher<'_> { roundelay::Publisher::with_id(a0, a1) }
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

fn roundelay__Rumor() where roundelay::Rumor: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::Rumor;
    let _ = |origin: String, life: roundelay::InstanceId, sequence: u64, hops: u32, topic: roundelay::Topic, payload: bytes::Bytes| -> It { roundelay::Rumor { origin, life, sequence, hops, topic, payload } };
}
fn roundelay__Rumor__stamp(a0: &roundelay::Rumor) -> roundelay::Stamp { roundelay::Rumor::stamp(a0) }

fn roundelay__Rumors() where roundelay::Rumors: Send + Sync + Unpin + futures_core::stream::Stream<Item = Result<roundelay::Rumor, roundelay::Lagged>> + std::fmt::Debug {
    type It = roundelay::Rumors;
}
async fn roundelay__Rumors__next(a0: &mut roundelay::Rumors) -> Option<Result<roundelay::Rumor, roundelay::Lagged>> { is_send(roundelay::Rumors::next(a0)).await }

const _: usize = roundelay::SNAPSHOT_BYTES_MAX;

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

fn roundelay__Stamp() where roundelay::Stamp: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Stamp;
    let _ = |it: &mut It, new: u64| if let roundelay::Stamp { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::Stamp { age_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::MessageId>| if let roundelay::Stamp { id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::values::Version>| if let roundelay::Stamp { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::Stamp { is_removal: old, .. } = it { *old = new };
}

fn roundelay__Standing() where roundelay::Standing: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Standing;
    let _: It = It::Checking;
    let _: It = It::Clear;
    let _ = |a0: _| -> It { It::Stray(a0) };
}

fn roundelay__StartError() where roundelay::StartError: From<roundelay::CredentialsError> + From<roundelay::StorageError> + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::StartError;
    let _ = |name: String, source: _| -> It { It::Name { name, source } };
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
    let _ = |dir: std::path::PathBuf, owner: roundelay::Name, node: roundelay::Name| -> It { It::OtherNode { dir, owner, node } };
    let _ = |dir: std::path::PathBuf| -> It { It::HasLog { dir } };
    let _ = |path: std::path::PathBuf, program: String| -> It { It::Format { path, program } };
    let _ = |path: std::path::PathBuf, reason: String| -> It { It::Damaged { path, reason } };
    let _ = |path: std::path::PathBuf, reason: &'static str| -> It { It::DamagedLog { path, reason } };
    let _ = |path: std::path::PathBuf| -> It { It::LogFormat { path } };
    let _ = |a0: std::io::Error| -> It { It::Unwritten(a0) };
    let _ = |action: &'static str, path: std::path::PathBuf, source: std::io::Error| -> It { It::Io { action, path, source } };
    let _ = |it: It| match it { It::InUse { .. } | It::OtherNode { .. } | It::HasLog { .. } | It::Format { .. } | It::Damaged { .. } | It::DamagedLog { .. } | It::LogFormat { .. } | It::Unwritten { .. } | It::Io { .. } => {} };
}

fn roundelay__Strategy() where roundelay::Strategy: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Strategy;
    let _: It = It::Tree;
    let _ = |k: u32| -> It { It::Rumor { k } };
    let _: It = It::Direct;
    let _ = |it: It| match it { It::Tree { .. } | It::Rumor { .. } | It::Direct { .. } => {} };
}
fn roundelay__Strategy__rumor(a0: f64) -> roundelay::Strategy { roundelay::Strategy::rumor(a0) }
fn roundelay__Strategy__k(a0: roundelay::Strategy) -> Option<f64> { roundelay::Strategy::k(a0) }

fn roundelay__Time() where roundelay::Time: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash + std::ops::Add<std::time::Duration, Output = roundelay::Time> {
    type It = roundelay::Time;
}
const _: roundelay::Time = roundelay::Time::ZERO;
const _: roundelay::Time = roundelay::Time::MAX;
const fn roundelay__Time__from_nanos(a0: u64) -> roundelay::Time { roundelay::Time::from_nanos(a0) }
const fn roundelay__Time__as_nanos(a0: roundelay::Time) -> u64 { roundelay::Time::as_nanos(a0) }
const fn roundelay__Time__since(a0: roundelay::Time, a1: roundelay::Time) -> std::time::Duration { roundelay::Time::since(a0, a1) }

fn roundelay__Topic() where String: From<roundelay::Topic>, roundelay::Topic: Clone + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = &'static str> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash {
    type It = roundelay::Topic;
}
fn roundelay__Topic__new(a0: &str) -> Option<roundelay::Topic> { roundelay::Topic::new(a0) }
fn roundelay__Topic__is_default(a0: &roundelay::Topic) -> bool { roundelay::Topic::is_default(a0) }
fn roundelay__Topic__as_str<'this>(a0: &'this roundelay::Topic) -> &'this str { roundelay::Topic::as_str(a0) }
fn roundelay__Topic__stamp<'this>(a0: &'this roundelay::Topic) -> Option<&'this roundelay::Stamp> { roundelay::Topic::stamp(a0) }
fn roundelay__Topic__with_stamp(a0: &roundelay::Topic, a1: roundelay::Stamp) -> roundelay::Topic { roundelay::Topic::with_stamp(a0, a1) }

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

fn roundelay__Trigger() where roundelay::Trigger: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::Trigger;
    let _: It = It::Command;
    let _: It = It::FirstOfList;
    let _ = |it: It| match it { It::Command { .. } | It::FirstOfList { .. } => {} };
}

fn roundelay__View() where roundelay::View: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::View;
    let _ = |number: u64, members: std::sync::Arc<[_]>, ring: std::sync::Arc<[u16]>, mode: roundelay::Mode, lease: std::time::Duration| -> It { roundelay::View { number, members, ring, mode, lease } };
}
fn roundelay__View__len(a0: &roundelay::View) -> usize { roundelay::View::len(a0) }
fn roundelay__View__is_empty(a0: &roundelay::View) -> bool { roundelay::View::is_empty(a0) }
fn roundelay__View__position(a0: &roundelay::View, a1: roundelay::NodeId) -> Option<usize> { roundelay::View::position(a0, a1) }
fn roundelay__View__majority(a0: &roundelay::View) -> usize { roundelay::View::majority(a0) }
fn roundelay__View__is_quorum(a0: &roundelay::View, a1: u64) -> bool { roundelay::View::is_quorum(a0, a1) }
fn roundelay__View__position_of(a0: &roundelay::View, a1: roundelay::NodeId, a2: roundelay::InstanceId) -> Option<usize> { roundelay::View::position_of(a0, a1, a2) }
fn roundelay__View__successor(a0: &roundelay::View, a1: usize) -> usize { roundelay::View::successor(a0, a1) }
fn roundelay__View__peers(a0: &roundelay::View, a1: roundelay::NodeId) -> std::sync::Arc<[roundelay::NodeId]> { roundelay::View::peers(a0, a1) }

fn roundelay__calendar__Calendar() where roundelay::calendar::Calendar: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::calendar::Calendar;
}
fn roundelay__calendar__Calendar__new(a0: &str, a1: roundelay::calendar::Zone) -> Result<roundelay::calendar::Calendar, roundelay::calendar::CalendarError> { roundelay::calendar::Calendar::new(a0, a1) }
fn roundelay__calendar__Calendar__of(a0: &roundelay::jobs::Schedule) -> Result<roundelay::calendar::Calendar, roundelay::calendar::CalendarError> { roundelay::calendar::Calendar::of(a0) }
fn roundelay__calendar__Calendar__schedule<'this>(a0: &'this roundelay::calendar::Calendar) -> &'this roundelay::jobs::Schedule { roundelay::calendar::Calendar::schedule(a0) }
fn roundelay__calendar__Calendar__zone<'this>(a0: &'this roundelay::calendar::Calendar) -> &'this roundelay::calendar::Zone { roundelay::calendar::Calendar::zone(a0) }
fn roundelay__calendar__Calendar__next_after(a0: &roundelay::calendar::Calendar, a1: u64) -> Option<u64> { roundelay::calendar::Calendar::next_after(a0, a1) }
fn roundelay__calendar__Calendar__latest(a0: &roundelay::calendar::Calendar, a1: u64) -> Option<u64> { roundelay::calendar::Calendar::latest(a0, a1) }
fn roundelay__calendar__Calendar__warning(a0: &roundelay::calendar::Calendar, a1: u64, a2: bool) -> Option<String> { roundelay::calendar::Calendar::warning(a0, a1, a2) }
fn roundelay__calendar__Calendar__crontab_warning(a0: &roundelay::calendar::Calendar, a1: u64) -> Option<String> { roundelay::calendar::Calendar::crontab_warning(a0, a1) }
fn roundelay__calendar__Calendar__request(a0: &roundelay::calendar::Calendar, a1: roundelay::LockName, a2: roundelay::Name, a3: u64, a4: bool) -> Option<roundelay::jobs::Request> { roundelay::calendar::Calendar::request(a0, a1, a2, a3, a4) }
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
fn roundelay__calendar__Zone__name<'this>(a0: &'this roundelay::calendar::Zone) -> &'this roundelay::holds::Note { roundelay::calendar::Zone::name(a0) }
fn roundelay__calendar__Zone__format(a0: &roundelay::calendar::Zone, a1: u64) -> String { roundelay::calendar::Zone::format(a0, a1) }
fn roundelay__calendar__Zone__rfc3339(a0: &roundelay::calendar::Zone, a1: u64) -> Option<String> { roundelay::calendar::Zone::rfc3339(a0, a1) }
fn roundelay__calendar__Zone__last_jump(a0: &roundelay::calendar::Zone, a1: u64) -> Option<roundelay::jobs::ClockChange> { roundelay::calendar::Zone::last_jump(a0, a1) }
fn roundelay__calendar__Zone__agrees_with(a0: &roundelay::calendar::Zone, a1: &roundelay::calendar::Zone, a2: u64) -> bool { roundelay::calendar::Zone::agrees_with(a0, a1, a2) }

fn roundelay__forget_group(a0: &std::path::Path, a1: &roundelay::Name) -> Result<(), roundelay::StorageError> { roundelay::forget_group(a0, a1) }

fn roundelay__holds__BadHoldId() where roundelay::holds::BadHoldId: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::holds::BadHoldId;
    let _ = |it: It| matches!(it, roundelay::holds::BadHoldId { .. });
}

fn roundelay__holds__BadNote() where roundelay::holds::BadNote: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::holds::BadNote;
    let _ = |it: It| matches!(it, roundelay::holds::BadNote { .. });
}

fn roundelay__holds__Hold() where roundelay::holds::Hold: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::holds::Hold;
    let _ = |it: &mut It, new: roundelay::holds::HoldId| if let roundelay::holds::Hold { id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::holds::Hold { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::holds::Hold { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::Access| if let roundelay::holds::Hold { access: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u16| if let roundelay::holds::Hold { slot: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::holds::Terms| if let roundelay::holds::Hold { terms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::holds::State| if let roundelay::holds::Hold { state: old, .. } = it { *old = new };
}
fn roundelay__holds__Hold__encode(a0: &roundelay::holds::Hold) -> Vec<u8> { roundelay::holds::Hold::encode(a0) }
fn roundelay__holds__Hold__decode(a0: &[u8]) -> Option<roundelay::holds::Hold> { roundelay::holds::Hold::decode(a0) }
fn roundelay__holds__Hold__new(a0: roundelay::holds::HoldId, a1: roundelay::LockName, a2: u64, a3: roundelay::Access, a4: u16, a5: roundelay::holds::Terms) -> roundelay::holds::Hold { roundelay::holds::Hold::new(a0, a1, a2, a3, a4, a5) }
fn roundelay__holds__Hold__holder_fence(a0: &roundelay::holds::Hold) -> u64 { roundelay::holds::Hold::holder_fence(a0) }

fn roundelay__holds__HoldError() where roundelay::holds::HoldError: Clone + Eq + From<!> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::holds::HoldError;
    let _: It = It::Stopped;
    let _: It = It::Outside;
    let _: It = It::Stalled;
    let _ = |a0: roundelay::Name| -> It { It::NoDisk(a0) };
    let _: It = It::TooMany;
    let _: It = It::Lost;
    let _: It = It::Unknown;
    let _ = |a0: roundelay::LockName| -> It { It::OtherLock(a0) };
    let _ = |a0: roundelay::Name| -> It { It::Running(a0) };
    let _ = |a0: roundelay::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::BadTtl;
    let _ = |a0: _| -> It { It::BadName(a0) };
    let _: It = It::IdInUse;
}

fn roundelay__holds__HoldId() where roundelay::holds::HoldId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = roundelay::holds::BadHoldId> {
    type It = roundelay::holds::HoldId;
    let _ = |a0: u64| -> It { roundelay::holds::HoldId(a0) };
}

fn roundelay__holds__HoldsStatus() where roundelay::holds::HoldsStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::holds::HoldsStatus;
    let _ = |it: &mut It, new: usize| if let roundelay::holds::HoldsStatus { count: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::holds::HoldError>| if let roundelay::holds::HoldsStatus { obstacle: old, .. } = it { *old = new };
}

fn roundelay__holds__Listed() where roundelay::holds::Listed: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::holds::Listed;
    let _ = |it: &mut It, new: roundelay::holds::Hold| if let roundelay::holds::Listed { hold: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay::holds::Listed { expires_in: old, .. } = it { *old = new };
}

const _: usize = roundelay::holds::NOTE_BYTES_MAX;

fn roundelay__holds__Note() where roundelay::holds::Note: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + TryFrom<String, Error = roundelay::holds::BadNote> + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = roundelay::holds::BadNote> {
    type It = roundelay::holds::Note;
}
fn roundelay__holds__Note__as_str<'this>(a0: &'this roundelay::holds::Note) -> &'this str { roundelay::holds::Note::as_str(a0) }

fn roundelay__holds__Renewal() where roundelay::holds::Renewal: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::holds::Renewal;
    let _ = |a0: std::time::Duration| -> It { It::Extended(a0) };
    let _ = |a0: roundelay::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::Ended;
    let _: It = It::Undecided;
}

fn roundelay__holds__State() where roundelay::holds::State: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::holds::State;
    let _: It = It::Held;
    let _ = |a0: roundelay::holds::Note| -> It { It::Broken(a0) };
    let _: It = It::Closed;
}

const _: std::ops::RangeInclusive<std::time::Duration> = roundelay::holds::TTLS;

fn roundelay__holds__Terms() where roundelay::holds::Terms: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::holds::Terms;
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::holds::Terms { machine: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay::holds::Terms { ttl: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::holds::Terms { since_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::holds::Note>| if let roundelay::holds::Terms { note: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::holds::Terms { is_detached: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let roundelay::holds::Terms { first_fence: old, .. } = it { *old = new };
}
fn roundelay__holds__Terms__new(a0: roundelay::Name, a1: std::time::Duration, a2: u64) -> roundelay::holds::Terms { roundelay::holds::Terms::new(a0, a1, a2) }

fn roundelay__holds__default_ttl(a0: std::time::Duration) -> std::time::Duration { roundelay::holds::default_ttl(a0) }

fn roundelay__jobs__Announcement() where roundelay::jobs::Announcement: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Announcement;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Announcement { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::jobs::Announcement { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::jobs::Schedule| if let roundelay::jobs::Announcement { schedule: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Announcement { after_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Announcement { first_ms: old, .. } = it { *old = new };
}
fn roundelay__jobs__Announcement__new(a0: u64, a1: roundelay::LockName, a2: roundelay::jobs::Schedule, a3: u64, a4: u64) -> roundelay::jobs::Announcement { roundelay::jobs::Announcement::new(a0, a1, a2, a3, a4) }

fn roundelay__jobs__Attempt() where roundelay::jobs::Attempt: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Attempt;
    let _ = |it: &mut It, new: roundelay::jobs::Run| if let roundelay::jobs::Attempt { run: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::LockName>| if let roundelay::jobs::Attempt { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Slot>| if let roundelay::jobs::Attempt { slot: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Attempt { is_out_of_turn: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Attempt { is_broken: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::holds::Note>| if let roundelay::jobs::Attempt { leftover: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Attempt { waited_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Failure>| if let roundelay::jobs::Attempt { failure: old, .. } = it { *old = new };
}
fn roundelay__jobs__Attempt__output<'this>(a0: &'this roundelay::jobs::Attempt) -> Option<&'this roundelay::jobs::Output> { roundelay::jobs::Attempt::output(a0) }
fn roundelay__jobs__Attempt__new(a0: roundelay::jobs::Run) -> roundelay::jobs::Attempt { roundelay::jobs::Attempt::new(a0) }
fn roundelay__jobs__Attempt__has_succeeded(a0: &roundelay::jobs::Attempt) -> bool { roundelay::jobs::Attempt::has_succeeded(a0) }
fn roundelay__jobs__Attempt__is_withdrawn(a0: &roundelay::jobs::Attempt) -> bool { roundelay::jobs::Attempt::is_withdrawn(a0) }
fn roundelay__jobs__Attempt__slot_ms(a0: &roundelay::jobs::Attempt) -> u64 { roundelay::jobs::Attempt::slot_ms(a0) }
fn roundelay__jobs__Attempt__schedule<'this>(a0: &'this roundelay::jobs::Attempt) -> Option<&'this roundelay::jobs::Schedule> { roundelay::jobs::Attempt::schedule(a0) }

fn roundelay__jobs__Call() where roundelay::jobs::Call: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Call;
    let _ = |machine: roundelay::Name, time_ms: u64, period_ms: u64| -> It { roundelay::jobs::Call { machine, time_ms, period_ms } };
}
fn roundelay__jobs__Call__next_due_ms(a0: &roundelay::jobs::Call) -> u64 { roundelay::jobs::Call::next_due_ms(a0) }

fn roundelay__jobs__Cause() where roundelay::jobs::Cause: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Cause;
    let _: It = It::Missed;
    let _: It = It::Late;
    let _: It = It::Busy;
    let _: It = It::Paused;
    let _: It = It::MadeUp;
    let _: It = It::Changed;
}

fn roundelay__jobs__ClockChange() where roundelay::jobs::ClockChange: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::ClockChange;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::ClockChange { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::ClockChange { skipped_ms: old, .. } = it { *old = new };
}
fn roundelay__jobs__ClockChange__new(a0: u64, a1: u64) -> roundelay::jobs::ClockChange { roundelay::jobs::ClockChange::new(a0, a1) }

fn roundelay__jobs__Definition() where roundelay::jobs::Definition: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Definition;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { serial: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { follows: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::jobs::Definition { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Schedule>| if let roundelay::jobs::Definition { schedule: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { period_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { announced_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { from_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Definition { owed_ms: old, .. } = it { *old = new };
}
fn roundelay__jobs__Definition__new(a0: roundelay::LockName, a1: Option<roundelay::jobs::Schedule>, a2: u64, a3: u64) -> roundelay::jobs::Definition { roundelay::jobs::Definition::new(a0, a1, a2, a3) }
fn roundelay__jobs__Definition__describes(a0: &roundelay::jobs::Definition, a1: &roundelay::jobs::Attempt) -> bool { roundelay::jobs::Definition::describes(a0, a1) }

fn roundelay__jobs__Failure() where roundelay::jobs::Failure: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Failure;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Failure { ended_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Failure { is_stopped: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Output>| if let roundelay::jobs::Failure { output: old, .. } = it { *old = new };
}
fn roundelay__jobs__Failure__new(a0: u64) -> roundelay::jobs::Failure { roundelay::jobs::Failure::new(a0) }

fn roundelay__jobs__Gap() where roundelay::jobs::Gap: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Gap;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Gap { serial: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Gap { from_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Gap { until_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::jobs::Cause| if let roundelay::jobs::Gap { cause: old, .. } = it { *old = new };
}
fn roundelay__jobs__Gap__new(a0: u64, a1: u64, a2: u64, a3: roundelay::jobs::Cause) -> roundelay::jobs::Gap { roundelay::jobs::Gap::new(a0, a1, a2, a3) }

const _: usize = roundelay::jobs::HISTORY_MAX;

const _: u64 = roundelay::jobs::IDLE_DAYS;

const _: usize = roundelay::jobs::JOBS_MAX;

fn roundelay__jobs__Job() where roundelay::jobs::Job: Clone + Eq + From<roundelay::jobs::Record> + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Job;
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::jobs::Job { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<roundelay::jobs::Attempt>| if let roundelay::jobs::Job { attempts: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Pause>| if let roundelay::jobs::Job { pause: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Announcement>| if let roundelay::jobs::Job { announcement: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Job { forgotten: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<roundelay::jobs::Definition>| if let roundelay::jobs::Job { definitions: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<roundelay::jobs::Gap>| if let roundelay::jobs::Job { gaps: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Job { called_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<roundelay::jobs::Offer>| if let roundelay::jobs::Job { offers: old, .. } = it { *old = new };
}
fn roundelay__jobs__Job__definition(a0: &roundelay::jobs::Job) -> Option<roundelay::jobs::Definition> { roundelay::jobs::Job::definition(a0) }
fn roundelay__jobs__Job__zone(a0: &roundelay::jobs::Job) -> Option<roundelay::holds::Note> { roundelay::jobs::Job::zone(a0) }
fn roundelay__jobs__Job__needs(a0: &roundelay::jobs::Job, a1: &roundelay::jobs::Notice) -> bool { roundelay::jobs::Job::needs(a0, a1) }
fn roundelay__jobs__Job__skip_for(a0: &roundelay::jobs::Job, a1: &roundelay::jobs::Request) -> Option<roundelay::jobs::Skip> { roundelay::jobs::Job::skip_for(a0, a1) }
fn roundelay__jobs__Job__skip_without_lock(a0: &roundelay::jobs::Job, a1: &roundelay::jobs::Request) -> Option<roundelay::jobs::Skip> { roundelay::jobs::Job::skip_without_lock(a0, a1) }
fn roundelay__jobs__Job__new(a0: roundelay::LockName) -> roundelay::jobs::Job { roundelay::jobs::Job::new(a0) }
fn roundelay__jobs__Job__exists(a0: &roundelay::jobs::Job) -> bool { roundelay::jobs::Job::exists(a0) }
fn roundelay__jobs__Job__last<'this>(a0: &'this roundelay::jobs::Job) -> Option<&'this roundelay::jobs::Attempt> { roundelay::jobs::Job::last(a0) }
fn roundelay__jobs__Job__success<'this>(a0: &'this roundelay::jobs::Job) -> Option<&'this roundelay::jobs::Attempt> { roundelay::jobs::Job::success(a0) }
fn roundelay__jobs__Job__history<'this>(a0: &'this roundelay::jobs::Job) -> &'this [roundelay::jobs::Attempt] { roundelay::jobs::Job::history(a0) }
fn roundelay__jobs__Job__in_turn<'this>(a0: &'this roundelay::jobs::Job) -> impl std::iter::DoubleEndedIterator<Item = &'this roundelay::jobs::Attempt> { roundelay::jobs::Job::in_turn(a0) }
fn roundelay__jobs__Job__paused<'this>(a0: &'this roundelay::jobs::Job) -> Option<&'this roundelay::jobs::Pause> { roundelay::jobs::Job::paused(a0) }
fn roundelay__jobs__Job__lock<'this>(a0: &'this roundelay::jobs::Job) -> &'this roundelay::LockName { roundelay::jobs::Job::lock(a0) }
fn roundelay__jobs__Job__allows(a0: &roundelay::jobs::Job, a1: &roundelay::LockName) -> bool { roundelay::jobs::Job::allows(a0, a1) }
fn roundelay__jobs__Job__to_record(a0: &roundelay::jobs::Job) -> roundelay::jobs::Record { roundelay::jobs::Job::to_record(a0) }
fn roundelay__jobs__Job__merge(a0: &mut roundelay::jobs::Job, a1: roundelay::jobs::Job) { roundelay::jobs::Job::merge(a0, a1) }
fn roundelay__jobs__Job__active_offers<'this>(a0: &'this roundelay::jobs::Job) -> impl Iterator<Item = &'this roundelay::jobs::Offer> { roundelay::jobs::Job::active_offers(a0) }
fn roundelay__jobs__Job__retired_ms(a0: &roundelay::jobs::Job) -> Option<u64> { roundelay::jobs::Job::retired_ms(a0) }
fn roundelay__jobs__Job__offer_changes(a0: &roundelay::jobs::Job, a1: &roundelay::jobs::Offer, a2: bool, a3: impl Fn(&roundelay::Name) -> bool, a4: u64) -> Vec<roundelay::jobs::Offer> { roundelay::jobs::Job::offer_changes(a0, a1, a2, a3, a4) }
fn roundelay__jobs__Job__made_up_ms(a0: &roundelay::jobs::Job, a1: u64) -> Option<u64> { roundelay::jobs::Job::made_up_ms(a0, a1) }
fn roundelay__jobs__Job__settled_ms(a0: &roundelay::jobs::Job, a1: u64) -> Option<u64> { roundelay::jobs::Job::settled_ms(a0, a1) }
fn roundelay__jobs__Job__settled_by(a0: &roundelay::jobs::Job, a1: u64, a2: u64) -> Option<roundelay::jobs::Cause> { roundelay::jobs::Job::settled_by(a0, a1, a2) }

fn roundelay__jobs__JobError() where roundelay::jobs::JobError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::jobs::JobError;
    let _: It = It::Lost;
    let _: It = It::NotExclusive;
    let _: It = It::TooLate;
    let _: It = It::TooMany;
    let _ = |a0: roundelay::LockName| -> It { It::OtherLock(a0) };
    let _: It = It::Unknown;
    let _ = |a0: Vec<String>| -> It { It::Unsaved(a0) };
}

fn roundelay__jobs__Notice() where roundelay::jobs::Notice: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Notice;
    let _ = |it: &mut It, new: roundelay::jobs::Request| if let roundelay::jobs::Notice { request: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::jobs::Notice { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Notice { now_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Schedule>| if let roundelay::jobs::Notice { synonym: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Notice { has_given_up: old, .. } = it { *old = new };
}
fn roundelay__jobs__Notice__new(a0: roundelay::jobs::Request, a1: roundelay::LockName, a2: u64) -> roundelay::jobs::Notice { roundelay::jobs::Notice::new(a0, a1, a2) }

const _: usize = roundelay::jobs::OUTPUT_BYTES_MAX;

fn roundelay__jobs__Offer() where roundelay::jobs::Offer: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Offer;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Offer { serial: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::jobs::Offer { machine: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::holds::Note| if let roundelay::jobs::Offer { crontab: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let roundelay::jobs::Offer { withdrawn_ms: old, .. } = it { *old = new };
}
fn roundelay__jobs__Offer__new(a0: roundelay::Name, a1: roundelay::holds::Note) -> roundelay::jobs::Offer { roundelay::jobs::Offer::new(a0, a1) }

fn roundelay__jobs__Outcome() where roundelay::jobs::Outcome: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Outcome;
    let _ = |duration_ms: u64, exit_code: u32| -> It { roundelay::jobs::Outcome { duration_ms, exit_code } };
}

fn roundelay__jobs__Output() where roundelay::jobs::Output: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Output;
}
fn roundelay__jobs__Output__end_of(a0: &str) -> roundelay::jobs::Output { roundelay::jobs::Output::end_of(a0) }
fn roundelay__jobs__Output__as_str<'this>(a0: &'this roundelay::jobs::Output) -> &'this str { roundelay::jobs::Output::as_str(a0) }

fn roundelay__jobs__Pause() where roundelay::jobs::Pause: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Pause;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Pause { number: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Pause { is_paused: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Pause { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::jobs::Pause { machine: old, .. } = it { *old = new };
}
fn roundelay__jobs__Pause__new(a0: u64, a1: bool, a2: u64, a3: roundelay::Name) -> roundelay::jobs::Pause { roundelay::jobs::Pause::new(a0, a1, a2, a3) }

fn roundelay__jobs__Record() where roundelay::jobs::Job: From<roundelay::jobs::Record>, roundelay::jobs::Record: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Record;
    let _ = |lock: roundelay::LockName, last: Option<roundelay::jobs::Run>, success: Option<roundelay::jobs::Run>, forgotten: u64| -> It { roundelay::jobs::Record { lock, last, success, forgotten } };
}
fn roundelay__jobs__Record__new(a0: roundelay::LockName) -> roundelay::jobs::Record { roundelay::jobs::Record::new(a0) }

fn roundelay__jobs__Report() where roundelay::jobs::Report: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Report;
    let _ = |a0: roundelay::jobs::Outcome| -> It { It::Ended(a0) };
    let _: It = It::Broken;
    let _ = |a0: roundelay::holds::Note| -> It { It::Leftover(a0) };
    let _ = |a0: roundelay::jobs::Outcome, a1: Box<roundelay::jobs::Failure>| -> It { It::Failed(a0, a1) };
}
fn roundelay__jobs__Report__of_end(a0: roundelay::jobs::Outcome, a1: roundelay::jobs::Failure) -> roundelay::jobs::Report { roundelay::jobs::Report::of_end(a0, a1) }

fn roundelay__jobs__Request() where roundelay::jobs::Request: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Request;
    let _ = |it: &mut It, new: roundelay::LockName| if let roundelay::jobs::Request { job: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::jobs::Call| if let roundelay::jobs::Request { call: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::jobs::Timing| if let roundelay::jobs::Request { timing: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::num::NonZeroU32>| if let roundelay::jobs::Request { attempts: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let roundelay::jobs::Request { max_delay_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay::jobs::Request { repeats: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Request { retry_delay_ms: old, .. } = it { *old = new };
}
fn roundelay__jobs__Request__new(a0: roundelay::LockName, a1: roundelay::jobs::Call, a2: roundelay::jobs::Timing) -> roundelay::jobs::Request { roundelay::jobs::Request::new(a0, a1, a2) }
fn roundelay__jobs__Request__schedule<'this>(a0: &'this roundelay::jobs::Request) -> Option<&'this roundelay::jobs::Schedule> { roundelay::jobs::Request::schedule(a0) }
fn roundelay__jobs__Request__scheduled_ms(a0: &roundelay::jobs::Request) -> Option<u64> { roundelay::jobs::Request::scheduled_ms(a0) }
fn roundelay__jobs__Request__catches_up(a0: &roundelay::jobs::Request) -> bool { roundelay::jobs::Request::catches_up(a0) }
fn roundelay__jobs__Request__longest_wait(a0: &roundelay::jobs::Request) -> Option<std::time::Duration> { roundelay::jobs::Request::longest_wait(a0) }
fn roundelay__jobs__Request__next_due_ms(a0: &roundelay::jobs::Request, a1: u64) -> u64 { roundelay::jobs::Request::next_due_ms(a0, a1) }

fn roundelay__jobs__Run() where roundelay::jobs::Run: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Run;
    let _ = |number: u64, fence: u64, call: roundelay::jobs::Call, outcome: Option<roundelay::jobs::Outcome>| -> It { roundelay::jobs::Run { number, fence, call, outcome } };
}

fn roundelay__jobs__Running() where roundelay::jobs::Running: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::jobs::Running;
}
fn roundelay__jobs__Running__slot<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this roundelay::jobs::Slot> { roundelay::jobs::Running::slot(a0) }
fn roundelay__jobs__Running__stands_for<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this roundelay::jobs::Slot> { roundelay::jobs::Running::stands_for(a0) }
fn roundelay__jobs__Running__previous<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this roundelay::jobs::Run> { roundelay::jobs::Running::previous(a0) }
fn roundelay__jobs__Running__previous_attempt<'this>(a0: &'this roundelay::jobs::Running) -> Option<&'this roundelay::jobs::Attempt> { roundelay::jobs::Running::previous_attempt(a0) }

fn roundelay__jobs__Schedule() where roundelay::jobs::Schedule: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Schedule;
    let _ = |it: &mut It, new: roundelay::holds::Note| if let roundelay::jobs::Schedule { expression: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::holds::Note| if let roundelay::jobs::Schedule { zone: old, .. } = it { *old = new };
}
fn roundelay__jobs__Schedule__new(a0: roundelay::holds::Note, a1: roundelay::holds::Note) -> roundelay::jobs::Schedule { roundelay::jobs::Schedule::new(a0, a1) }

fn roundelay__jobs__Skip() where roundelay::jobs::Skip: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Skip;
    let _ = |a0: roundelay::jobs::Attempt| -> It { It::Done(a0) };
    let _ = |a0: roundelay::jobs::Pause| -> It { It::Paused(a0) };
    let _ = |a0: roundelay::jobs::Attempt| -> It { It::Exhausted(a0) };
    let _ = |a0: roundelay::jobs::Attempt| -> It { It::Broken(a0) };
    let _ = |a0: roundelay::jobs::Announcement| -> It { It::New(a0) };
    let _ = |a0: roundelay::jobs::Cause| -> It { It::Settled(a0) };
    let _: It = It::Late;
    let _ = |a0: roundelay::jobs::Attempt| -> It { It::Tried(a0) };
    let _ = |a0: u64| -> It { It::Early(a0) };
}

fn roundelay__jobs__Slot() where roundelay::jobs::Slot: Clone + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Slot;
    let _ = |it: &mut It, new: u64| if let roundelay::jobs::Slot { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u32| if let roundelay::jobs::Slot { attempt: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::jobs::Schedule>| if let roundelay::jobs::Slot { schedule: old, .. } = it { *old = new };
}
fn roundelay__jobs__Slot__new(a0: u64, a1: u32, a2: Option<roundelay::jobs::Schedule>) -> roundelay::jobs::Slot { roundelay::jobs::Slot::new(a0, a1, a2) }

fn roundelay__jobs__Timing() where roundelay::jobs::Timing: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::jobs::Timing;
    let _ = |a0: Option<roundelay::jobs::ClockChange>| -> It { It::Period(a0) };
    let _ = |schedule: roundelay::jobs::Schedule, time_ms: u64, catches_up: bool| -> It { It::Schedule { schedule, time_ms, catches_up } };
    let _: It = It::OutOfTurn;
}
fn roundelay__jobs__Timing__allowance_ms(a0: u64) -> u64 { roundelay::jobs::Timing::allowance_ms(a0) }

fn roundelay__jobs__Turn() where roundelay::jobs::Turn: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::jobs::Turn;
    let _ = |a0: roundelay::jobs::Running| -> It { It::Due(a0) };
    let _ = |a0: roundelay::jobs::Run| -> It { It::Skipped(a0) };
    let _ = |a0: Box<roundelay::jobs::Skip>| -> It { It::NotDue(a0) };
}

fn roundelay__jobs__longest_wait(a0: std::time::Duration) -> std::time::Duration { roundelay::jobs::longest_wait(a0) }

fn roundelay__remembers_group(a0: &std::path::Path, a1: &roundelay::Name) -> Result<bool, roundelay::StorageError> { roundelay::remembers_group(a0, a1) }

const _: std::time::Duration = roundelay::roles::HAND_OVER_TIMEOUT;

fn roundelay__roles__Plan() where roundelay::roles::Plan: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::roles::Plan;
    let _ = |it: &mut It, new: u64| if let roundelay::roles::Plan { group_id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::roles::Plan { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::roles::Plan { view: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<usize>| if let roundelay::roles::Plan { size: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Vec<roundelay::roles::Voter>| if let roundelay::roles::Plan { voters: old, .. } = it { *old = new };
}
fn roundelay__roles__Plan__new(a0: u64, a1: u64, a2: u64, a3: Option<usize>, a4: Vec<roundelay::roles::Voter>) -> roundelay::roles::Plan { roundelay::roles::Plan::new(a0, a1, a2, a3, a4) }
fn roundelay__roles__Plan__places(a0: &roundelay::roles::Plan) -> usize { roundelay::roles::Plan::places(a0) }
fn roundelay__roles__Plan__vacancies(a0: &roundelay::roles::Plan) -> usize { roundelay::roles::Plan::vacancies(a0) }
fn roundelay__roles__Plan__storage(a0: &roundelay::roles::Plan) -> Option<roundelay::roles::Storage> { roundelay::roles::Plan::storage(a0) }
fn roundelay__roles__Plan__accepts(a0: &roundelay::roles::Plan, a1: roundelay::InstanceId) -> bool { roundelay::roles::Plan::accepts(a0, a1) }
fn roundelay__roles__Plan__voter<'this>(a0: &'this roundelay::roles::Plan, a1: &roundelay::Name) -> Option<&'this roundelay::roles::Voter> { roundelay::roles::Plan::voter(a0, a1) }
fn roundelay__roles__Plan__lists(a0: &roundelay::roles::Plan, a1: &roundelay::Name, a2: roundelay::InstanceId) -> bool { roundelay::roles::Plan::lists(a0, a1, a2) }
fn roundelay__roles__Plan__without_surplus(a0: &roundelay::roles::Plan) -> roundelay::roles::Plan { roundelay::roles::Plan::without_surplus(a0) }
fn roundelay__roles__Plan__gains_from(a0: &roundelay::roles::Plan, a1: &roundelay::roles::Voter) -> bool { roundelay::roles::Plan::gains_from(a0, a1) }

fn roundelay__roles__ResizeError() where roundelay::roles::ResizeError: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::roles::ResizeError;
    let _ = |it: It| -> roundelay::ResizeError { it };
    let _ = |a0: usize| -> It { It::Size(a0) };
    let _: It = It::Outside;
    let _: It = It::Closed;
    let _: It = It::NoQuorum;
    let _: It = It::TimedOut;
    let _: It = It::Stopped;
}

const _: usize = roundelay::roles::SIZE_DEFAULT;

const _: usize = roundelay::roles::SIZE_MIN;

fn roundelay__roles__Storage() where roundelay::roles::Storage: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::roles::Storage;
    let _: It = It::Memory;
    let _: It = It::DataDir;
    let _: It = It::Durable;
}

fn roundelay__roles__Voter() where roundelay::roles::Voter: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::roles::Voter;
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::roles::Voter { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::InstanceId| if let roundelay::roles::Voter { instance: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay::Name>| if let roundelay::roles::Voter { zone: old, .. } = it { *old = new };
}
fn roundelay__roles__Voter__new(a0: roundelay::Name, a1: roundelay::InstanceId, a2: Option<roundelay::Name>) -> roundelay::roles::Voter { roundelay::roles::Voter::new(a0, a1, a2) }

const fn roundelay__roles__storage_of(a0: roundelay::InstanceId) -> Option<roundelay::roles::Storage> { roundelay::roles::storage_of(a0) }

fn roundelay__set_group_aside(a0: &std::path::Path, a1: &roundelay::Name) -> Result<std::path::PathBuf, roundelay::StorageError> { roundelay::set_group_aside(a0, a1) }

const _: usize = roundelay::values::BYTES_MAX;

fn roundelay__values__RetainError() where roundelay::values::RetainError: Clone + Eq + From<roundelay::PublishError> + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay::values::RetainError;
    let _: It = It::NoValues;
    let _: It = It::TooLarge;
    let _: It = It::TooMany;
    let _: It = It::Full;
    let _ = |a0: roundelay::PublishError| -> It { It::Publish(a0) };
    let _ = |a0: String| -> It { It::Unsaved(a0) };
}

const _: usize = roundelay::values::TOPICS_MAX;

const _: usize = roundelay::values::VALUE_BYTES_MAX;

fn roundelay__values__Value() where roundelay::values::Value: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::values::Value;
    let _ = |it: &mut It, new: roundelay::Topic| if let roundelay::values::Value { topic: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::values::Version| if let roundelay::values::Value { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay::Name| if let roundelay::values::Value { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay::values::Value { time_ms: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<bytes::Bytes>| if let roundelay::values::Value { payload: old, .. } = it { *old = new };
}
fn roundelay__values__Value__new(a0: roundelay::Topic, a1: roundelay::values::Version, a2: roundelay::Name, a3: u64, a4: Option<bytes::Bytes>) -> roundelay::values::Value { roundelay::values::Value::new(a0, a1, a2, a3, a4) }
fn roundelay__values__Value__bytes(a0: &roundelay::values::Value) -> usize { roundelay::values::Value::bytes(a0) }

fn roundelay__values__ValueChanges() where roundelay::values::ValueChanges: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay::values::ValueChanges;
}
async fn roundelay__values__ValueChanges__changed(a0: &mut roundelay::values::ValueChanges) { is_send(roundelay::values::ValueChanges::changed(a0)).await }
fn roundelay__values__ValueChanges__has_changed(a0: &roundelay::values::ValueChanges) -> bool { roundelay::values::ValueChanges::has_changed(a0) }
async fn roundelay__values__ValueChanges__take(a0: &mut roundelay::values::ValueChanges) -> Vec<std::sync::Arc<roundelay::values::Value>> { is_send(roundelay::values::ValueChanges::take(a0)).await }

fn roundelay__values__Version() where roundelay::values::Version: Clone + Copy + Default + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay::values::Version;
}
const fn roundelay__values__Version__new(a0: u64, a1: u64) -> roundelay::values::Version { roundelay::values::Version::new(a0, a1) }
const fn roundelay__values__Version__counter(a0: roundelay::values::Version) -> u64 { roundelay::values::Version::counter(a0) }
const fn roundelay__values__Version__writer(a0: roundelay::values::Version) -> u64 { roundelay::values::Version::writer(a0) }
fn roundelay__values__Version__above(a0: roundelay::values::Version, a1: Option<roundelay::values::Version>) -> roundelay::values::Version { roundelay::values::Version::above(a0, a1) }
const fn roundelay__values__Version__from_number(a0: u128) -> roundelay::values::Version { roundelay::values::Version::from_number(a0) }
const fn roundelay__values__Version__to_number(a0: roundelay::values::Version) -> u128 { roundelay::values::Version::to_number(a0) }
