//! Decodes the files of the data directory that operators may edit.

use encoding_rs::UTF_8;
use std::borrow::Cow;

/// Decodes UTF-8, or the encoding that a byte order mark names. Invalid bytes become replacement characters.
pub(super) fn decode(bytes: &[u8]) -> Cow<'_, str> {
    UTF_8.decode(bytes).0
}
