//! The HTTP front end of an agent: probes, metrics, and the dashboard with its feeds.

mod assets;
pub(crate) mod chat;
pub mod dashboard;
pub(crate) mod feed;
mod group_feed;
pub(crate) mod introduction;
pub(crate) mod metrics;

use crate::{
    admission::{Caller, Origin},
    chat::Draft,
    messages::Messages,
    picture::parts::Parts,
    status::StatusSource,
    web::{INTRODUCTION_PATH, Introduction},
};
use axum::{
    Extension, Json, Router,
    extract::{DefaultBodyLimit, Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Uri, Version, header, uri::Authority},
    middleware::{self, Next},
    response::{
        IntoResponse, Response,
        sse::{Event, KeepAlive, Sse},
    },
    routing::{get, post},
};
use chat::Outbox;
use feed::Source;
use futures_util::{Stream, StreamExt};
use metrics::Metrics;
use roundelay_agent_core::readiness::Need;
use roundelay_client::api::{random_series, v1};
use roundelay_program::Shutdown;
use serde::Deserialize;
use serde_json::json;
use std::{convert::Infallible, fmt::Display, net::IpAddr, sync::Arc};

/// The largest message that a page may send, in bytes.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// With this query, `/metrics` runs no checks.
const WITHOUT_FINDINGS: &str = "findings=off";

const METRICS_ARE_CLOSED: &str = "other machines get the metrics only with the key of the group; to open them to \
                                  everybody, start the agent with --public-metrics";
const USE_LOCALHOST: &str = "use localhost or 127.0.0.1 as the host in the address";

/// The headers of every response that does not set them itself. They isolate the pages from other sites.
const HEADERS: [(HeaderName, &str); 6] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::CACHE_CONTROL, "no-store"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

/// The parts of the agent that the HTTP front end uses.
pub(crate) struct FrontEnd {
    pub(crate) status: Arc<StatusSource>,
    pub(crate) metrics: Metrics,
    pub(crate) feed: Arc<Source>,
    pub(crate) picture: Arc<Parts>,
    pub(crate) messages: Arc<Messages>,
    pub(crate) outbox: Outbox,
    /// Signals that the agent has left its group.
    pub(crate) left: Shutdown,
}

/// All routes except the gRPC calls.
pub(crate) fn routes(front: FrontEnd) -> Router {
    Router::new()
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .route(INTRODUCTION_PATH, get(introduce))
        .route("/api/feed", get(own))
        .route("/api/group", get(group))
        .route("/api/picture", get(picture))
        .route("/api/mark", get(mark))
        .route("/api/send", post(send))
        .route("/api/publish", post(publish))
        .route("/api/next", post(next_chapter))
        .fallback(get(page))
        .layer(DefaultBodyLimit::max(TEXT_BYTES_MAX))
        .layer(middleware::from_fn(guard))
        .with_state(Arc::new(front))
}

/// Applies the agent's rules for browsers to pages whose connections have passed [`LocalUsers`](crate::LocalUsers).
pub fn guarded(pages: Router) -> Router {
    protected(pages).layer(Extension(Origin::LOCAL))
}

/// Applies the agent's access rules to pages whose requests carry their [`Origin`].
pub(crate) fn protected(pages: Router) -> Router {
    pages.layer(middleware::from_fn(guard))
}

/// Refuses requests that the caller may not make, and adds the headers to the answer.
async fn guard(Extension(origin): Extension<Origin>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let is_probe = matches!(path, "/livez" | "/readyz" | "/metrics" | INTRODUCTION_PATH);

    let mut answer = match (refusal(&origin, &request), &origin.surplus) {
        (Some(why), _) => (StatusCode::FORBIDDEN, format!("{why}\n")).into_response(),
        (None, Some(why)) if !is_probe => unavailable(why),
        (None, _) => next.run(request).await,
    };
    // The reason why an agent is not ready can name other machines.
    if !origin.may_monitor && answer.status() == StatusCode::SERVICE_UNAVAILABLE {
        answer = unavailable("not ready; `roundelay doctor` on the machine of the agent says why");
    }

    for (name, value) in HEADERS {
        answer.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    answer
}

/// The reason to refuse this request, if there is one.
fn refusal<'a>(origin: &'a Origin, request: &Request) -> Option<&'a str> {
    let path = request.uri().path();
    if matches!(path, "/livez" | "/readyz") {
        return None;
    }

    // The host header reveals a site that resolves its name to this machine (DNS rebinding).
    let local_host = host(request).filter(|host| is_local_host(host.host()));
    if path == "/metrics" {
        if !origin.may_monitor {
            return Some(origin.user_refusal.as_deref().unwrap_or(METRICS_ARE_CLOSED));
        }

        // Scrapers may use any name for the machine, and so may everybody at its network address.
        let is_refused =
            origin.is_at_local_address && local_host.is_none() && is_from_browser(request);
        return is_refused.then_some(USE_LOCALHOST);
    }

    let is_for_agents = matches!(path, "/api/feed" | INTRODUCTION_PATH);
    let required = if is_for_agents { Caller::Trusted } else { Caller::Local };
    if origin.caller < required && origin.user_refusal.is_some() {
        return origin.user_refusal.as_deref();
    }
    if origin.caller < required && origin.is_at_local_address {
        return Some(
            "this agent serves this page only at its socket; forward a port to it: ssh -L 8080:SOCKET HOST",
        );
    }
    if origin.caller < required {
        return Some(
            "this page is only served to the machine of the agent, at 127.0.0.1; from another one, use an SSH tunnel",
        );
    }

    let Some(host) = local_host else { return Some(USE_LOCALHOST) };
    if is_from_other_site(request, &host) {
        return Some("requests from the pages of other sites are not allowed");
    }
    None
}

