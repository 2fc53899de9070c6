//! Converts between the messages of the core and bytes, and validates everything that peers send.
//!
//! Decoded messages are well-formed: names, positions and views are valid, and lists are within their limits. The core
//! ignores messages that are well-formed but impossible.

mod blocks;
mod cache;
mod decode;
mod elements;
mod encode;
mod fast_path;
mod fields;
mod frame;
mod hello;
mod holds;
pub(crate) mod jobs;
mod labels;
mod parts;
mod roles;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod v1;
pub(crate) mod values;
mod version;

pub(crate) use cache::DecodeCache;
pub(crate) use decode::{Decoded, decode, to_record};
pub(crate) use encode::{Encoded, encode_in_parts, encode_labeled, encode_names, from_record};
pub(crate) use fields::{LEASE_MAX, WireError, from_completeness, to_completeness};
pub(crate) use frame::{FRAME_BYTES_MAX, MESSAGE_BYTES_MAX, messages};
pub(crate) use hello::{
    Hello, Welcome, decode_hello, decode_welcome, encode_hello, encode_welcome,
};
pub(crate) use labels::{append_labels, read_labels};
pub(crate) use parts::{Part, Parts};
pub use version::PROTOCOL;
pub(crate) use version::{Version, decode_mismatch, encode_mismatch};
