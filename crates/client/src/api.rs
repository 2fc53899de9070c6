//! The API between agents and their clients: `proto/client.proto`.

mod blocks;
pub mod confine;
mod conflict;
pub mod cursor;
mod errors;
pub mod grace;
pub mod jobs;
pub mod majority;
pub mod obstacle;
pub mod protocol;
pub mod readiness;
mod topics;

pub use conflict::{conflict, conflict_in};
pub use errors::{
    Failure, OUTCOME, REFUSED, UNKNOWN, invalid, refused, unavailable, unknown, with_outcome,
};
pub use majority::spare_members;

use prost::Message;
use roundelay::{LockName, Topic};
use rustix::process::getuid;
use std::{env, marker::PhantomData, ops::RangeInclusive, time::Duration};
use tonic::{
    Status,
    codec::{self, BufferSettings},
};
use tonic_prost::ProstCodec;

/// The generated messages and services.
#[allow(
    clippy::pedantic,
    clippy::large_enum_variant,
    clippy::allow_attributes_without_reason,
    dead_code,
    unreachable_pub,
    reason = "generated code documents itself in the .proto file"
)]
pub mod v1 {
    include!("generated/roundelay.client.v1.rs");
}

/// The descriptors of the API, for gRPC server reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/roundelay.client.v1.bin");

/// The metadata key under which `Deliveries` reports its first position.
pub const FROM: &str = "roundelay-from";

/// The metadata key that marks the error of `Deliveries` if the members with older messages are out of reach.
pub const CUT_OFF: &str = "roundelay-cut-off";

/// The size limit of a request, in bytes: a rumor with its metadata.
pub const MESSAGE_BYTES_MAX: usize = roundelay::RUMOR_BYTES_MAX + (4 << 10);
/// The size limit of an answer, in bytes: the same with a cursor.
pub const ANSWER_BYTES_MAX: usize = MESSAGE_BYTES_MAX + (8 << 20);

/// The longest name that the agent accepts for the user who breaks a lock.
const USER_BYTES_MAX: usize = 100;

/// The periods that a job can have.
pub const PERIODS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(366 * 24);

/// The result of a call.
pub type Reply<T> = Result<tonic::Response<T>, Status>;

/// Parses the name of a lock.
pub fn lock_name(text: &str) -> Result<LockName, String> {
    LockName::new(text)
        .ok_or_else(|| "a lock name must have 1 to 255 bytes and no control characters".into())
}

/// Parses a topic.
pub fn topic(text: &str) -> Result<Topic, String> {
    Topic::new(text)
        .ok_or_else(|| "a topic must have 1 to 255 bytes and no control characters".into())
}

/// Parses the name of a series of messages, which users know as their id.
pub fn series_name(text: &str) -> Result<String, String> {
    let is_valid = (1..=255).contains(&text.len()) && !text.contains(char::is_control);
    let reason = "an id must have 1 to 255 bytes and no control characters";
    if is_valid { Ok(text.to_owned()) } else { Err(reason.into()) }
}

/// The name under which the holders learn who has broken their lock.
pub fn user_name() -> String {
    let is_valid = |name: &String| {
        (1..=USER_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control)
    };
    let mut names = ["USER", "LOGNAME"].into_iter().filter_map(|variable| env::var(variable).ok());
    names.find(is_valid).unwrap_or_else(|| format!("user {}", getuid().as_raw()))
}

/// Draws an id that no other request has.
pub fn random_id() -> u64 {
    roundelay::host::random::number()
}

/// Draws a name for a series of messages whose writer has chosen none.
pub fn random_series() -> String {
    format!("{:016x}", random_id())
}

impl v1::delivery::Kind {
    /// The first and the last position that this event covers.
    pub fn positions(&self) -> (u64, u64) {
        match *self {
            Self::Message(v1::Message { position, .. }) => (position, position),
            Self::Missed(v1::Missed { from, to, .. }) => (from, to),
            Self::Loss(v1::Loss { after, to }) => (after + 1, to),
        }
    }

    /// Whether this position has a second copy of a message, which readers skip.
    pub fn is_repetition(&self) -> bool {
        matches!(self, Self::Missed(missed) if missed.repeats > 0)
    }
}

/// A protobuf codec with small buffers, because thousands of clients may wait for a short answer.
#[derive(Debug, Default)]
pub struct Codec<T, U>(PhantomData<(T, U)>);

/// The initial size of a buffer for answers, in bytes.
const BUFFER_BYTES: usize = 128;
/// Buffered answers are sent when they reach this size.
const FULL_BYTES: usize = 32 << 10;

impl<T, U> codec::Codec for Codec<T, U>
where
    T: Message + 'static,
    U: Message + Default + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = <ProstCodec<T, U> as codec::Codec>::Encoder;
    type Decoder = <ProstCodec<T, U> as codec::Codec>::Decoder;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, FULL_BYTES))
    }

    fn decoder(&mut self) -> Self::Decoder {
        ProstCodec::<T, U>::default().decoder()
    }
}