/// Whether the browser says that a page of another site than `host` has made the request.
fn is_from_other_site(request: &Request, host: &Authority) -> bool {
    let text = |name| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());
    if text(header::ORIGIN).is_some_and(|origin| origin != format!("http://{host}")) {
        return true;
    }

    let site = text(HeaderName::from_static("sec-fetch-site"));
    let is_api = request.uri().path().starts_with("/api/");
    is_api && site.is_some_and(|site| !matches!(site, "same-origin" | "none"))
}

fn host(request: &Request) -> Option<Authority> {
    if request.version() == Version::HTTP_2 {
        return request.uri().authority().cloned();
    }
    request.headers().get(header::HOST)?.to_str().ok()?.parse().ok()
}

fn is_local_host(host: &str) -> bool {
    let ip = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>();
    ip.map_or(host.eq_ignore_ascii_case("localhost"), |ip| ip.is_loopback())
}

/// A page can change these headers of its requests, but cannot remove the language.
fn is_from_browser(request: &Request) -> bool {
    let headers = request.headers();
    let user_agent = headers.get(header::USER_AGENT);
    headers.contains_key(header::ACCEPT_LANGUAGE)
        || user_agent.is_some_and(|name| name.as_bytes().starts_with(b"Mozilla/"))
}

async fn livez(State(front): State<Arc<FrontEnd>>) -> Response {
    front.status.is_alive().await.map_or_else(unavailable, |()| "alive\n".into_response())
}

async fn readyz(State(front): State<Arc<FrontEnd>>) -> Response {
    front.status.is_ready().await.map_or_else(unavailable, |()| "ready\n".into_response())
}

fn unavailable(why: impl Display) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response()
}

async fn metrics(State(front): State<Arc<FrontEnd>>, uri: Uri, headers: HeaderMap) -> Response {
    let with_findings = uri.query() != Some(WITHOUT_FINDINGS);
    metrics::page(&headers, front.metrics.text(with_findings).await)
}

async fn introduce(State(front): State<Arc<FrontEnd>>) -> Json<Introduction> {
    Json(introduction::of_running(&front.status).await)
}

/// A file of the dashboard.
async fn page(request: Request) -> Response {
    let not_found =
        || (StatusCode::NOT_FOUND, "page not found; the dashboard is at /\n").into_response();
    assets::serve(request.uri().path(), request.headers()).unwrap_or_else(not_found)
}

/// The updates of this member.
async fn own(State(front): State<Arc<FrontEnd>>) -> Response {
    watch(&front, feed::updates(Arc::clone(&front.feed)))
}

/// The updates of all members.
async fn group(State(front): State<Arc<FrontEnd>>) -> Response {
    watch(&front, group_feed::updates(Arc::clone(&front.feed)))
}

/// The state of the group.
async fn picture(State(front): State<Arc<FrontEnd>>) -> Response {
    watch(&front, front.picture.updates())
}

/// Sends a feed until the client disconnects or the agent exits.
fn watch(front: &FrontEnd, feed: impl Stream<Item = String> + Send + 'static) -> Response {
    let Some(permit) = front.feed.watch() else {
        return unavailable("too many open dashboards; close one and reload this page");
    };

    let feed = front.left.end_stream(feed).map(move |text| {
        let _owned_by_the_stream = &permit;
        Ok::<_, Infallible>(Event::default().data(text))
    });
    Sse::new(feed).keep_alive(KeepAlive::default()).into_response()
}

/// The Next button of a tour. It names its chapter, so that a second click skips nothing.
async fn next_chapter(State(front): State<Arc<FrontEnd>>, Json(chapter): Json<usize>) -> Response {
    if front.feed.story.borrow().as_ref().is_none_or(|story| story.number != chapter) {
        return (StatusCode::CONFLICT, "no tour is at this chapter\n").into_response();
    }

    front.feed.chapter_read.send_replace(chapter);
    StatusCode::NO_CONTENT.into_response()
}

