//! The public API of release ed2e1caf. `make released-api` writes this file: do not edit it.

#![allow(warnings, clippy::all, clippy::pedantic, reason = "generated code")]

use futures_util as futures_core;

fn is_send<T: Send>(future: T) -> T { future }
const fn any<T>() -> T { loop {} }

fn roundelay_client__AcquireBuilder() where roundelay_client::AcquireBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Hold, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::AcquireBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::AcquireBuilder;
}
fn roundelay_client__AcquireBuilder__shared(a0: roundelay_client::AcquireBuilder) -> roundelay_client::AcquireBuilder { roundelay_client::AcquireBuilder::shared(a0) }
fn roundelay_client__AcquireBuilder__permits(a0: roundelay_client::AcquireBuilder, a1: u16) -> roundelay_client::AcquireBuilder { roundelay_client::AcquireBuilder::permits(a0, a1) }
fn roundelay_client__AcquireBuilder__note(a0: roundelay_client::AcquireBuilder, a1: &str) -> roundelay_client::AcquireBuilder { roundelay_client::AcquireBuilder::note(a0, a1) }

fn roundelay_client__Audience() where roundelay_client::Audience: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Audience;
    let _: It = It::All;
    let _ = |a0: u64| -> It { It::Nodes(a0) };
}

fn roundelay_client__BreakBuilder() where roundelay_client::BreakBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<Vec<roundelay_client::Holder>, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::BreakBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::BreakBuilder;
}
fn roundelay_client__BreakBuilder__by(a0: roundelay_client::BreakBuilder, a1: &str) -> roundelay_client::BreakBuilder { roundelay_client::BreakBuilder::by(a0, a1) }

