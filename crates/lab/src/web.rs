//! Serves pages without an agent, and opens pages in a browser.

use axum::Router;
use hyper::server::conn::http1::Builder;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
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
/// too many connections, new ones are closed.
pub(crate) async fn serve(listener: TcpListener, pages: Router, lifetime: Duration) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);

    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };

        let pages = TowerToHyperService::new(pages.clone());
        let connection = builder.serve_connection(TokioIo::new(stream), pages);
        tokio::spawn(async move {
            // An error only concerns this client.
            let _ = timeout(lifetime, connection).await;
            drop(permit);
        });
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
