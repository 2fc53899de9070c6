//! Reports the agent's error if a call ends in the middle of a message.
//!
//! The agent ends a call that way when its reader has stalled. The gRPC library would report only the incomplete
//! message, which looks like a lost connection.

use hyper::body::{Body, Frame};
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};
use tonic::{Code, Status, codegen::StdError};

/// The body of a response, which fails with the error in its trailers.
#[derive(Debug)]
pub struct Answer<B>(pub B);

impl<B: Body<Error: Into<StdError>> + Unpin> Body for Answer<B> {
    type Data = B::Data;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, StdError>>> {
        let frame = ready!(Pin::new(&mut self.0).poll_frame(cx));

        Poll::Ready(frame.map(|frame| {
            let frame = frame.map_err(Into::into)?;
            match frame.trailers_ref().and_then(Status::from_header_map) {
                Some(status) if status.code() != Code::Ok => Err(status.into()),
                _ => Ok(frame),
            }
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_end_stream()
    }
}