fn roundelay_client__Client() where roundelay_client::Client: Clone + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Client;
}
async fn roundelay_client__Client__connect() -> Result<roundelay_client::Client, roundelay_client::Error> { is_send(roundelay_client::Client::connect()).await }
async fn roundelay_client__Client__connect_to(a0: &str) -> Result<roundelay_client::Client, roundelay_client::Error> { is_send(roundelay_client::Client::connect_to(a0)).await }
fn roundelay_client__Client__with_timeout(a0: &roundelay_client::Client, a1: std::time::Duration) -> roundelay_client::Client { roundelay_client::Client::with_timeout(a0, a1) }
fn roundelay_client__Client__local(a0: &roundelay_client::Client) -> roundelay_client::Client { roundelay_client::Client::local(a0) }
fn roundelay_client__Client__lock(a0: &roundelay_client::Client, a1: &str) -> roundelay_client::LockBuilder { roundelay_client::Client::lock(a0, a1) }
fn roundelay_client__Client__acquire(a0: &roundelay_client::Client, a1: &str, a2: std::time::Duration) -> roundelay_client::AcquireBuilder { roundelay_client::Client::acquire(a0, a1, a2) }
async fn roundelay_client__Client__renew(a0: &roundelay_client::Client, a1: &str, a2: &str) -> Result<roundelay_client::Hold, roundelay_client::Error> { is_send(roundelay_client::Client::renew(a0, a1, a2)).await }
async fn roundelay_client__Client__release(a0: &roundelay_client::Client, a1: &str, a2: &str) -> Result<(), roundelay_client::Error> { is_send(roundelay_client::Client::release(a0, a1, a2)).await }
fn roundelay_client__Client__break_lock(a0: &roundelay_client::Client, a1: &str) -> roundelay_client::BreakBuilder { roundelay_client::Client::break_lock(a0, a1) }
async fn roundelay_client__Client__members(a0: &roundelay_client::Client) -> Result<Vec<roundelay_client::Member>, roundelay_client::Error> { is_send(roundelay_client::Client::members(a0)).await }
fn roundelay_client__Client__job(a0: &roundelay_client::Client, a1: &str, a2: roundelay_client::Schedule) -> roundelay_client::JobBuilder { roundelay_client::Client::job(a0, a1, a2) }
async fn roundelay_client__Client__jobs(a0: &roundelay_client::Client) -> Result<Vec<roundelay_client::Job>, roundelay_client::Error> { is_send(roundelay_client::Client::jobs(a0)).await }
async fn roundelay_client__Client__history(a0: &roundelay_client::Client, a1: &str) -> Result<Vec<roundelay_client::Run>, roundelay_client::Error> { is_send(roundelay_client::Client::history(a0, a1)).await }
async fn roundelay_client__Client__pause(a0: &roundelay_client::Client, a1: &str) -> Result<(), roundelay_client::Error> { is_send(roundelay_client::Client::pause(a0, a1)).await }
async fn roundelay_client__Client__resume(a0: &roundelay_client::Client, a1: &str) -> Result<(), roundelay_client::Error> { is_send(roundelay_client::Client::resume(a0, a1)).await }
fn roundelay_client__Client__publish(a0: &roundelay_client::Client, a1: &str, a2: impl Into<bytes::Bytes>) -> roundelay_client::PublishBuilder { roundelay_client::Client::publish(a0, a1, a2) }
fn roundelay_client__Client__publish_all(a0: &roundelay_client::Client, a1: &str, a2: impl IntoIterator<Item = impl Into<bytes::Bytes>>) -> roundelay_client::PublishAllBuilder { roundelay_client::Client::publish_all(a0, a1, a2) }
fn roundelay_client__Client__set(a0: &roundelay_client::Client, a1: &str, a2: impl Into<bytes::Bytes>) -> roundelay_client::PublishBuilder { roundelay_client::Client::set(a0, a1, a2) }
fn roundelay_client__Client__remove(a0: &roundelay_client::Client, a1: &str) -> roundelay_client::PublishBuilder { roundelay_client::Client::remove(a0, a1) }
fn roundelay_client__Client__send(a0: &roundelay_client::Client, a1: impl Into<bytes::Bytes>) -> roundelay_client::SendBuilder { roundelay_client::Client::send(a0, a1) }
async fn roundelay_client__Client__get(a0: &roundelay_client::Client, a1: &str) -> Result<Option<roundelay_client::Value>, roundelay_client::Error> { is_send(roundelay_client::Client::get(a0, a1)).await }
async fn roundelay_client__Client__values(a0: &roundelay_client::Client, a1: &str) -> Result<Vec<roundelay_client::Value>, roundelay_client::Error> { is_send(roundelay_client::Client::values(a0, a1)).await }
fn roundelay_client__Client__subscribe(a0: &roundelay_client::Client, a1: &str) -> roundelay_client::SubscribeBuilder { roundelay_client::Client::subscribe(a0, a1) }
fn roundelay_client__Client__deliveries(a0: &roundelay_client::Client) -> roundelay_client::DeliveriesBuilder { roundelay_client::Client::deliveries(a0) }

fn roundelay_client__DeliveriesBuilder() where roundelay_client::DeliveriesBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Stream<roundelay_client::Delivery>, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::DeliveriesBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::DeliveriesBuilder;
}
fn roundelay_client__DeliveriesBuilder__name(a0: roundelay_client::DeliveriesBuilder, a1: &str) -> roundelay_client::DeliveriesBuilder { roundelay_client::DeliveriesBuilder::name(a0, a1) }
fn roundelay_client__DeliveriesBuilder__state_dir(a0: roundelay_client::DeliveriesBuilder, a1: impl Into<std::path::PathBuf>) -> roundelay_client::DeliveriesBuilder { roundelay_client::DeliveriesBuilder::state_dir(a0, a1) }
fn roundelay_client__DeliveriesBuilder__once(a0: roundelay_client::DeliveriesBuilder) -> roundelay_client::DeliveriesBuilder { roundelay_client::DeliveriesBuilder::once(a0) }
fn roundelay_client__DeliveriesBuilder__start(a0: roundelay_client::DeliveriesBuilder, a1: u64) -> roundelay_client::DeliveriesBuilder { roundelay_client::DeliveriesBuilder::start(a0, a1) }

