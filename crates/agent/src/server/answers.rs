//! Sends the answers that can be large, within a budget of memory.
//!
//! The gRPC library would copy each answer at once, and keep the largest buffer until the call ends. It could not take that
//! memory back from a client that has stopped reading.

use super::{
    budget::{Budget, Front, SMALL_BYTES},
    uploads::PREFIX_BYTES,
};
use bytes::{BufMut as _, Bytes};
use futures_util::{
    FutureExt as _, StreamExt as _,
    stream::{self, BoxStream},
};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::StreamBody;
use hyper::body::Frame;
use prost::Message;
use roundelay_client::api::{Codec, MESSAGE_BYTES_MAX, Reply, invalid, refused, unavailable};
use tokio::sync::mpsc;
use tonic::{Code, Status, Streaming, body::Body, codec::Codec as _};

/// Small answers are sent together up to this size.
const FULL_BYTES: usize = 32 << 10;
/// The connection gets a large answer in parts of this size.
const PART_BYTES: usize = 64 << 10;

const IDLE: &str = "the client has paused within a large message while others waited";

/// A response stream.
pub(super) type Items<T> = BoxStream<'static, Result<T, Status>>;

struct Answers<T> {
    items: Items<T>,
    budget: Budget,
    /// The last answer, if that was large.
    transfer: Option<Transfer>,
    /// The status that ends the call, once the earlier answers are sent.
    end: Option<Status>,
}

/// A large answer. A task has its memory, because the connection of a stalled client does not poll the body.
struct Transfer {
    parts: mpsc::Receiver<Bytes>,
    missing: usize,
}

/// Serves a call with one request.
pub(super) async fn serve<R, T, F>(
    request: Request<Body>,
    budget: &Budget,
    call: impl FnOnce(tonic::Request<R>) -> F,
) -> Response<Body>
where
    R: Message + Default + 'static,
    T: Message + 'static,
    F: Future<Output = Reply<Items<T>>>,
{
    let reply = async { call(decode(request).await?).await };
    let (metadata, items, _) = match reply.await {
        Ok(reply) => reply.into_parts(),
        Err(error) => return error.into_http(),
    };

    let mut response = Response::new(body(items, budget.clone()));
    *response.headers_mut() = metadata.into_headers();
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Lets [`serve`] take a call that has only one answer.
pub(super) async fn one<T: Send + 'static>(
    call: impl Future<Output = Reply<T>>,
) -> Reply<Items<T>> {
    Ok(call.await?.map(|answer| stream::iter([Ok(answer)]).boxed()))
}

async fn decode<R>(request: Request<Body>) -> Result<tonic::Request<R>, Status>
where
    R: Message + Default + 'static,
{
    let (parts, body) = request.into_parts();
    if parts.headers.get("grpc-encoding").is_some_and(|encoding| encoding != "identity") {
        return Err(refused(Code::Unimplemented, "the agent takes no compressed requests"));
    }

    let decoder = Codec::<(), R>::default().decoder();

    let mut messages = Streaming::new_request(decoder, body, None, Some(MESSAGE_BYTES_MAX));
    let message = messages.message().await?.ok_or_else(|| invalid("the call has no request"))?;

    // The connection would reset a call whose request is not read to its end.
    messages.trailers().await?;
    Ok(tonic::Request::from_http(Request::from_parts(parts, message)))
}

fn body<T: Message + 'static>(items: Items<T>, budget: Budget) -> Body {
    let answers = Answers { items, budget, transfer: None, end: None };

    let frames = stream::unfold(Some(answers), async |answers| {
        let mut answers = answers?;
        Some(match answers.next().await {
            Ok(data) => (Ok(Frame::data(data)), Some(answers)),
            Err(end) => (trailers(&end), None),
        })
    });
    Body::new(StreamBody::new(frames))
}

fn trailers(end: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::new();
    end.add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

impl<T: Message + 'static> Answers<T> {
    /// Returns the next bytes, or the status of the call at its end.
    async fn next(&mut self) -> Result<Bytes, Status> {
        let mut small = Vec::new();

        while small.is_empty() {
            if let Some(transfer) = self.transfer.as_mut().filter(|it| it.missing > 0) {
                let part = transfer.parts.recv().await.ok_or_else(|| unavailable(IDLE))?;
                transfer.missing -= part.len();
                return Ok(part);
            }
            if let Some(end) = self.end.take() {
                return Err(end);
            }

            let (item, front) = self.next_item().await;
            self.add(item, front, &mut small);
        }

        while small.len() < FULL_BYTES
            && self.transfer.is_none()
            && self.end.is_none()
            && let Some(item) = self.items.next().now_or_never()
        {
            self.add(item, None, &mut small);
        }
        Ok(small.into())
    }

    /// A reader of large messages queues before it takes the next one. Otherwise each reader in the queue could keep
    /// another message alive that the agent no longer stores.
    async fn next_item(&mut self) -> (Option<Result<T, Status>>, Option<Front>) {
        let has_more = futures_util::Stream::size_hint(&self.items).1 != Some(0);

        if self.transfer.take().is_some() && has_more {
            let front = self.budget.queue().await;
            if let Some(item) = self.items.next().now_or_never() {
                return (item, Some(front));
            }
        }
        (self.items.next().await, None)
    }

    fn add(&mut self, item: Option<Result<T, Status>>, front: Option<Front>, small: &mut Vec<u8>) {
        let answer = match item {
            Some(Ok(answer)) => answer,
            Some(Err(error)) => return self.end = Some(error),
            None => return self.end = Some(Status::ok("")),
        };

        let bytes = answer.encoded_len();
        if bytes <= SMALL_BYTES {
            return encode(&answer, bytes, small);
        }

        let (sender, parts) = mpsc::channel(1);
        tokio::spawn(transfer(answer, bytes, self.budget.clone(), front, sender));
        self.transfer = Some(Transfer { parts, missing: PREFIX_BYTES + bytes });
    }
}

