//! The stored form of a record, with its format, its owner and a checksum. The checksum also
//! detects damage that redb's own checksums do not cover.

use super::{
    checksum::{seal, unseal},
    inventory::Inventory,
};
use crate::wire::{self, WireError, v1};
use prost::Message as _;
use roundelay_core::{Name, view::Record};

/// The version of the format. A program refuses a higher one, and reads all lower ones. Optional fields need no new
/// version, unless it is unsafe to skip them.
pub(super) const FORMAT: u32 = 6;

/// A record, and the node that it belongs to.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Envelope {
    pub(super) node: Name,
    pub(super) format: u32,
    pub(super) program: String,
    pub(super) record: Option<v1::Record>,
    pub(super) inventory: Inventory,
}

/// The reason why bytes are not a valid envelope.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unreadable {
    #[error("its record is missing")]
    Missing,
    #[error("the checksum of its record is wrong")]
    Checksum,
    /// The checksum is correct, but the content is not valid.
    #[error("its record is impossible: {0}")]
    Impossible(#[from] WireError),
    #[error("one of its holds is not readable")]
    Hold,
    #[error("some of its holds are missing")]
    MissingHolds,
    /// A newer version has written the record.
    #[error("written by version {program}")]
    Newer { program: String },
}

impl From<prost::DecodeError> for Unreadable {
    fn from(error: prost::DecodeError) -> Self {
        Self::Impossible(error.into())
    }
}

impl Envelope {
    pub(super) fn new(node: &Name, record: Option<&Record>) -> Self {
        let program = env!("CARGO_PKG_VERSION").to_owned();
        let record = record.map(wire::from_record);
        Self {
            node: node.clone(),
            format: FORMAT,
            program,
            record,
            inventory: Inventory::default(),
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        seal(&v1::Kept {
            format: self.format,
            program: self.program.clone(),
            node: self.node.to_string(),
            record: self.record.as_ref().map(|record| record.encode_to_vec().into()),
            completeness: wire::from_completeness(self.inventory.completeness),
            value_writes: self.inventory.values,
            job_writes: self.inventory.jobs,
        })
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, Unreadable> {
        let kept = unseal(bytes).ok_or(Unreadable::Checksum)?;
        let kept = v1::Kept::decode(kept)?;
        let inventory = Inventory {
            completeness: wire::to_completeness(kept.completeness),
            values: kept.value_writes,
            jobs: kept.job_writes,
        };

        let v1::Kept { format, program, node, record, .. } = kept;
        if format > FORMAT {
            return Err(Unreadable::Newer { program });
        }

        let node = Name::new(&node).map_err(|_| WireError::Field("name"))?;
        let record = record.map(v1::Record::decode).transpose()?;
        Ok(Self { node, format, program, record, inventory })
    }

    pub(super) fn record(self) -> Result<Option<Record>, Unreadable> {
        let Some(record) = self.record else { return Ok(None) };

        match wire::to_record(record)? {
            Some(record) => Ok(Some(record)),
            None => Err(Unreadable::Newer { program: self.program }),
        }
    }
}
