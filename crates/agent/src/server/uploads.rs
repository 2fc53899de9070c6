//! Reads a large request only when the agent has memory for it. Until then, flow control holds its client back.

use super::budget::{Budget, Room, SMALL_BYTES};
use bytes::{Buf as _, Bytes};
use futures_util::{TryStreamExt as _, stream};
use http_body_util::{BodyDataStream, BodyExt as _, StreamBody};
use hyper::body::Frame;
use roundelay_client::api::{MESSAGE_BYTES_MAX, unavailable};
use std::sync::{Arc, Mutex, PoisonError};
use tonic::{Status, body::Body};

/// In gRPC, a flag and a length precede each message.
pub(super) const PREFIX_BYTES: usize = 5;

const IDLE: &str =
    "the client has paused within a large message while others waited; send it again";

/// The memory of the last request of a call. Clones share it, and the last one frees it.
#[derive(Clone, Default)]
pub(crate) struct Turn(Arc<Mutex<Option<Room>>>);

struct Upload {
    chunks: BodyDataStream<Body>,
    /// The bytes that have arrived, and were not passed on.
    unread: Bytes,
    /// The bytes that the current message still lacks, and whether it has a turn.
    missing: usize,
    is_large: bool,
    /// Whether the call has many requests. It reads the next one when it has passed on the last.
    is_stream: bool,
    budget: Budget,
    turn: Turn,
}

/// Returns a body that waits before each large message. The caller keeps the turn for as long as the call has its request.
pub(super) fn in_turn(body: Body, budget: Budget, is_stream: bool) -> (Body, Turn) {
    let turn = Turn::default();
    let upload = Upload {
        chunks: body.into_data_stream(),
        unread: Bytes::new(),
        missing: 0,
        is_large: false,
        is_stream,
        budget,
        turn: turn.clone(),
    };

    let frames = stream::try_unfold(upload, async |mut upload| {
        Ok::<_, Status>(upload.next().await?.map(|part| (Frame::data(part), upload)))
    });
    (Body::new(StreamBody::new(frames)), turn)
}

impl Turn {
    /// Lets the next client in, because the call no longer has a copy of its payload.
    pub(crate) fn end(&self) {
        self.set(None);
    }

    fn set(&self, room: Option<Room>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = room;
    }
}

impl Upload {
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        if self.missing == 0 {
            return self.begin_message().await;
        }

        let part = if self.is_large {
            let budget = self.budget.clone();
            budget.unless_idle(self.read(self.missing)).await.ok_or_else(|| unavailable(IDLE))??
        } else {
            self.read(self.missing).await?
        };
        self.missing -= part.as_ref().map_or(0, Bytes::len);
        Ok(part)
    }

    /// Returns the prefix of the next message. The gRPC library allocates the whole message when it sees that.
    async fn begin_message(&mut self) -> Result<Option<Bytes>, Status> {
        if self.is_stream {
            self.turn.end();
        }

        let mut prefix = Vec::new();
        while prefix.len() < PREFIX_BYTES {
            // The library reports a prefix that is cut short, and a message that is too large.
            let Some(part) = self.read(PREFIX_BYTES - prefix.len()).await? else {
                return Ok((!prefix.is_empty()).then(|| prefix.into()));
            };
            prefix.extend(part);
        }

        self.missing = (&prefix[1..]).get_u32() as usize;
        self.is_large = (SMALL_BYTES + 1..=MESSAGE_BYTES_MAX).contains(&self.missing);
        if self.is_large {
            self.turn.end();
            self.turn.set(Some(self.budget.queue().await.take(self.missing).await));
        }
        Ok(Some(prefix.into()))
    }

    /// Returns up to this many bytes, or None at the end of the body.
    async fn read(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        while self.unread.is_empty() {
            let Some(chunk) = self.chunks.try_next().await? else { return Ok(None) };
            self.unread = chunk;
        }
        Ok(Some(self.unread.split_to(bytes.min(self.unread.len()))))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::budget::IDLE_MAX, *};
    use futures_util::{Stream, StreamExt as _};
    use roundelay_client::api::Failure;
    use tokio::time::timeout;

    const LARGE: usize = 2 * SMALL_BYTES;

    fn message(bytes: usize) -> Vec<u8> {
        [&[0][..], &(bytes as u32).to_be_bytes(), &vec![7; bytes]].concat()
    }

    fn body(chunks: impl Stream<Item = Vec<u8>> + Send + 'static) -> Body {
        Body::new(StreamBody::new(chunks.map(|it| Ok::<_, Status>(Frame::data(Bytes::from(it))))))
    }

    /// Returns the turn, or None if the request still waits after a minute.
    async fn upload(budget: &Budget, request: Vec<u8>, is_stream: bool) -> Option<Turn> {
        let chunks: Vec<_> = request.chunks(4093).map(<[u8]>::to_vec).collect();
        let (body, turn) = in_turn(body(stream::iter(chunks)), budget.clone(), is_stream);

        let read = timeout(12 * IDLE_MAX, body.collect()).await.ok()?;
        assert_eq!(read.unwrap().to_bytes(), request);
        Some(turn)
    }

    #[tokio::test(start_paused = true)]
    async fn only_large_requests_wait_for_their_turn() {
        let budget = Budget::new(LARGE);
        let first = upload(&budget, message(2 * LARGE), false).await.unwrap();

        assert!(upload(&budget, message(LARGE), false).await.is_none());
        assert!(upload(&budget, message(SMALL_BYTES), false).await.is_some());
        assert!(upload(&budget, vec![0, 255, 0, 0, 0, 1], false).await.is_some());

        first.end();
        assert!(upload(&budget, message(LARGE), false).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn stream_has_a_turn_for_each_message() {
        let budget = Budget::new(LARGE);
        let messages = [4086, LARGE, 0, LARGE].map(message).concat();

        let _first = upload(&budget, messages, true).await.unwrap();
        assert!(upload(&budget, message(LARGE), false).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn paused_client_loses_its_turn_only_if_another_one_waits() {
        let budget = Budget::new(LARGE);
        let half = stream::iter([message(LARGE)[..LARGE / 2].to_vec()]).chain(stream::pending());
        let mut paused = tokio::spawn(in_turn(body(half), budget.clone(), false).0.collect());
        assert!(timeout(12 * IDLE_MAX, &mut paused).await.is_err());

        assert!(upload(&budget, message(LARGE), false).await.is_some());
        assert_eq!(Failure::of(&paused.await.unwrap().unwrap_err()), Failure::RefusedForNow);
    }
}
