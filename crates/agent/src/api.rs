//! The API between agents and their clients: `proto/client.proto`.

pub mod cursor;
pub mod outcome;
pub(crate) mod payloads;
mod reports;
mod topics;

use prost::Message;
use std::marker::PhantomData;
use tonic::codec::{self, BufferSettings};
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

/// The metadata key under which an error reports the outcome of the request.
pub const OUTCOME: &str = "roundelay-outcome";
/// The request was not carried out, and will not be.
pub const REFUSED: &str = "refused";
/// It is unknown whether the request was carried out.
pub const UNKNOWN: &str = "unknown";

/// The metadata key under which `Deliveries` reports its first position.
pub const FROM: &str = "roundelay-from";

/// The size limit of a request, in bytes: a rumor with its metadata.
pub const MESSAGE_BYTES_MAX: usize = roundelay::RUMOR_BYTES_MAX + (4 << 10);
/// The size limit of an answer, in bytes: the same with a cursor.
pub const ANSWER_BYTES_MAX: usize = MESSAGE_BYTES_MAX + (8 << 20);

/// The result of a call.
pub type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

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
