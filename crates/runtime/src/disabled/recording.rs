//! Replaces `driver/recording.rs` without the feature `recording`.

use crate::{clock::Clock, error::StartError};
use roundelay_core::{EffectOf, InputOf, Time, stack};
use std::{convert::Infallible, io, path::Path};

pub(crate) struct Recording {
    never: Infallible,
}

impl Recording {
    pub(crate) fn begin(
        _: &Path,
        _: stack::Config,
        _: [u8; 32],
        _: Clock,
    ) -> Result<Self, StartError> {
        unreachable!("the builder offers no recording")
    }

    pub(super) fn path(&self) -> &Path {
        match self.never {}
    }

    pub(super) fn input(&mut self, _: Time, _: &InputOf<stack::Stack>) -> io::Result<()> {
        match self.never {}
    }

    pub(super) fn effects(&mut self, _: &[EffectOf<stack::Stack>]) -> io::Result<()> {
        match self.never {}
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        match self.never {}
    }
}