/// Encodes a large answer in its turn, and passes it on while the client reads.
async fn transfer(
    answer: impl Message,
    bytes: usize,
    budget: Budget,
    front: Option<Front>,
    parts: mpsc::Sender<Bytes>,
) {
    let turn = async {
        let front = if let Some(front) = front { front } else { budget.queue().await };
        front.take(bytes).await
    };
    let _room = tokio::select! {
        biased;
        () = parts.closed() => return,
        room = turn => room,
    };

    let mut encoded = Vec::new();
    encode(&answer, bytes, &mut encoded);
    drop(answer);

    // A slice would keep the whole answer alive in the connection.
    for part in encoded.chunks(PART_BYTES) {
        let Some(Ok(place)) = budget.unless_idle(parts.reserve()).await else { return };
        place.send(Bytes::copy_from_slice(part));
    }
}

/// Appends an answer that has this many bytes.
fn encode(answer: &impl Message, bytes: usize, buffer: &mut Vec<u8>) {
    buffer.reserve(PREFIX_BYTES + bytes);
    buffer.put_u8(0);
    buffer.put_u32(bytes as u32);
    answer.encode(buffer).expect("a vector grows");
}

#[cfg(test)]
mod tests {
    use super::{super::budget::IDLE_MAX, *};
    use futures_util::TryStreamExt as _;
    use http::StatusCode;
    use roundelay_client::{
        api::{Failure, v1},
        connection::Answer,
    };
    use tokio::time::{Instant, sleep};

    const LARGE: usize = 4 * SMALL_BYTES;

    fn rumor(bytes: usize) -> v1::Rumor {
        v1::Rumor { payload: vec![7; bytes].into(), ..<_>::default() }
    }

    fn client(budget: &Budget, items: Vec<Result<v1::Rumor, Status>>) -> Streaming<v1::Rumor> {
        let body = body(stream::iter(items).boxed(), budget.clone());
        let decoder = Codec::<(), v1::Rumor>::default().decoder();
        Streaming::new_response(decoder, Answer(body), StatusCode::OK, None, None)
    }

    /// Returns a client that has read one small message, and has not begun the large one after it.
    async fn stalled(budget: &Budget) -> Streaming<v1::Rumor> {
        let mut client = client(budget, vec![Ok(rumor(1)), Ok(rumor(LARGE))]);
        assert_eq!(client.message().await.unwrap(), Some(rumor(1)));
        sleep(IDLE_MAX / 5).await;
        client
    }

    #[tokio::test(start_paused = true)]
    async fn answers_keep_their_order_and_precede_the_error() {
        let rumors = [0, 5, LARGE, 2 * LARGE, FULL_BYTES, 9, LARGE, 1].map(rumor);
        let items = rumors.iter().cloned().map(Ok).chain([Err(invalid("end"))]).collect();
        let mut client = client(&Budget::new(LARGE), items);

        for rumor in rumors {
            assert_eq!(client.message().await.unwrap(), Some(rumor));
        }
        assert_eq!(client.message().await.unwrap_err().message(), "end");
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_keeps_its_message_if_nobody_waits() {
        let budget = Budget::new(LARGE);
        let mut stalled = stalled(&budget).await;

        let began = Instant::now();
        let small: Vec<_> = client(&budget, vec![Ok(rumor(9))]).try_collect().await.unwrap();
        assert_eq!((small, Instant::now()), (vec![rumor(9)], began));

        sleep(12 * IDLE_MAX).await;
        assert_eq!(stalled.message().await.unwrap(), Some(rumor(LARGE)));
    }

    #[tokio::test(start_paused = true)]
    async fn stalled_reader_gives_way_and_is_told_to_read_again() {
        let budget = Budget::new(LARGE);
        let began = Instant::now();
        let mut stalled = stalled(&budget).await;

        let next: Vec<_> = client(&budget, vec![Ok(rumor(LARGE))]).try_collect().await.unwrap();
        assert_eq!((next, began.elapsed()), (vec![rumor(LARGE)], IDLE_MAX));
        assert_eq!(Failure::of(&stalled.message().await.unwrap_err()), Failure::RefusedForNow);
    }
}