fn roundelay_client__Delivery() where roundelay_client::Delivery: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Delivery;
    let _ = |it: &mut It, new: u64| if let roundelay_client::Delivery { position: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bytes::Bytes| if let roundelay_client::Delivery { payload: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: String| if let roundelay_client::Delivery { sender: old, .. } = it { *old = new };
}

fn roundelay_client__Error() where roundelay_client::Error: Clone + Eq + PartialEq + Send + Sync + Unpin + std::error::Error + std::fmt::Debug + std::fmt::Display {
    type It = roundelay_client::Error;
}
fn roundelay_client__Error__kind(a0: &roundelay_client::Error) -> roundelay_client::ErrorKind { roundelay_client::Error::kind(a0) }
fn roundelay_client__Error__version(a0: &roundelay_client::Error) -> Option<roundelay_client::Version> { roundelay_client::Error::version(a0) }

fn roundelay_client__ErrorKind() where roundelay_client::ErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay_client::ErrorKind;
    let _: It = It::Invalid;
    let _: It = It::Unavailable;
    let _: It = It::TimedOut;
    let _: It = It::Busy;
    let _: It = It::Lost;
    let _: It = It::UnknownOutcome;
    let _: It = It::Other;
    let _: It = It::Conflict;
}

fn roundelay_client__Event() where roundelay_client::Event<u8>: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Event<u8>;
    let _ = |a0: u8| -> It { It::Message(a0) };
    let _ = |a0: std::ops::RangeInclusive<u64>| -> It { It::Gap(a0) };
    let _ = |a0: String| -> It { It::Missed(a0) };
    let _: It = It::Reset;
    let _ = |a0: String| -> It { It::Warning(a0) };
}

fn roundelay_client__Guard() where roundelay_client::Guard: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Guard;
}
fn roundelay_client__Guard__fence(a0: &roundelay_client::Guard) -> u64 { roundelay_client::Guard::fence(a0) }
fn roundelay_client__Guard__slot(a0: &roundelay_client::Guard) -> Option<u32> { roundelay_client::Guard::slot(a0) }
fn roundelay_client__Guard__scheduled(a0: &roundelay_client::Guard) -> Option<std::time::SystemTime> { roundelay_client::Guard::scheduled(a0) }
fn roundelay_client__Guard__attempt(a0: &roundelay_client::Guard) -> Option<u32> { roundelay_client::Guard::attempt(a0) }
fn roundelay_client__Guard__previous(a0: &roundelay_client::Guard) -> Option<roundelay_client::Run> { roundelay_client::Guard::previous(a0) }
fn roundelay_client__Guard__check(a0: &roundelay_client::Guard) -> Result<(), roundelay_client::Error> { roundelay_client::Guard::check(a0) }
async fn roundelay_client__Guard__lost(a0: &roundelay_client::Guard) -> roundelay_client::Error { is_send(roundelay_client::Guard::lost(a0)).await }
fn roundelay_client__Guard__begin_stop(a0: &roundelay_client::Guard) { roundelay_client::Guard::begin_stop(a0) }
async fn roundelay_client__Guard__release(a0: roundelay_client::Guard) -> Result<(), roundelay_client::Error> { is_send(roundelay_client::Guard::release(a0)).await }
async fn roundelay_client__Guard__finish(a0: roundelay_client::Guard, a1: u8) -> Result<(), roundelay_client::Error> { is_send(roundelay_client::Guard::finish(a0, a1)).await }

