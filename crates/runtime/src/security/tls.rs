//! The TLS configuration: version 1.3, one provider, and certificates on both sides.

use super::{Credentials, CredentialsError, InUse, Loaded, from_group_keys, is_for};
use crate::{host::thread::spawn_blocking, sync::lock};
use roundelay_core::Name;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, NamedGroup, RootCertStore, ServerConfig,
    SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::{
        WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls12_signature, verify_tls13_signature,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{ParsedCertificate, WebPkiClientVerifier, danger::ClientCertVerifier},
    version::TLS13,
};
use std::{
    panic::AssertUnwindSafe,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{
    sync::{Semaphore, watch},
    time::sleep,
};

/// The ALPN name of the protocol between peers.
pub(crate) const PEERS: &[u8] = b"roundelay/1";
/// The ALPN name of a connection that renews the trust in another one. All other callers are clients.
pub(crate) const RENEWAL: &[u8] = b"roundelay-renewal/1";
/// The ALPN names for clients.
const GUESTS: [&[u8]; 2] = [b"h2", b"http/1.1"];
/// How many handshakes of callers may be computed between two turns of the driver, which shares their thread.
/// Each one takes a few tenths of a millisecond.
const HANDSHAKES_MAX: usize = 8;
/// How often the files are read again.
pub(crate) const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// The credentials of a node, ready for use.
pub(crate) struct Tls {
    credentials: Credentials,
    name: Name,
    in_use: watch::Sender<Arc<Loaded>>,
    current: Mutex<Arc<Configs>>,
    /// Limits the computing time for callers.
    pub(crate) handshake_permits: Arc<Semaphore>,
}

/// The configurations for new connections.
#[derive(Debug)]
pub(crate) struct Configs {
    pub(crate) dial: Arc<ClientConfig>,
    pub(crate) peers: Arc<ServerConfig>,
    pub(crate) guests: Arc<ServerConfig>,
    pub(crate) loaded: Arc<Loaded>,
}

impl Tls {
    /// Reads the credentials for the node with this name.
    pub(crate) fn open(credentials: Credentials, name: Name) -> Result<Self, CredentialsError> {
        let loaded = credentials.load_for_node(&name)?;
        let configs = Configs::new(&loaded).map_err(|error| credentials.unusable(&error))?;
        credentials.warn_if_readable();

        let in_use = watch::Sender::new(loaded);
        let current = Mutex::new(Arc::new(configs));
        let handshake_permits = Arc::new(Semaphore::new(HANDSHAKES_MAX));
        Ok(Self { credentials, name, in_use, current, handshake_permits })
    }

    /// Returns credentials that follow the ones in use, and not the files.
    pub(crate) fn credentials(&self) -> Credentials {
        let in_use = Some(Arc::new(AssertUnwindSafe(self.in_use())));
        Credentials { in_use, ..self.credentials.clone() }
    }

    pub(crate) fn in_use(&self) -> InUse {
        self.in_use.subscribe()
    }

    /// Waits until no connection depends on these credentials.
    pub(crate) async fn unused(&self) {
        self.in_use.closed().await;
    }

    pub(crate) fn configs(&self) -> Arc<Configs> {
        Arc::clone(&lock(&self.current))
    }

    /// Reloads the files until the `end`, and logs each new set of group keys. After an error, the earlier credentials stay.
    pub(crate) async fn reload_periodically(
        self: Arc<Self>,
        end: impl Future<Output = ()>,
        log: impl Fn(String),
    ) {
        let mut end = pin!(end);
        let mut logged = None;
        let mut reported = String::new();

        loop {
            let keys = self.configs().loaded.describe_keys();
            if let Some(line) = keys.filter(|line| Some(line) != logged.as_ref()) {
                log(line.clone());
                logged = Some(line);
            }

            tokio::select! {
                () = sleep(RELOAD_INTERVAL) => {}
                () = &mut end => return,
            }

            let this = Arc::clone(&self);
            // In the background, because a disk may be slow, and this is the thread of the driver.
            let renewed = spawn_blocking(move || this.renew()).await;
            let problem = match renewed {
                Ok(Ok(())) => String::new(),
                Ok(Err(error)) => error.to_string(),
                Err(failed) => failed.to_string(),
            };

            if !problem.is_empty() && problem != reported {
                tracing::warn!("{problem}; still using the previous credentials");
            }
            reported = problem;
        }
    }

    /// Reads the files again.
    pub(crate) fn renew(&self) -> Result<(), CredentialsError> {
        let loaded = self.credentials.load_for_node(&self.name);
        let renewed = loaded.and_then(|loaded| self.install(loaded));

        if renewed.is_err() {
            // The certificate from the previous group key would expire within a day.
            let previous = Arc::clone(&self.in_use.borrow());
            if let Ok(Some(reissued)) = from_group_keys(&previous.group_keys, self.name.as_str()) {
                self.install(Arc::new(reissued))?;
            }
        }

        renewed
    }

    fn install(&self, loaded: Arc<Loaded>) -> Result<(), CredentialsError> {
        let configs = Configs::new(&loaded).map_err(|error| self.credentials.unusable(&error))?;

        *lock(&self.current) = Arc::new(configs);
        publish(&self.in_use, loaded);
        Ok(())
    }
}

impl Configs {
    fn new(loaded: &Arc<Loaded>) -> Result<Self, Error> {
        let dial = Arc::new(client(loaded, PEERS)?);

        let mut peers = server(loaded)?;
        let mut guests = peers.clone();
        peers.alpn_protocols = vec![PEERS.to_vec(), RENEWAL.to_vec()];
        guests.alpn_protocols = GUESTS.map(<[u8]>::to_vec).to_vec();

        Ok(Self {
            dial,
            peers: Arc::new(peers),
            guests: Arc::new(guests),
            loaded: Arc::clone(loaded),
        })
    }

    /// Returns whether a node with these certificates may use this name.
    pub(crate) fn admits(&self, chain: Option<&[CertificateDer<'_>]>, name: &Name) -> bool {
        !self.loaded.binds_names() || chain.is_some_and(|chain| is_for(&chain[0], name))
    }
}

/// Replaces the content of an [`InUse`]. A further certificate from the same group key wakes no connection.
pub(crate) fn publish(in_use: &watch::Sender<Arc<Loaded>>, new: Arc<Loaded>) {
    in_use.send_if_modified(|current| {
        let has_changed = current.proof() != new.proof() || current.roots.roots != new.roots.roots;
        *current = new;
        has_changed
    });
}

/// Creates the check that a node applies to the certificates of its callers.
pub(super) fn client_verifier(roots: RootCertStore) -> Result<Arc<dyn ClientCertVerifier>, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider)
        // Does not tell unauthenticated callers which authorities are trusted.
        .clear_root_hint_subjects()
        .build()
        .map_err(|error| Error::General(error.to_string()))
}

