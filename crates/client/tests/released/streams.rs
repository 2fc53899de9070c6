//! A program may import `StreamExt` for its other streams. That trait also has a method `next`.

#![allow(dead_code, reason = "this only has to compile")]

#[allow(unused_imports, reason = "the method of the stream has to take precedence")]
use futures_util::StreamExt as _;
use roundelay_client::{Error, Event, Message, Stream};
use tokio::sync::Mutex;

type Next = Result<Option<Event<Message>>, Error>;

async fn owned(mut stream: Stream<Message>) -> Next {
    stream.next().await
}

async fn borrowed(stream: &mut Stream<Message>) -> Next {
    stream.next().await
}

async fn locked(stream: &Mutex<Stream<Message>>) -> Next {
    stream.lock().await.next().await
}

/// Through a `Box` or a `Pin`, a method call would find the trait first.
async fn boxed(mut stream: Box<Stream<Message>>) -> Next {
    Stream::next(&mut stream).await
}
