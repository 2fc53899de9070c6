//! Answers questions about the retained values.

use super::rumor_log::RumorLog;
use roundelay::{
    Topic,
    values::{Value, Version},
};
use roundelay_client::api::{
    cursor::version_bytes,
    invalid, topic,
    v1::{self, listen_request::Topics},
};
use tonic::Status;

/// A page ends with the value that brings it to this size, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// The most bytes that a value takes in a page, apart from topic and payload.
const VALUE_BYTES: usize = 128;

/// One page of the values on some topics.
pub(crate) async fn page(
    log: &RumorLog,
    request: v1::ValuesRequest,
) -> Result<v1::ValuesResponse, Status> {
    let v1::ValuesRequest { topic: name, is_pattern, after, sizes_only } = request;
    let wanted = topic(&name).map_err(invalid)?;
    let after = Topic::new(&after);

    let stored = log.open().await;
    let stored = stored.borrow();
    let pattern = Topics::Pattern(name);
    let found: Box<dyn Iterator<Item = _>> = if is_pattern {
        let later = stored.values.after(after.as_ref());
        Box::new(later.filter(|value| pattern.matches(value.topic.as_str())))
    } else {
        Box::new(stored.values.get(&wanted).into_iter())
    };

    let mut page = v1::ValuesResponse { catch_up: stored.catch_up.into(), ..<_>::default() };
    let mut bytes = 0;
    for value in found.filter(|value| value.payload.is_some()) {
        if bytes >= PAGE_BYTES {
            page.more = true;
            break;
        }

        let mut message = to_rumor(value);
        if sizes_only {
            message.payload.clear();
        }
        bytes += VALUE_BYTES + message.topic.len() + message.payload.len();
        page.values.push(v1::Value { message: Some(message), bytes: value.bytes() as u64 });
    }
    Ok(page)
}

/// A value as subscribers get it.
pub(super) fn to_rumor(value: &Value) -> v1::Rumor {
    let rumor = v1::Rumor {
        origin: value.origin.to_string(),
        payload: value.payload.clone().unwrap_or_default(),
        topic: value.topic.to_string(),
        time_ms: value.time_ms,
        ..<_>::default()
    };
    with_version(rumor, value.version, value.payload.is_none())
}

pub(super) fn with_version(rumor: v1::Rumor, version: Version, removed: bool) -> v1::Rumor {
    v1::Rumor { version: version_bytes(version.to_number()), removed, ..rumor }
}
