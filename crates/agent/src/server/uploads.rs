//! Reads a large request only when the agent has memory for it. Until then, flow control holds its client back.

use super::budget::{Budget, Room, SMALL_BYTES};
use bytes::{Buf as _, Bytes};
use futures_util::{TryStreamExt as _, stream};
use http::Request;
use http_body_util::{BodyDataStream, BodyExt as _, StreamBody};
use hyper::body::Frame;
use roundelay_client::api::{MESSAGE_BYTES_MAX, unavailable};
use std::sync::{Arc, Mutex, PoisonError};
use tonic::{Status, body::Body};

/// In gRPC, a flag and a length precede each message.
pub(super) const PREFIX_BYTES: usize = 5;

const IDLE: &str =
    "the client has paused within a large message while others waited; send it again";
const CROWDED: &str = "too many large messages are waiting for their turn; try again";

/// The memory of the last request of a call. Clones share it, and the last one frees it.
#[derive(Clone, Default)]
pub(crate) struct Turn(Arc<Mutex<Option<Room>>>);

/// The number of requests in a call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Requests {
    One,
    /// The call reads the next one when it has passed on the last.
    Many,
}

struct Upload {
    chunks: BodyDataStream<Body>,
    /// The bytes that have arrived, and were not passed on.
    unread: Bytes,
    /// The bytes that the current message still lacks.
    missing: usize,
    has_turn: bool,
    requests: Requests,
    budget: Budget,
    turn: Turn,
}

/// Lets a call wait before each large request. The caller keeps the turn for as long as the call has its request.
pub(super) fn in_turn(
    call: Request<Body>,
    budget: &Budget,
    requests: Requests,
) -> (Request<Body>, Turn) {
    let (mut parts, body) = call.into_parts();
    let turn = Turn::default();
    let upload = Upload {
        chunks: body.into_data_stream(),
        unread: Bytes::new(),
        missing: 0,
        has_turn: false,
        requests,
        budget: budget.clone(),
        turn: turn.clone(),
    };

    let frames = stream::try_unfold(upload, async |mut upload| {
        Ok::<_, Status>(upload.next().await?.map(|part| (Frame::data(part), upload)))
    });
    parts.extensions.insert(turn.clone());
    (Request::from_parts(parts, Body::new(StreamBody::new(frames))), turn)
}

impl Turn {
    /// Returns the turn of a call. The calls of the agent itself need none.
    pub(crate) fn of<T>(call: &tonic::Request<T>) -> Self {
        call.extensions().get().cloned().unwrap_or_default()
    }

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

        let part = self.read(self.missing).await?;
        self.missing -= part.as_ref().map_or(0, Bytes::len);
        Ok(part)
    }

    /// Returns the prefix of the next message. The gRPC library allocates the whole message when it sees that.
    async fn begin_message(&mut self) -> Result<Option<Bytes>, Status> {
        if self.requests == Requests::Many {
            self.turn.end();
            self.has_turn = false;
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
        if (SMALL_BYTES + 1..=MESSAGE_BYTES_MAX).contains(&self.missing) {
            self.has_turn = true;
            self.turn.end();
            let room = self.budget.admit(self.missing).await.ok_or_else(|| unavailable(CROWDED))?;
            self.turn.set(Some(room));
        }
        Ok(Some(prefix.into()))
    }

    /// Returns up to this many bytes, or None at the end of the body.
    async fn read(&mut self, bytes: usize) -> Result<Option<Bytes>, Status> {
        while self.unread.is_empty() {
            let next = if self.has_turn {
                let next = self.budget.unless_idle(self.chunks.try_next()).await;
                next.ok_or_else(|| unavailable(IDLE))?
            } else {
                self.chunks.try_next().await
            };

            let Some(chunk) = next? else { return Ok(None) };
            self.unread = chunk;
        }
        Ok(Some(self.unread.split_to(bytes.min(self.unread.len()))))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::budget::IDLE_MAX,
        Requests::{Many, One},
        *,
    };
    use futures_util::{Stream, StreamExt as _};
    use roundelay_client::api::Failure;
    use tokio::time::timeout;

    const LARGE: usize = 2 * SMALL_BYTES;

    fn message(bytes: usize) -> Vec<u8> {
        [&[0][..], &(bytes as u32).to_be_bytes(), &vec![7; bytes]].concat()
    }

    fn call(chunks: impl Stream<Item = Vec<u8>> + Send + 'static) -> Request<Body> {
        let frames = chunks.map(|it| Ok::<_, Status>(Frame::data(Bytes::from(it))));
        Request::new(Body::new(StreamBody::new(frames)))
    }

    /// Returns the turn, or None if the request still waits after a minute.
    async fn upload(budget: &Budget, request: Vec<u8>, requests: Requests) -> Option<Turn> {
        let chunks: Vec<_> = request.chunks(4093).map(<[u8]>::to_vec).collect();
        let (call, turn) = in_turn(call(stream::iter(chunks)), budget, requests);

        let read = timeout(12 * IDLE_MAX, call.into_body().collect()).await.ok()?;
        assert_eq!(read.unwrap().to_bytes(), request);
        Some(turn)
    }

    #[tokio::test(start_paused = true)]
    async fn only_large_requests_wait_for_their_turn() {
        let budget = Budget::new(LARGE);
        let first = upload(&budget, message(2 * LARGE), One).await.unwrap();

        assert!(upload(&budget, message(LARGE), One).await.is_none());
        assert!(upload(&budget, message(SMALL_BYTES), One).await.is_some());
        assert!(upload(&budget, vec![0, 255, 0, 0, 0, 1], One).await.is_some());

        first.end();
        assert!(upload(&budget, message(LARGE), One).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn stream_has_a_turn_for_each_message() {
        let budget = Budget::new(LARGE);
        let messages = [4086, LARGE, 0, LARGE].map(message).concat();

        let _first = upload(&budget, messages, Many).await.unwrap();
        assert!(upload(&budget, message(LARGE), One).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn paused_client_loses_its_turn_only_if_another_one_waits() {
        let budget = Budget::new(LARGE);
        let half = stream::iter([message(LARGE)[..LARGE / 2].to_vec()]).chain(stream::pending());
        let mut paused = tokio::spawn(in_turn(call(half), &budget, One).0.into_body().collect());
        assert!(timeout(12 * IDLE_MAX, &mut paused).await.is_err());

        assert!(upload(&budget, message(LARGE), One).await.is_some());
        assert_eq!(Failure::of(&paused.await.unwrap().unwrap_err()), Failure::RefusedForNow);
    }
}
