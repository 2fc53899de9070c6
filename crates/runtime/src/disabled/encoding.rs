//! Replaces `storage/encoding.rs` without the feature `disk`.

use std::borrow::Cow;

pub(super) fn decode(_: &[u8]) -> Cow<'_, str> {
    unreachable!("the builder offers no data directory")
}
