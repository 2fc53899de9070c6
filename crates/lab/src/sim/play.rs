//! `roundelay sim play`: serves the page of the lecture, and answers its requests with the native simulator.

use super::stories;
use crate::{args::sim::Play, web};
use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, State},
    http::{StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::get,
};
use roundelay_agent::guarded;
use roundelay_lecture::REQUEST_BYTES_MAX;
use roundelay_program::{
    Shutdown, Usage,
    args::Format,
    output::{Output, escape},
};
use roundelay_sim::story;
use serde_json::{Value, json};
use std::{net::Ipv4Addr, process::ExitCode, sync::Arc, time::Duration};
use tokio::{net::TcpListener, sync::Semaphore};

/// The number of concurrent simulations. Other requests wait.
const RUNS_MAX: usize = 2;

/// The state of the server.
struct Server {
    /// The run that the command line names, as the parameters of a link. Without any, the page begins with the first lesson.
    link: Value,
    runs: Semaphore,
}

/// Serves the page until it is stopped.
pub(super) async fn run(args: &Play, shutdown: Shutdown) -> anyhow::Result<ExitCode> {
    let (seed, nodes) = (args.seed.unwrap_or(1), args.nodes.unwrap_or(5));
    let link = match &args.story {
        Some(name) if story::find(name).is_some() => json!({ "story": name }),
        Some(name) => json!({ "script": stories::find(name)? }),
        None if args.seed.is_none() && args.nodes.is_none() => json!({}),
        None => json!({ "seed": seed.to_string(), "nodes": nodes }),
    };

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port)).await.map_err(|error| {
        Usage(format!("cannot listen on port {}: {error}; choose another --port", args.port))
    })?;
    let page = format!("http://{}/", listener.local_addr()?);
    let output = Output::start(Format::Human, None, shutdown.clone());
    output.note(format!("open the lecture in a browser: {page} (Ctrl-C stops it)")).await;
    web::note_limitation(&output).await;
    if args.open
        && let Err(why) = web::open(&page)
    {
        output.note(escape(&why)).await;
    }

    let routes = routes(Arc::new(Server { link, runs: Semaphore::new(RUNS_MAX) }));
    tokio::spawn(web::serve(listener, routes, Duration::MAX));
    shutdown.requested().await;
    Ok(ExitCode::SUCCESS)
}

fn routes(server: Arc<Server>) -> Router {
    let routes = Router::new()
        .route("/api/lecture", get(first_link).post(answer))
        .fallback(get(page))
        .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
        .with_state(server);
    guarded(routes)
}

async fn page(address: Uri) -> Response {
    match roundelay_lecture::page::file(address.path()) {
        Some((kind, text)) => ([(header::CONTENT_TYPE, kind)], text).into_response(),
        None => (StatusCode::NOT_FOUND, "page not found\n").into_response(),
    }
}

async fn first_link(State(server): State<Arc<Server>>) -> Json<Value> {
    Json(server.link.clone())
}

async fn answer(State(server): State<Arc<Server>>, request: Bytes) -> Response {
    let _permit = server.runs.acquire().await;
    match tokio::task::spawn_blocking(move || roundelay_lecture::answer(&request)).await {
        Ok(answer) => ([(header::CONTENT_TYPE, "application/json")], answer).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