fn roundelay_client__Hold() where roundelay_client::Hold: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Hold;
    let _ = |it: &mut It, new: String| if let roundelay_client::Hold { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: String| if let roundelay_client::Hold { id: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay_client::Hold { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u32>| if let roundelay_client::Hold { slot: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay_client::Hold { ttl: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay_client::Hold { valid_for: old, .. } = it { *old = new };
}

fn roundelay_client__Holder() where roundelay_client::Holder: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Holder;
    let _ = |it: &mut It, new: String| if let roundelay_client::Holder { machine: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay_client::Holder { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Holder { note: old, .. } = it { *old = new };
}

fn roundelay_client__Job() where roundelay_client::Job: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Job;
    let _ = |it: &mut It, new: String| if let roundelay_client::Job { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: String| if let roundelay_client::Job { lock: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay_client::Run>| if let roundelay_client::Job { last: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Job { running: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Job { paused: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::time::SystemTime>| if let roundelay_client::Job { next: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay_client::Run>| if let roundelay_client::Job { success: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Job { schedule: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Job { timezone: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::time::SystemTime>| if let roundelay_client::Job { overdue: old, .. } = it { *old = new };
}

fn roundelay_client__JobBuilder() where roundelay_client::JobBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Turn, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::JobBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::JobBuilder;
}
fn roundelay_client__JobBuilder__name(a0: roundelay_client::JobBuilder, a1: &str) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::name(a0, a1) }
fn roundelay_client__JobBuilder__timezone(a0: roundelay_client::JobBuilder, a1: &str) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::timezone(a0, a1) }
fn roundelay_client__JobBuilder__attempts(a0: roundelay_client::JobBuilder, a1: u32) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::attempts(a0, a1) }
fn roundelay_client__JobBuilder__retry_delay(a0: roundelay_client::JobBuilder, a1: std::time::Duration) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::retry_delay(a0, a1) }
fn roundelay_client__JobBuilder__max_delay(a0: roundelay_client::JobBuilder, a1: std::time::Duration) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::max_delay(a0, a1) }
fn roundelay_client__JobBuilder__ttl(a0: roundelay_client::JobBuilder, a1: std::time::Duration) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::ttl(a0, a1) }
fn roundelay_client__JobBuilder__grace(a0: roundelay_client::JobBuilder, a1: std::time::Duration) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::grace(a0, a1) }
fn roundelay_client__JobBuilder__note(a0: roundelay_client::JobBuilder, a1: &str) -> roundelay_client::JobBuilder { roundelay_client::JobBuilder::note(a0, a1) }

fn roundelay_client__LockBuilder() where roundelay_client::LockBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Guard, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::LockBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::LockBuilder;
}
fn roundelay_client__LockBuilder__shared(a0: roundelay_client::LockBuilder) -> roundelay_client::LockBuilder { roundelay_client::LockBuilder::shared(a0) }
fn roundelay_client__LockBuilder__permits(a0: roundelay_client::LockBuilder, a1: u16) -> roundelay_client::LockBuilder { roundelay_client::LockBuilder::permits(a0, a1) }
fn roundelay_client__LockBuilder__ttl(a0: roundelay_client::LockBuilder, a1: std::time::Duration) -> roundelay_client::LockBuilder { roundelay_client::LockBuilder::ttl(a0, a1) }
fn roundelay_client__LockBuilder__grace(a0: roundelay_client::LockBuilder, a1: std::time::Duration) -> roundelay_client::LockBuilder { roundelay_client::LockBuilder::grace(a0, a1) }
fn roundelay_client__LockBuilder__note(a0: roundelay_client::LockBuilder, a1: &str) -> roundelay_client::LockBuilder { roundelay_client::LockBuilder::note(a0, a1) }

fn roundelay_client__Member() where roundelay_client::Member: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Member;
    let _ = |it: &mut It, new: String| if let roundelay_client::Member { name: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay_client::Role| if let roundelay_client::Member { role: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay_client::MemberState| if let roundelay_client::Member { state: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Member { address: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Member { zone: old, .. } = it { *old = new };
}

fn roundelay_client__MemberState() where roundelay_client::MemberState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay_client::MemberState;
    let _: It = It::Up;
    let _: It = It::Suspect;
    let _: It = It::Down;
    let _: It = It::Left;
    let _: It = It::Unknown;
}

fn roundelay_client__Message() where roundelay_client::Message: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Message;
    let _ = |it: &mut It, new: String| if let roundelay_client::Message { topic: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bytes::Bytes| if let roundelay_client::Message { payload: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: String| if let roundelay_client::Message { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::SystemTime| if let roundelay_client::Message { time: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Message { retained: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay_client::Version>| if let roundelay_client::Message { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Message { removed: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Message { may_be_old: old, .. } = it { *old = new };
}

fn roundelay_client__PublishAllBuilder() where roundelay_client::PublishAllBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<(), roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::PublishAllBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::PublishAllBuilder;
}
fn roundelay_client__PublishAllBuilder__id(a0: roundelay_client::PublishAllBuilder, a1: &str) -> roundelay_client::PublishAllBuilder { roundelay_client::PublishAllBuilder::id(a0, a1) }

fn roundelay_client__PublishBuilder() where roundelay_client::PublishBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Published, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::PublishBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::PublishBuilder;
}
fn roundelay_client__PublishBuilder__id(a0: roundelay_client::PublishBuilder, a1: &str) -> roundelay_client::PublishBuilder { roundelay_client::PublishBuilder::id(a0, a1) }
fn roundelay_client__PublishBuilder__wait(a0: roundelay_client::PublishBuilder, a1: roundelay_client::Audience) -> roundelay_client::PublishBuilder { roundelay_client::PublishBuilder::wait(a0, a1) }
fn roundelay_client__PublishBuilder__if_version(a0: roundelay_client::PublishBuilder, a1: roundelay_client::Version) -> roundelay_client::PublishBuilder { roundelay_client::PublishBuilder::if_version(a0, a1) }
fn roundelay_client__PublishBuilder__if_absent(a0: roundelay_client::PublishBuilder) -> roundelay_client::PublishBuilder { roundelay_client::PublishBuilder::if_absent(a0) }

fn roundelay_client__Published() where roundelay_client::Published: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Published;
    let _ = |it: &mut It, new: u64| if let roundelay_client::Published { sequence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Published { repeated: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Published { keeps_value: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u64>| if let roundelay_client::Published { reached: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<roundelay_client::Version>| if let roundelay_client::Published { version: old, .. } = it { *old = new };
}

fn roundelay_client__Role() where roundelay_client::Role: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::hash::Hash {
    type It = roundelay_client::Role;
    let _: It = It::Member;
    let _: It = It::Observer;
    let _: It = It::Outside;
}

fn roundelay_client__Run() where roundelay_client::Run: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Run;
    let _ = |it: &mut It, new: String| if let roundelay_client::Run { machine: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::SystemTime| if let roundelay_client::Run { called: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::time::Duration>| if let roundelay_client::Run { duration: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<u32>| if let roundelay_client::Run { exit_code: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: u64| if let roundelay_client::Run { fence: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::Duration| if let roundelay_client::Run { every: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::time::SystemTime>| if let roundelay_client::Run { scheduled: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<std::time::SystemTime>| if let roundelay_client::Run { next_due: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Run { out_of_turn: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Run { broken: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: Option<String>| if let roundelay_client::Run { output: old, .. } = it { *old = new };
}

fn roundelay_client__Schedule() where roundelay_client::Schedule: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Schedule;
    let _ = |a0: std::time::Duration| -> It { It::Every(a0) };
    let _ = |a0: String| -> It { It::Cron(a0) };
    let _: It = It::Now;
}

fn roundelay_client__SendBuilder() where roundelay_client::SendBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Sent, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::SendBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::SendBuilder;
}
fn roundelay_client__SendBuilder__id(a0: roundelay_client::SendBuilder, a1: &str) -> roundelay_client::SendBuilder { roundelay_client::SendBuilder::id(a0, a1) }

fn roundelay_client__Sent() where roundelay_client::Sent: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Sent;
    let _ = |it: &mut It, new: u64| if let roundelay_client::Sent { position: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Sent { repeated: old, .. } = it { *old = new };
}

fn roundelay_client__Stream() where roundelay_client::Stream<u8>: Send + Sync + Unpin + futures_core::stream::FusedStream + futures_core::stream::Stream<Item = Result<roundelay_client::Event<u8>, roundelay_client::Error>> + std::fmt::Debug {
    type It = roundelay_client::Stream<u8>;
}
async fn roundelay_client__Stream__next<T>(a0: &mut roundelay_client::Stream<T>) -> Result<Option<roundelay_client::Event<T>>, roundelay_client::Error> where T: Send { is_send(roundelay_client::Stream::next(a0)).await }
async fn roundelay_client__Stream__close<T>(a0: roundelay_client::Stream<T>) -> Result<(), roundelay_client::Error> where T: Send { is_send(roundelay_client::Stream::close(a0)).await }

fn roundelay_client__SubscribeBuilder() where roundelay_client::SubscribeBuilder: Send + Sync + Unpin + std::fmt::Debug + std::future::IntoFuture<Output = Result<roundelay_client::Stream<roundelay_client::Message>, roundelay_client::Error>, IntoFuture = std::pin::Pin<Box<(dyn Future<Output = <roundelay_client::SubscribeBuilder as std::future::IntoFuture>::Output> + Send)>>> {
    type It = roundelay_client::SubscribeBuilder;
}
fn roundelay_client__SubscribeBuilder__topic(a0: roundelay_client::SubscribeBuilder, a1: &str) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::topic(a0, a1) }
fn roundelay_client__SubscribeBuilder__name(a0: roundelay_client::SubscribeBuilder, a1: &str) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::name(a0, a1) }
fn roundelay_client__SubscribeBuilder__state_dir(a0: roundelay_client::SubscribeBuilder, a1: impl Into<std::path::PathBuf>) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::state_dir(a0, a1) }
fn roundelay_client__SubscribeBuilder__once(a0: roundelay_client::SubscribeBuilder) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::once(a0) }
fn roundelay_client__SubscribeBuilder__fifo(a0: roundelay_client::SubscribeBuilder) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::fifo(a0) }
fn roundelay_client__SubscribeBuilder__exact(a0: roundelay_client::SubscribeBuilder) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::exact(a0) }
fn roundelay_client__SubscribeBuilder__last(a0: roundelay_client::SubscribeBuilder, a1: u64) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::last(a0, a1) }
fn roundelay_client__SubscribeBuilder__since(a0: roundelay_client::SubscribeBuilder, a1: std::time::Duration) -> roundelay_client::SubscribeBuilder { roundelay_client::SubscribeBuilder::since(a0, a1) }

fn roundelay_client__Turn() where roundelay_client::Turn: Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Turn;
    let _ = |a0: roundelay_client::Guard| -> It { It::Due(a0) };
    let _ = |a0: roundelay_client::Run| -> It { It::Skipped(a0) };
    let _ = |a0: String| -> It { It::Withheld(a0) };
}

fn roundelay_client__Value() where roundelay_client::Value: Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug {
    type It = roundelay_client::Value;
    let _ = |it: &mut It, new: String| if let roundelay_client::Value { topic: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bytes::Bytes| if let roundelay_client::Value { payload: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: String| if let roundelay_client::Value { origin: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: std::time::SystemTime| if let roundelay_client::Value { time: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: roundelay_client::Version| if let roundelay_client::Value { version: old, .. } = it { *old = new };
    let _ = |it: &mut It, new: bool| if let roundelay_client::Value { may_be_old: old, .. } = it { *old = new };
}

fn roundelay_client__Version() where roundelay_client::Version: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::hash::Hash + std::str::FromStr<Err = roundelay_client::Error> {
    type It = roundelay_client::Version;
}
