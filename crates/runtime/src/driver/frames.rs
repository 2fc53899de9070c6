//! Decodes the frames of the peers.

use super::{BATCH, Driver};
use crate::{
    transport::{framing::FrameError, inbound::FromPeer},
    wire::{self, Decoded, WireError},
};
use bytes::Bytes;
use roundelay_core::{Input, NodeId};
use std::io;

impl Driver {
    pub(super) fn on_peer(&mut self, FromPeer { peer, link, frame }: FromPeer) {
        if !matches!(frame, Ok(Some(_))) {
            self.flush_recording();
        }
        match frame {
            Ok(Some(frame)) => {
                if let Err(error) = self.on_frame(peer, link, frame) {
                    self.on_invalid_message(peer, link, error.to_string());
                }
            }
            Ok(None) => self.links.on_end(peer, link),
            Err(FrameError::Broken(kind)) => {
                self.links.on_end(peer, link);
                if kind == io::ErrorKind::ConnectionReset {
                    self.log(format!("{} reset the connection", self.shared.name_of(peer)));
                }
            }
            Err(error @ FrameError::TooLarge(_)) => {
                self.on_invalid_message(peer, link, error.to_string());
            }
        }
    }

    fn on_frame(&mut self, from: NodeId, link: u64, frame: Bytes) -> Result<(), WireError> {
        for bytes in wire::messages(frame) {
            let join = |part| self.links.add_part(from, link, part);
            match wire::decode(bytes?, &mut self.cache, join)? {
                Decoded::Message(message) => self.input(Input::Message { from, message }),
                Decoded::Names(names) => self.on_names(names),
                Decoded::Incomplete => {}
                Decoded::Unknown => self.unknown += 1,
            }
            if self.inputs >= BATCH {
                self.end_batch();
            }
        }
        Ok(())
    }

    /// Closes the link of a peer that sent an invalid message. The peer may connect again.
    fn on_invalid_message(&mut self, peer: NodeId, link: u64, reason: String) {
        self.shared.refusals.counts().garbage += 1;
        self.log(format!("{} sent an invalid message: {reason}", self.shared.name_of(peer)));
        self.links.close_incoming(peer, link, reason);
    }
}