/// A message that a user sends from the chat.
#[derive(Deserialize)]
struct SendRequest {
    text: String,
    /// All attempts have the same id.
    id: Option<String>,
    /// Set in a repetition: the answer of [`mark`] from before the first attempt.
    since: Option<String>,
    /// The agent that the writer has addressed. A tunnel can lead to another one before the page notices.
    node: Option<String>,
}

/// A text that a user publishes from the dashboard.
#[derive(Deserialize)]
struct PublishRequest {
    text: String,
}

/// The end of the conversation. A page keeps it as text, because JavaScript would round its numbers.
async fn mark(State(front): State<Arc<FrontEnd>>) -> Response {
    front.outbox.mark().await.map_or_else(unavailable, |mark| Json(mark).into_response())
}

/// The page repeats its request after status 503, and gives the message back to its writer after status 409.
async fn send(State(front): State<Arc<FrontEnd>>, Json(request): Json<SendRequest>) -> Response {
    if let Some(node) = request.node.filter(|node| node != front.status.node.name().as_str()) {
        return unavailable(format!("this message is for {node}; connect to that agent"));
    }

    let Ok(since) = request.since.as_deref().map(serde_json::from_str).transpose() else {
        return (StatusCode::BAD_REQUEST, "`since` must be an answer of /api/mark\n")
            .into_response();
    };
    let id = request.id.unwrap_or_else(random_series);

    match front.outbox.deliver(Draft { id, text: request.text.into(), since }).await {
        Some(Ok(position)) => numbered(position),
        Some(Err(undelivered)) => (StatusCode::CONFLICT, Json(undelivered)).into_response(),
        None => unavailable("the agent is stopping"),
    }
}

async fn publish(
    State(front): State<Arc<FrontEnd>>,
    Json(request): Json<PublishRequest>,
) -> Response {
    if let Err(refusal) = front.messages.admit(Need::Publish).await {
        return unavailable(refusal.message());
    }

    let message = v1::PublishRequest { payload: request.text.into(), ..<_>::default() };
    match Box::pin(front.messages.publish_one(message, || ())).await {
        Ok(published) => numbered(published.sequence),
        Err(error) => unavailable(error.message()),
    }
}

/// The number is a string, because JavaScript numbers are exact only up to 2^53.
fn numbered(number: u64) -> Response {
    Json(json!({ "number": number.to_string() })).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;

    fn is_allowed(caller: Caller, path: &str, headers: &[(&str, &str)]) -> bool {
        let mut request = Request::builder().uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }

        let origin = Origin {
            caller,
            is_at_local_address: caller == Caller::Local,
            may_monitor: caller >= Caller::Trusted,
            ..Origin::LOCAL
        };
        refusal(&origin, &request.body(Body::empty()).unwrap()).is_none()
    }

    #[test]
    fn remote_callers_get_only_probes() {
        let host = [("host", "localhost:7464")];
        for path in ["/livez", "/readyz"] {
            assert!(is_allowed(Caller::Unauthenticated, path, &[("host", "web1:7464")]), "{path}");
        }

        let for_agents = ["/api/feed", "/metrics", INTRODUCTION_PATH];
        for path in ["/", "/api/group", "/api/picture", "/api/send"].into_iter().chain(for_agents) {
            assert!(!is_allowed(Caller::Unauthenticated, path, &host), "{path}");
            assert_eq!(
                is_allowed(Caller::Trusted, path, &host),
                for_agents.contains(&path),
                "{path}"
            );
            assert!(is_allowed(Caller::Local, path, &host), "{path}");
        }
    }

    #[test]
    fn other_sites_are_refused() {
        let local = |headers: &[(&str, &str)]| is_allowed(Caller::Local, "/api/send", headers);
        for host in ["127.0.0.1:7464", "[::1]:7464", "LOCALHOST"] {
            assert!(local(&[("host", host)]), "{host}");
            assert!(local(&[("host", host), ("origin", &format!("http://{host}"))]), "{host}");
        }

        for host in ["evil.example", "evil.example:7464", "127.0.0.1.evil.example", "10.0.0.4", ""]
        {
            assert!(!local(&[("host", host)]), "{host}");
        }
        assert!(!local(&[]));

        let host = ("host", "localhost:7464");
        for origin in ["null", "http://localhost", "https://localhost:7464", "http://evil.example"]
        {
            assert!(!local(&[host, ("origin", origin)]), "{origin}");
        }

        assert!(!local(&[host, ("sec-fetch-site", "cross-site")]));
        assert!(local(&[host, ("sec-fetch-site", "same-origin")]));
    }
}
