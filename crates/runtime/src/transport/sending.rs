//! Turns the queues of a link into pings, frames and slices, and writes them.

use super::{
    framing::{length, slice_length},
    pacer::Pacer,
    queue::Queues,
};
use bytes::{Buf as _, Bytes};
use roundelay_core::Time;
use std::{
    collections::VecDeque,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::AsyncWrite;

/// The maximum number of buffers in one write.
const BUFFERS: usize = 8;

/// The data that has left the queues, and is not written yet.
#[derive(Default)]
pub(super) struct Sending {
    /// The lengths of a ping and of a frame. Either may be left out.
    header: [u8; 8],
    /// How many bytes at the end of the header are still to be written.
    header_left: usize,
    /// The bytes that follow the header.
    chunks: VecDeque<Bytes>,
    /// The rest of the bulk frame that is being sent in slices.
    bulk: VecDeque<Bytes>,
    bulk_bytes: usize,
}

impl Sending {
    pub(super) fn bytes(&self) -> usize {
        self.bulk_bytes + self.chunks.iter().map(Bytes::len).sum::<usize>()
    }

    /// Prepares the next write if the last one is complete: a ping, urgent messages, and bulk data if
    /// `may_send_bulk`. Returns whether there is anything to write.
    pub(super) fn fill(
        &mut self,
        queues: &mut Queues,
        pacer: &mut Pacer,
        may_send_bulk: bool,
        now: Time,
    ) -> bool {
        if !self.is_done() {
            return true;
        }

        let has_ping = pacer.take_ping(now);
        let mut frame_bytes = queues.take_urgent(&mut self.chunks);
        if may_send_bulk {
            frame_bytes += self.add_bulk(queues, pacer, now);
        }

        // A ping is an empty frame, so its four bytes are zero.
        let length = length(frame_bytes);
        self.header[length.len()..].copy_from_slice(&length);
        self.header_left = length.len() * (usize::from(has_ping) + usize::from(frame_bytes > 0));
        !self.is_done()
    }

    /// Adds bulk data to the frame and returns its size, or adds a slice after the frame.
    fn add_bulk(&mut self, queues: &mut Queues, pacer: &mut Pacer, now: Time) -> usize {
        let has_begun = self.bulk_bytes > 0;
        if !has_begun {
            self.bulk_bytes = queues.take_bulk(&mut self.bulk);
        }

        let bytes = self.bulk_bytes.min(pacer.slice_bytes());
        if bytes == 0 {
            return 0;
        }

        let is_last = bytes == self.bulk_bytes;
        let is_slice = has_begun || !is_last;
        if is_slice {
            self.chunks.push_back(Bytes::copy_from_slice(&slice_length(bytes, is_last)));
        }
        self.move_bulk(bytes);

        pacer.on_sent(bytes);
        if is_last {
            queues.on_bulk_sent(pacer.round_trip(), now);
        }
        if is_slice { 0 } else { bytes }
    }

    fn move_bulk(&mut self, mut bytes: usize) {
        self.bulk_bytes -= bytes;
        while let Some(chunk) = self.bulk.pop_front_if(|chunk| chunk.len() <= bytes) {
            bytes -= chunk.len();
            self.chunks.push_back(chunk);
        }

        if bytes > 0
            && let Some(chunk) = self.bulk.front_mut()
        {
            self.chunks.push_back(chunk.split_to(bytes));
        }
    }

    fn is_done(&self) -> bool {
        self.header_left == 0 && self.chunks.is_empty()
    }

    pub(super) fn poll_write(
        &mut self,
        mut io: Pin<&mut impl AsyncWrite>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.is_done() {
            let mut buffers = [IoSlice::new(&[]); BUFFERS];
            buffers[0] = IoSlice::new(&self.header[self.header.len() - self.header_left..]);
            for (buffer, chunk) in buffers[1..].iter_mut().zip(&self.chunks) {
                *buffer = IoSlice::new(chunk);
            }

            let buffers = &buffers[..BUFFERS.min(1 + self.chunks.len())];
            match ready!(io.as_mut().poll_write_vectored(cx, buffers))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.advance(written),
            }
        }

        Poll::Ready(Ok(()))
    }

    fn advance(&mut self, mut written: usize) {
        let of_header = written.min(self.header_left);
        self.header_left -= of_header;
        written -= of_header;

        while let Some(chunk) = self.chunks.front_mut()
            && written >= chunk.len()
        {
            written -= chunk.len();
            self.chunks.pop_front();
        }

        if let Some(chunk) = self.chunks.front_mut() {
            chunk.advance(written);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::framing::Reader;
    use roundelay_core::link::Lane;
    use std::{future::poll_fn, time::Duration};

    /// Writes as much as the window allows.
    async fn write(sending: &mut Sending, queues: &mut Queues, pacer: &mut Pacer) -> Vec<u8> {
        let mut written = Vec::new();
        while sending.fill(queues, pacer, pacer.is_open(), Time::ZERO) {
            poll_fn(|cx| sending.poll_write(Pin::new(&mut written), cx)).await.unwrap();
        }
        written
    }

    #[tokio::test]
    async fn urgent_message_overtakes_a_frame_that_has_begun() {
        let mut sending = Sending::default();
        let mut queues = Queues::new(1 << 20, 1 << 20);
        let mut pacer = Pacer::new(Duration::from_millis(250));
        let mut written = write(&mut sending, &mut queues, &mut pacer).await;
        pacer.on_count(1, Time::ZERO);

        let large: Bytes = (0..100_000).map(|byte: u32| byte as u8).collect();
        queues.push(Lane::State, large.clone());
        written.extend(write(&mut sending, &mut queues, &mut pacer).await);
        assert!(sending.bytes() > 0, "the window is closed");

        queues.push(Lane::Urgent, "urgent".into());
        pacer.on_count(u64::MAX, Time::ZERO);
        written.extend(write(&mut sending, &mut queues, &mut pacer).await);

        let mut reader = Reader::default();
        let mut io = &written[..];
        let mut frames = Vec::new();
        while let Some(frame) = reader.frame(&mut io, 1 << 20).await.unwrap() {
            if !frame.is_empty() {
                frames.push(frame);
            }
        }
        assert_eq!(frames, ["urgent".into(), large]);
    }
}
