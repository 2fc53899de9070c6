//! The receiving side of links.

use super::{
    channel::Channel,
    framing::{FrameError, Reader, framed},
};
use crate::{
    bounded_queue::DriverWaker,
    ready_flag::ReadyFlag,
    wire::{FRAME_BYTES_MAX, v1},
};
use bytes::{Buf as _, Bytes};
use futures_util::task::AtomicWaker;
use roundelay_core::NodeId;
use std::{
    io,
    pin::Pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};
use tokio::io::AsyncWrite;

static LINKS: AtomicU64 = AtomicU64::new(1);

/// A link on which a peer sends. The driver reads it directly.
pub(crate) struct Inbound {
    peer: NodeId,
    /// Identifies this link within the process.
    pub(crate) link: u64,
    /// `None` once the link has ended.
    io: Option<Channel>,
    frames: Reader,
    pings: Pings,
    pub(crate) closer: Arc<Closer>,
}

/// Closes an incoming link when it is polled next.
#[derive(Default)]
pub(crate) struct Closer {
    reason: OnceLock<String>,
    reader: AtomicWaker,
}

impl Closer {
    /// Closes the link, and sends the reason to the peer.
    pub(crate) fn close(&self, reason: String) {
        // Only the first reason counts.
        let _ = self.reason.set(reason);
        self.reader.wake();
    }
}

pub(crate) struct FromPeer {
    pub(crate) peer: NodeId,
    pub(crate) link: u64,
    /// Encoded messages, or `None` if the peer has closed the link.
    pub(crate) frame: Result<Option<Bytes>, FrameError>,
}

impl Inbound {
    /// Creates a link on which `peer` sends. `frames` may contain data that arrived after its introduction.
    pub(crate) fn new(peer: NodeId, io: Channel, frames: Reader) -> Self {
        let link = LINKS.fetch_add(1, Ordering::Relaxed);
        Self { peer, link, io: Some(io), frames, pings: Pings::default(), closer: Arc::default() }
    }

    /// Returns what has arrived, or `None` if the link has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<FromPeer>> {
        self.closer.reader.register(cx.waker());
        if let Some(reason) = self.closer.reason.get()
            && let Some(io) = self.io.take()
        {
            io.end_with(refused(reason.clone()));
        }

        let Some(io) = &mut self.io else { return Poll::Ready(None) };
        let frame = ready!(poll_frame(&mut self.frames, &mut self.pings, io, cx));
        match frame {
            Ok(Some(_)) => {}
            Ok(None) | Err(FrameError::Broken(_)) => self.io = None,
            Err(error @ FrameError::TooLarge(_)) => self.closer.close(error.to_string()),
        }

        Poll::Ready(Some(FromPeer { peer: self.peer, link: self.link, frame }))
    }
}

/// All incoming links.
pub(crate) struct Inbounds {
    links: Vec<(ReadyFlag, Inbound)>,
    /// The link that is polled first. It rotates, so that no link starves.
    turn: usize,
    driver: DriverWaker,
}

impl Inbounds {
    pub(crate) fn new(driver: DriverWaker) -> Self {
        Self { links: Vec::new(), turn: 0, driver }
    }

    pub(crate) fn push(&mut self, inbound: Inbound) {
        self.links.push((ReadyFlag::new(&self.driver), inbound));
    }

    pub(crate) fn poll(&mut self) -> Poll<FromPeer> {
        for _ in 0..self.links.len() {
            if self.turn >= self.links.len() {
                self.turn = 0;
            }

            let (is_ready, inbound) = &mut self.links[self.turn];
            match is_ready.poll(|cx| inbound.poll(cx)) {
                Poll::Ready(Some(received)) => {
                    self.turn += 1;
                    return Poll::Ready(received);
                }
                // `remove` keeps the order, so that every other link is polled in this round. Otherwise a link
                // might never wake the driver again.
                Poll::Ready(None) => drop(self.links.remove(self.turn)),
                Poll::Pending => self.turn += 1,
            }
        }

        Poll::Pending
    }
}

/// Returns the next frame that is not empty. An empty frame is a ping, and is answered.
fn poll_frame(
    frames: &mut Reader,
    pings: &mut Pings,
    io: &mut Channel,
    cx: &mut Context<'_>,
) -> Poll<Result<Option<Bytes>, FrameError>> {
    let io = io.stream();
    let frame = loop {
        match frames.poll_frame(io, FRAME_BYTES_MAX, cx) {
            Poll::Ready(Ok(Some(frame))) if frame.is_empty() => pings.read += 1,
            other => break other,
        }
    };

    // A blocked answer wakes the driver later. After an error, the remaining frames are still read.
    let _ = pings.poll_answer(Pin::new(io), cx);
    frame
}

/// The pings of a peer. One answer covers all that were read before it.
#[derive(Default)]
struct Pings {
    read: u64,
    answered: u64,
    /// The unwritten rest of the last answer, until that is flushed.
    answer: Option<Bytes>,
}

impl Pings {
    fn poll_answer(
        &mut self,
        mut io: Pin<&mut impl AsyncWrite>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match &mut self.answer {
                None if self.answered == self.read => return Poll::Ready(Ok(())),
                None => {
                    self.answered = self.read;
                    let kind = Some(v1::answer::Kind::Pings(self.read));
                    self.answer = Some(framed(&v1::Answer { kind }));
                }
                Some(rest) if rest.is_empty() => {
                    ready!(io.as_mut().poll_flush(cx))?;
                    self.answer = None;
                }
                Some(rest) => match ready!(io.as_mut().poll_write(cx, rest))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => rest.advance(written),
                },
            }
        }
    }
}

/// Encodes the reason for refusing or ending a link.
pub(crate) fn refused(reason: String) -> Bytes {
    let refused = v1::answer::Kind::Refused(v1::Refused { reason, ..<_>::default() });
    framed(&v1::Answer { kind: Some(refused) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        testing::until,
        transport::{framing::length, tests::socket_pair},
    };
    use std::{sync::atomic::AtomicBool, task::Wake, time::Duration};
    use tokio::{io::AsyncWriteExt as _, time::sleep};

    /// Whether the driver was woken.
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Release);
        }
    }

    async fn next(links: &mut Inbounds) -> Option<Bytes> {
        loop {
            if let Poll::Ready(received) = links.poll() {
                return received.frame.unwrap();
            }
            sleep(Duration::from_millis(1)).await;
        }
    }

    #[tokio::test]
    async fn data_wakes_driver_after_another_link_ended() {
        let mut links = Inbounds::new(DriverWaker::default());
        let mut peers = Vec::new();
        for name in ["p1", "p2", "p3"] {
            let (peer, io) = socket_pair().await;
            peers.push(peer);
            links.push(Inbound::new(NodeId::from_name(name), io.into(), Reader::default()));
        }

        let frame = [&length(1)[..], b"x"].concat();
        peers[0].shutdown().await.unwrap();
        assert_eq!(next(&mut links).await, None);
        peers[1].write_all(&frame).await.unwrap();
        assert_eq!(next(&mut links).await.unwrap(), "x");

        let woken = Arc::new(Woken(AtomicBool::new(false)));
        links.driver.register(&Arc::clone(&woken).into());
        assert!(links.poll().is_pending());

        peers[1].write_all(&frame).await.unwrap();
        until("the driver is woken", || woken.0.load(Ordering::Acquire)).await;
    }
}
