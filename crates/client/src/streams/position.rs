//! Says where a subscription continues.

use crate::{
    api::{
        cursor::{Cursor, RumorId},
        v1,
    },
    fault::{CallResult, Fault},
    history::{Fingerprint, OrderPosition},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Position {
    Cursor(#[serde(serialize_with = "to_base64", deserialize_with = "from_base64")] Bytes),
    Order(OrderPosition),
}

impl Position {
    /// Moves back, so that a reader gets its unfinished items again: these rumors, or all messages from this one on.
    pub(super) fn before(
        &self,
        rumors: impl Iterator<Item = RumorId>,
        message: Option<&v1::Message>,
    ) -> CallResult<Self> {
        Ok(match (self, message) {
            (Self::Cursor(cursor), _) => {
                let mut cursor = decode(cursor)?;
                rumors.for_each(|id| cursor.rewind(&id));
                Self::Cursor(cursor.encode())
            }
            (Self::Order(after), Some(first)) => {
                let fingerprint = Some(Fingerprint::of(first));
                Self::Order(OrderPosition { next: first.position, fingerprint, ..*after })
            }
            (Self::Order(_), None) => self.clone(),
        })
    }
}

pub(super) fn decode(cursor: &[u8]) -> CallResult<Cursor> {
    let reason = "the cursor is invalid, or needs a newer version of this program";
    Cursor::decode(cursor).ok_or_else(|| Fault::Other.because(reason))
}

pub(super) fn to_base64<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&BASE64_STANDARD.encode(bytes))
}

pub(super) fn from_base64<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
    BASE64_STANDARD.decode(String::deserialize(from)?).map(Bytes::from).map_err(D::Error::custom)
}