/// Creates the configuration for a caller.
pub(crate) fn client(loaded: &Loaded, protocol: &[u8]) -> Result<ClientConfig, Error> {
    // A client also creates a key for the first classical group, which no node chooses. That of X25519 is a part of
    // the hybrid key, so it costs nothing.
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups.sort_by_key(|group| group.name() == NamedGroup::secp384r1);

    let algorithms = provider.signature_verification_algorithms;
    let verifier = AnyNameVerifier { roots: loaded.roots.clone(), algorithms };

    let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_client_auth_cert(loaded.chain.clone(), loaded.key.clone_key())?;

    config.alpn_protocols = vec![protocol.to_vec()];
    // The peer does not need the server name.
    config.enable_sni = false;
    // A resumed session would not verify the certificate again.
    config.resumption = Resumption::disabled();

    Ok(config)
}

fn server(loaded: &Loaded) -> Result<ServerConfig, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(client_verifier(loaded.roots.clone())?)
        .with_single_cert(loaded.chain.clone(), loaded.key.clone_key())?;

    config.send_tls13_tickets = 0;
    Ok(config)
}

/// Accepts all certificates of a trusted authority. The node learns the name of the peer only after the
/// handshake, and checks it then ([`Configs::admits`]).
#[derive(Debug)]
struct AnyNameVerifier {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyNameVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
