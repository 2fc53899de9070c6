//! Carries an open connection over to a new key, without interrupting it.
//!
//! The side that has dialed opens a second connection, in whose handshake both sides prove their present keys. It sends
//! the id of the first session, and the other side confirms that it has that session. Both then add the new signers to it.
//!
//! Suppose that M has only the old key, and sits between A and B. Its connections with A and with B have different ids,
//! and M cannot choose them. If it passes the renewal of A on to B, then B does not know the id, and A gets no
//! confirmation. M itself can renew its connection with B only with the old key. So both connections end with that key.

use super::{
    Unanswered, answer_with, placeholder_name,
    trust::{Session, SessionId, changed},
};
use crate::{
    host::{net::TcpStream, thread::spawn_blocking},
    security::{
        Credentials, InUse, Loaded,
        authority::{Fingerprint, Side},
        tls::{self, RELOAD_INTERVAL, RENEWAL, Tls},
    },
    sync::lock,
    transport::HANDSHAKE_TIMEOUT,
};
use std::{
    collections::BTreeMap,
    convert::Infallible,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
    time::{sleep, timeout},
};
use tokio_rustls::TlsConnector;

/// The pause before a renewal is repeated, because it has failed or the other side still uses another key.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The answer for a known session.
const CONFIRMED: u8 = 1;

/// The sessions that this process has accepted. A client may have connected before the node that gets its renewal started.
static ACCEPTED: Mutex<BTreeMap<SessionId, Arc<Session>>> = Mutex::new(BTreeMap::new());

/// An entry of [`ACCEPTED`].
struct Offer(SessionId);

/// Watches an accepted session, and lets its caller renew it.
pub(super) fn offer(session: Arc<Session>, in_use: InUse) -> impl Future<Output = ()> {
    lock(&ACCEPTED).insert(session.id, Arc::clone(&session));
    let offer = Offer(session.id);

    async move {
        session.enforce(in_use).await;
        drop(offer);
    }
}

/// Watches and renews a dialed session, in whose handshake this side has shown `proof`.
pub(super) async fn keep(session: Arc<Session>, proof: Fingerprint, in_use: InUse) {
    tokio::select! {
        biased;
        () = session.enforce(in_use.clone()) => {}
        never = renew_when_due(&session, proof, in_use) => match never {},
    }
}

/// Like [`keep`], for a client that has dialed with `loaded`. Without a node, it has to read the files itself.
pub(super) async fn keep_for_client(
    session: Arc<Session>,
    loaded: Arc<Loaded>,
    credentials: Credentials,
) {
    let proof = loaded.proof();
    if let Some(in_use) = credentials.in_use() {
        return keep(session, proof, in_use).await;
    }

    let (latest, in_use) = watch::channel(loaded);
    tokio::select! {
        biased;
        () = keep(session, proof, in_use) => {}
        never = reload(&credentials, &latest) => match never {},
    }
}

/// Serves a renewal.
pub(super) async fn answer(tls: &Tls, hello: Unanswered) -> io::Result<()> {
    let configs = tls.configs();
    let mut io = answer_with(tls, &configs, hello).await?;

    let mut id = SessionId::default();
    io.read_exact(&mut id).await?;

    let session = lock(&ACCEPTED).get(&id).cloned();
    if let Some(session) = session {
        session.add_signers(io.get_ref().1, Side::Caller, &configs.loaded);
        io.write_u8(CONFIRMED).await?;
    }
    io.shutdown().await
}

/// Reads the files twice as often as a node, so that a client is never the last to take a step.
async fn reload(credentials: &Credentials, latest: &watch::Sender<Arc<Loaded>>) -> Infallible {
    loop {
        sleep(RELOAD_INTERVAL / 2).await;

        let credentials = credentials.clone();
        // After an error, the earlier credentials stay.
        if let Ok(Ok(loaded)) = spawn_blocking(move || credentials.load_for_client()).await {
            tls::publish(latest, loaded);
        }
    }
}

async fn renew_when_due(
    session: &Session,
    mut proof: Fingerprint,
    mut in_use: InUse,
) -> Infallible {
    loop {
        if is_due(session, proof, &in_use.borrow()) {
            drop(timeout(RETRY_DELAY, changed(&mut in_use)).await);
        } else {
            changed(&mut in_use).await;
        }

        let loaded = Arc::clone(&in_use.borrow_and_update());
        if !is_due(session, proof, &loaded) {
            continue;
        }

        // Boxed, because every connection would keep this memory otherwise.
        let renewed = timeout(HANDSHAKE_TIMEOUT, Box::pin(renew(session, &loaded))).await;
        match renewed.unwrap_or_else(|late| Err(late.into())) {
            Ok(()) => proof = loaded.proof(),
            Err(error) => {
                tracing::debug!(address = %session.address, %error, "cannot renew a connection");
            }
        }
    }
}

/// Returns whether either side relies on a key that is about to be removed, or is gone.
fn is_due(session: &Session, proof: Fingerprint, loaded: &Loaded) -> bool {
    let lacks_first_key =
        loaded.key_fingerprints().next().is_some_and(|it| !session.has_signer(it));
    proof != loaded.proof() || lacks_first_key || !session.is_trusted(loaded)
}

async fn renew(session: &Session, loaded: &Loaded) -> io::Result<()> {
    let config = tls::client(loaded, RENEWAL).map_err(io::Error::other)?;
    let stream = TcpStream::connect_to(session.address).await?;
    stream.set_nodelay(true)?;

    let mut io = TlsConnector::from(Arc::new(config)).connect(placeholder_name(), stream).await?;
    io.write_all(&session.id).await?;
    io.flush().await?;

    if io.read_u8().await? != CONFIRMED {
        return Err(io::ErrorKind::InvalidData.into());
    }
    session.add_signers(io.get_ref().1, Side::Callee, loaded);

    // Unread data would make the system reset the connection.
    drop(io.read_u8().await);
    Ok(())
}

impl Drop for Offer {
    fn drop(&mut self) {
        lock(&ACCEPTED).remove(&self.0);
    }
}
