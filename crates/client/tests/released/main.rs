//! A program written against the released client: the compiler names what it no longer finds.
//!
//! `api.rs` is generated, and uses every documented item of the last release. Hidden modules may change freely.

#[rustfmt::skip]
mod api;
mod streams;
