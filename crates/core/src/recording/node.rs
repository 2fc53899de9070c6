//! Recordings of a [`Node`]. They have the same bytes as those of a [`Stack`](crate::stack::Stack).

use super::{Entry, Error, Recorder, decode_entry, extend};
use crate::{
    node::Node,
    protocol::{EffectOf, InputOf},
    time::Time,
    trace::TraceHasher,
};
use alloc::vec::Vec;

impl Recorder {
    /// Like [`Self::write_input`], for a [`Node`].
    pub fn input(
        &mut self,
        time: Time,
        input: &InputOf<Node>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        self.write_timed(time, input, out)
    }

    /// Like [`Self::write_effects`], for a [`Node`].
    pub fn effects(&mut self, effects: &[EffectOf<Node>], out: &mut Vec<u8>) {
        self.write_hash(effects, out);
    }
}

/// Like [`read_entry`](super::read_entry), for a [`Node`].
pub fn entry(bytes: &[u8], last: bool) -> Result<Option<(Entry, usize)>, Error> {
    decode_entry(bytes, last)
}

/// Adds an input of a [`Node`] to a trace, and returns the hash for [`Entry::arrived`].
pub fn arrive(trace: &mut TraceHasher, time: Time, input: &InputOf<Node>) -> u64 {
    extend(trace, &(time, input))
}

/// Adds the effects of an input to a trace, and returns the hash for [`Entry::handled`].
pub fn handle(trace: &mut TraceHasher, effects: &[EffectOf<Node>]) -> u64 {
    extend(trace, effects)
}
