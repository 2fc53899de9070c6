//! Serves the files of the dashboard compressed, and lets browsers cache them.

use super::dashboard;
use axum::{
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse as _, Response},
};
use flate2::{Compression, write::GzEncoder};
use roundelay::core::id::hash64;
use std::io::Write as _;

/// Answers the request for a file, if there is one at this path.
pub(super) fn serve(path: &str, request: &HeaderMap) -> Option<Response> {
    let (kind, text) = dashboard::file(path)?;
    let tag = format!("W/\"{:016x}\"", hash64(text.as_bytes()));
    let lists = |name, wanted: &str| {
        let values = request.get_all(name).iter().filter_map(|value| value.to_str().ok());
        values.flat_map(|value| value.split(',')).any(|item| item.trim() == wanted)
    };

    let mut answer = if lists(header::IF_NONE_MATCH, &tag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else if lists(header::ACCEPT_ENCODING, "gzip") {
        ([(header::CONTENT_TYPE, kind), (header::CONTENT_ENCODING, "gzip")], compress(text))
            .into_response()
    } else {
        ([(header::CONTENT_TYPE, kind)], text).into_response()
    };

    // The browser asks whether its copy is current, because the agent may have been upgraded.
    let headers = answer.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    headers.insert(header::ETAG, tag.parse().expect("it is plain text"));
    Some(answer)
}

fn compress(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder
        .write_all(text.as_bytes())
        .and_then(|()| encoder.finish())
        .expect("a vector has no limit")
}
