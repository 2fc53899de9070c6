//! The versions of values.

use crate::{Error, api::cursor::version_bytes};
use bytes::Bytes;
use std::{fmt, str::FromStr};

/// The number of hexadecimal digits in the text of a version.
const DIGITS: usize = 32;

/// Identifies one change of a value, for [`PublishBuilder::if_version`](crate::PublishBuilder::if_version).
///
/// Its text is the same as in the commands and in Python.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Version(u128);

impl Version {
    /// Reads a version of the gRPC API, where an empty one means none.
    #[doc(hidden)]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self(u128::from_be_bytes(bytes.try_into().ok()?)))
    }

    pub(crate) fn to_bytes(self) -> Bytes {
        version_bytes(self.0)
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:0DIGITS$x}", self.0)
    }
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Version({self})")
    }
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let is_complete = text.len() == DIGITS && text.bytes().all(|it| it.is_ascii_hexdigit());

        match u128::from_str_radix(text, 16) {
            Ok(number) if is_complete => Ok(Self(number)),
            _ => Err(Error::invalid(format!(
                "a version has {DIGITS} hexadecimal digits; use the `version` of a value that you have read"
            ))),
        }
    }
}
