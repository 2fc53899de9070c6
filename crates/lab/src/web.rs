//! Serves pages without an agent, and opens pages in a browser.

use axum::{Router, http::StatusCode};
use hyper::server::conn::http1::Builder;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use roundelay::host::net::TcpStream;
use roundelay_agent::LocalUsers;
use roundelay_program::output::Output;
use std::{
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    time::{sleep, timeout},
};

const CONNECTIONS_MAX: usize = 64;
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
const ACCEPT_PAUSE: Duration = Duration::from_millis(300);

/// Serves `pages` over HTTP/1.1 forever. A connection lasts for at most `lifetime`. While there are
/// too many connections, new ones are closed. It refuses the same local users as an agent.
pub(crate) async fn serve(listener: TcpListener, pages: Router, lifetime: Duration) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let users = LocalUsers::default();
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);

    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };

        let (builder, users, pages) = (builder.clone(), users.clone(), pages.clone());
        tokio::spawn(async move {
            let stream = TcpStream::Real(stream);
            let (pages, lifetime) = match users.check_client(&stream).await {
                Ok(()) => (pages, lifetime),
                Err(refusal) => {
                    let answer = (StatusCode::FORBIDDEN, format!("{refusal}\n"));
                    (Router::new().fallback(async move || answer), HEADER_TIMEOUT)
                }
            };

            let pages = TowerToHyperService::new(pages);
            let connection = builder.serve_connection(TokioIo::new(stream), pages);
            // An error only concerns this client.
            let _ = timeout(lifetime, connection).await;
            drop(permit);
        });
    }
}

/// Says who gets the pages, if the system cannot name local users.
pub(crate) async fn note_limitation(output: &Output) {
    if let Some(limitation) = LocalUsers::default().limitation() {
        output.note(limitation).await;
    }
}

/// Opens a page in a browser, if this machine has one.
pub(crate) fn open(page: &str) -> Result<(), String> {
    let program = crate::os::OPENER;
    let mut command = Command::new(program);
    command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

    // Some of these programs run as long as the browser, so this does not wait for them.
    command.spawn().map(drop).map_err(|error| {
        format!("cannot open a browser ({program}: {error}); open {page} yourself")
    })
}
