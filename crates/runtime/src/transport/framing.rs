//! Frames on a connection. Each frame starts with its length: four bytes in network order.
//!
//! A large frame may be sent in *slices*, so that other frames can overtake it.

use bytes::{Buf as _, Bytes, BytesMut};
use prost::Message;
use std::{
    future::{Future as _, poll_fn},
    io,
    pin::pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The first bytes of a caller. No HTTP request, TLS handshake or text begins like this.
pub(crate) const PREFACE: [u8; 8] = *b"\x9dRNDL/1\n";

const LENGTH: usize = size_of::<u32>();
/// The bit of a length that marks a slice, and the one that marks the last slice of a frame.
const SLICE: u32 = 1 << 31;
const LAST_SLICE: u32 = 1 << 30;
/// The minimum size of the read buffer, in bytes.
const READ_BYTES: usize = 8 << 10;
/// The buffer for a larger frame grows as its data arrives, because the length may be a lie.
const TRUSTED_BYTES: usize = 128 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("connection lost: {0}")]
    Broken(io::ErrorKind),
    #[error("a frame of {0} bytes is too large")]
    TooLarge(usize),
}

pub(crate) fn length(len: usize) -> [u8; LENGTH] {
    u32::try_from(len).expect("frames are much smaller than 4 GiB").to_be_bytes()
}

/// Returns the bytes that precede a slice.
pub(super) fn slice_length(len: usize, is_last: bool) -> [u8; LENGTH] {
    let marks = if is_last { SLICE | LAST_SLICE } else { SLICE };
    (u32::from_be_bytes(length(len)) | marks).to_be_bytes()
}

pub(crate) fn framed(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut frame = BytesMut::with_capacity(LENGTH + len);
    frame.extend_from_slice(&length(len));
    message.encode(&mut frame).expect("the buffer grows");

    frame.freeze()
}

/// Splits the data of a connection into frames.
#[derive(Default)]
pub(crate) struct Reader {
    buffer: BytesMut,
    /// The slices of an incomplete frame.
    slices: BytesMut,
}

impl Reader {
    /// Returns the next frame, or `None` if the connection has ended after the last one.
    pub(crate) fn poll_frame(
        &mut self,
        io: &mut (impl AsyncRead + Unpin),
        bytes_max: usize,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<Bytes>, FrameError>> {
        loop {
            let missing = self.missing(bytes_max)?;
            if missing == 0 {
                let Some(frame) = self.take() else { continue };
                return Poll::Ready(Ok(Some(frame)));
            }

            let trusted = missing.min(TRUSTED_BYTES.max(self.buffer.len()));
            self.buffer.reserve(trusted.max(READ_BYTES));
            match ready!(pin!(io.read_buf(&mut self.buffer)).poll(cx)) {
                Ok(0) if self.buffer.is_empty() => return Poll::Ready(Ok(None)),
                Ok(0) => return Poll::Ready(Err(FrameError::Broken(io::ErrorKind::UnexpectedEof))),
                Ok(_) => {}
                Err(error) => return Poll::Ready(Err(FrameError::Broken(error.kind()))),
            }
        }
    }

    pub(crate) async fn frame(
        &mut self,
        io: &mut (impl AsyncRead + Unpin),
        bytes_max: usize,
    ) -> Result<Option<Bytes>, FrameError> {
        poll_fn(|cx| self.poll_frame(io, bytes_max, cx)).await
    }

    /// Returns how many bytes of the first frame or slice are missing.
    fn missing(&self, bytes_max: usize) -> Result<usize, FrameError> {
        let Some(header) = self.buffer.first_chunk() else { return Ok(LENGTH) };
        let header = u32::from_be_bytes(*header);
        let length = length_in(header);

        let whole = if header & SLICE == 0 { length } else { self.slices.len() + length };
        if whole > bytes_max {
            return Err(FrameError::TooLarge(whole));
        }

        Ok((LENGTH + length).saturating_sub(self.buffer.len()))
    }

    /// Removes the first frame or slice from the buffer. Returns the frame if it is complete.
    fn take(&mut self) -> Option<Bytes> {
        let header = self.buffer.get_u32();
        let content = self.buffer.split_to(length_in(header));
        if header & SLICE == 0 {
            return Some(content.freeze());
        }

        self.slices.extend_from_slice(&content);
        if header & LAST_SLICE == 0 {
            return None;
        }

        Some(std::mem::take(&mut self.slices).freeze())
    }
}

fn length_in(header: u32) -> usize {
    let length = if header & SLICE == 0 { header } else { header & !(SLICE | LAST_SLICE) };
    length as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn frames(bytes: &[u8], bytes_max: usize) -> (Vec<Bytes>, Result<(), FrameError>) {
        let mut reader = Reader::default();
        let mut io = bytes;
        let mut frames = Vec::new();

        loop {
            match reader.frame(&mut io, bytes_max).await {
                Ok(Some(frame)) => frames.push(frame),
                Ok(None) => return (frames, Ok(())),
                Err(error) => return (frames, Err(error)),
            }
        }
    }

    #[tokio::test]
    async fn frames_have_the_announced_length() {
        let large = vec![7; 3 * TRUSTED_BYTES];
        let bytes = [&length(2)[..], b"ab", &length(0), &length(large.len()), &large].concat();

        let (whole, end) = frames(&bytes, large.len()).await;
        assert_eq!(whole, [&b"ab"[..], b"", &large]);
        assert_eq!(end, Ok(()));

        let (some, end) = frames(&bytes[..9], 9).await;
        assert_eq!(some, [&b"ab"[..]]);
        assert_eq!(end, Err(FrameError::Broken(io::ErrorKind::UnexpectedEof)));
    }

    #[tokio::test]
    async fn frames_overtake_slices() {
        let first = slice_length(2, false);
        let last = slice_length(3, true);
        let bytes = [&first[..], b"ab", &length(1), b"!", &last, b"cde"].concat();

        assert_eq!(frames(&bytes, 5).await, (vec!["!".into(), "abcde".into()], Ok(())));
        assert_eq!(frames(&bytes, 4).await, (vec!["!".into()], Err(FrameError::TooLarge(5))));
    }

    #[tokio::test]
    async fn false_length_takes_no_memory() {
        assert_eq!(frames(b"GET / HTTP/1.1", 9).await.1, Err(FrameError::TooLarge(0x4745_5420)));

        let mut reader = Reader::default();
        let mut cut = &[&length(4 << 20)[..], b"little"].concat()[..];
        assert!(reader.frame(&mut cut, 4 << 20).await.is_err());
        assert!(reader.buffer.capacity() <= 2 * TRUSTED_BYTES);
    }
}
