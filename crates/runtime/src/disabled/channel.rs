//! Replaces `transport/channel.rs` without the feature `tls`: every connection is plain TCP.

pub(crate) type Channel = super::graceful::GracefulStream;

impl Channel {
    pub(super) fn stream(&mut self) -> &mut Self {
        self
    }
}
